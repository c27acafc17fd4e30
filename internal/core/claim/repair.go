package claim

import (
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Limits of the repairs of one task. In a repair, an operator replaces a failed task's payload.
const (
	MaxRepairs    = 10
	MaxRepairText = 8 << 10 // the most bytes in Repair.Before and in Repair.After
)

// Repair records that an operator replaced the payload of a task (C20).
type Repair struct {
	Run int       `json:"run"` // the first run with the new payload
	At  time.Time `json:"at"`  // when a worker stored the repair

	// The next two fields identify the replaced payload. They are empty if the task had no claim before the repair.

	Fingerprint string `json:"fingerprint,omitzero"` // Claim.Fingerprint before the repair
	Digits      string `json:"digits,omitzero"`      // Claim.Digits before the repair

	// The fields below are set only on an existing queue, where no execution records the repair.

	By     string `json:"by,omitzero"`     // the operator
	Reason string `json:"reason,omitzero"` // the operator's reason for the repair
	Before string `json:"before,omitzero"` // the start of the replaced body, if the operator's tool had it
	After  string `json:"after,omitzero"`  // the start of the new body
}

// Repairable returns nil if the claim proves that the task has had no effect and can have
// none, so that its payload may be replaced (C20). Otherwise it returns why not.
func (c *Claim) Repairable() error {
	switch {
	case c.Status == StatusInProgress:
		return errors.New("its task has not failed, so a worker may still apply its payload: wait for the result")
	case c.Status != StatusFailed:
		return fmt.Errorf("its task is %s", c.Status)
	case c.CancelRequested:
		return errors.New("it or its parent was cancelled")
	case len(c.Resolutions) > 0:
		return errors.New("an operator has resolved a step as applied")
	case c.Effect() == journal.EffectUnknown, c.Pending.Accepted != nil:
		return errors.New("a call may have been applied, so another payload could cause a second effect")
	case c.Effect() != journal.EffectNone:
		return errors.New("a step was applied with the present payload")
	case !c.proven():
		return errors.New("an earlier run may have had an effect: it was replayed with an assertion, which is no proof, or by an earlier release")
	case len(c.Repairs) >= MaxRepairs:
		return fmt.Errorf("it has reached the limit of %d repairs", MaxRepairs)
	}
	return nil
}

// unproven is the value of Claim.ProvenRun once a replay has discarded the record of a call with an unknown outcome. It
// equals no run number, so the method proven returns false from then on.
const unproven = -1

// proven reports whether the journal still records every call, from any run, that may have had an effect. A
// repair requires that.
func (c *Claim) proven() bool { return c.Run == cmp.Or(c.ProvenRun, 1) }

// enterRun moves the claim to another run. If the journal accounts for all calls so far, ProvenRun advances too.
func (c *Claim) enterRun(run int) {
	if run != c.Run && c.proven() {
		c.ProvenRun = run
	}
	c.Run = run
}

// RepairedIn returns the first run that used the newest repaired payload, or 0 if the payload was never repaired.
func (c *Claim) RepairedIn() int {
	if len(c.Repairs) == 0 {
		return 0
	}
	return c.Repairs[len(c.Repairs)-1].Run
}

// Replaced reports whether a repair has replaced this payload, in a claim of an existing queue.
func (c *Claim) Replaced(payload jsontext.Value) bool {
	return slices.ContainsFunc(c.Repairs, func(p Repair) bool {
		before := Claim{Fingerprint: p.Fingerprint, Digits: p.Digits}
		return before.Matches("", payload)
	})
}

func (r *Request) hasPayload(fingerprint, digits string) bool {
	return r.Fingerprint == fingerprint && message.SameDigits(r.Digits, digits)
}

func (r *Request) hasReplacedPayload(c *Claim) bool {
	return slices.ContainsFunc(c.Repairs, func(p Repair) bool { return r.hasPayload(p.Fingerprint, p.Digits) })
}

// otherPayload decides what happens to a message whose payload differs from the claim's: it is rejected, dropped
// or accepted as a repair (C7, C20, C21).
func (a *acquisition) otherPayload(old Claim) (Claim, State, bool) {
	req := &a.req
	later := req.Run > old.Run
	// A message with a payload that a repair has replaced is normally dropped. But on an existing queue, it may be the
	// last copy of that payload, because there is no execution to store it. So there the message is not dropped if the
	// repaired task has failed without an effect.
	stillWanted := !req.Source.HasExecution && old.Status == StatusFailed && old.Effect() == journal.EffectNone
	switch {
	case req.hasReplacedPayload(&old) && !later && !stillWanted:
		return old, State{Kind: Replaced, Claim: old}, false
	case req.Repair == nil:
	case later && a.tooOld():
		return old, State{Kind: Rejected, Reason: message.TooOld, Claim: old}, false
	// An operator can request a repair only after the claim has failed. So this IN_PROGRESS version must come from a
	// lagging replica, and the worker tries again shortly.
	case later && old.Status == StatusInProgress:
		return old, State{Kind: Busy, Wait: clockResolution, Claim: old}, false
	// The task would start over without its signals, which only an operator's recorded repair may decide (C33).
	case req.Resubmitted && old.SignalCount() > 0 && old.PendingRepair() == nil:
	case later && old.Repairable() == nil:
		return a.resume(a.repair(old))
	case req.Source.HasExecution && old.Status != StatusInProgress:
		return a.endRepairedRun(old)
	}
	return old, State{Kind: Rejected, Reason: message.IdempotencyKeyReused, Claim: old}, false
}

// repair turns a failed claim into an unfinished one with the request's payload, an empty
// journal and new idempotency keys.
func (a *acquisition) repair(old Claim) Claim {
	next := old
	next.Status, next.Starts, next.Deadline, next.Warning = StatusInProgress, 0, time.Time{}, ""
	next.enterRun(a.req.Run)
	// The workflow may consume only signals that were sent in the run of the repair (Repair.Run) or later. That is
	// usually the request's run, but not always: a repair may start run 2, which fails before any worker sees it, and a
	// replay then requests run 3.
	next.Journal = journal.Journal{KeyRun: a.req.Run, Signals: old.Signals, SignalsFrom: cmp.Or(a.req.Repair.Run, a.req.Run)}
	next.Rounds = old.Rounds
	next.Rounds.Payload = ""
	next.Progress = ""
	next.Labels = nil // Acquire adds those of the new payload (C43)
	next.Fingerprint, next.Digits, next.Exclusion = a.req.Fingerprint, a.req.Digits, Exclusion{}
	a.recordRepair(&next, old.Fingerprint, old.Digits)
	return next
}

func (a *acquisition) recordRepair(c *Claim, fingerprint, digits string) {
	r := *a.req.Repair
	r.Run, r.At, r.Fingerprint, r.Digits = a.req.Run, a.now, fingerprint, digits
	c.Repairs = append(slices.Clip(c.Repairs), r)
}

// endRepairedRun handles the message of a repair that can no longer run: the claim was resolved, cancelled or failed
// before a worker could store the repair. The execution is still waiting for the repair's run, so the worker must
// report an outcome for it.
func (a *acquisition) endRepairedRun(old Claim) (Claim, State, bool) {
	switch {
	case old.Status == StatusCompleted:
		return old, State{Kind: Completed, Claim: old}, false
	case old.Status == StatusCancelled:
		return old, State{Kind: Cancelled, Claim: old}, false
	case a.req.Run <= old.Run:
		return old, State{Kind: Failed, Claim: old}, false
	case old.CancelRequested:
		next := cancelled(old, a.owner, a.policy)
		return next, State{Kind: Cancelled, Claim: next}, true
	}
	failure := *old.Failure // Keep the old failure's reason and outcome, because they decide which options a replay requires.
	failure.Description = fmt.Sprintf("the repaired payload was not run, because %v: replay with the previous payload", old.Repairable())
	old.enterRun(a.req.Run)
	return a.fail(old, failure)
}

// bringsRepair reports whether an execution's message carries a repaired payload that the claim allows and has
// not stored yet. It compares runs, not fingerprints: a repair that only changes how a number is written, such
// as 2.0 to 2, has the same fingerprint. For a message of an existing queue, see startsOver.
func (r *Request) bringsRepair(c *Claim) bool {
	if !r.Source.HasExecution {
		return r.startsOver(c)
	}
	return r.Repair != nil && r.Repair.Run > c.RepairedIn() && r.Run > c.Run && c.Repairable() == nil
}
