package claim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/message"
)

// A task of an existing queue has no execution that could refuse a replay. Any copy of its dead letter can ask for
// another run. So unlike Cancel, Stop also makes a FAILED claim CANCELLED (C32).

// Cancellation records who has cancelled a task of an existing queue.
type Cancellation struct {
	By     string    `json:"by,omitzero"`     // the operator, or the worker whose Cancel was called
	Reason string    `json:"reason,omitzero"` // the operator's reason
	At     time.Time `json:"at,omitzero"`     // by the clock of the operator's machine; only for display
	// IdleSeconds is how long before At the claim was last written, if no worker held it. No call was made since then.
	IdleSeconds int `json:"idleSeconds,omitzero"`
	// DoneElsewhere is set by Manager.MarkDone. Workers treat the claim as any cancelled one, and a cancel as a completed one.
	DoneElsewhere bool `json:"doneElsewhere,omitzero"`
	// Asserted is set if a child's effect rests on the operator's Assertion. It is only a label.
	Asserted bool `json:"assertedNotApplied,omitzero"`
}

// OperatorMargin is how long after a lease has expired an operator's tool takes the claim over. The tool does not
// know the workers' Policy.ChallengerMargin.
const OperatorMargin = 5 * time.Second

// Stop decides how to cancel a task of an existing queue (C32). age is the time since the claim's last write. If it
// returns write == true, the caller must store the returned claim with a conditional write. While a worker holds the
// claim, Stop only requests the cancel, and must be repeated.
func Stop(current Claim, age time.Duration, c Cancellation, owner string, p Policy) (next Claim, write bool) {
	if current.Status == StatusCompleted || current.Status == StatusCancelled {
		return current, false
	}
	if next = current; next.Cancellation == nil {
		next.Cancellation = &c
	}
	if current.leased(age, p) {
		next.CancelRequested = true
		return next, !current.CancelRequested
	}
	next = cancelled(next, owner, p)
	next.TTL = max(next.TTL, current.TTL) // the TTL restarts with this write, so the claim outlasts every timer
	next.MovingTo = ""                    // finishing a move would delete the claim with its last signal
	// No worker has given its -keep to a queued claim or a mark. An early cancel expires.
	if current.Fence == 0 {
		next.TTL, next.Keep = max(next.TTL, seconds(EarlyRetention)), cmp.Or(next.Keep, seconds(DefaultKeep))
	}
	return next, true
}

// CancelledEarly reports whether the task was cancelled before a worker had received its message. Like a missing
// claim, such a claim does not show whether the task has ever run. c may be nil.
func (c *Claim) CancelledEarly() bool {
	return c != nil && c.Status == StatusCancelled && c.Origin != nil && c.Fingerprint == ""
}

// DefaultReplayDelay is the default of -replay-settle.
const DefaultReplayDelay = 21 * time.Minute

// The errors of Manager.Stop.
var (
	ErrCompleted   = errors.New("it has completed")
	ErrStopPending = errors.New("the cancel is requested, but a worker's call may still complete the task")
)

// StopRequest is the input of Manager.Stop.
type StopRequest struct {
	Cancellation
	// Absent, if set, is cancelled and stored if the task has no claim. Otherwise Stop then returns message.ErrNotFound.
	Absent *Claim
	// Assertion, if set, allows the cancel of a child whose effect is unknown. Stop then never waits for a holder.
	Assertion *Assertion
	// OnWait, if set, is called once if a worker holds the claim.
	OnWait func()
}

// Stop cancels a task of an existing queue, and returns its claim. It waits until a holder has given up the claim or
// lost its lease, and returns nil only for a CANCELLED claim that is no mark. repeated is true if that needed no write.
func (m *Manager) Stop(ctx context.Context, id string, r StopRequest) (c Claim, repeated bool, err error) {
	c, wrote, err := m.tryStop(ctx, id, r)
	if !errors.Is(err, ErrLeased) {
		return c, err == nil && !wrote, err
	}
	if r.OnWait != nil {
		r.OnWait()
	}
	for round := 1; errors.Is(err, ErrLeased); round++ {
		if err = pause(ctx, round); err == nil {
			c, _, err = m.tryStop(ctx, id, r)
		}
	}
	if err != nil && !errors.Is(err, ErrCompleted) && !errors.Is(err, ErrChildInDoubt) {
		err = fmt.Errorf("%w: %w", ErrStopPending, err)
	}
	return c, false, err
}

// RequestStop is like Stop, but returns ErrLeased instead of waiting for a holder.
func (m *Manager) RequestStop(ctx context.Context, id string, c Cancellation) error {
	_, _, err := m.tryStop(ctx, id, StopRequest{Cancellation: c})
	return err
}

func (m *Manager) tryStop(ctx context.Context, id string, r StopRequest) (c Claim, wrote bool, err error) {
	c, err = m.updatePrimary(ctx, id, func(current *Claim, age time.Duration, owner string) (Claim, bool, error) {
		if current = cmp.Or(current, r.Absent); current == nil {
			return Claim{}, false, message.ErrNotFound
		}
		record := r.Cancellation
		if r.Assertion != nil {
			known, err := AssertNotApplied(*current, age, *r.Assertion, m.Policy)
			if err != nil {
				return *current, false, err
			}
			record.Asserted = known.Effect() != current.Effect()
			current = &known
		}
		if err := m.checkStop(ctx, current, age); err != nil {
			return *current, false, err
		}
		if !current.held() {
			record.IdleSeconds = int(age / time.Second)
		}
		next, write := Stop(*current, age, record, owner, m.Policy)
		wrote = wrote || write
		return next, write, nil
	})
	switch {
	case err != nil:
		return c, wrote, fmt.Errorf("cancel claim %s: %w", id, err)
	case !c.Finished():
		return c, wrote, ErrLeased
	}
	return c, wrote, c.DecideStop(false, false).Refusal
}
