package worker

import (
	"context"
	"slices"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

func TestPublish_FreesSlotOnlyAfterCompletedClaim(t *testing.T) {
	for want, outcome := range []handler.Outcome{timedOut, succeeded} {
		withEnv(t, func(t *testing.T, b *env) {
			b.nonIdempotent()
			limiter := concurrency.NewLimiter(1, nil)
			d := b.delivery(taskOfRun(1), 1)
			d.Slot = &concurrency.Slot{Limiter: limiter}
			limiter.Occupy(1)
			d.Slot.Enter()
			b.respond = func(context.Context, handler.Call) handler.Outcome { return outcome }
			b.Claims.Store = beforeReplace{store: b.Claims.Store, do: func() {
				if d.Slot.Released() {
					t.Error("slot freed before the last write of the claim")
				}
			}}
			var freed []bool
			b.Publish = func(context.Context, message.Message) error {
				freed = append(freed, d.Slot.Released())
				return nil
			}
			b.Handle(t.Context(), d)
			if completed := b.stored().Status == claim.StatusCompleted; completed != (want == 1) || !slices.Equal(freed, []bool{completed}) {
				t.Errorf("claim completed: %t, slot freed at each publish: %v", completed, freed)
			}
		})
	}
}

// beforeReplace is a claim store that calls do before each replacement.
type beforeReplace struct {
	store claim.Store
	do    func()
}

func (s beforeReplace) Record(id string) claim.Record { return hookedRecord{s.store.Record(id), s.do} }

type hookedRecord struct {
	claim.Record
	do func()
}

func (r hookedRecord) Replace(ctx context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	r.do()
	return r.Record.Replace(ctx, c, unchanged)
}
