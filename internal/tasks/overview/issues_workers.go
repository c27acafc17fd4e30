package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
)

func pauses(source *queues.Source, c count) (all []Issue) {
	for _, p := range heldIn(source, c.states).Pauses {
		all = append(all, Paused(p.Pause))
	}
	return all
}

// Paused describes a pause.
func Paused(p typestate.Pause) Issue {
	return Issue{Level: Needed, Subject: "type " + p.Type, Description: "is paused by " + p.By + ": " + p.Reason, Remedy: "to start its tasks, run taskctl resume " + p.Type}
}

// outages returns the gravest report of each type.
func outages(source *queues.Source, c count) (all []Issue) {
	states := c.states.Of(source.Name())
	for _, name := range source.Types() {
		gravest := Issue{Subject: "type " + name}
		note := func(level Level, text, remedy string) {
			if level > gravest.Level {
				gravest.Level, gravest.Description, gravest.Remedy = level, text, remedy
			}
		}
		for _, r := range states.Breakers(name) {
			text := fmt.Sprintf("a circuit breaker holds it back (%s)", r.Cause)
			if r.State == typestate.Throttled {
				text = "the downstream's Retry-After holds it back"
			}
			switch lasted := c.now.Sub(r.Since); {
			case r.Cause == message.FailureUnauthorized:
				note(Needed, "the downstream rejects the workers' credential", "renew it")
			case !r.Since.IsZero() && lasted > patience:
				note(Needed, text+", and has for "+minutes(lasted), "repair the downstream")
			default:
				note(Notice, text+", and its tasks continue by themselves once the downstream recovers", "")
			}
		}
		if slices.ContainsFunc(states.Reports, func(r typestate.Report) bool { return r.Type == name && r.Unauthorized }) {
			note(Needed, "a tenant keeps getting 401", `renew its credential; the workers' log entry "tenant held back" names it`)
		}
		if gravest.Level != Fine {
			all = append(all, gravest)
		}
	}
	return all
}

func stalledWorkers(source *queues.Source, _ count) []Issue {
	return Stalled(source.Fleet, source.Name())
}

// Stalled describes the stalled workers of a source.
func Stalled(fleet registry.Fleet, source string) (all []Issue) {
	for _, r := range fleet.Of(source) {
		for _, w := range r.Workers {
			if w.Live(fleet.Now) && w.Stalled != "" {
				all = append(all, Issue{Level: Needed, Subject: r.Source(), Description: "worker " + w.ID + " is stalled: " + w.Stalled, Remedy: "read the worker's log"})
			}
		}
	}
	return all
}

func unserved(source *queues.Source, c count) (all []Issue) {
	if alarm, is := source.Fleet.Unserved(registry.Work{Source: source.Name(), Since: c.oldest}); is && !c.oldest.IsZero() {
		all = append(all, Issue{Level: Needed, Description: alarm.Description})
	}
	if source.Fleet.FinishingQueue(source.Name()) != "" {
		all = append(all, Issue{
			Level: Notice, Subject: source.Name(), Description: "a worker has -finish-only, so it receives no new message from the source",
			Remedy: "remove -finish-only (ONEEFFECT_WORKER_FINISH_ONLY), unless you are rolling back to another consumer",
		})
	}
	return all
}

func standstill(_ *queues.Source, c count) []Issue {
	switch {
	case c.unmeasured != nil:
		return []Issue{{Level: Unchecked, Description: "not checked: " + c.unmeasured.Error()}}
	case !c.postponed.IsZero():
		text := "workers have postponed a message for " + minutes(c.now.Sub(c.postponed)) + ", and no task completes"
		return []Issue{{Level: Needed, Description: text, Remedy: "read their log, and check their right to write to Cosmos DB, and the handler's health check and limits", symptom: true}}
	case c.oldest.IsZero():
		return nil
	}
	text := "a message has waited for " + minutes(c.now.Sub(c.oldest)) + ", and the live workers are not reaching it"
	return []Issue{{Level: Needed, Description: text, Remedy: "read their log, and check their flags and the throttling of Service Bus and Cosmos DB"}}
}

func refusedWorkers(source *queues.Source, c count) (all []Issue) {
	id := c.identity
	add := func(level Level, prefix string, differences ...string) {
		for _, text := range differences {
			all = append(all, Issue{Level: level, Subject: "consumer " + id.Consumer, Description: prefix + strings.Join(strings.Fields(text), " ")})
		}
	}
	// A platform restarts such a worker every few minutes. If it has stopped that, and others run, it was rolled back.
	if r := id.Refused; r.Source == source.Name() && (source.Fleet.Now.Sub(r.At) <= patience || !source.Fleet.Serves(source.Name(), "")) {
		add(Needed, "a worker has exited at its start: ", r.Cause)
	}
	add(Needed, "a worker would exit: ", id.OfWorkers...)
	add(Notice, "a worker with these connections would exit: ", id.OfCaller...) // the caller may use another name of the same host
	if types := source.Types(); all == nil && len(types) > 0 && !c.More {
		add(Fine, "", fmt.Sprintf("handler %q runs with %s", types[0], id.Handlers[types[0]].Newest().Flags()))
	}
	return all
}

// unsentRows reports the starts and signals of package sqltx that wait in the user's database, which only workers can read.
func unsentRows(source *queues.Source, _ count) (all []Issue) {
	fleet := source.Fleet
	for _, rows := range fleet.UnsentRows(source.Name()) {
		problem, remedy := registry.DescribeUnsent(rows)
		all = append(all, Issue{Level: Needed, Subject: source.Name(), Description: problem, Remedy: remedy})
	}
	for _, r := range fleet.Current(source.Name()) {
		w := r.Workers[0]
		if all != nil || w.OutboxSeconds == nil {
			continue
		}
		switch age, silence := time.Duration(*w.OutboxSeconds)*time.Second, fleet.Now.Sub(w.LastSeen); {
		case age > patience:
			text := "a start or signal has waited in oneeffect_outbox for " + minutes(age) + ", or that table cannot be read"
			all = append(all, Issue{Level: Needed, Subject: source.Name(), Description: text, Remedy: "read the column error of its rows, and the workers' log"})
		case silence > patience:
			text := "no worker has read oneeffect_outbox for " + minutes(silence) + ", so stored starts and signals are not sent"
			all = append(all, Issue{Level: Needed, Subject: source.Name(), Description: text, Remedy: "start a worker"})
		}
	}
	return all
}

// destinations reports whether the live workers may send to each destination of their -send-to.
func destinations(source *queues.Source, _ count) (all []Issue) {
	var names []string
	for _, r := range source.Fleet.Current(source.Name()) {
		names = append(names, r.SendTo...)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		all = append(all, destination(source, name))
	}
	return all
}

// destination reports a rejection of any worker, even if others have succeeded.
func destination(source *queues.Source, name string) Issue {
	issue := Issue{Level: Unchecked, Subject: name, Description: "not checked: no live worker has had a response from this destination"}
	for _, r := range source.Fleet.Current(source.Name()) {
		if !r.Live(source.Fleet.Now) || !slices.Contains(r.SendTo, name) {
			continue
		}
		for _, w := range r.Workers {
			switch c := w.SendCheck; {
			case c == nil || slices.Contains(c.Unknown, name):
			case slices.Contains(c.Rejected, name):
				cause := "its log has the cause"
				if c.Rejected[0] == name {
					cause = c.Cause
				}
				return Issue{Level: Broken, Subject: name, Description: "worker " + w.ID + " cannot send to it: " + cause, Remedy: registry.SendRemedy + "; the worker checks again every minute"}
			default:
				issue.Level, issue.Description = Fine, "worker "+w.ID+" may send to it"
			}
		}
	}
	return issue
}
