package oneeffecttest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/constraints"
)

const (
	victim     = "worker-1"
	ruleName   = "fault"
	crashLabel = "crashes"
)

// fault is one case of a crash test. The zero value injects nothing.
type fault struct {
	name    string
	label   string // marks the fault in the diagram
	rule    control.Rule
	react   func(s *System, inProgress []Message) // runs once the rule has fired
	reorder func([]Message)
}

// faults returns the cases for the operations of the run without faults.
func faults(clean *observation) (all []fault) {
	seen, position := map[string]int{}, 0
	for _, e := range clean.events {
		match, ok := operation(e)
		if !ok || e.Client != victim {
			continue
		}
		position++
		seen[fmt.Sprint(match)]++
		add := func(name, label, when, do string, react func(*System, []Message)) {
			all = append(all, fault{
				name: fmt.Sprintf("%d_%s_%s/%s", position, match.Service, match.Operation, name), label: label, react: react,
				rule: control.Rule{Name: ruleName, Match: match, Nth: seen[fmt.Sprint(match)], When: when, Do: do, Late: name == "stall"},
			})
		}
		add("crash_before", crashLabel, "before", "hold", (*System).crash)
		add("crash_after", crashLabel, "after", "hold", (*System).crash)
		add("lost_response", "loses the response", "after", "drop", nil)
		add("duplicate", "a duplicate is sent", "before", "hold", (*System).duplicate)
		add("stall", "stalls", "before", "hold", (*System).stall)
		if match.Service == "downstream" {
			add("timeout", "gets no response", "after", "silence", nil)
			add("lost_request", "loses the request", "before", "drop", nil)
		}
	}
	if n := len(clean.scenario.Messages); !clean.scenario.Ordered {
		for i := 1; i < n; i++ {
			all = append(all, fault{name: fmt.Sprintf("reorder/swap_%d_%d", i, i+1), reorder: func(m []Message) { m[i-1], m[i] = m[i], m[i-1] }})
		}
		if n > 2 {
			all = append(all, fault{name: "reorder/reverse", reorder: slices.Reverse[[]Message]})
		}
	}
	return all
}

// operation returns the match for the operation behind an event, if a worker made that
// operation for a message.
func operation(e control.Event) (m control.Match, ok bool) {
	m = control.Match{Service: e.Service, Client: e.Client}
	switch {
	case !strings.HasPrefix(e.Client, "worker-"):
	case e.Kind == "call":
		m.Operation = "call"
	case e.Kind == "request" && !housekeeping(e.Key) && slices.Contains([]string{"create", "read", "replace", "patch", "batch"}, e.Operation):
		m.Operation, m.Entity, m.Key = e.Operation, e.Entity, e.Key
	case (e.Kind == "enqueued" || e.Kind == "scheduled") && !strings.Contains(e.Entity, "/subscriptions/"):
		m.Operation = "send" // a worker schedules a message by sending it with an enqueue time
	case e.Kind == "settled" && e.Disposition == "completed":
		m.Operation = "complete"
	case e.Kind == "dead-lettered":
		m.Operation = "dead-letter"
	}
	return m, m.Operation != ""
}

// crash cuts the worker off from every service, so that it cannot clean up, and starts
// another.
func (s *System) crash([]Message) {
	s.hub.Isolate(victim)
	if s.realTime { // skip the wait for the lock and the lease
		s.jump(constraints.Timing{Lock: s.options.Config.LockDuration}.Derive(nil).Takeover() + 2*constraints.ClockResolution)
	}
	s.startWorker()
}

// duplicate gives a second worker the same messages while the first is still working.
func (s *System) duplicate(inProgress []Message) {
	s.Send(inProgress...)
	s.startWorker()
	s.pass(200 * time.Millisecond)
	s.must(s.hub.Disarm(ruleName))
}

// stall lets a second worker finish the work, or take it to a workflow's next wait. The first
// worker's pending operation then arrives, and that worker resumes.
func (s *System) stall(inProgress []Message) {
	s.crash(inProgress)
	s.await(func() bool {
		if s.drained() {
			return true
		}
		idle, _ := s.idleFor()
		return idle > 0
	})
	s.hub.Rejoin(victim)
	s.must(s.hub.Disarm(ruleName))
	s.pass(30 * time.Second)
}

// pause lets the services run for d of virtual time, or for a real second.
func (s *System) pause(d time.Duration) {
	if s.realTime {
		d = time.Second
	}
	time.Sleep(d)
}
