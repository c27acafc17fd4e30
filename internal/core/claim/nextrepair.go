package claim

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"time"
)

// On an existing queue, a repair is only a message, and a copy of the old dead letter may reach a worker before it.
// So the operator's tool first records its choice in the claim, and workers give the next run to no other body (C33).

// NextRepair records the body that an operator has chosen for a failed task's next run.
type NextRepair struct {
	Run  int    `json:"run"`        // the run that the repair requests
	Body string `json:"bodyDigest"` // a hash of the message's body, without white space if it is JSON
}

// bodyDigest hashes a body rather than its payload, because an operator's tool may not know the workers' format.
func bodyDigest(body []byte) string {
	if compact := jsontext.Value(body).Clone(); compact.Compact() == nil {
		return digest(compact)
	}
	return digest(body)
}

// PendingRepair returns the repair that an operator has chosen and no worker has started, or nil. It also returns nil
// once the claim allows no repair, as after a resolve, whose remaining steps need the old payload. c may be nil.
func (c *Claim) PendingRepair() *NextRepair {
	if c == nil || c.NextRepair == nil || c.NextRepair.Run <= c.Run || c.Repairable() != nil {
		return nil
	}
	return c.NextRepair
}

// RepairExcludes reports whether a pending repair has another body than the given one. c may be nil.
func (c *Claim) RepairExcludes(body []byte) bool {
	pending := c.PendingRepair()
	return pending != nil && pending.Body != bodyDigest(body)
}

// excludedBy reports whether the message asks for the run that an operator has given to another body. c may be nil.
func (r *Request) excludedBy(c *Claim) bool {
	return c != nil && r.Run > c.Run && c.RepairExcludes(r.Body)
}

// ChooseRepair records that the given run is for the message with this body, in place of any earlier choice. It
// returns a ResolveError if that run has started with another body, or the claim no longer allows a repair.
func ChooseRepair(current *Claim, age time.Duration, run int, body []byte) (next Claim, write bool, err error) {
	chosen := NextRepair{Run: run, Body: bodyDigest(body)}
	if current == nil {
		return Claim{}, false, ErrNoClaim
	}
	switch repeated := current.NextRepair != nil && *current.NextRepair == chosen; {
	case repeated && (current.PendingRepair() != nil || current.RepairedIn() == run):
		return *current, false, nil
	case current.Run >= run:
		return *current, false, cannotResolve("its payload was not replaced, because run %d has started since its claim was read", current.Run)
	case current.Repairable() != nil:
		return *current, false, cannotResolve("its payload was not replaced, because %v", current.Repairable())
	}
	next = keepingAge(current, age)
	next.NextRepair, next.Signals = &chosen, slices.Clone(current.Signals)
	for i, s := range next.Signals { // a signal for an earlier choice may have approved that payload
		next.Signals[i].Run = min(s.Run, current.Run)
	}
	return next, true, nil
}

// RecordRepair applies ChooseRepair to the stored claim. Send the repair only if it succeeds. signals is the
// SignalCount that the operator's tool has seen. A later signal rejects the repair, which would drop it unseen.
func (m *Manager) RecordRepair(ctx context.Context, id string, run int, body []byte, signals int) error {
	_, err := m.updatePrimary(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		next, write, err := ChooseRepair(current, age, run, body)
		if write && current.SignalCount() > signals {
			return *current, false, cannotResolve("it was not started again, because a signal has arrived since its claim was read")
		}
		return next, write, err
	})
	if err != nil {
		return fmt.Errorf("record the repair in claim %s: %w", id, err)
	}
	return nil
}

// SignalRun returns the run for which a new signal to a task of an existing queue is meant. That is the next run if a
// repair is pending, because a repaired run gets no signal of an earlier run.
func (c *Claim) SignalRun() int {
	if queued := c.QueuedRun(); c.PendingRepair() != nil || queued != nil && queued.Reason == WaitRepair {
		return c.Run + 1
	}
	return c.Run
}
