package admission

import (
	"cmp"
	"time"

	"oneeffect/internal/handler"
	"oneeffect/internal/message"
)

const (
	// Consecutive failures that open a breaker. Each failure of a non-idempotent call
	// dead-letters a task.
	threshold              = 5
	nonIdempotentThreshold = 3

	// The time between trials grows with the outage, within these limits.
	minTrial, maxTrial = time.Second, time.Minute
	// The same for trials that risk a non-idempotent task.
	minRisk, maxRisk = 5 * time.Second, 5 * time.Minute

	maxSuspects = 1024
)

// breaker is the circuit breaker of one step. Unlike a general-purpose breaker, it
// knows which tasks have failed, so that a poison task cannot block the others.
type breaker struct {
	step      handler.Step
	threshold int

	failures int                  // consecutive
	first    string               // the task of the first of those failures
	several  bool                 // another task has failed since
	cause    message.FailureClass // of the last failure

	suspects map[string]bool // tasks that have failed, and have not succeeded since

	openedAt   time.Time // zero while closed
	epoch      int       // counts openings and closings
	due        time.Time // of the next trial
	suspectDue time.Time // of the next trial by a suspect
	trial      *permit   // the task that is testing the downstream, if any

	throttledTrials int // of this outage, that did not delay the next trial

	riskedAt time.Time // when a task last applied an earlier step in order to test this one
	testedAt time.Time // when a suspect was last the trial
	outageAt time.Time // the start of an outage that only a poll has ended so far

	evidence
	shared           *outage     // nil if no worker of the source has stored one
	adopted          bool        // it is open only because of shared
	outdated         bool        // another worker has succeeded since this one last failed
	alone            bool        // it has failed again after that
	offeredAt        time.Time   // when it last gave the others a task for their trial
	phase            phase       // when the waiting tasks were last considered
	unshared         bool        // it has opened, and that is not stored yet
	reserved, unused reservation // of the current trial, and of one that made no request

	unchecked bool          // the first call waits for the health check
	checking  chan struct{} // closed when that check returns; nil unless it is running
}

func newBreaker(step handler.Step, slots int) *breaker {
	n := threshold
	if !step.Idempotent {
		n = nonIdempotentThreshold
	}
	// A type that hangs in every slot must open its breaker within one timeout.
	return &breaker{step: step, threshold: min(n, max(slots, 2)), suspects: make(map[string]bool), unchecked: !step.Idempotent && step.Probe != nil}
}

func (b *breaker) open() bool { return !b.openedAt.IsZero() }

// dueFor returns when the task may be the trial of an open breaker.
func (b *breaker) dueFor(task string) time.Time {
	if b.suspects[task] {
		return b.suspectDue
	}
	return b.due
}

// succeed records that the downstream works for the task, and closes the breaker. The other
// suspects remain suspects, because they may be poison tasks.
func (b *breaker) succeed(task string) {
	if b.open() {
		b.close()
	}
	b.failures, b.throttledTrials = 0, 0
	b.riskedAt, b.outageAt = time.Time{}, time.Time{}
	b.first, b.several = "", false
	delete(b.suspects, task)
	if !b.step.Idempotent {
		clear(b.suspects) // they return when replayed, and each trial then risks a task
	}
}

// succeedPoll closes the breaker. A poll does not prove that calls work, so the failures
// stay counted, and the next one continues the outage.
func (b *breaker) succeedPoll() {
	if b.open() {
		b.outageAt = b.openedAt
		b.close()
	}
}

func (b *breaker) close() {
	b.epoch++
	b.openedAt, b.adopted, b.unshared = time.Time{}, false, false
	b.outdated, b.alone = false, false
	b.endTrial()
}

func (b *breaker) endTrial() { b.trial, b.reserved = nil, reservation{} }

// confirm records that this worker's own request has failed while the breaker is open.
func (b *breaker) confirm() { b.adopted, b.alone, b.outdated = false, b.alone || b.outdated, false }

// trip opens the breaker because of this worker's own failures.
func (b *breaker) trip(now time.Time) {
	b.epoch++
	b.openedAt, b.unshared = cmp.Or(b.outageAt, now), true
	b.postpone(now.Add(b.trialInterval(now)))
}

// adopt opens the breaker because of the shared outage, which alone delays the next trial.
func (b *breaker) adopt(now time.Time) {
	b.epoch++
	b.openedAt, b.cause, b.adopted = now, b.shared.Cause, true
	b.postpone(now)
}

// risk reports whether a task may apply an earlier step in order to test this one, and
// records that it does. While tasks that already wait at this step test it, the interval
// doubles with the outage.
func (b *breaker) risk(now time.Time) bool {
	interval := max(b.riskedAt.Sub(b.openedAt), minRisk)
	if now.Sub(b.testedAt) > quiet {
		interval = min(interval, maxRisk)
	}
	if !b.riskedAt.IsZero() && now.Sub(b.riskedAt) < interval {
		return false
	}
	b.riskedAt = now
	return true
}

// fail records a failure while the breaker is closed. A single task opens it only with
// rejected credentials: any other failure may be caused by its payload.
func (b *breaker) fail(now time.Time, task string, class message.FailureClass) {
	b.failures++
	b.cause = class
	b.suspect(task)
	if b.failures >= b.threshold && (b.several || class == message.FailureUnauthorized) {
		b.trip(now)
	}
}

// failTrial schedules the next trial. A suspect's failure says little about the
// downstream, so it does not delay a trial by another task.
func (b *breaker) failTrial(now time.Time, task string) {
	b.endTrial()
	b.confirm()
	b.suspectDue = now.Add(b.trialInterval(now))
	if b.suspect(task) {
		b.testedAt = now
		return
	}
	// A 429 may concern one customer, so a few more tasks may try at once.
	if b.cause == message.FailureThrottled && b.step.Idempotent && b.throttledTrials < maxTolerance {
		b.throttledTrials++
		return
	}
	// Prefer untried tasks while there are any. Suspects return sooner, and would
	// otherwise take most trials.
	b.due, b.suspectDue = b.suspectDue, b.suspectDue.Add(min(now.Sub(b.openedAt), maxDeferral-maxTrial))
}

// suspect records that the task has failed, and reports whether it was a suspect already.
func (b *breaker) suspect(task string) (known bool) {
	b.first = cmp.Or(b.first, task)
	b.several = b.several || task != b.first
	known = b.suspects[task]
	if !known && len(b.suspects) >= maxSuspects {
		clear(b.suspects) // tasks that finish on another worker, or fail for good, are never deleted
	}
	b.suspects[task] = true
	return known
}

func (b *breaker) postpone(due time.Time) { b.due, b.suspectDue = due, due }

func (b *breaker) trialInterval(now time.Time) time.Duration {
	return trialInterval(now.Sub(b.openedAt), b.step.Idempotent)
}

func (b *breaker) probeInterval(now time.Time) time.Duration {
	return trialInterval(now.Sub(b.openedAt), true)
}

// trialInterval returns the time until the next trial of an outage that has lasted so long.
func trialInterval(outage time.Duration, repeatable bool) time.Duration {
	if repeatable {
		return min(max(outage/4, minTrial), maxTrial)
	}
	return min(max(outage, minRisk), maxRisk)
}

// excuses reports whether a failure of the given class spends no try. A single task
// that keeps meeting a gateway error waits too, since no other call has succeeded.
func (b *breaker) excuses(class message.FailureClass) bool {
	return b.open() || class == message.FailureUnauthorized || class == message.FailureUnavailable && b.failures >= threshold
}
