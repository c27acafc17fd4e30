package model

import (
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// variant is one rule broken, and what must come of it.
type variant struct {
	says  string
	broke func(*rules)
	in    string // the deploy in which it shows
	bound int    // of faults: the least that it takes
	comes fault
}

// explored is what comes of it where it shows.
func (v variant) explored(t *testing.T, bound int) found {
	t.Helper()
	for _, d := range deploys {
		if d.says == v.in {
			r := product
			v.broke(&r)
			m := newModel(r, d.first, d.second)
			m.wanted = v.comes
			return m.within(bound, 2).explore(*nStates)
		}
	}
	t.Fatalf("there is no deploy %q", v.in)
	return found{}
}

// misread makes Take decide on an altered claim.
func misread(alter func(*claim.Claim, claim.Request)) func(*rules) {
	return func(r *rules) {
		r.take = func(current *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool) {
			if current != nil {
				alter(current, ask)
			}
			return claim.Acquire(current, age, ask, owner, t)
		}
	}
}

// misresolve makes Resolve decide on an altered claim or request.
func misresolve(alter func(*claim.Claim, *claim.ResolveRequest)) func(*rules) {
	return func(r *rules) {
		r.resolve = func(current claim.Claim, req claim.ResolveRequest, owner string, t claim.Policy) (claim.Claim, bool, error) {
			alter(&current, &req)
			return claim.Resolve(current, req, owner, t)
		}
	}
}

var ignorePlan = misread(func(c *claim.Claim, ask claim.Request) { c.Plan.Steps = ask.Plan.Steps })

var variants = []variant{
	{"a read-back goes by owner and fence alone", func(r *rules) {
		r.readBack = func(stands *claim.Claim, owner string, fence int64, _ func(string) bool) claim.Proof {
			if stands != nil && stands.Status == claim.StatusInProgress && stands.Owner == owner && stands.Fence == fence {
				return claim.Applied
			}
			return claim.Fenced
		}
	}, "keyless", 2, secondEffect},
	{"one owner for all grants of a process", func(r *rules) { r.ownerPerTake = false }, "keyed", 2, effectDenied},
	{"any write of one's own is taken for a grant", func(r *rules) {
		r.takenBy = func(stands claim.Claim, owner string) bool { return stands.Owner == owner }
	}, "keyed and keyless", 2, secondEffect},
	{"copies have ids by their fence", func(r *rules) { r.randomCopies = false }, "keyed", 1, taskLost},
	{"the reconciler leaves IN_PROGRESS alone", func(r *rules) {
		r.examine = func(stands *claim.Claim, age time.Duration, l claim.Execution, owner string, t claim.Policy) (claim.Claim, claim.Finding, bool) {
			if stands != nil && stands.Status == claim.StatusInProgress && l.DeadLetter == "" {
				return *stands, claim.FoundRunning, false
			}
			return claim.Examine(stands, age, l, owner, t)
		}
	}, "keyless", 2, noEnd},
	{"a dead letter is the failure, whatever the claim says", func(r *rules) { r.deadReads = false }, "keyed", 2, noEnd},
	{"a dead letter's failure is told before the claim says so", func(r *rules) {
		r.examine = func(stands *claim.Claim, age time.Duration, l claim.Execution, owner string, t claim.Policy) (claim.Claim, claim.Finding, bool) {
			next, found, _ := claim.Examine(stands, age, l, owner, t)
			return next, found, false
		}
	}, "keyed", 1, noEnd},
	{"a keyless call is not announced", func(r *rules) { r.announce = false }, "keyless", 1, secondEffect},
	{"a failed claim is opened again although nobody knows of its effect", func(r *rules) {
		r.take = func(stands *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool) {
			if stands != nil && stands.Failure != nil && ask.Run > stands.Run {
				known := *stands.Failure
				known.Outcome = journal.EffectNone
				stands.Failure = &known
			}
			return claim.Acquire(stands, age, ask, owner, t)
		}
	}, "keyed and keyless", 3, secondEffect},
	{"the recorded keyless step is not compared", func(r *rules) {
		r.take = func(stands *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool) {
			if stands != nil {
				ask.Plan.NonIdempotent = stands.Plan.NonIdempotent
			}
			return claim.Acquire(stands, age, ask, owner, t)
		}
	}, "steps, another one keyless", 1, secondEffect},
	{"a claim that began with a key goes on without", func(r *rules) {
		r.take = func(stands *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool) {
			if stands != nil && !ask.Plan.Idempotent {
				stands.Plan.Idempotent = false
			}
			return claim.Acquire(stands, age, ask, owner, t)
		}
	}, "keyed and keyless", 1, secondEffect},
	{"a takeover keeps the fence", func(r *rules) {
		r.take = func(stands *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool) {
			next, v, write := claim.Acquire(stands, age, ask, owner, t)
			if stands != nil {
				next.Fence = stands.Fence
			}
			return next, v, write
		}
	}, "keyed", 1, fenceFell},
	{"a completed claim is granted again", func(r *rules) {
		r.take = func(stands *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool) {
			if stands != nil && stands.Status == claim.StatusCompleted {
				stands.Status, stands.Released = claim.StatusInProgress, true
			}
			return claim.Acquire(stands, age, ask, owner, t)
		}
	}, "keyed", 0, changedResult},
	{"a failure of an earlier run ends this one", func(r *rules) {
		r.next = func(stands execution.Execution, ev message.Event, at time.Time) (execution.Change, execution.Decision) {
			if ev.Failed != nil {
				ev.Failed.Run = stands.Run
			}
			return execution.Next(stands, ev, at)
		}
	}, "keyed", 2, failedOverCompleted},
	{"a completion does not win over a failure", func(r *rules) {
		r.next = func(stands execution.Execution, ev message.Event, at time.Time) (execution.Change, execution.Decision) {
			if ev.Completed != nil && stands.Status == execution.Failed {
				return execution.Change{}, execution.NoOp
			}
			return execution.Next(stands, ev, at)
		}
	}, "keyed", 3, noEnd},
	{"the key window restarts on every attempt", misread(func(c *claim.Claim, _ claim.Request) { c.Pending.FirstCallAt = now }), "steps, one keyless and none", 2, secondEffect},
	{"a renamed step goes unnoticed", ignorePlan, "a step is renamed", 1, secondEffect},
	{"new steps go unnoticed", ignorePlan, "one call becomes steps", 1, secondEffect},
	{"a changed request goes unnoticed", ignorePlan, "the key moves", 1, secondEffect},
	{"the holder ignores a cancel", func(r *rules) { r.obeysCancel = false }, "steps, the second keyless", 1, calledAfterCancel},
	{"a takeover drops a cancel", misread(func(c *claim.Claim, _ claim.Request) { c.CancelRequested = false }), "keyed", 2, calledAfterCancel},
	{"a parent's cancel leaves a failed claim unmarked", func(r *rules) {
		r.withdraw = func(current *claim.Claim, age time.Duration, l claim.Execution, owner string, t claim.Policy) (claim.Claim, bool) {
			next, write := claim.Cancel(current, age, l, owner, t)
			return next, write && next.Status != claim.StatusFailed
		}
	}, "keyed", 2, calledAfterCancel},
	{"the last call decides the effect", func(r *rules) { r.effect = func(*claim.Claim) string { return journal.EffectNone } }, "keyed", 2, effectDenied},
	{"every replay is offered as safe", func(r *rules) {
		r.eligible = func(*claim.Claim, time.Time) claim.Eligibility { return claim.ReplaySafe }
	}, "keyed", 2, futileReplay},
	{"a resolve completes the task at any step", misresolve(func(_ *claim.Claim, r *claim.ResolveRequest) { r.All = true }), "steps, the first keyless", 2, stepSkipped},
	{"a repeated resolve is taken for a new one", misresolve(func(c *claim.Claim, _ *claim.ResolveRequest) { c.Resolutions = nil }), "steps, the first keyless", 3, stepSkipped},
	{"the key window never restarts", func(r *rules) {
		r.take = func(current *claim.Claim, age time.Duration, ask claim.Request, owner string, t claim.Policy) (claim.Claim, claim.State, bool) {
			next, v, write := claim.Acquire(current, age, ask, owner, t)
			if current != nil {
				next.Pending.FirstCallAt = current.Pending.FirstCallAt
			}
			return next, v, write
		}
	}, "keyed", 2, futileReplay},
	{"a new key is always granted", misread(func(c *claim.Claim, ask claim.Request) {
		if ask.NewKey {
			c.KeyRun = ask.Run
		}
	}), "keyed", 3, secondEffect},
	{"the accepted operation is dropped", misread(func(c *claim.Claim, _ claim.Request) { c.Pending.Accepted = nil }), "poll, keyless", 0, secondEffect},
	{"a failed poll means not applied", func(r *rules) { r.pollTimeout = rejectedOutcome + 2 }, "poll, keyed", 1, effectDenied},
	{"a lookup that finds nothing allows a call", func(r *rules) { r.notFound = opWithdraw }, "lookup, keyless, on one worker", 1, secondEffect},
	// A keyed task ends for a reason that Replay asks no assertion for. Nothing is
	// applied, which somebody asserts, and a call is still on its way; the version that
	// takes the next run calls without a key.
	{"whoever vouches need not wait", func(r *rules) { r.vouchWaits = false }, "keyed and keyless", 3, secondEffect},
}
