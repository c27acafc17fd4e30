package claim

import (
	"context"
	"fmt"
	"time"
)

// On an existing queue, a replay is only a message, so the claim stays FAILED until a worker receives that message.
// The operator's tool therefore records the replay in Claim.Waiting. The record changes only what operators are shown
// and may do. Workers ignore it, and remove it when they next acquire the claim.

// The values of Waiting.Reason for a FAILED claim whose next run an operator has requested.
const (
	WaitReplay   = "replay"   // the next run has the same payload
	WaitRepair   = "repair"   // the next run has another payload
	waitOperator = "operator" // no run is queued, so an operator must act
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

// QueuedRepairHas reports whether the claim's queued run is a repair with the given message body.
func (c *Claim) QueuedRepairHas(body []byte) bool {
	queued := c.QueuedRun()
	return queued != nil && queued.Body == digest(body)
}

// RunRequest describes a message that an operator has sent to run a failed task again.
type RunRequest struct {
	Run    int    // the run that the message requests
	Repair []byte // the message's body if it replaces the task's payload, and otherwise nil
}

// QueueRun records that an operator has sent r. It records nothing if a worker has already started the run.
func QueueRun(current *Claim, age time.Duration, r RunRequest) (next Claim, write bool) {
	if current == nil || current.Status != StatusFailed || current.Run >= r.Run {
		return Claim{}, false
	}
	next = withWaiting(current, age, WaitReplay)
	if earlier := current.QueuedRun(); earlier != nil {
		next.Waiting.Reason, next.Waiting.Body = earlier.Reason, earlier.Body // a plain replay does not withdraw a repair
	}
	if r.Repair != nil {
		next.Waiting.Reason, next.Waiting.Body = WaitRepair, digest(r.Repair)
	}
	return next, true
}

// UnqueueRun removes the record of a queued run whose message is gone. It changes nothing if the claim no longer has
// the given fence.
func UnqueueRun(current *Claim, age time.Duration, fence int64) (next Claim, write bool) {
	if current.QueuedRun() == nil || current.Fence != fence {
		return Claim{}, false
	}
	return withWaiting(current, age, waitOperator), true
}

// keepingAge returns a FAILED claim, prepared for a write that must not make its failure seem more recent.
func keepingAge(current *Claim, age time.Duration) Claim {
	next := withWaiting(current, age, waitOperator)
	if w := current.Waiting; w != nil && w.Fence == current.Fence {
		next.Waiting.Reason, next.Waiting.Description, next.Waiting.Body, next.Waiting.Resent = w.Reason, w.Description, w.Body, w.Resent
	}
	return next
}

func withWaiting(current *Claim, age time.Duration, reason string) Claim {
	age = current.AgeIgnoringQueuedRun(max(age-clockResolution, 0)) // round down, so that no assertion is accepted early
	next := *current
	next.Waiting = &Waiting{Reason: reason, Fence: next.Fence, AgeSeconds: int(age / time.Second)}
	return next
}

// RecordQueuedRun applies QueueRun to the stored claim.
func (m *Manager) RecordQueuedRun(ctx context.Context, id string, r RunRequest) error {
	_, err := m.update(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		next, write := QueueRun(current, age, r)
		return next, write, nil
	})
	if err != nil {
		return fmt.Errorf("record the queued run in claim %s: %w", id, err)
	}
	return nil
}

// ClearQueuedRun applies UnqueueRun to the stored claim.
func (m *Manager) ClearQueuedRun(ctx context.Context, id string, fence int64) error {
	_, err := m.update(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		next, write := UnqueueRun(current, age, fence)
		return next, write, nil
	})
	if err != nil {
		return fmt.Errorf("clear the queued run of claim %s: %w", id, err)
	}
	return nil
}
