package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// storeResult returns a step's result as the journal records it. It first stores a large value in an item of its own
// (claim/C34). If a value can never be stored, the result has the reason, and only a step that reads it fails.
func (a *attempt) storeResult(ctx context.Context, step handler.Step, r handler.Result) (message.StepResult, error) {
	current, size, stored := a.lease.Claim(), len(r.Value), message.StepResult{Ref: r.Ref}
	inClaim, inItems := current.ResultBytes()
	lost := func(problem string) (message.StepResult, error) {
		stored.Large = message.LargeValue{Bytes: size, Problem: problem}
		return stored, nil
	}
	switch {
	case r.Problem != "":
		return lost(r.Problem)
	case size > message.MaxStepResult:
		return lost(message.ResultTooLarge(size))
	case size == 0 || message.CheckCanonical(r.Value) != nil:
		return stored, nil
	case size <= journal.MaxValue && inClaim+size <= journal.MaxValues:
		stored.Value = r.Value
		return stored, nil
	case step.Unread:
		return lost(handler.NoReader)
	case inItems+size > journal.MaxResults:
		return lost(fmt.Sprintf("with its %d bytes, the results exceed the limit of %d MiB in all", size, journal.MaxResults>>20))
	}
	large, err := a.lease.StoreValue(ctx, r.Value)
	if err == nil {
		stored.Large = large
		a.cacheValue(large, r.Value)
	}
	return stored, err
}

func (a *attempt) cacheValue(v message.LargeValue, value []byte) {
	if a.values == nil {
		a.values = map[string][]byte{}
	}
	a.values[v.Digest] = value
}

// loadValue reads the large value of a finished step, if it has one, so that withValue can add it. It stops the task
// if the value is gone.
func (a *attempt) loadValue(ctx context.Context, step string, v message.LargeValue) journal.Decision {
	if v.Digest == "" || a.values[v.Digest] != nil {
		return proceed
	}
	value, err := a.Claims.Value(ctx, a.task.ExecutionID, v)
	switch {
	case errors.Is(err, message.ErrNotFound):
		return a.StopWith(message.InvalidPayload, handler.Lacking(step, fmt.Sprintf("the item with its %d bytes has expired, or was deleted or altered", v.Bytes)))
	case err != nil:
		return a.AwaitStore(err)
	}
	a.cacheValue(v, value)
	return proceed
}

// withValue adds the large value that this attempt has stored or loaded.
func (a *attempt) withValue(r message.StepResult) message.StepResult {
	if r.Large.Digest != "" {
		r.Value = a.values[r.Large.Digest]
	}
	return r
}

// AwaitStore releases the claim after a Cosmos DB error, and preserves what is known about the pending step's calls.
func (a *attempt) AwaitStore(err error) journal.Decision {
	pending, d := a.lease.Claim().Pending, retryWait(err)
	d.Outcome, d.Description = handler.NotApplied, d.Pause.Description
	d.Pause.Delay = wakeUpBackoff.Delay(pending.Retries)
	d.Pause.Until, d.Pause.Lookup, d.Pause.Postponed = a.delivery.BrokerNow().Add(d.Pause.Delay), pending.CallStarted, true
	return d
}

// retire shortens the life of a finished task's attachments. A first delivery that finds the task completed skips
// that, because the delivery that completed it is redelivered after a crash.
func (a *attempt) retire(ctx context.Context, state *claim.State) {
	if state.Kind == claim.Completed && a.lease == nil && a.delivery.Count == 1 {
		return
	}
	if err := a.Claims.Retire(ctx, &state.Claim); err != nil {
		a.logTask(ctx, slog.LevelWarn, "stored message and results stay until the task's data expires", slog.Any("err", err))
	}
}
