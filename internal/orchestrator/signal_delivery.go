package orchestrator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// relaySignal delivers a signal from the outbox. The API request that sent the signal has already returned, so a
// Rejection is only logged.
func (o *Orchestrator) relaySignal(ctx context.Context, current execution.Stored, entry execution.Entry) error {
	_, err := o.deliverSignal(ctx, current, entry)
	if _, rejected := errors.AsType[tasks.Error](err); rejected {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "signal dropped", slog.String("task", entry.ExecutionID), slog.String("type", current.Execution.Type), slog.Any("err", err))
		return nil
	}
	return err
}

// deliverSignal copies a signal from its outbox entry into the claim, wakes a workflow that waits for the signal, and
// only then deletes the entry. It is safe to repeat. If the claim can never accept the signal, deliverSignal also
// deletes the entry, and returns a Rejection.
func (o *Orchestrator) deliverSignal(ctx context.Context, current execution.Stored, entry execution.Entry) (stored bool, err error) {
	ctx, cancel := o.followUp(ctx)
	defer cancel()
	c, rejection := o.storeSignal(ctx, current.Execution, *entry.Signal)
	if _, rejected := errors.AsType[tasks.Error](rejection); rejection != nil && !rejected {
		return false, rejection
	}
	if c != nil && c.NeedsWakeUp() {
		err = o.sendWakeUp(ctx, current, c)
	}
	if err = errors.Join(err, o.endIdleTime(ctx, current, entry)); err == nil {
		err = o.Store.DeleteEntry(ctx, entry)
	}
	if rejection != nil && err == nil {
		return false, rejection
	}
	return rejection == nil, err
}

// endIdleTime clears IdleUntil, the time until which the reconciler skips the execution, if a signal has waited long in
// the outbox. During that wait, the reconciler may have read the claim without the signal, and set IdleUntil. It would
// then not notice the loss of the wake-up, or of the message that ends the next wait. The write also changes the ETag,
// so that a reconciler's check that is still running cannot set IdleUntil again.
func (o *Orchestrator) endIdleTime(ctx context.Context, current execution.Stored, entry execution.Entry) error {
	if outboxAge(entry, current) < o.ReconcileAge/2 || current.Execution.Status != execution.Running {
		return nil
	}
	return o.Store.EndIdleTime(ctx, entry.ExecutionID)
}

// storeSignal writes a signal to the claim. It returns the claim, or nil if none could be read. The error is nil only
// if the claim has the signal. The signal is stored for a FAILED execution too, so that a replay can read it.
func (o *Orchestrator) storeSignal(ctx context.Context, e execution.Execution, s journal.Signal) (c *claim.Claim, err error) {
	why := fmt.Errorf("it is %s, so no workflow would read the signal: check the id", e.Status)
	if e.Status == execution.Completed || e.Status == execution.Cancelled {
		c, err = o.ReadClaim(ctx, e.ExecutionID)
	} else if c, err = o.Claims.Signal(ctx, claimFacts(e), s); err == nil {
		why = c.AcceptsSignal(claimFacts(e), s)
	}
	switch stored := c.FindSignal(s.ID); {
	case err != nil:
		return nil, err
	case stored == nil:
		return c, cannotSignal(e.ExecutionID, why)
	default:
		// The stored signal may come from an earlier request with the same key, which a stale read did not show. So
		// check that it agrees with s.
		return c, checkRepeat(e, c, *stored, s)
	}
}

// sendWakeUp sends a message that continues a workflow. It never starts a run or creates a claim.
func (o *Orchestrator) sendWakeUp(ctx context.Context, current execution.Stored, c *claim.Claim) error {
	e := Extended(current.Execution, c)
	if e.Run < c.RepairedIn() { // A repair has replaced e's payload, and a worker would drop a wake-up that has the old one (claim/C21).
		return fmt.Errorf("wake workflow %s: %w: it was repaired after it was read", e.ExecutionID, message.ErrTransient)
	}
	e.RunAt, e.Asserted, e.NewKey = time.Time{}, false, false
	task := e.Task(c.Run, current.ETag)
	task.Signals = c.SignalCount()
	m, err := task.Message(message.CopyMessageID(e.ExecutionID, rand.Text()), time.Now())
	if err == nil {
		err = o.sendTask(ctx, e, m)
	}
	if err != nil {
		return fmt.Errorf("wake workflow %s: %w", e.ExecutionID, err)
	}
	return nil
}
