package worker

import (
	"cmp"
	"context"
	"log/slog"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/journal"
)

// exclusion is the gate of tasks that have an exclusive key. It only connects the attempt to its [exclusive.Turn], which
// has the rules.
type exclusion struct{ *attempt }

func (g exclusion) admit(ctx context.Context) (later delivery.Settlement, admitted bool) {
	g.turn = exclusive.Turn{Keys: g.ExclusiveKeys, Handler: g.handler, Delivery: &g.delivery, Replayed: g.task.Replayed, Attempt: g.attempt}
	if g.turn.Ordered() {
		if later, admitted = g.admitInOrder(ctx); !admitted {
			return later, false
		}
	}
	state, err := g.turn.Await(ctx)
	g.warn(ctx, &state.Claim, err)
	if state.Wait > 0 {
		return g.publishAndSettle(ctx, state, nil), false
	}
	return later, true
}

func (g exclusion) request(ctx context.Context, req *claim.Request) {
	g.turn.Request(ctx, req, g.newCall())
}

func (g exclusion) start(ctx context.Context) journal.Decision { return g.turn.Take(ctx, g.lease) }

func (g exclusion) bars(step string) string { return g.turn.Bars(step) }

func (g exclusion) leave(ctx context.Context, state claim.State, err error) claim.State {
	if err == nil && g.fenced == 0 { // otherwise state may not come from this attempt (exclusive/X4)
		watch, err := g.turn.Leave(ctx, &state)
		g.warn(ctx, &state.Claim, err)
		g.watch = cmp.Or(watch, g.watch)
	}
	return state
}

func (g exclusion) expire(ctx context.Context, c *claim.Claim) error {
	return g.Claims.FreeExpiredKey(ctx, c)
}

// waitingForHolder is waitingFor for a task that waits for its key.
func waitingForHolder(id string) string { return "task " + id + " to free their exclusive key" }

// warn logs an error of Turn.Await or Turn.Leave, neither of which changes the delivery's course.
func (g exclusion) warn(ctx context.Context, c *claim.Claim, err error) {
	if err != nil && c.Excluded() {
		g.logTask(ctx, slog.LevelWarn, "wait not recorded; the task may be listed as overdue", slog.Any("err", err))
	} else if err != nil {
		g.logTask(ctx, slog.LevelWarn, "exclusive key is free, but its item stays until the key's next task", slog.Any("err", err))
	}
}
