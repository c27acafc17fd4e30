package worker

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// notTaken reports a message that this worker cannot run.
func (w *Worker) notTaken(ctx context.Context, level slog.Level, d delivery.Delivery, s delivery.Settlement) {
	w.Log.LogAttrs(ctx, level, "message not processed",
		slog.String("task", d.CorrelationID), slog.String("message", d.MessageID), slog.String("settlement", s.Action.String()),
		slog.String("reason", s.Reason), slog.String("description", s.Description))
	w.observeNotTaken(ctx, s)
}

// logDelivery logs one line per delivery. It is a warning, with the cause, if the
// downstream, Cosmos DB or the topic failed, or if the handler has changed.
func (w *Worker) logDelivery(ctx context.Context, j *job, o outcome, v claim.State, s delivery.Settlement, err error) {
	level := slog.LevelInfo
	failed := o.Effect != message.EffectApplied && o.Effect != message.EffectAccepted && o.Description != ""
	parked := v.Reason == claim.WaitHandlerChanged
	if failed || parked || err != nil {
		level = slog.LevelWarn
	}
	if !w.Log.Enabled(ctx, level) {
		return
	}
	attrs := append(make([]slog.Attr, 0, 12), // room for all, on the stack
		slog.String("task", j.task.ExecutionID), slog.Int("run", j.task.Run), slog.Int("delivery", j.delivery.Count),
		slog.Int64("fence", cmp.Or(j.granted, v.Claim.Fence)), slog.String("verdict", v.Kind.String()), slog.String("settlement", s.Action.String()),
	)
	switch s.Action {
	case delivery.ScheduleRetry:
		attrs = append(attrs, slog.String("owner", v.Claim.Owner), slog.Duration("delay", s.Delay), slog.String("type", j.task.Type))
	case delivery.DeadLetter:
		attrs = append(attrs, slog.String("reason", s.Reason), slog.String("type", j.task.Type))
	}
	attrs = append(attrs, slog.Duration("took", time.Since(j.delivery.Received)))
	if o.Effect != 0 { // it has worked: a repetition that was suppressed is "done" too
		attrs = append(attrs, slog.String("effect", o.Effect.String()))
	}
	if parked {
		attrs = append(attrs, slog.String("reason", v.Reason), slog.String("description", v.Claim.Waiting.Description))
	}
	if failed {
		attrs = append(attrs, slog.String("call", o.Description))
	}
	if err != nil {
		attrs = append(attrs, slog.Any("err", err))
	}
	w.Log.LogAttrs(ctx, level, "handled", attrs...)
}
