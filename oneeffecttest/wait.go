package oneeffecttest

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

const (
	// While the system is idle, its services are stopped so that virtual time passes quickly. shortestSkip is the
	// shortest idle time for which that is done: below it, letting the services poll is cheaper than a restart. It
	// exceeds the time that a crashed worker takes to exit.
	shortestSkip = 3 * time.Minute
	// longestSkip limits how long the services stay stopped while idle time is skipped. They must restart in time for
	// the reconciler to extend an execution's retention before the execution expires.
	longestSkip = 30 * 24 * time.Hour
	// startup is how long the services get to start again after idle time was skipped, before the next message is due.
	startup = 2 * time.Second
	// maxRounds is how often a workflow may call Continue, and schedules may start a task, before await gives up. It
	// does not apply while the test waits for a fixed time: during Advance, or until a signal is due.
	maxRounds = 200
)

// Advance lets the system run for d. In virtual time, that takes no real time while every task sleeps or waits for
// a signal or its exclusive key. time.Sleep is slower, because the services keep polling during it.
//
// Years cost as little real time as days. If d exceeds [oneeffect.Config.Keep], the worker removes the data of the
// finished tasks, as in production. [System.Results] still has it.
//
// With [Options.Schedules], Advance stops at each scheduled time to start its task, and [Options.Timeout] then begins
// anew. It may run up to a minute longer than d, to start a task that is due by the end.
func (s *System) Advance(d time.Duration) {
	s.t.Helper()
	end := s.hub.Now().Add(d)
	if d >= message.TaskLifetime { // no Keep is shorter
		s.advanceTo(end.Add(-sweepTime), d)
		s.pass(end.Sub(s.hub.Now()))
	}
	s.advanceTo(end, d)
}

// sweepTime is the end of a long Advance that is not skipped, so that the worker applies Keep.
const sweepTime = time.Minute

// advanceTo is a part of Advance(d).
func (s *System) advanceTo(end time.Time, d time.Duration) {
	s.t.Helper()
	s.alarm = end
	defer func() { s.alarm = time.Time{} }()
	if !s.await(func() bool { return !s.hub.Now().Before(s.alarm) && s.beforeSchedules(s.alarm.Add(1)).After(s.alarm) }) {
		s.giveUp(fmt.Sprintf("Options.Timeout also limits Advance(%v) while a task runs or retries, and one still does", d))
	}
	for _, taskType := range s.scheduled.all() { // a task that has only just started gets the rest of its second
		time.Sleep(s.documents.scheduleOf(taskType).last.NamedAt.Add(time.Second).Sub(s.hub.Now()))
	}
}

// await waits until done reports true. It checks whenever a message has been settled or a workflow has started to wait.
// It returns false:
//   - after Options.Timeout, not counting the time in which the system is idle because workflows are waiting;
//   - after a workflow has called Continue maxRounds times, or the schedules have started as many tasks;
//   - as soon as a workflow function no longer matches its journal.
func (s *System) await(done func() bool) bool {
	s.t.Helper()
	before, occurrences := s.claims(), s.documents.countOccurrences()
	s.endless = false
	for left := s.options.Timeout; ; {
		last, idleUntil := s.hub.Last(), s.documents.idleUntil()
		hadRows := s.unsentRows().Rows > 0 // before done, which may see a row that is deleted a moment later
		var idle time.Duration
		var counts bool // the idle time counts against the timeout
		if idleUntil.After(s.hub.Now()) || !s.alarm.IsZero() {
			s.pause(time.Millisecond) // let the services finish their current work before the checks below
			s.sendDue()
			idle, counts = s.idleFor()
			// Waiting until a signal is due or Advance ends (s.alarm) does not count against the timeout, because that wait
			// is sure to end.
			counts = counts && s.alarm.IsZero()
		}
		if s.documents.divergence() != nil {
			return false
		}
		if s.checkChildTypes(); done() {
			return true
		}
		if s.alarm.After(s.hub.Now()) {
			before = s.claims()
		}
		started := s.documents.countOccurrences() - occurrences
		if started > 0 && !s.alarm.IsZero() {
			left, occurrences, started = s.options.Timeout, occurrences+started, 0
		}
		s.endless = started >= maxRounds || slices.ContainsFunc(s.claims(), func(c claim.Claim) bool { return keepsContinuing(c, before) })
		if s.must(s.ctx.Err()); left <= 0 || s.endless {
			return false
		}
		start := time.Now()
		switch {
		case hadRows && (s.realTime || idle < shortestSkip):
			s.awaitChange(last, idleUntil, rowCheck)
			counts = counts || idle == 0 || s.realTime
		case s.realTime || idle == 0 && !s.sleepsInPlace(idleUntil):
			s.awaitChange(last, idleUntil, left)
			counts = true
		case idle >= shortestSkip:
			s.skip(idle)
		default: // the wait is too short to skip, or the task keeps its message locked while it waits
			s.awaitChange(last, idleUntil, cmp.Or(idle, idleUntil.Sub(start)))
		}
		if counts {
			left -= time.Since(start)
		}
	}
}

// keepsContinuing reports whether a running workflow has called Continue maxRounds times since the earlier claims
// were read.
func keepsContinuing(c claim.Claim, earlier []claim.Claim) bool {
	return inProgress(c) && c.Rounds.Ended > 0 && c.Rounds.Ended-findClaim(earlier, c.ID).Rounds.Ended >= maxRounds
}

// pass lets the services run for d of virtual time, or for a second in a real-time test. It sends the crash test's
// signals that become due meanwhile.
func (s *System) pass(d time.Duration) {
	s.t.Helper()
	if s.realTime {
		d = time.Second
	}
	for end := time.Now().Add(d); time.Now().Before(end) && s.ctx.Err() == nil; {
		last, idleUntil := s.hub.Last(), s.documents.idleUntil()
		s.sendDue()
		s.awaitChange(last, idleUntil, time.Until(end))
	}
}

// jump advances the emulators' clock by d, in a real-time test. It also sends a signal that becomes due meanwhile.
func (s *System) jump(d time.Duration) {
	s.t.Helper()
	s.sendDue()
	if early := s.beforeAlarm(d); early < d {
		s.hub.Jump(early)
		s.pass(time.Second)
		d -= early
	}
	s.hub.Jump(d)
}

// awaitChange waits for an emulator event after which System.await should check its condition again. It also
// returns after limit, or when the next signal is due or Advance ends (s.alarm).
func (s *System) awaitChange(last uint64, idleUntil time.Time, limit time.Duration) {
	ctx, cancel := context.WithTimeout(s.ctx, s.beforeAlarm(limit))
	defer cancel()
	// Ignore the error. It means a timeout or that the log has dropped events, and await checks again in either case.
	_, _ = s.hub.WaitEvent(ctx, last, func(e control.Event) bool {
		return e.Kind == "settled" || e.Kind == "dead-lettered" || e.Kind == "rule-reached" || e.Operation == "delete" || e.Operation == "batch" ||
			strings.HasPrefix(e.Key, schedulePrefix) && e.Operation != "read" || !s.documents.idleUntil().Equal(idleUntil)
	})
}

func (s *System) beforeAlarm(d time.Duration) time.Duration {
	if untilAlarm := s.alarm.Sub(s.hub.Now()); untilAlarm > 0 {
		return min(d, untilAlarm)
	}
	return d
}

// idleFor returns how long the system will stay idle, with no task running and no message or scheduled time due. retrying reports
// that a task waits for a retry during that time, for example because its type is paused.
func (s *System) idleFor() (idle time.Duration, retrying bool) {
	s.t.Helper()
	changes, until := s.backlog.changes.Load(), s.documents.idleUntil()
	if !s.unfinished() && s.alarm.After(until) {
		until = s.alarm
	}
	if rows := s.unsentRows(); rows.Rows > 0 && rows.Due.Before(until) {
		until = rows.Due
	}
	until = s.beforeSchedules(until)
	if !until.After(s.hub.Now()) {
		return 0, false
	}
	claims := s.claims()
	polls := idlePolls(claims)
	for _, e := range s.entities {
		stored := s.backlog.of(e)
		if slices.ContainsFunc(stored, func(m broker.Stored) bool { return m.State != broker.Scheduled }) {
			return 0, false
		}
		var scheduled []*azservicebus.ReceivedMessage
		if !e.sessions { // in a session, no retry is scheduled
			scheduled = s.peek(e, 0, math.MaxInt)
		}
		waiters := keyPolls(scheduled, claims)
		for _, m := range stored {
			due := m.Message.ScheduledFor
			if polls.include(m) || waiters[m.SequenceNumber] {
				due = s.hub.Now().Add(longestPollSkip)
			}
			if due.Before(until) {
				until = due
			}
		}
		retrying = retrying || slices.ContainsFunc(scheduled, func(m *azservicebus.ReceivedMessage) bool { return isRetry(m) && !waiters[*m.SequenceNumber] })
	}
	if s.backlog.changes.Load() != changes { // a task may have stored a row since the rows were counted
		return s.idleFor()
	}
	return s.beforeAlarm(max(until.Sub(s.hub.Now()), 0)), retrying
}

// isRetry reports whether m is a retry that a worker has scheduled. A message that continues a waiting workflow
// does not count: its wait has moved notAfter beyond the end of the first message's lifetime.
func isRetry(m *azservicebus.ReceivedMessage) bool {
	at := func(property string) time.Time {
		text, _ := m.ApplicationProperties[property].(string)
		parsed, _ := time.Parse(time.RFC3339Nano, text) // zero if the property is absent
		return parsed
	}
	return m.ApplicationProperties[delivery.PropertyOriginalID] != nil && !at(delivery.PropertyNotAfter).After(at(delivery.PropertyOriginalEnqueuedAt).Add(message.TaskLifetime))
}

// sleepsInPlace reports whether a worker may be keeping a message locked while its workflow sleeps until the given
// time. Such a sleep lasts at most an hour.
func (s *System) sleepsInPlace(until time.Time) bool {
	left := time.Until(until)
	return left > 0 && left <= time.Hour && s.unfinished()
}

// unfinished reports whether a task can continue without an operator.
func (s *System) unfinished() bool {
	claims := s.claims()
	return slices.ContainsFunc(claims, func(c claim.Claim) bool { return inProgress(c) && !blocked(c, claims) })
}

// skip fast-forwards through an idle period: it stops the services, sleeps for most of the period, and restarts them.
func (s *System) skip(idle time.Duration) {
	s.t.Helper()
	if s.api.Load() != nil {
		idle = min(idle, longestSkip)
	}
	end := time.Now().Add(idle - 2*startup)
	// Let a crashed worker's connections fail before stopping the services. go-amqp can block if a call is cancelled
	// just as its connection fails.
	time.Sleep(time.Second)
	s.suspend()
	time.Sleep(time.Until(end))
	s.resume()
	time.Sleep(startup)
}

// giveUp fails the test after await has returned false.
func (s *System) giveUp(state string) {
	s.t.Helper()
	if s.documents.divergence() != nil {
		s.t.FailNow() // reportWorkflows prints the cause
	}
	if s.endless && len(s.scheduled.all()) > 0 {
		s.must(fmt.Errorf("%s after %d scheduled tasks or rounds of a workflow: let time pass with Advance, or unset Options.Schedules", state, maxRounds))
	}
	if s.endless {
		s.must(fmt.Errorf("%s after %d rounds of a workflow, which may never end: let time pass with Advance, then call WaitAt or send the signal that ends it", state, maxRounds))
	}
	if s.unsentRows().Rows > 0 {
		state += ", and table " + workersvc.OutboxTable + " has unsent rows or cannot be read,"
	}
	if s.realTime && s.documents.idleUntil().After(s.hub.Now()) {
		s.must(fmt.Errorf("%s after %v, and real time skips no wait of a workflow: shorten the wait in this test, or use Run or CrashTest", state, s.options.Timeout))
	}
	s.must(fmt.Errorf("%s after %v: see the warnings below, or raise Options.Timeout", state, s.options.Timeout))
}
