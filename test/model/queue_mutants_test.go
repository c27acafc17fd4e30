package model

import (
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// queueRules are what a mutant can replace in the search of an existing queue.
type queueRules struct {
	acquire      func(*claim.Claim, time.Duration, claim.Request, string, claim.Policy) (claim.Claim, claim.State, bool)
	stop         func(claim.Claim, time.Duration, claim.Cancellation, string, claim.Policy) (claim.Claim, bool)
	stopped      func(*claim.Claim) bool // whether a cancel that leaves this claim reports success
	discard      func(*claim.Claim, time.Duration, int64, claim.Policy) (claim.Claim, bool)
	chooseRepair func(*claim.Claim, time.Duration, int, []byte) (claim.Claim, bool, error)
	erase        func(claim.Claim, time.Duration, claim.Erasure) (claim.Claim, bool, error)
	// signalled may alter the claim that Operator.Signal has left. If it returns false, the signal is rejected.
	signalled func(old, next *claim.Claim) bool
	started   func(*startCall) // may replace the claim that Operator.Start has left
}

var productQueue = queueRules{
	acquire: claim.Acquire, stop: claim.Stop, discard: claim.Discard, chooseRepair: claim.ChooseRepair, erase: claim.Erase,
	stopped:   func(c *claim.Claim) bool { return c.Status == claim.StatusCancelled },
	signalled: func(_, _ *claim.Claim) bool { return true },
	started:   func(*startCall) {},
}

// misreading returns a mutant in which alter changes the claim or the request before Acquire sees them.
func misreading(alter func(*claim.Claim, *claim.Request)) func(*queueRules) {
	return func(r *queueRules) {
		r.acquire = func(c *claim.Claim, age time.Duration, req claim.Request, owner string, p claim.Policy) (claim.Claim, claim.State, bool) {
			if c != nil {
				alter(c, &req)
			}
			return claim.Acquire(c, age, req, owner, p)
		}
	}
}

// stopping returns a mutant in which alter changes the claim that a cancel writes.
func stopping(alter func(old, next *claim.Claim)) func(*queueRules) {
	return func(r *queueRules) {
		r.stop = func(c claim.Claim, age time.Duration, by claim.Cancellation, owner string, p claim.Policy) (claim.Claim, bool) {
			next, write := claim.Stop(c, age, by, owner, p)
			alter(&c, &next)
			return next, write
		}
	}
}

// discarding returns a mutant in which alter changes the claim that a discard writes.
func discarding(alter func(*claim.Claim)) func(*queueRules) {
	return func(r *queueRules) {
		r.discard = func(c *claim.Claim, age time.Duration, fence int64, p claim.Policy) (claim.Claim, bool) {
			next, write := claim.Discard(c, age, fence, p)
			alter(&next)
			return next, write
		}
	}
}

// erasing returns a mutant in which alter changes the claim that an erase writes.
func erasing(alter func(old, next *claim.Claim)) func(*queueRules) {
	return func(r *queueRules) {
		r.erase = func(c claim.Claim, age time.Duration, by claim.Erasure) (claim.Claim, bool, error) {
			next, write, err := claim.Erase(c, age, by)
			alter(&c, &next)
			return next, write, err
		}
	}
}

// queueing returns a mutant in which alter changes the claim with which a start replaces a placeholder.
func queueing(alter func(placeholder, next *claim.Claim)) func(*queueRules) {
	return func(r *queueRules) {
		r.started = func(c *startCall) {
			if c.before.AwaitsMessage() && c.claim != c.before {
				alter(c.before, c.claim)
			}
		}
	}
}

// sentInRun returns the claim's signals as if they had been accepted in the given run.
func sentInRun(c *claim.Claim, run int) []journal.Signal {
	signals := slices.Clone(c.Signals)
	for i := range signals {
		signals[i].Run = run
	}
	return signals
}

var queueMutants = []struct {
	description string
	mutate      func(*queueRules)
	variant     queueCase // the search in which the fault shows
	want        violation
}{
	{"a cancel does not wait for the holder", func(r *queueRules) { r.stopped = (*claim.Claim).Stopped }, noClaim, calledAfterCancel},
	{"any replay of a restored task counts as an assertion", misreading(func(c *claim.Claim, req *claim.Request) {
		req.Asserted = req.Asserted || c.Restored()
	}), noClaim, secondEffect},
	{"a worker ignores its previous handlers", misreading(func(_ *claim.Claim, req *claim.Request) { req.Previous = nil }), noClaim, neverFinishes},
	{"a cancel takes a valid lease", stopping(func(old, next *claim.Claim) {
		if old.Status == claim.StatusInProgress {
			next.Status = claim.StatusCancelled
		}
	}), noClaim, calledAfterCancel},
	{"a cancel leaves a failed claim as it is", func(r *queueRules) {
		stopping(func(old, next *claim.Claim) {
			if old.Status == claim.StatusFailed {
				*next = *old
			}
		})(r)
		r.stopped = func(c *claim.Claim) bool { return c.Status != claim.StatusInProgress }
	}, noClaim, calledAfterCancel},
	{"a cancelled placeholder is still a placeholder", stopping(func(old, next *claim.Claim) { next.Fence = old.Fence }), noClaim, calledAfterCancel},
	{"a repair reopens a cancelled claim", misreading(func(c *claim.Claim, req *claim.Request) {
		if c.Status == claim.StatusCancelled && c.Failure != nil && req.Repair != nil {
			c.Status, c.CancelRequested = claim.StatusFailed, false
		}
	}), noClaim, calledAfterCancel},

	{"an erased task stays failed", erasing(func(old, next *claim.Claim) {
		if old.Failure != nil {
			next.Status = claim.StatusFailed
		}
	}), noClaim, calledAfterCancel},
	{"an erase drops the effect with the journal", erasing(func(old, next *claim.Claim) { next.Failure = old.Failure }), noClaim, effectDenied},
	{"an erase leaves the secret", erasing(func(old, next *claim.Claim) { next.Secret = old.Secret }), noClaim, erasedDataStored},
	{"an acquisition replaces the secret", misreading(func(c *claim.Claim, _ *claim.Request) { c.Secret = "" }), noClaim, secretChanged},
	{"an erase leaves the signals", erasing(func(old, next *claim.Claim) { next.Signals = old.Signals }), noClaim, erasedDataStored},

	{"a discard stops a failed task", misreading(func(c *claim.Claim, req *claim.Request) {
		if c.Discarded() {
			req.Run = c.Run
		}
	}), noClaim, discardDecides},
	{"a discard removes the record of a repair", discarding(func(c *claim.Claim) { c.NextRepair = nil }), noClaim, discardDecides},
	{"a discard hides a wait", discarding(func(c *claim.Claim) {
		if c.AwaitsSignal() {
			c.Edit().Wait = nil
		}
	}), noClaim, discardDecides},
	{"a discarded task rejects signals", func(r *queueRules) {
		r.signalled = func(old, _ *claim.Claim) bool { return !old.Discarded() }
	}, noClaim, discardDecides},

	{"workers ignore the record of a repair", misreading(func(c *claim.Claim, _ *claim.Request) { c.NextRepair = nil }), noClaim, outrankedPayloadCalled},
	{"a resubmit outranks a repair", misreading(func(c *claim.Claim, req *claim.Request) {
		if req.Resubmitted {
			c.NextRepair = nil
		}
	}), noClaim, outrankedPayloadCalled},
	{"a repair is sent although its record was refused", func(r *queueRules) {
		r.chooseRepair = func(c *claim.Claim, age time.Duration, run int, body []byte) (claim.Claim, bool, error) {
			next, write, _ := claim.ChooseRepair(c, age, run, body)
			return next, write, nil
		}
	}, noClaim, outrankedPayloadCalled},
	{"a later repair keeps the first record", func(r *queueRules) {
		r.chooseRepair = func(c *claim.Claim, age time.Duration, run int, body []byte) (claim.Claim, bool, error) {
			next, write, err := claim.ChooseRepair(c, age, run, body)
			return next, write && c.PendingRepair() == nil, err
		}
	}, noClaim, outrankedPayloadCalled},
	{"a record holds until a worker removes it", misreading(func(c *claim.Claim, _ *claim.Request) {
		if c.NextRepair != nil {
			c.NextRepair = &claim.NextRepair{Run: c.Run + 1, Body: c.NextRepair.Body}
		}
	}), afterBypass, neverFinishes},

	{"a failed task rejects signals", func(r *queueRules) {
		r.signalled = func(old, _ *claim.Claim) bool { return old.Status != claim.StatusFailed }
	}, noClaim, signalRefused},
	{"a signal that follows a repair counts as one for the old payload", func(r *queueRules) {
		r.signalled = func(old, next *claim.Claim) bool {
			next.Signals = sentInRun(next, old.Run)
			return true
		}
	}, noClaim, signalLost},
	{"a signal for a failed task counts as one for its next payload", func(r *queueRules) {
		r.signalled = func(old, next *claim.Claim) bool {
			if old.Status == claim.StatusFailed {
				next.Signals = sentInRun(next, old.Run+1)
			}
			return true
		}
	}, noClaim, signalMisdirected},

	{"a start creates the claim before it sends", func(r *queueRules) {
		r.started = func(c *startCall) {
			if c.claim == nil && c.fault == startSendFails {
				c.queue()
			}
		}
	}, withStarts, queuedWithoutSend},
	{"a start replaces a claim that it has missed", func(r *queueRules) {
		r.started = func(c *startCall) {
			if c.sent && payloadOf(c.claim) == c.payload && c.claim.Released {
				c.queue()
			}
		}
	}, withStarts, secondEffect},
	{"a start replaces an early cancel or a mark", func(r *queueRules) {
		r.started = func(c *startCall) {
			if c.sent && c.claim.CancelledEarly() {
				c.queue()
			}
		}
	}, withStarts, calledAfterCancel},
	{"a start drops a placeholder's signals", queueing(func(_, next *claim.Claim) { next.Signals = nil }), withStarts, signalLost},
	{"a start keeps a placeholder's notBefore", queueing(func(old, next *claim.Claim) { next.NotBefore = old.NotBefore }), withStarts, neverFinishes},
	{"a start takes a placeholder for the task's claim", queueing(func(old, next *claim.Claim) { *next = *old }), withStarts, startWithoutClaim},
	{"a queued claim has another fingerprint than its message", queueing(func(_, next *claim.Claim) { next.Fingerprint = "other" }), withStarts, neverFinishes},
}
