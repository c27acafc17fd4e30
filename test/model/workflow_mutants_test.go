package model

import (
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/tasks"
)

// flowRules are what a mutant can replace in the model of workflows. That model runs the real worker, so a mutant
// alters what the worker reads, writes or settles.
type flowRules struct {
	signal  func(*claim.Claim, claim.Execution, journal.Signal, claim.Policy) (claim.Claim, bool)
	wakes   func(*claim.Claim) bool
	resolve func(claim.Claim, claim.ResolveRequest, string, claim.Policy) (claim.Claim, bool, error)
	read    func(*claim.Claim)
	write   func(old, next *claim.Claim) // alters a claim that the worker writes; old may be nil
	settle  func(*delivery.Settlement)
	key     func(string) string // alters an idempotency key on its way to the downstream
	decode  func(*worker.Task)
	examine func(*claim.Claim, time.Duration, claim.Execution, string, claim.Policy) (claim.Claim, claim.Finding, bool)
	// patched alters the result of Workflow.Patched. Its second argument reports whether Workflow.Patched has
	// already returned true in this delivery.
	patched func(reply, earlier bool) bool

	stopped            func(*claim.Claim) bool // whether a cancel on an existing queue that leaves this claim succeeds
	acknowledges       func(error) bool        // whether this result of Orchestrator.Signal counts as a success
	savesBeforeTimeout bool                    // if false, a wait times out without the claim write that detects a new signal
}

var productFlow = flowRules{
	signal: claim.Signal, wakes: (*claim.Claim).NeedsWakeUp, resolve: claim.Resolve, stopped: productQueue.stopped,
	read: func(*claim.Claim) {}, write: func(_, _ *claim.Claim) {}, settle: func(*delivery.Settlement) {},
	decode: func(*worker.Task) {}, examine: claim.Examine, patched: func(reply, _ bool) bool { return reply },
	acknowledges: func(err error) bool { return err == nil }, savesBeforeTimeout: true, key: func(key string) string { return key },
}

// resolving makes Resolve decide on an altered claim or request.
func resolving(alter func(*claim.Claim, *claim.ResolveRequest)) func(*flowRules) {
	return func(r *flowRules) {
		r.resolve = func(c claim.Claim, req claim.ResolveRequest, owner string, p claim.Policy) (claim.Claim, bool, error) {
			c.Plan.Steps = slices.Clone(c.Plan.Steps)
			alter(&c, &req)
			return claim.Resolve(c, req, owner, p)
		}
	}
}

// resolvingPending returns a mutant in which alter changes the workflow's pending step before Resolve sees it.
func resolvingPending(alter func(*journal.PlannedStep)) func(*flowRules) {
	return resolving(func(c *claim.Claim, _ *claim.ResolveRequest) {
		if len(c.Plan.Steps) > 0 {
			alter(&c.Plan.Steps[0])
		}
	})
}

// acknowledgeOutbox is a mutation that reports success for a signal which is in the outbox but not yet in the claim.
func acknowledgeOutbox(r *flowRules) {
	r.acknowledges = func(err error) bool {
		return err == nil || tasks.KindOf(err) == tasks.Incomplete
	}
}

// swapQueueRule is a mutation that makes the task queue and an existing queue follow each other's rule for a message of
// an earlier run. A correct worker drops such a message on the task queue, but continues the task on an existing queue.
func swapQueueRule(r *flowRules) {
	r.decode = func(t *worker.Task) { t.Source.HasReconciler = !t.Source.HasReconciler }
}

// reading returns a mutation that alters each claim which the worker reads, if the claim has workflow state.
func reading(alter func(*claim.Claim)) func(*flowRules) {
	return func(r *flowRules) {
		r.read = func(c *claim.Claim) {
			if c.Workflow != nil {
				alter(c)
			}
		}
	}
}

func forgetDoubt(c *claim.Claim) { c.Pending.Unrecorded = 0 }

type flowMutant struct {
	description string
	mutate      func(*flowRules)
	in          flowCase
	minFaults   int
	want        violation
}

var flowMutants = []flowMutant{
	{"a cancel on an existing queue does not wait for the holder", func(r *flowRules) { r.stopped = (*claim.Claim).Stopped }, queueCancel, 0, calledAfterCancel},
	{"a replay forgets the signal that its failed task has stored", func(r *flowRules) {
		r.write = func(old, next *claim.Claim) {
			if old != nil && old.Status == claim.StatusFailed && next.Status == claim.StatusInProgress {
				next.Signals = nil
			}
		}
	}, failedSignal, 0, signalLost},
	{"a takeover ignores callStarted", reading(func(c *claim.Claim) { c.Pending.CallStarted = false }), compensations, 1, secondEffect},
	{"a rejection counts after an unknown outcome", reading(forgetDoubt), compensations, 1, unknownCompensated},
	{"a changed function passes a step in doubt", reading(forgetDoubt), changedFunction, 1, effectDenied},
	{"a write does not name the next step", func(r *flowRules) {
		r.write = func(_, next *claim.Claim) { next.Plan = journal.NoStep() }
	}, compensations, 0, callNotRecorded},
	{"a timer starts the function with an empty journal", reading(func(c *claim.Claim) { c.Edit().Entries = nil }), signalOrTimeout, 0, resultLost},
	{"a replay retries the rejected step after a compensation", reading(func(c *claim.Claim) {
		if i := slices.IndexFunc(c.Workflow.Entries, func(e journal.Entry) bool { return e.Rejection != nil }); i >= 0 && c.Status == claim.StatusFailed {
			w := c.Edit()
			w.Entries, w.Undoing = w.Entries[:i], ""
		}
	}), compensations, 0, stepAfterCompensation},
	{"a resolved compensation completes the workflow", resolving(func(c *claim.Claim, req *claim.ResolveRequest) {
		req.All, c.Edit().Undoing = true, ""
	}), compensations, 1, stepSkipped},
	{"the holder ignores a cancel", reading(func(c *claim.Claim) { c.CancelRequested = false }), compensations, 1, calledAfterCancel},
	{"a repeated signal is stored again", func(r *flowRules) {
		r.signal = func(current *claim.Claim, e claim.Execution, s journal.Signal, p claim.Policy) (claim.Claim, bool) {
			if current.FindSignal(s.ID) != nil {
				s.ID += " again"
			}
			return claim.Signal(current, e, s, p)
		}
	}, twoSignals, 1, signalRepeated},
	{"the first worker drops an early signal", func(r *flowRules) {
		r.write = func(old, next *claim.Claim) {
			if old != nil && old.Workflow == nil {
				next.Signals = nil
			}
		}
	}, signalOrTimeout, 0, signalLost},
	{"a late worker lets the timeout win", func(r *flowRules) {
		r.read = func(c *claim.Claim) {
			if c.Signals = slices.Clone(c.Signals); len(c.Signals) > 0 {
				c.Signals[0].At = c.Signals[0].At.Add(time.Hour)
			}
		}
		r.write = keepSignals
	}, signalOrTimeout, 0, signalLost},
	{"a release overlooks a new signal", func(r *flowRules) {
		r.read = func(c *claim.Claim) {
			if c.Workflow != nil && !c.Released {
				c.Signals = nil
			}
		}
		r.write = keepSignals
	}, signalOrTimeout, 0, wakeUpLost},
	{"the relay sends no wake-up", func(r *flowRules) { r.wakes = func(*claim.Claim) bool { return false } }, signalOrTimeout, 0, wakeUpLost},
	{"a takeover leaves the carrier unchanged", func(r *flowRules) {
		r.write = func(old, next *claim.Claim) {
			if old != nil && old.Workflow != nil {
				next.Edit().Carrier = old.Workflow.Carrier
			}
		}
	}, signalOrTimeout, 1, taskLost},
	{"a wait does not extend the retention", func(r *flowRules) {
		r.write = func(_, next *claim.Claim) { next.TTL = int(flowPolicy.Retention.Seconds()) }
	}, signalOrTimeout, 0, claimExpiresEarly},
	{"a timer creates a missing claim", func(r *flowRules) {
		r.settle = func(s *delivery.Settlement) { s.NotAfter = time.Time{} }
	}, signalOrTimeout, 1, secondEffect},
	{"every attempt starts the wait again", reading(func(c *claim.Claim) { c.Edit().Wait = nil }), signalOrTimeout, 0, neverFinishes},

	{"a signal in the outbox is acknowledged", acknowledgeOutbox, requestedSignal, 0, signalNotStored},
	{"a wait times out after a signal in the outbox was acknowledged", acknowledgeOutbox, requestedSignal, 0, signalLost},
	{"a wait times out without a write", func(r *flowRules) { r.savesBeforeTimeout = false }, zeroTimeout, 0, signalLost},

	{"the task queue keeps a timer of an earlier run", swapQueueRule, leftoverTimer, 0, earlierRunActs},
	{"the reconciler's failure leaves the carrier unchanged", func(r *flowRules) {
		r.examine = func(c *claim.Claim, age time.Duration, e claim.Execution, owner string, p claim.Policy) (claim.Claim, claim.Finding, bool) {
			next, found, write := claim.Examine(c, age, e, owner, p)
			if next.Workflow != nil {
				next.Edit().Carrier = c.Workflow.Carrier
			}
			return next, found, write
		}
	}, leftoverTimer, 0, deadLetterMissing},
	{"an existing queue drops a message of an earlier run", swapQueueRule, existingQueue, 0, taskLost},
	{"a dead letter keeps the run of its message", func(r *flowRules) { r.settle = func(s *delivery.Settlement) { s.Run = 0 } }, existingQueue, 0, deadLetterMissing},
	{"a wake-up does not replace the timer", func(r *flowRules) {
		r.write = func(_, next *claim.Claim) { next.Carrier = claim.Carrier{} }
		r.decode = func(t *worker.Task) { t.WakeUp = "" }
	}, queueSignal, 0, secondDeadLetter},
	{"a wake-up replaces that of a later signal", reading(func(c *claim.Claim) {
		if c.Carrier.WakeUp != "" {
			c.Carrier.Signals = len(c.Signals)
		}
	}), queueVotes, 0, wakeUpLost},
	{"a replay does not become the carrier", func(r *flowRules) {
		r.write = func(old, next *claim.Claim) {
			if old != nil && old.Run < next.Run {
				next.Carrier.WakeUp = "another"
			}
		}
	}, queueSignal, 1, taskLost},

	{"a recorded patch is never declined", func(r *flowRules) { r.patched = func(reply, earlier bool) bool { return reply || earlier } }, replacedStep, 0, functionDiffers},
	{"a patch applies to a task that has passed it", func(r *flowRules) { r.patched = func(_, _ bool) bool { return true } }, replacedStep, 0, neverFinishes},

	{"every listed step counts as the last", resolvingPending(func(s *journal.PlannedStep) { s.Last = true }), resolvedListed, 0, stepSkipped},
	{"the last listed step needs another run", resolvingPending(func(s *journal.PlannedStep) { s.Last = false }), resolvedListed, 0, resolveRefused},
	{"a listed workflow is corrected like a Go workflow", resolving(func(c *claim.Claim, _ *claim.ResolveRequest) {
		w := c.Edit()
		w.Entries = slices.Clone(w.Entries)
		for i := range c.Plan.Steps {
			c.Plan.Steps[i].Listed = false
		}
		for i := range w.Entries {
			w.Entries[i].KeepsPath = false
		}
	}), resolvedListed, 0, resolveRefused},
	{"a Go workflow is corrected like a list", resolvingPending(func(s *journal.PlannedStep) { s.Listed = true }), resolvedFunction, 0, functionDiffers},
	{"a value is corrected while a call is in doubt", resolving(func(c *claim.Claim, _ *claim.ResolveRequest) {
		if c.Failure != nil {
			c.Failure = &journal.Failure{Reason: c.Failure.Reason, Outcome: journal.EffectPartial}
		}
	}), resolvedListed, 0, effectDenied},
	{"a correction resolves the pending step", resolving(func(c *claim.Claim, req *claim.ResolveRequest) {
		c.Resolutions, req.Step = nil, ""
	}), resolvedList, 0, stepSkipped},
}

// keepSignals makes a write preserve the stored signals. Some mutants falsify the signals when they read the claim.
// They use keepSignals so that the false signals are not written back.
func keepSignals(old, next *claim.Claim) {
	if old != nil {
		next.Signals = old.Signals
	}
}
