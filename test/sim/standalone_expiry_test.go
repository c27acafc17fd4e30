package sim

import (
	"cmp"
	"testing"
	"time"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// The first call is throttled for twelve minutes, but the message's TTL is five minutes. The task must not run
// after the message has expired, unless it is resent or replayed (worker/W9, servicebus/S12).
func TestStandalone_ExpiredMessageYieldsToAResendOrReplay(t *testing.T) {
	const ttl = 5 * time.Minute
	for _, c := range []struct {
		name   string
		source decoder.Source
		resend bool
	}{
		{"scheduled retry, replay", ordersQueue, false},
		{"scheduled retry, resend", ordersQueue, true},
		{"retry queue, replay", shipping, false},
		{"in place, resend", billing, true},
		{"session, replay", sessionQueue, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inStandaloneWorld(t, func(t *testing.T, w *world) {
				w.standaloneWorker("worker-1", c.source)
				w.throttleCall()
				m, sent := plainOrder("7"), time.Now()
				m.TimeToLive = new(ttl)
				w.produce(c.source, m)
				w.drain(c.source)
				l := w.wantDead(cmp.Or(c.source.RetryQueue, c.source.Entity()), deadletter.Safe)[0]
				if took := time.Since(sent); l.Reason != message.MessageExpired || took < ttl {
					t.Fatalf("dead-lettered as %s after %v: %s", l.Reason, took, l.Description)
				}
				w.wantLedger("/customers", 1, 0)

				if c.resend {
					w.produce(c.source, plainOrder("7"))
				} else {
					w.resubmit(c.source, l, deadletter.ReplayOptions{})
				}
				w.drain(c.source)
				w.wantLedger("/customers", 2, 1)
				w.wantDead(cmp.Or(c.source.RetryQueue, c.source.Entity()), deadletter.AlreadyDone)
			})
		})
	}
}
