package oneeffecttest

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/wiring/constraints"
)

const (
	victim     = "worker-1"
	ruleName   = "fault"
	crashLabel = "crashes"

	// longestOutage limits a simulated outage, so that the task does not become too old to run.
	longestOutage = 20 * 24 * time.Hour
)

// fault is one case of a crash test. The zero value injects nothing.
type fault struct {
	name     string
	label    string // the fault's label in the test's sequence diagram
	rule     control.Rule
	breakage breakage
	read     bool // the fault is injected into a request that only reads
	optional bool // whether a run makes the request depends on its timing
	twin     bool // run the same payload under another task ID
	rollback bool // a transaction of package sqltx is rolled back instead of committed

	deploysAfter *observation // the run without faults, if the next worker has the scenario's next deployment

	lateStep   *invocation   // the step that is retried at the end of its key window
	startAfter time.Duration // how much later than the run without faults this run starts

	prepare func(*System)
	reorder func([]Message)
	react   func(s *System, inProgress []Message) // runs once the fault has been injected
	then    func(*System, Scenario) *finding      // runs once the work has finished
	judge   func(o, clean *observation) *finding  // if set, replaces the default checks; clean is the run without faults

	inspect func(context.Context, Scenario) *finding // if set, is called in real time instead of running the scenario
}

// status returns the error status that the fault injects, or 0.
func (f fault) status() int { return cmp.Or(f.rule.Status, f.breakage.repeatStatus) }

// faults returns the faults to inject, for each operation that the run without faults has made.
func faults(clean *observation) (all []fault) {
	seen, position := map[string]int{}, 0
	hasChildren, previous := slices.ContainsFunc(clean.claims, func(c claim.Claim) bool { return c.Parent != nil }), ""
	contends := contended(clean.claims) // how often a task looks at its key then depends on jitter
	for _, e := range clean.operations() {
		match, ok := operation(e)
		if !ok || e.Client != victim {
			continue
		}
		request := fmt.Sprint(match)
		seen[request]++
		nth := seen[request]
		// A parent and its children poll each other's claims. One of a series of equal reads stands for all of them.
		polls := hasChildren && (match.Operation == "read" || match.Operation == "batch") && findClaim(clean.claims, e.Key).ID != ""
		if polls && request == previous || contends && match.Operation == "read" && nth > maxLooks {
			continue
		}
		position, previous = position+1, request
		cases := []fault{
			inject("crash_before", crashLabel, "before", "hold", (*System).crash),
			inject("crash_after", crashLabel, "after", "hold", (*System).crash),
			lostResponse,
			inject("duplicate", "a duplicate is sent", "before", "hold", (*System).duplicate),
			inject("stall", "stalls", "before", "hold", (*System).stall),
		}
		cases = append(cases, deployCases(clean)...)
		var read bool
		if match.Service == "downstream" && nth <= len(clean.requests) {
			cases, read = append(cases, callFaults(clean, clean.requests[nth-1])...), !clean.requests[nth-1].writes()
		}
		for _, f := range cases {
			f.rule.Match, f.rule.Nth, f.read, f.optional = match, nth, read, polls || contends || clean.sqlOutbox && match.Service == "cosmos"
			f.name = fmt.Sprintf("%d_%s_%s/%s", position, match.Service, match.Operation, f.name)
			all = append(all, f)
		}
	}
	if messages := slices.DeleteFunc(slices.Clone(clean.scenario.Messages), isHeld); !clean.scenario.hasOneOrder() {
		for i := 1; i < len(messages); i++ {
			if clean.scenario.inOrder(messages[i-1], messages[i]) || clean.ordersMessages(i-1, i) {
				continue
			}
			all = append(all, fault{name: fmt.Sprintf("reorder/swap_%d_%d", i, i+1), reorder: func(m []Message) { m[i-1], m[i] = m[i], m[i-1] }})
		}
		if len(messages) > 2 && !clean.ordersAnyOf(len(messages)) {
			all = append(all, fault{name: "reorder/reverse", reorder: clean.scenario.reverse})
		}
	}
	if clean.goWorkflow {
		all = append(all, capturedValueCase(clean))
	}
	if slices.ContainsFunc(clean.endings, func(e ending) bool { return e.step.Lookup != nil && e.input.Round > 1 }) {
		all = append(all, roundLookupCase())
	}
	if len(clean.endings) > 0 && len(clean.requests) > 0 {
		all = append(all, falseSuccessCase(clean))
	}
	if slices.ContainsFunc(clean.endings, func(e ending) bool { return e.step.HasHealthCheck && !e.workflow }) {
		all = append(all, healthCheckCase(clean))
	}
	return slices.Concat(all, rollbackCases(clean), taskCases(clean))
}

func inject(name, label, when, do string, react func(*System, []Message)) fault {
	return fault{name: name, label: label, react: react, rule: control.Rule{Name: ruleName, When: when, Do: do, Late: name == "stall"}}
}

var lostResponse = inject("lost_response", "loses the response", "after", "drop", nil)

// callFaults returns the faults to inject into request r that apply only to HTTP calls, such as error statuses.
func callFaults(clean *observation, r request) []fault {
	answer := func(status int, when string) fault {
		f := inject(fmt.Sprint(status, "_", when), fmt.Sprint("gets ", status), when, "answer", nil)
		f.rule.Status = status
		return f
	}
	broken := func(name, label string, how breakage) fault {
		f := inject(name, label, "after", "drop", nil)
		f.breakage = how
		return f
	}
	// A 409 or 429 means that the request was not applied. So to inject one after the effect, drop the response and
	// give that status to the repeated request.
	repeatGets := func(status int) fault {
		return broken(fmt.Sprint(status, "_after"), fmt.Sprint("loses the response, and its repeat gets ", status), breakage{repeatStatus: status})
	}
	cases := []fault{
		inject("timeout", "gets no response", "after", "silence", nil),
		inject("lost_request", "loses the request", "before", "drop", nil),
		answer(http.StatusTooManyRequests, "before"),
		answer(http.StatusInternalServerError, "before"),
	}
	if (r.writes() || r.effects > 0) && r.Status/100 == 2 && r.by != nil {
		cases = append(cases,
			inject("timeout_before", "times out unapplied", "before", "silence", nil),
			broken("closed_connection", "the connection is closed", breakage{eof: true}),
			answer(http.StatusInternalServerError, "after"),
			answer(http.StatusServiceUnavailable, "before"),
			answer(http.StatusServiceUnavailable, "after"),
		)
		if r.by.inGo {
			cases = append(cases, answer(http.StatusBadGateway, "after"), answer(http.StatusGatewayTimeout, "after"))
		}
		if r.response != "" && r.by.inGo { // only a handler written in Go can mishandle a truncated body
			cases = append(cases, broken("broken_body", "the response breaks off", breakage{inBody: true}))
		}
		// Inject a 409 only if the request has an idempotency key. Without one, a 409 may mean "already exists", so a
		// handler may be right to treat it as a success.
		keyed, idempotent := clean.scenario.keyOf(r.Call) != "", r.by.step.Idempotent
		if keyed {
			cases = append(cases, answer(http.StatusConflict, "before"))
		}
		if keyed && idempotent {
			cases = append(cases, repeatGets(http.StatusConflict))
		}
		if idempotent {
			cases = append(cases, repeatGets(http.StatusTooManyRequests))
		}
		if idempotent && !r.by.step.AtLeastOnce && !clean.realTime {
			late := inject("late_retry", crashLabel, "after", "hold", (*System).outage)
			late.lateStep, late.judge = r.by, func(o, clean *observation) *finding { return o.judgeLateRetry(clean, r.by) }
			cases = append(cases, late)
		}
	}
	return slices.DeleteFunc(cases, func(f fault) bool { return f.status() != 0 && slices.Contains(clean.scenario.SkipStatuses, f.status()) })
}

func isProducer(client string) bool { return strings.HasPrefix(client, "producer-") }

// operation returns a Match that selects the operation which caused an emulator event. ok reports whether the crash
// test injects faults into that operation. It does so only if the operation is part of a worker's handling of a
// message, or of a producer's handling of a request.
func operation(e control.Event) (m control.Match, ok bool) {
	m = control.Match{Service: e.Service, Client: e.Client}
	forTask := !housekeeping(e.Key) || strings.HasPrefix(e.Key, exclusivePrefix)
	switch {
	case !strings.HasPrefix(e.Client, "worker-") && !isProducer(e.Client):
	case e.Kind == "call":
		m.Operation = "call"
	case e.Kind == "request" && e.Operation == "create" && strings.HasPrefix(e.Key, valuePrefix):
		// Match only the prefix, because the id has the result's digest, which may differ between runs.
		m.Operation, m.Entity, m.Contains = e.Operation, e.Entity, map[string]string{"/id": valuePrefix}
	case e.Kind == "request" && forTask && slices.Contains([]string{"create", "read", "replace", "upsert", "patch", "batch"}, e.Operation):
		m.Operation, m.Entity, m.Key = e.Operation, e.Entity, e.Key
	case e.Kind == "request" && forTask && e.Operation == "delete":
		// Match a delete without the item's id, because an outbox entry gets a new random id in each test run.
		m.Operation, m.Entity = e.Operation, e.Entity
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
	s.isolateVictim()
	if s.realTime { // move the emulators' clock instead of waiting for the lock and the lease
		s.jump(constraints.Timing{Lock: s.options.Config.LockDuration}.Derive(nil).Takeover() + 2*constraints.ClockResolution)
	}
	s.startWorker()
}

// outage crashes the worker, and starts no other until the key window has almost passed.
func (s *System) outage([]Message) {
	s.isolateVictim()
	for _, c := range s.claims() {
		if left := time.Until(c.KeyExpiresAt()) - time.Minute; c.Status == claim.StatusInProgress && c.WaitingFor() == nil && left >= shortestSkip {
			s.skip(min(left, longestOutage))
		}
	}
	s.startWorker()
}

// duplicate gives a second worker the same messages while the first is still working.
func (s *System) duplicate(inProgress []Message) {
	s.duplicateChildren()
	s.Send(inProgress...)
	s.startWorker()
	s.pass(200 * time.Millisecond)
	s.must(s.hub.Disarm(ruleName))
}

// stall simulates a frozen worker. A second worker finishes the work, or runs it to a workflow's next wait. Then
// the frozen worker's blocked request goes through, and that worker resumes.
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

// pause lets the services run for d of virtual time. If the system uses real time, it waits one second instead.
func (s *System) pause(d time.Duration) {
	if s.realTime {
		d = time.Second
	}
	time.Sleep(d)
}
