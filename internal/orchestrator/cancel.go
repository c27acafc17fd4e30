package orchestrator

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
)

// cancel stops a running execution (E8). It responds with 200 only after every affected
// claim is marked. If it is interrupted, the notice in the outbox makes the relay finish.
func (o *Orchestrator) cancel(w http.ResponseWriter, r *http.Request) {
	var body reasonBody
	id, by, match, err := readOperation(r, &body, reasonForm, &body.Reason, false)
	if err == nil && !match.given {
		err = problem{PreconditionRequired, "cancel requires If-Match: send the execution's ETag, or * for any version"}
	}
	if err != nil {
		o.fail(w, r, err)
		return
	}
	var notice execution.Entry
	op := o.cancelling(by, match)
	op.apply = func(ctx context.Context, current execution.Stored, change *execution.Change) (execution.ETag, error) {
		notice = noticeFor(id, *change)
		return o.Store.Reopen(ctx, id, *change, notice, current.ETag)
	}
	stored, written, err := o.operate(r.Context(), id, op)
	if err != nil {
		o.fail(w, r, err)
		return
	}
	ctx, stop := o.followUp(r.Context())
	defer stop()
	if err := o.stopWork(ctx, stored.Execution); err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "cancellation incomplete; the outbox relay will retry", slog.String("task", id), slog.Any("err", err))
		o.fail(w, r, problem{Unavailable, "the execution is CANCELLED, but its task may still run because a write to Cosmos DB failed: repeat the cancel"})
		return
	}
	if written {
		o.tryNotice(ctx, stored.Execution, notice)
	}
	o.respondChanged(w, r, stored)
}

func (o *Orchestrator) cancelling(by execution.Operator, match tags) operation {
	return operation{
		name: "cancel", match: match, apply: o.change,
		next: func(current execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
			return execution.Cancel(current, by, now)
		},
	}
}

// stopWork marks the claim of a cancelled execution, or cancels its children. It is safe
// to repeat.
func (o *Orchestrator) stopWork(ctx context.Context, e execution.Execution) error {
	if len(e.Tasks) > 0 {
		return inParallel(len(e.Tasks), readConcurrency, func(i int) error {
			return o.cancelPart(ctx, e, e.Tasks[i].ExecutionID, e.CancelledBy())
		})
	}
	// A scheduled message cannot be recalled, so the claim must outlast it.
	desk := claim.Desk{Store: o.Claims.Store, Process: o.Claims.Process, Timeout: o.Claims.Timeout, Clock: o.Claims.Clock, Terms: o.Claims.Terms}
	desk.Keep += max(e.RunAt.Sub(e.CreatedAt), 0)
	if _, err := desk.Cancel(ctx, look(e)); err != nil {
		return err
	}
	o.joinCancelled(ctx, e)
	return nil
}

// joinCancelled records a cancelled child in its parent. It uses the write that needs no
// ETag, so that children cancelled together do not conflict.
func (o *Orchestrator) joinCancelled(ctx context.Context, e execution.Execution) {
	if part, ended := e.Ended(); ended && e.Orchestration != "" {
		if err := o.joinUnseen(ctx, e.Orchestration, part); err != nil {
			o.Log.LogAttrs(ctx, slog.LevelWarn, "parent execution not updated; the reconciler will retry", slog.String("task", e.ExecutionID), slog.Any("err", err))
		}
	}
}
