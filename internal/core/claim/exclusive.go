package claim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Exclusion is what a claim records about its exclusive key. Package exclusive has the rules.
type Exclusion struct {
	Key   string                `json:"key"`            // a hash of the key
	Wait  journal.ExclusionWait `json:"wait,omitzero"`  // set from a wait for the key until the task takes it
	Stale bool                  `json:"stale,omitzero"` // see HasStaleRead
}

// ExclusionWaitRefresh is how often a waiter's claim is rewritten, so that it does not become overdue.
const ExclusionWaitRefresh = 10 * time.Minute

// ErrStaleRead explains why a task with HasStaleRead does not continue.
var ErrStaleRead = errors.New("it freed its exclusive key when it failed, so another task may have changed what its read-only steps have read")

// noteExclusiveKey stores the key of a claim that has none. A call that was made without the key is settled first (exclusive/X5).
func (c *Claim) noteExclusiveKey(key string) {
	if c.Exclusion.Key == "" && !c.Unsettled() {
		c.Exclusion.Key = key
	}
}

// ExclusionWait returns the task's wait for its exclusive key, or nil if it waits for something else or not at all. c may be nil.
func (c *Claim) ExclusionWait() *journal.ExclusionWait {
	if c == nil || c.Phase() != PhaseExcluded {
		return nil
	}
	return &c.Exclusion.Wait
}

// WaitsUntil returns when the task's wait for its exclusive key times out, or else Claim.NotBefore.
func (c *Claim) WaitsUntil() time.Time {
	if c.ExclusionWait() != nil {
		return c.Exclusion.Wait.Until
	}
	return c.NotBefore
}

// HalfDone reports whether the task has failed with a partial or unknown effect. Such a task keeps its exclusive key.
func (c *Claim) HalfDone() bool {
	return c.Status == StatusFailed && c.Effect() != journal.EffectNone && c.Effect() != journal.EffectCompensated
}

// HasStaleRead reports whether the task has freed its exclusive key since a read-only step. A later run would act on that
// step's recorded result, which another task may have outdated (exclusive/X7). c may be nil.
func (c *Claim) HasStaleRead() bool {
	return c != nil && (c.Exclusion.Stale || c.Exclusion.Key != "" && c.Status == StatusFailed && !c.HalfDone() && c.HasRead())
}

// startsOver reports whether a message with the claim's own payload is an operator's repair of a task with a stale read
// (exclusive/X7). The repair enters the message's run, so a duplicate of that message starts nothing.
func (r *Request) startsOver(c *Claim) bool {
	return r.Repair != nil && !r.Resubmitted && r.Run > c.Run && c.HasStaleRead() && c.Repairable() == nil
}

// EndExclusionWait records that a task that has waited now has its key, and gives it a new deadline.
func (l *Lease) EndExclusionWait(ctx context.Context, deadline time.Time) error {
	err := l.writeWhileValid(ctx, func(c *Claim) {
		c.Exclusion.Wait, c.Deadline = journal.ExclusionWait{}, message.Latest(c.Deadline, deadline)
		c.StartAttempt()
	})
	if err != nil {
		return fmt.Errorf("save the end of the wait for the exclusive key: %w", err)
	}
	return nil
}

// RefreshExclusionWait rewrites a waiter's claim without acquiring it, if the key has another holder or the record is
// ExclusionWaitRefresh old. c is a version of that claim.
func (m *Manager) RefreshExclusionWait(ctx context.Context, c *Claim, holder string, now time.Time) error {
	outdated := func(c *Claim) bool {
		w := c.ExclusionWait()
		return w != nil && (w.Holder != holder || now.Sub(w.At) >= ExclusionWaitRefresh)
	}
	if !outdated(c) {
		return nil
	}
	_, err := m.update(ctx, c.ID, func(current *Claim, _ time.Duration, _ string) (Claim, bool, error) {
		if !outdated(current) {
			return Claim{}, false, nil
		}
		next := *current
		next.Exclusion.Wait.Holder, next.Exclusion.Wait.At = holder, now
		next.Waiting = &Waiting{Reason: WaitExclusive, Description: DescribeExclusionWait(holder), Fence: next.Fence}
		return next, true, nil
	})
	if err != nil {
		return fmt.Errorf("record the wait in claim %s: %w", c.ID, err)
	}
	return nil
}

// DescribeExclusionWait returns the Waiting.Description of a task that waits for the given holder.
func DescribeExclusionWait(holder string) string { return "task " + holder + " has its exclusive key" }
