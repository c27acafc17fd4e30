package worker

import (
	"context"
	"testing"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

type onFinishing struct {
	delivery.Waiter
	do func()
}

func (w onFinishing) Finishing() { w.do() }

func TestPublish_FreesSlotOnlyAfterCompletedClaim(t *testing.T) {
	for want, outcome := range []message.Outcome{timedOut, succeeded} {
		inBubble(t, func(t *testing.T, b *bench) {
			b.keyless()
			b.answer = func(context.Context, message.Call) message.Outcome { return outcome }
			d, freed := b.delivery(taskOfRun(1), 1), 0
			d.Waiter = onFinishing{do: func() {
				freed++
				if status := b.stands().Status; status != claim.StatusCompleted || len(b.published) > 0 {
					t.Errorf("slot freed with the claim %s and %d events published", status, len(b.published))
				}
			}}
			b.Handle(t.Context(), d)
			if freed != want || len(b.published) != 1 {
				t.Errorf("slot freed %d times and %d events published, want %d and 1", freed, len(b.published), want)
			}
		})
	}
}
