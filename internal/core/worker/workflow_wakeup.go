package worker

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The sender of a signal resumes a waiting workflow by sending a wake-up: a copy of the workflow's message. On an
// existing queue, that message exists only as a scheduled retry in Service Bus, where the sender cannot get it. So the
// worker stores a copy in Cosmos DB. A workflow without a stored copy polls its claim for signals instead.

// The intervals at which a waiting workflow polls its claim for signals. It polls only if Cosmos DB has no copy of
// its message that could be sent as a wake-up.
const (
	pollInPlace   = 5 * time.Second  // for a message that stays locked while it waits; a poll costs one read
	pollMoved     = 15 * time.Second // for a wait that began in place, before the subscription had a retry queue
	pollScheduled = 5 * time.Minute  // for a message that is too large to store
)

// pollSession limits each wait of a message that blocks its session, so that a cancel frees the session soon.
const pollSession = time.Minute

// maxMovedBody is the largest message body for which the short interval pollMoved is used. The size matters because
// each poll schedules a new copy of the message. The value is the message size limit of the Standard tier.
const maxMovedBody = 256 << 10

// prepareWakeUp stores a copy of the message before a workflow on an existing queue waits for a signal, so that
// the copy can be sent to wake the workflow. It records the copy's id in the claim, unless the workflow must
// poll for the signal instead.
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
	if err := a.StoreMessage(ctx, id, encoded, retention); err != nil {
		return err
	}
	return a.indexBusinessKey(ctx, a.task.ExecutionID, retention)
}

// indexBusinessKey lets the sender of a signal find the task's claim by its business key (claim/C30).
func (a *attempt) indexBusinessKey(ctx context.Context, claimID string, retention time.Duration) error {
	return a.IndexBusinessKey(ctx, a.task.Origin.Consumer, a.task.BusinessKey, claim.BusinessKeyEntry{TaskID: a.presentID, ClaimID: claimID}, retention)
}

// polls reports whether the workflow must poll its claim for a signal. That is necessary on an existing queue if
// the worker has not stored a message that the signal's sender could send to wake the workflow.
func (a *attempt) polls(c *claim.Claim) bool {
	return !a.task.Source.HasExecution && c.AwaitsSignal() && c.Workflow.Message.ID == ""
}

// untilNextPoll returns how long to wait before trying again to acquire a busy claim.
func (a *attempt) untilNextPoll(state claim.State) time.Duration {
	switch {
	case !a.polls(&state.Claim) && a.delivery.InSession:
		return min(state.Wait, pollSession)
	case !a.polls(&state.Claim):
		return state.Wait
	case a.delivery.InPlace:
		return min(state.Wait, pollInPlace)
	// The wait probably began in place, before the subscription had a retry queue, so no copy of the message was stored
	// for a wake-up. This worker cannot store one now, because it does not hold the claim. So keep polling often.
	case state.Wait <= maxSleepInPlace && len(a.delivery.Body) <= maxMovedBody:
		return min(state.Wait, pollMoved)
	}
	return min(state.Wait, pollScheduled)
}
