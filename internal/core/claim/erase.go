package claim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Erasure records who has erased a task's data, and why.
type Erasure struct {
	By     string    `json:"by,omitzero"`     // the operator, or the worker whose Erase was called
	Reason string    `json:"reason,omitzero"` // the only free text that an erased task retains
	At     time.Time `json:"at"`              // by the clock of the erasing process; only for display
}

// The errors with which an erase rejects a task.
var (
	ErrUnfinished = errors.New("it has not finished")
	ErrHalfDone   = errors.New("it has failed with a partial or unknown effect")
)

// CheckErase returns an error if only a cancel may end the task (C35). A half-done task needs its claim to be finished or
// undone.
func (c *Claim) CheckErase() error {
	switch {
	case c.Status == StatusInProgress:
		return ErrUnfinished
	case c.HalfDone() && !c.CancelRequested && !c.FailedAfterTries():
		return ErrHalfDone
	}
	return nil
}

// FailedAfterTries reports whether the task has failed, and only TrySteps make its effect partial. An erase then loses
// nothing that could be undone (worker/W22). c may be nil.
func (c *Claim) FailedAfterTries() bool {
	return c != nil && c.Status == StatusFailed && c.Effect() == journal.EffectPartial && c.OnlyTried()
}

// ReasonCancelled is the reason of the Failure that stores the effect of an erased task which has never failed.
const ReasonCancelled = "Cancelled"

// StopForErase decides on the first write of an erase, which cancels a failed task (C35). age is the time since the
// claim's last write.
func StopForErase(current Claim, age time.Duration, e Erasure, owner string, p Policy) (next Claim, write bool, err error) {
	if err := current.CheckErase(); err != nil {
		return current, false, err
	}
	next, write = Stop(current, age, Cancellation{By: e.By, Reason: e.Reason, At: e.At, IdleSeconds: int(age / time.Second)}, owner, p)
	return next, write, nil
}

// Erase decides on the second write of an erase, which removes the data of a completed or cancelled task (C35). It
// copies only the fields that are known to have none, so a new field is erased unless it is added here. age is the time
// since the claim's last write.
func Erase(c Claim, age time.Duration, e Erasure) (next Claim, write bool, err error) {
	switch {
	case c.Status != StatusCompleted && c.Status != StatusCancelled:
		return c, false, ErrUnfinished
	case c.Erasure != nil:
		next, write = RemoveLabels(c, age)
		return next, write, nil
	}
	next = Claim{
		ID: c.ID, TaskType: c.TaskType, Fingerprint: c.Fingerprint, Digits: c.Digits, Status: c.Status, Run: c.Run,
		Owner: c.Owner, Fence: c.Fence, Nonce: c.Nonce, LeaseSeconds: c.LeaseSeconds, CallSeconds: c.CallSeconds,
		TTL: c.TTL, Keep: c.Keep, Forget: c.Forget, Version: c.Version, Erasure: &e, Exclusion: c.erasedExclusion(age),
		Children: Children{Total: c.Children.Total, Open: c.Children.Open, Succession: c.Children.Succession}, // so that a repeat stops and erases them
	}
	if p := c.Parent; p != nil {
		next.Parent = &Parent{ID: p.ID, Level: p.Level}
	}
	if o := c.Origin; o != nil {
		next.Origin = &Origin{Consumer: o.Consumer, Type: o.Type, TypeFrom: o.TypeFrom, MessageID: ErasedMessageID(o.MessageID)}
	}
	if c.Result != nil {
		next.Result = &Result{Digest: c.Result.Digest}
	}
	// Without a journal, every release reads the effect from the failure.
	if c.Status == StatusCancelled && (c.Failure != nil || c.Effect() != journal.EffectNone) {
		next.Failure = &journal.Failure{Reason: cmp.Or(c.Failure, &journal.Failure{Reason: ReasonCancelled}).Reason, Outcome: c.Effect()}
	}
	if by := c.Cancellation; by != nil {
		next.Cancellation = &Cancellation{By: by.By, At: by.At, IdleSeconds: by.IdleSeconds, DoneElsewhere: by.DoneElsewhere}
	}
	for _, r := range c.Repairs { // so that a message with a replaced payload is still dropped (C21)
		next.Repairs = append(next.Repairs, Repair{Run: r.Run, At: r.At, By: r.By, Fingerprint: r.Fingerprint, Digits: r.Digits})
	}
	for _, r := range c.Replays {
		next.Replays = append(next.Replays, Replayed{Run: r.Run, At: r.At, By: r.By})
	}
	return next, true, nil
}

// ErasedMessageID returns a MessageId as an erased claim stores it. The id itself may be the business key. Its digest
// lets a repeated erase recognise the task's messages.
func ErasedMessageID(id string) string { return digest([]byte(id)) }

// Erase cancels a failed task, removes a finished task's data from the claims container, and returns its claim (C35).
// The error wraps that of CheckErase, or message.ErrNotFound if there is no claim. A repeat finishes an interrupted call.
func (m *Manager) Erase(ctx context.Context, id string, e Erasure) (Claim, error) {
	return m.EraseByLabels(ctx, id, e, nil)
}

// EraseByLabels is Erase for a task that a search for labels has found. The write that cancels requires
// CheckEraseByLabels, and the erased claim retains its labels until RemoveLabels (C44). Without labels, it is Erase.
func (m *Manager) EraseByLabels(ctx context.Context, id string, e Erasure, labels map[string]string) (Claim, error) {
	c, err := m.updatePrimary(ctx, id, func(current *Claim, age time.Duration, owner string) (Claim, bool, error) {
		if current == nil {
			return Claim{ID: id}, false, nil // its attachments may outlast it
		}
		if err := current.CheckEraseByLabels(labels); err != nil {
			return *current, false, err
		}
		return StopForErase(*current, age, e, owner, m.Policy)
	})
	if err == nil { // the attachments go first, while the claim still refers to them
		_, err = m.Store.Record(id).DeleteAttachments(ctx, &c)
	}
	if err == nil {
		c, err = m.updatePrimary(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
			if current == nil {
				return Claim{}, false, message.ErrNotFound
			}
			next, write, err := Erase(*current, age, e)
			if len(labels) > 0 {
				next.Labels, write = current.Labels, write && current.Erasure == nil
			}
			return next, write, err
		})
	}
	if err != nil {
		return Claim{}, fmt.Errorf("erase claim %s: %w", id, err)
	}
	return c, nil
}
