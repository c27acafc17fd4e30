package orchestrator

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

type replayRequest struct {
	Reason               string `json:"reason"`
	AssertNothingApplied bool   `json:"assertNothingApplied"`
	NewKey               bool   `json:"newKey"`
}

func (o *Orchestrator) replay(w http.ResponseWriter, r *http.Request) {
	var body replayRequest
	id, by, match, err := readOperation(r, &body, `{"reason":…, "assertNothingApplied":…, "newKey":…}`, &body.Reason, true)
	if err == nil && body.NewKey {
		err = o.requireUpgrade(r.Context(), "newKey")
	}
	if err != nil {
		o.fail(w, r, err)
		return
	}
	stored, err := o.startReplay(r.Context(), id, by, match, body)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	o.clearing.add(stored.Execution)
	o.respondChanged(w, r, stored)
}

// startReplay starts another run (E7). The execution and its outbox entry are one batch,
// so a crash leaves either nothing or a task for the relay. The task belongs to the
// execution's trace, not the operator's.
func (o *Orchestrator) startReplay(ctx context.Context, id string, by execution.Operator, match tags, req replayRequest) (execution.Stored, error) {
	entry := func(run int) execution.Entry { return execution.OutboxEntry(id, message.TaskMessageID(id, run), run) }
	stored, written, err := o.operate(ctx, id, operation{
		name: "replay", match: match,
		next: func(current execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
			c, err := o.readClaim(ctx, id)
			if err != nil {
				return execution.Change{}, 0, err
			}
			return o.decideReplay(current, c, by, req, now)
		},
		apply: func(ctx context.Context, current execution.Stored, change *execution.Change) (execution.ETag, error) {
			return o.Store.Reopen(ctx, id, *change, entry(change.Reopened.Run), current.ETag)
		},
	})
	if e := stored.Execution; written {
		if err := o.dispatch(withTraceparent(ctx, e.TraceParent), e, entry(e.Run), stored.ETag); err != nil {
			o.Log.LogAttrs(ctx, slog.LevelWarn, "task dispatch failed; the outbox relay will retry", slog.String("task", id), slog.Any("err", err))
		}
	}
	return stored, err
}

// decideReplay applies the execution's rules and then the claim's, so that the API does
// not start a run that a worker would refuse. c is nil if there is no claim.
func (o *Orchestrator) decideReplay(e execution.Execution, c *claim.Claim, by execution.Operator, req replayRequest, now time.Time) (execution.Change, execution.Decision, error) {
	change, decision, err := execution.Replay(e, by, req.AssertNothingApplied, o.replayDelay(c), now)
	switch {
	case decision != execution.Transition:
	case req.NewKey && (c == nil || !c.NewKeyAllowed()):
		return execution.Change{}, execution.Refusal, errors.New("an earlier call may have been applied, so a new key could repeat its effect: replay without newKey, or resolve the execution")
	case !req.AssertNothingApplied && c != nil && c.Replay(now) == claim.ReplayNeedsAssertion:
		return execution.Change{}, execution.Refusal, execution.NeedsAssertion(c.Failure.Reason)
	case req.NewKey:
		change.Reopened.NewKey = true
		change.Note.What += ", under a new key"
	}
	return change, decision, err
}

// replayDelay is how long after a failure the last call may still take effect.
func (o *Orchestrator) replayDelay(c *claim.Claim) time.Duration {
	if c == nil {
		return o.ReplaySettle
	}
	return c.ReplayDelay(o.ReplaySettle)
}
