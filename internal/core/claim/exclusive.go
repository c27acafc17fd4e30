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
var ErrStaleRead = errors.New("it freed its exclusive key when it failed, so another task may have changed what it has read or passed to Continue")

// beginAttempt records that the new holder may call, unless the task waits for its key: then it makes no call before
// EndExclusionWait (exclusive/X6). A claim without a key gets the request's, once the calls that were made without it are
// settled (exclusive/X5).
func (c *Claim) beginAttempt(r *Request) {
	if c.Exclusion.Wait.Holder == "" {
		c.StartAttempt()
	}
	if c.Exclusion.Key == "" && !c.Unsettled() {
		c.Exclusion.Key = r.ExclusiveKey
	}
}

// exclude records the task's wait for its key, and returns what the claim then waits for.
func (c *Claim) exclude(wait journal.ExclusionWait) Waiting {
	c.Exclusion.Wait = wait
	return Waiting{Reason: WaitExclusive, Description: wait.Describe(), Fence: c.Fence}
}

// Excluded reports whether the task waits for its exclusive key, as Exclusion.Wait describes. c may be nil.
func (c *Claim) Excluded() bool { return c != nil && c.Phase() == PhaseExcluded }

// HalfDone reports whether the task has failed with a partial or unknown effect. Such a task keeps its exclusive key.
func (c *Claim) HalfDone() bool {
	return c.Status == StatusFailed && c.Effect() != journal.EffectNone && c.Effect() != journal.EffectCompensated
}

// CancelDelay returns how much longer a cancelled holder keeps its key, because something that it has started may
// still act. idle is the time since the claim's last write. The result is not positive if nothing may.
func (c *Claim) CancelDelay(idle time.Duration) time.Duration {
	// Unlike a call, these act without a write to the claim. An erased claim does not show whether it had an operation.
	actsAlone := c.Children.Open > 0 || c.Pending.Accepted != nil || c.Erasure != nil
	if c.Effect() != journal.EffectUnknown && c.Children.Open == 0 {
		return 0
	}
	if c.Cancellation != nil && !actsAlone {
		idle += time.Duration(c.Cancellation.IdleSeconds) * time.Second
	}
	return c.ReplayDelay(DefaultReplayDelay) - idle
}

// erasedExclusion returns what an erase retains. Its write restarts CancelDelay, so it removes a key that is already
// free (exclusive/X10).
func (c *Claim) erasedExclusion(age time.Duration) Exclusion {
	if c.CancelDelay(age) <= 0 {
		return Exclusion{}
	}
	return Exclusion{Key: c.Exclusion.Key}
}

// canStartAfresh reports whether the task has a key, and could give it up and start like a new task. c may be nil.
func (c *Claim) canStartAfresh() bool {
	return c != nil && c.Exclusion.Key != "" && c.Unstarted() && c.Children.Open == 0 && !c.HasFinishedStep()
}

// FreeExpiredKey clears the key and the wait of a task whose message is about to be dead-lettered for its expiry, unless the
// task has started (exclusive/X9). beginAttempt gives it a key again. c is a version of the claim.
func (m *Manager) FreeExpiredKey(ctx context.Context, c *Claim) error {
	if !c.canStartAfresh() {
		return nil
	}
	// A lagging replica could show the claim as held, just after this delivery has released it.
	_, err := m.updatePrimary(ctx, c.ID, func(current *Claim, _ time.Duration, _ string) (Claim, bool, error) {
		if !current.canStartAfresh() {
			return Claim{}, false, nil
		}
		next := *current
		if next.Excluded() {
			next.Waiting = nil
		}
		next.Exclusion = Exclusion{}
		next.ForgetAttempts() // so that no later attempt runs without a key to settle one
		return next, true, nil
	})
	if err != nil {
		return fmt.Errorf("free the exclusive key of expired task %s: %w", c.ID, err)
	}
	return nil
}

// HasStaleRead reports whether the task has freed its exclusive key since a read-only step or a Continue. A later run would
// act on the recorded value, which another task may have outdated (exclusive/X7). c may be nil.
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
// ExclusionWaitRefresh old. c is a version of that claim, and until is when its wait ends behind that holder.
func (m *Manager) RefreshExclusionWait(ctx context.Context, c *Claim, holder string, now, until time.Time) error {
	outdated := func(c *Claim) bool {
		return c.Excluded() && (c.Exclusion.Wait.Holder != holder || now.Sub(c.Exclusion.Wait.At) >= ExclusionWaitRefresh)
	}
	if !outdated(c) {
		return nil
	}
	_, err := m.update(ctx, c.ID, func(current *Claim, _ time.Duration, _ string) (Claim, bool, error) {
		if !outdated(current) {
			return Claim{}, false, nil
		}
		next := *current
		wait := next.Exclusion.Wait
		wait.Holder, wait.At, wait.Until = holder, now, message.Latest(wait.Until, until)
		next.Waiting = new(next.exclude(wait))
		return next, true, nil
	})
	if err != nil {
		return fmt.Errorf("record the wait in claim %s: %w", c.ID, err)
	}
	return nil
}
