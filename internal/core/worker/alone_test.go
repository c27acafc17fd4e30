package worker

import (
	"context"
	"encoding/json/jsontext"
	"testing"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// inRoom returns a delivery of the task whose message is in the room.
func (b *env) inRoom(room *concurrency.Room) delivery.Delivery {
	d := b.delivery(message.Task{
		ExecutionID: "82f3", Run: 1, Type: "t", Payload: jsontext.Value(`{}`), Deadline: time.Now().Add(time.Hour), NotAfter: time.Now().Add(time.Hour),
	}, 1)
	d.Slot = &concurrency.Slot{Limiter: concurrency.NewLimiter(1, nil)}
	d.Slot.Limiter.Join(room)
	d.Slot.Enter()
	return d
}

// A takeover after two interruptions, and a last attempt, must run alone. Requesting that writes no claim (worker/W11).
func TestAlone_IsRequestedWithoutAWrite(t *testing.T) {
	for name, c := range map[string]struct {
		interruptions, limit int
		released, want       bool
	}{
		"one interruption":       {interruptions: 1, limit: 8},
		"two":                    {interruptions: 2, limit: 8, want: true},
		"two, then a retry":      {interruptions: 2, limit: 8, released: true},
		"last attempt":           {interruptions: 1, limit: 2, want: true},
		"last attempt, as retry": {interruptions: 2, limit: 3, released: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.Claims.MaxStarts = c.limit
				for range c.interruptions {
					lease, err := b.acquireWith(t.Context(), b.another("dead").Claims)
					b.fixture.Must(err)
					lease.Close()
					time.Sleep(6 * time.Minute)
				}
				if succeed := b.respond; c.released {
					b.respond = func(context.Context, handler.Call) handler.Outcome {
						return handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}
					}
					time.Sleep(b.deliver(t.Context(), 1).Delay + time.Second)
					b.respond = succeed
				}
				d, before := b.inRoom(&concurrency.Room{}), b.stored().Nonce
				s := b.Handle(t.Context(), d)
				if written := b.stored().Nonce != before; s.Alone != c.want || written == c.want {
					t.Fatalf("alone is %t, want %t; claim written: %t", s.Alone, c.want, written)
				}
				if c.want && d.Slot.Reserve() {
					s = b.Handle(t.Context(), d)
				}
				if s.Action != delivery.Complete {
					t.Errorf("the task ends with %v, want it completed", s.Action)
				}
			})
		})
	}
}

// A task releases its claim between steps while another waits to run alone (worker/W11).
func TestAlone_OthersMakeWayBetweenSteps(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("a", "b")
		var room concurrency.Room
		b.inRoom(&room).Slot.Reserve()
		s := b.Handle(t.Context(), b.inRoom(&room))
		if c := b.stored(); s.Action != delivery.ScheduleRetry || len(b.calls) != 1 || !c.Released || c.Starts != 0 || c.Pending.Failures != 0 {
			t.Errorf("%v after %d calls, with the claim %+v; want a free retry after one call", s.Action, len(b.calls), c)
		}
	})
}
