package worker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/message"
)

// surveyBackoff applies while a message waits locked, because the messages before it are not known.
var surveyBackoff = backoff.Policy{Min: time.Second, Max: 30 * time.Second, Early: 0.25}

const whyOvertaken = "its handler is ordered, and later tasks with its key may have run, so this one could overwrite a newer change: " +
	"check the downstream, then discard it, or replay it with taskctl dead-letters replay --out-of-order"

// admitInOrder is the part of exclusion.admit for an ordered task.
func (g exclusion) admitInOrder(ctx context.Context) (later delivery.Settlement, admitted bool) {
	read := func() (*claim.Claim, error) { return g.storedClaim(ctx) }
	c, overtaken, err := g.turn.Overtaken(g.task.Run, read)
	if overtaken {
		return g.rejectOvertaken(ctx, c), false
	}
	if err == nil {
		key, own := g.entry(ctx)
		err = g.turn.Survey(ctx, key, own, g.identify, read)
	}
	if err == nil {
		return later, true
	}
	later = delivery.InPlace(surveyBackoff.Delay(g.delivery.Retries))
	g.reportNotRun(ctx, slog.LevelWarn, g.task.Type, g.delivery, later, message.Line("the order of the task is not known yet: "+err.Error()))
	return later.WithResult(false, err), false
}

// storedClaim returns the task's claim from the primary replica, under its present id or else a former one, or nil.
func (a *attempt) storedClaim(ctx context.Context) (*claim.Claim, error) {
	c, err := a.Claims.ReadPrimary(ctx, a.task.ExecutionID)
	if err != nil || c != nil && !c.AwaitsMessage() {
		return c, err
	}
	id, err := a.existingID(ctx, a.task.Formers)
	if id == "" {
		return nil, err
	}
	return a.Claims.ReadPrimary(ctx, id)
}

// rejectOvertaken dead-letters a message again (exclusive/O11). It keeps its reason, on which its verdict depends. c may be nil.
func (a *attempt) rejectOvertaken(ctx context.Context, c *claim.Claim) delivery.Settlement {
	s := delivery.Reject(cmp.Or(a.delivery.Text("DeadLetterReason"), message.InvalidMessage), whyOvertaken)
	switch {
	case c == nil:
		s.Type, s.Key = a.task.Type, a.task.BusinessKey
	case c.Status == claim.StatusFailed:
		s.Claim, s.Reason = c.ID, c.Failure.Reason
		a.mark(&s, c)
	default:
		s.Claim, s.Reason = c.ID, cmp.Or(a.delivery.Text("DeadLetterReason"), message.MessageExpired)
	}
	a.reportNotRun(ctx, slog.LevelWarn, a.task.Type, a.delivery, s, whyOvertaken)
	return s
}

// entry returns the key of an ordered task, or "" if it has none, and its entry.
func (a *attempt) entry(ctx context.Context) (key string, e exclusive.Entry) {
	if e.Task = a.presentID; a.task.Formers != nil {
		e.Formers = a.task.Formers.IDs()
	}
	key, _ = exclusive.Derive(ctx, a.handler, a.newCall()) // the task fails for that error when it runs
	return key, e
}

// identify implements exclusive.Identify. A message that cannot be decoded, even at a second try, gets no place in a line.
// Its own delivery reports the cause.
func (w *Worker) identify(d delivery.Delivery) (key string, e exclusive.Entry) {
	defer func() { _ = recover() }()
	ctx := context.Background() // a delivery's context may carry that delivery's parsed message
	task, err := w.Decode(ctx, d)
	if _, fault := errors.AsType[*DecoderFault](err); fault {
		task, err = w.Decode(ctx, d)
	}
	h := w.Handlers[task.Type]
	if err != nil || h == nil || !h.Ordered {
		return "", e
	}
	return (&attempt{Worker: w, delivery: d, task: task, presentID: task.ExecutionID, handler: h}).entry(ctx)
}

// keepPlace applies exclusive/O4 to a delivery's settlement.
func (a *attempt) keepPlace(ctx context.Context, s delivery.Settlement) delivery.Settlement {
	s, err := a.turn.KeepPlace(ctx, s, func() (claim.Claim, error) {
		state, err := a.adoptFormer(ctx)
		if err != nil || state.Kind == claim.Busy {
			return claim.Claim{}, cmp.Or(err, claim.ErrLeased)
		}
		task := a.identity()
		task.ExclusiveKey, _ = a.entry(ctx)
		task.Labelling = DeriveLabels(ctx, a.handler, a.task.Payload)
		return a.Claims.Queue(ctx, task)
	})
	if err != nil {
		a.Log.LogAttrs(ctx, slog.LevelDebug, "the message stays locked to keep its order", slog.String("task", a.task.ExecutionID), slog.Any("err", err))
	}
	return s
}
