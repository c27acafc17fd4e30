package worker

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// Without an execution, only the message has the payload, and the sender of a signal cannot reach a
// scheduled one. So the worker stores a copy, from which the sender builds the wake-up. A workflow
// that has none polls its claim instead.

// The intervals of those polls.
const (
	pollInPlace   = 5 * time.Second  // costs one read
	pollMoved     = 15 * time.Second // for a wait that began in place, before its subscription got a retry queue
	pollScheduled = 5 * time.Minute  // for a message that is too large to store
)

// maxMovedBody limits the messages that are copied at every pollMoved. It is the limit of the Standard tier.
const maxMovedBody = 256 << 10

// prepareWakeUp stages a stored message that outlasts the wait, or none if the workflow must poll.
func (f *flow) prepareWakeUp(ctx context.Context, w journal.Timer, now time.Time) error {
	stored := f.lease.Claim().Workflow.Message
	switch {
	case w.Kind != journal.KindSignal || f.task.Source.HasExecution:
		return nil
	case f.delivery.InPlace:
		stored = journal.StoredMessage{}
	case stored.Until.Before(w.Until):
		stored = journal.StoredMessage{ID: f.task.ExecutionID + ":" + claim.Nonce(), Until: w.Until.Add(message.TaskLifetime)}
		if err := f.storeMessage(ctx, stored.ID, stored.Until.Sub(now)); errors.Is(err, message.ErrRefused) {
			f.logStep(ctx, slog.LevelWarn, "message not stored; a signal is noticed within five minutes", w.Name, slog.Any("err", err))
			stored = journal.StoredMessage{}
		} else if err != nil {
			return err
		}
	}
	f.lease.Stage(func(c *claim.Claim) { c.Edit().Message = stored })
	return nil
}

func (a *attempt) storeMessage(ctx context.Context, id string, retention time.Duration) error {
	encoded, err := a.delivery.Message.Encode()
	if err != nil {
		return errors.Join(message.ErrRefused, err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.Claims.Timeout)
	defer cancel()
	return a.StoreMessage(ctx, id, encoded, retention)
}

// polls reports whether the claim waits for a signal that no wake-up will announce.
func (a *attempt) polls(c *claim.Claim) bool {
	return !a.task.Source.HasExecution && c.AwaitsSignal() && c.Workflow.Message.ID == ""
}

// untilNextPoll returns when a busy claim is requested again.
func (a *attempt) untilNextPoll(state claim.State) time.Duration {
	switch {
	case !a.polls(&state.Claim):
		return state.Wait
	case a.delivery.InPlace:
		return min(state.Wait, pollInPlace)
	case state.Wait <= maxSleepInPlace && len(a.delivery.Body) <= maxMovedBody: // only the claim's holder could store the message
		return min(state.Wait, pollMoved)
	}
	return min(state.Wait, pollScheduled)
}
