package model

import (
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// mutant is one broken rule and the violation that it must cause.
type mutant struct {
	description string
	mutate      func(*rules)
	deploy      string // names the entry of deploys (a pair of handler versions) that exposes the mutant
	minFaults   int    // the fewest faults that expose the mutant
	want        violation
}

// explore searches the model's states with the mutant's deliberate bug, its pair of handler versions, and at most
// maxFaults faults.
func (mu mutant) explore(t *testing.T, maxFaults int) report {
	t.Helper()
	for _, d := range deploys {
		if d.description == mu.deploy {
			r := product
			mu.mutate(&r)
			m := newModel(r, d.first, d.second)
			m.wanted = mu.want
			m.repairs = slices.ContainsFunc(repairMutants, func(r mutant) bool { return r.description == mu.description })
			return m.within(maxFaults, 2).explore(*nStates)
		}
	}
	t.Fatalf("no deploy named %q", mu.deploy)
	return report{}
}

// misread makes Acquire decide on an altered claim.
func misread(alter func(*claim.Claim, claim.Request)) func(*rules) {
	return func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			if current != nil {
				alter(current, req)
			}
			return claim.Acquire(current, age, req, owner, p)
		}
	}
}

// misresolve makes Resolve decide on an altered claim or request.
func misresolve(alter func(*claim.Claim, *claim.ResolveRequest)) func(*rules) {
	return func(r *rules) {
		r.resolve = func(current claim.Claim, req claim.ResolveRequest, owner string, p claim.Policy) (claim.Claim, bool, error) {
			alter(&current, &req)
			return claim.Resolve(current, req, owner, p)
		}
	}
}

var ignorePlan = misread(func(c *claim.Claim, req claim.Request) { c.Plan.Steps = req.Plan.Steps })

var mutants = []mutant{
	{"a call in doubt may become at least once", ignorePlan, "at least once and idempotent", 1, secondEffect},
	{"a rollback alone rules out earlier calls", func(r *rules) { r.barsEarlierAttempts = false }, "a transaction", 2, effectDenied},
	{"a first 409 is a rejection", func(r *rules) { r.doubtsConflict = false }, "idempotent", 1, effectDenied},
	{"a second 409 removes any doubt", func(r *rules) {
		r.confirmsConflict = func(c *claim.Claim) bool { return c.Pending.Unrecorded > 1 }
	}, "idempotent", 1, effectDenied},
	{"a 503 counts as not applied", func(r *rules) {
		r.waits = func(_ handler.Step, o handler.Outcome) bool { return o.Retry == handler.Free }
	}, "retry if not applied, on one worker only", 1, secondEffect},
	{"an unsent task loses its mark and gets no outbox entry", func(r *rules) { r.exchangesMark = false }, "idempotent", 0, taskLost},
	{"an expiry stops any task", func(r *rules) { r.expiresAnyTask = true }, "steps, the second non-idempotent", 1, expiredHalfDone},
	{"a read-back compares only owner and fence", func(r *rules) {
		r.readBack = func(current *claim.Claim, owner string, fence int64, _ func(string) bool) claim.Proof {
			if current != nil && current.Status == claim.StatusInProgress && current.Owner == owner && current.Fence == fence {
				return claim.Applied
			}
			return claim.Fenced
		}
	}, "non-idempotent", 2, secondEffect},
	{"all acquisitions of a process share one owner", func(r *rules) { r.ownerPerAcquire = false }, "idempotent", 2, effectDenied},
	{"any write by the same owner counts as an acquisition", func(r *rules) {
		r.acquiredBy = func(current claim.Claim, owner string) bool { return current.Owner == owner }
	}, "idempotent and non-idempotent", 2, secondEffect},
	{"a scheduled retry's id is derived from the fence", func(r *rules) { r.uniqueRetryIDs = false }, "idempotent", 1, taskLost},
	{"the reconciler leaves IN_PROGRESS alone", func(r *rules) {
		r.examine = func(current *claim.Claim, age time.Duration, e claim.Execution, owner string, p claim.Policy) (claim.Claim, claim.Finding, bool) {
			if current != nil && current.Status == claim.StatusInProgress && e.DeadLetter == "" {
				return *current, claim.FoundRunning, false
			}
			return claim.Examine(current, age, e, owner, p)
		}
	}, "non-idempotent", 2, neverFinishes},
	{"a dead letter fails the execution regardless of the claim", func(r *rules) { r.deadLetterReadsClaim = false }, "idempotent", 1, neverFinishes},
	{"a dead letter's failure is reported but not stored in the claim", func(r *rules) {
		r.examine = func(current *claim.Claim, age time.Duration, e claim.Execution, owner string, p claim.Policy) (claim.Claim, claim.Finding, bool) {
			next, found, _ := claim.Examine(current, age, e, owner, p)
			return next, found, false
		}
	}, "idempotent", 1, neverFinishes},
	{"a non-idempotent call is made without writing callStarted", func(r *rules) { r.writesCallStarted = false }, "non-idempotent", 1, secondEffect},
	{"a discard clears callStarted", func(r *rules) {
		r.discard = func(current *claim.Claim, age time.Duration, fence int64, p claim.Policy) (claim.Claim, bool) {
			current.WithdrawCall()
			return claim.Discard(current, age, fence, p)
		}
	}, "non-idempotent", 2, secondEffect},
	{"a discard reopens a failed claim", func(r *rules) {
		r.discard = func(current *claim.Claim, age time.Duration, fence int64, p claim.Policy) (claim.Claim, bool) {
			if current.Status == claim.StatusFailed {
				current.Status, current.Failure, current.Released = claim.StatusInProgress, nil, true
			}
			return claim.Discard(current, age, fence, p)
		}
	}, "non-idempotent", 2, neverFinishes},
	{"recording a queued run hides an unknown outcome", func(r *rules) {
		r.queueRun = func(current *claim.Claim, age time.Duration, req claim.RunRequest) (claim.Claim, bool) {
			return claim.QueueRun(withoutDoubt(current), age, req)
		}
	}, "non-idempotent", 2, effectDenied},
	{"clearing a queued run hides an unknown outcome", func(r *rules) {
		r.unqueueRun = func(current *claim.Claim, age time.Duration, fence int64) (claim.Claim, bool) {
			return claim.UnqueueRun(withoutDoubt(current), age, fence)
		}
	}, "non-idempotent", 2, effectDenied},
	{"a failed claim is reopened although its effect is unknown", func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			if current != nil && current.Failure != nil && req.Run > current.Run {
				known := *current.Failure
				known.Outcome = journal.EffectNone
				current.Failure = &known
			}
			return claim.Acquire(current, age, req, owner, p)
		}
	}, "idempotent and non-idempotent", 3, secondEffect},
	{"the recorded non-idempotent step is not compared", func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			if current != nil {
				req.Plan.NonIdempotent = current.Plan.NonIdempotent
			}
			return claim.Acquire(current, age, req, owner, p)
		}
	}, "steps, another one non-idempotent", 1, secondEffect},
	{"a claim that started with a key continues without one", func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			if current != nil && !req.Plan.Idempotent {
				current.Plan.Idempotent = false
			}
			return claim.Acquire(current, age, req, owner, p)
		}
	}, "idempotent and non-idempotent", 1, secondEffect},
	{"a takeover keeps the fence", func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			next, decided, write := claim.Acquire(current, age, req, owner, p)
			if current != nil {
				next.Fence = current.Fence
			}
			return next, decided, write
		}
	}, "idempotent", 1, fenceNotLarger},
	{"a completed claim is acquired again", func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			if current != nil && current.Status == claim.StatusCompleted {
				current.Status, current.Released = claim.StatusInProgress, true
			}
			return claim.Acquire(current, age, req, owner, p)
		}
	}, "idempotent", 0, changedResult},
	{"a failure of an earlier run fails this one", func(r *rules) {
		r.next = func(current execution.Execution, ev message.Event, at time.Time) (execution.Change, execution.Decision) {
			if ev.Failed != nil {
				ev.Failed.Run = current.Run
			}
			return execution.Next(current, ev, at)
		}
	}, "idempotent", 2, failedOverCompleted},
	{"a completion does not win over a failure", func(r *rules) {
		r.next = func(current execution.Execution, ev message.Event, at time.Time) (execution.Change, execution.Decision) {
			if ev.Completed != nil && current.Status == execution.Failed {
				return execution.Change{}, execution.NoOp
			}
			return execution.Next(current, ev, at)
		}
	}, "idempotent", 3, neverFinishes},
	{"the key window restarts on every attempt", misread(func(c *claim.Claim, _ claim.Request) { c.Pending.FirstCallAt = now }), "steps, a non-idempotent one gains a key", 2, secondEffect},
	{"a renamed step goes unnoticed", ignorePlan, "a step is renamed", 1, secondEffect},
	{"new steps go unnoticed", ignorePlan, "one call becomes steps", 1, secondEffect},
	{"a changed request goes unnoticed", ignorePlan, "the key moves", 1, secondEffect},
	{"the holder ignores a cancel", func(r *rules) { r.obeysCancel = false }, "steps, the second non-idempotent", 1, calledAfterCancel},
	{"a takeover drops a cancel", misread(func(c *claim.Claim, _ claim.Request) { c.CancelRequested = false }), "idempotent", 2, calledAfterCancel},
	{"a parent's cancel leaves a failed claim unmarked", func(r *rules) {
		r.cancelClaim = func(current *claim.Claim, age time.Duration, e claim.Execution, owner string, p claim.Policy) (claim.Claim, bool) {
			next, write := claim.Cancel(current, age, e, owner, p)
			return next, write && next.Status != claim.StatusFailed
		}
	}, "idempotent", 2, calledAfterCancel},
	{"the last call decides the effect", func(r *rules) { r.effect = func(*claim.Claim) string { return journal.EffectNone } }, "idempotent", 2, effectDenied},
	{"every replay is offered as safe", func(r *rules) {
		r.eligible = func(*claim.Claim, time.Time) claim.Eligibility { return claim.ReplaySafe }
	}, "idempotent", 2, futileReplay},
	{"a resolve completes the task at any step", misresolve(func(_ *claim.Claim, r *claim.ResolveRequest) { r.All = true }), "steps, the first non-idempotent", 2, stepSkipped},
	{"a repeated resolve counts as a new one", misresolve(func(c *claim.Claim, _ *claim.ResolveRequest) { c.Resolutions = nil }), "steps, the first non-idempotent", 3, stepSkipped},
	{"the key window never restarts", func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			next, decided, write := claim.Acquire(current, age, req, owner, p)
			if current != nil {
				next.Pending.FirstCallAt = current.Pending.FirstCallAt
			}
			return next, decided, write
		}
	}, "idempotent", 2, futileReplay},
	{"a new key is always allowed", misread(func(c *claim.Claim, req claim.Request) {
		if req.NewKey {
			c.KeyRun = req.Run
		}
	}), "idempotent", 3, secondEffect},
	{"the accepted operation is dropped", misread(func(c *claim.Claim, _ claim.Request) { c.Pending.Accepted = nil }), "poll, non-idempotent", 0, secondEffect},
	{"a failed poll means not applied", func(r *rules) { r.pollTimeout = rejectedOutcome + 2 }, "poll, idempotent", 1, effectDenied},
	{"a lookup that finds nothing allows a call", func(r *rules) { r.notFound = opWithdraw }, "lookup, non-idempotent, on one worker only", 1, secondEffect},
	{"a replay that depends on a lookup counts as an assertion", func(r *rules) {
		r.acquire = func(current *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			req.Asserted, req.IfNotFound = req.Asserted || req.IfNotFound, false
			return claim.Acquire(current, age, req, owner, p)
		}
	}, "lookup, non-idempotent, on one worker only", 2, secondEffect},
	{"a replay that depends on a lookup does not wait for calls in flight", func(r *rules) { r.lookupWaits = false }, "lookup, non-idempotent, on one worker only", 2, secondEffect},
	// This mutant repeats an effect as follows. An idempotent task fails while its call is still in flight. Its failure
	// reason, unlike OutcomeUnknown, does not make a replay wait. An operator replays it and asserts that nothing was
	// applied, which is true so far. A worker with the non-idempotent version of the handler then calls without a key,
	// and both calls are applied.
	{"a replay with an assertion does not wait for calls in flight", func(r *rules) { r.assertionWaits = false }, "idempotent and non-idempotent", 3, secondEffect},
}

// withoutDoubt changes a failed claim to state, falsely, that its call had no effect.
func withoutDoubt(c *claim.Claim) *claim.Claim {
	known := *c.Failure
	known.Outcome = journal.EffectNone
	c.Failure = &known
	c.WithdrawCall()
	return c
}
