package sim

import (
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

// Some checks require the workers to act within a time limit, which an unrelated fault can make impossible. The
// functions in this file find the first such fault in the event log, so that those checks apply only before it.

// firstEvent returns the time of the first selected event in a period, or the period's end if there is none. If the
// emulators' clock jumps in this simulation, event times are unreliable, and it returns the period's start.
func (s *simulation) firstEvent(from, until time.Time, selected func(*control.Event) bool) time.Time {
	if s.clockJumped() {
		return from
	}
	for n := range s.h.events {
		if e := &s.h.events[n]; !e.At.Before(from) && e.At.Before(until) && selected(e) {
			return e.At
		}
	}
	return until
}

// longestFault is the longest time for which a fault rule may delay a request.
const longestFault = 5 * time.Minute

// sharingWorks returns the time, between from and until, up to which the workers can reliably tell each other that a
// task type's downstream is down. That period ends at the first of these events:
//   - a fault disconnects a worker
//   - a fault hits the type's claims, the type's endpoint, or the Cosmos DB item through which workers share outages
//   - another simulated outage hits the type's endpoint
func (s *simulation) sharingWorks(taskType string, from, until time.Time) time.Time {
	if s.plan.claimsLag() {
		return from
	}
	endpoint, until := s.plan.Types[taskType].Steps[0].name, s.beforeOtherOutage(taskType, until)
	return message.Latest(from, s.firstEvent(from.Add(-longestFault), until, func(e *control.Event) bool {
		if e.Kind != "rule-reached" || !isWorker(e.Client) {
			return e.Kind == "cut off" && isWorker(e.Key)
		}
		ofType := s.plan.Tasks[s.taskOfClaim(e.Key)] == taskType && e.Entity == "claims"
		return ofType || e.Key == "~paused" || e.Entity == endpoint
	}))
}

// beforeOtherOutage returns the earlier of two times: the given one, and the start of any outage that another
// feature plans for the task type's endpoint.
func (s *simulation) beforeOtherOutage(taskType string, until time.Time) time.Time {
	for _, o := range s.plan.Outages {
		if o.Feature != taskType && o.Step == s.plan.Types[taskType].Steps[0].name {
			until = earliest(until, s.start.Add(o.From))
		}
	}
	return until
}

// taskOfClaim maps a claim's id to its task's id. It returns an unknown id unchanged.
func (s *simulation) taskOfClaim(id string) string {
	for task, claim := range s.h.claimIDs {
		if claim == id {
			return task
		}
	}
	return id
}

// calm returns the time, between from and until, up to which tasks of a type are undisturbed. They are disturbed by an
// injected Azure fault, an unrelated downstream outage or a pause of the type.
func (s *simulation) calm(taskType string, from, until time.Time) time.Time {
	if slices.ContainsFunc(s.plan.Steps, func(st step) bool {
		begun := s.start.Add(st.At).Before(until)
		return begun && (slices.Contains([]string{changes, disables, lagsCommits, lagsTime, recreatesQueue, failsOver}, st.Kind) || st.Kind == pausesType && st.Target == taskType)
	}) {
		return from
	}
	return message.Latest(from, s.firstEvent(from.Add(-longestFault), s.beforeOtherOutage(taskType, until), func(e *control.Event) bool {
		stolen := e.Kind == "delivered" && e.Client == "test" && s.plan.Tasks[e.CorrelationID] == taskType
		return stolen || e.Kind == "rule-reached" && isWorker(e.Client) || e.Kind == "throttled" || e.Kind == "cut off"
	}))
}

// unhindered returns the first time in a period at which tasks of a type may be delayed, or else the period's end.
// The causes are faults, outages, pauses, and a worker that is down or fully occupied by other task types.
func (s *simulation) unhindered(taskType string, from, until time.Time) time.Time {
	until = s.calm(taskType, from, until)
	for _, slot := range s.plan.processes()[:s.plan.Workers] {
		up := from
		for id, l := range s.h.lives {
			if slotOf(id) == slot && l.spans(from.Add(-3*second), from) {
				up = l.ended
			}
		}
		until = earliest(until, up)
	}
	until = s.firstEvent(from, until, func(e *control.Event) bool { return e.Kind == "ended" && isWorker(e.Key) })
	return message.Latest(from, earliest(until, s.slotsFill(taskType, from, until)))
}

// slotsFill returns the first time in a period at which messages of other task types occupy all slots of a worker
// for over a second. With sessions, one such message is enough, because it blocks its session.
func (s *simulation) slotsFill(taskType string, from, until time.Time) time.Time {
	slots := s.plan.Slots
	if s.plan.has(sessions) {
		slots = 1
	}
	// For each worker: its unsettled messages of other task types, and since when they have occupied all its slots.
	held, full := map[string]map[string]bool{}, map[string]time.Time{}
	for n := range s.h.events {
		e := &s.h.events[n]
		for worker, since := range full {
			if e.At.Sub(since) > second && e.At.After(from) && s.h.lives[worker].spans(since, from) {
				return earliest(since, until)
			}
		}
		if e.At.After(until) {
			break
		}
		if !isWorker(e.Client) || !s.plan.carriesTasks(e.Entity) || s.plan.Tasks[e.CorrelationID] == taskType {
			continue
		}
		if held[e.Client] == nil {
			held[e.Client] = map[string]bool{}
		}
		switch e.Kind {
		case "delivered":
			if held[e.Client][e.Key] = true; len(held[e.Client]) == slots {
				full[e.Client] = e.At
			}
		case "settled":
			if delete(held[e.Client], e.Key); len(held[e.Client]) < slots {
				delete(full, e.Client)
			}
		}
	}
	return until
}

func earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// firstOf returns the first event of a kind for one of a task's messages, or nil.
func (s *simulation) firstOf(task, kind string) *control.Event {
	n := slices.IndexFunc(s.h.events, func(e control.Event) bool {
		return e.Kind == kind && e.CorrelationID == task && s.plan.carriesTasks(e.Entity)
	})
	if n < 0 {
		return nil
	}
	return &s.h.events[n]
}

// callsOf returns the calls and polls that the downstream has received for a task type.
func (s *simulation) callsOf(taskType string) []visit {
	return s.vendor.visited(func(v visit) bool {
		return (v.kind == visitCall || v.kind == visitPoll) && s.plan.Tasks[v.task] == taskType
	})
}

// tasksOfType returns the submitted tasks of a type that were never cancelled.
func (s *simulation) tasksOfType(taskType string) []*taskSpec {
	return slices.DeleteFunc(s.tasks(), func(t *taskSpec) bool { return t.Type != taskType || s.cancelledWith(t.ID) })
}

func clockTime(t time.Time) string { return strings.TrimSuffix(t.Format("15:04:05.000"), ".000") }
