package claim

import (
	"context"
	"fmt"
	"time"
)

// On an existing queue, a replay is only a message, so the claim stays FAILED until a worker receives that message.
// The operator's tool therefore records the replay in Claim.Waiting. The record changes only what operators are shown
// and advised. Workers ignore it, and remove it when they next acquire the claim.

// The values of Waiting.Reason for a FAILED claim whose next run an operator has requested.
const (
	WaitReplay   = "replay"   // the next run has the same payload
	WaitRepair   = "repair"   // the next run has another payload
	waitOperator = "operator" // the request did not start a run, so an operator must act again
)

// QueuedRun returns the record of a replay or repair that an operator has sent and no worker has started, or nil.
// c may be nil.
func (c *Claim) QueuedRun() *Waiting {
	if c == nil || c.Status != StatusFailed || c.Waiting == nil || c.Waiting.Fence != c.Fence {
		return nil
	}
	if c.Waiting.Reason != WaitReplay && c.Waiting.Reason != WaitRepair {
		return nil
	}
	return c.Waiting
}

// AgeIgnoringQueuedRun takes the time since the claim's last write, and returns what that time would be if no queued
// run had been recorded. Use it to measure how long ago the task failed.
func (c *Claim) AgeIgnoringQueuedRun(age time.Duration) time.Duration {
	if c.Status == StatusFailed && c.Waiting != nil && c.Waiting.Fence == c.Fence {
		return age + time.Duration(c.Waiting.AgeSeconds)*time.Second
	}
	return age
}

// QueueRun records that an operator has sent the message that requests the given run. reason is WaitReplay or
// WaitRepair. It records nothing if a worker has already started that run.
func QueueRun(current *Claim, age time.Duration, run int, reason string) (next Claim, write bool) {
	if current == nil || current.Status != StatusFailed || current.Run >= run {
		return Claim{}, false
	}
	if earlier := current.QueuedRun(); earlier != nil && earlier.Reason == WaitRepair {
		reason = WaitRepair // the earlier message may still be queued
	}
	return withWaiting(current, age, reason), true
}

func withWaiting(current *Claim, age time.Duration, reason string) Claim {
	age = current.AgeIgnoringQueuedRun(max(age-clockResolution, 0)) // round down, so that no assertion is accepted early
	next := *current
	next.Waiting = &Waiting{Reason: reason, Fence: next.Fence, AgeSeconds: int(age / time.Second)}
	return next
}

// RecordQueuedRun applies QueueRun to the stored claim.
func (m *Manager) RecordQueuedRun(ctx context.Context, id string, run int, reason string) error {
	_, err := m.update(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		next, write := QueueRun(current, age, run, reason)
		return next, write, nil
	})
	if err != nil {
		return fmt.Errorf("record the %s in claim %s: %w", reason, id, err)
	}
	return nil
}

// ClearQueuedRun removes the record of a queued run whose message is gone. It does nothing if the claim no longer has
// the given fence.
func (m *Manager) ClearQueuedRun(ctx context.Context, id string, fence int64) error {
	_, err := m.update(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		if current.QueuedRun() == nil || current.Fence != fence {
			return Claim{}, false, nil
		}
		return withWaiting(current, age, waitOperator), true, nil
	})
	if err != nil {
		return fmt.Errorf("clear the queued run of claim %s: %w", id, err)
	}
	return nil
}
