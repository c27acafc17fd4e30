package servicebus

import (
	"context"
	"fmt"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/delivery"
)

func (w *world) detachRenewal(condition string, slots int, takes time.Duration) *callLog {
	w.arm(control.Rule{Do: "detach", Condition: condition, Times: 1, Match: control.Match{Operation: "renew-session-lock"}})
	return w.runSlowSession(slots, takes)
}

// runSlowSession runs a session of two messages, whose first handler call takes a while.
func (w *world) runSlowSession(slots int, takes time.Duration) *callLog {
	var j callLog
	w.sendTo("a", "a1", "a2")
	defer w.run(w.sessions(slots), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
		defer j.begin(d.MessageID)()
		if len(j.of("a")) == 1 {
			time.Sleep(takes)
		}
		return delivery.Done()
	})()
	w.settled("a2")
	return &j
}

// With a free slot, the receiver's own accept is waiting when the session is released.
func TestSession_OutlivesItsManagementLink(t *testing.T) { // S11 S14
	for _, c := range []struct {
		condition string
		slots     int
	}{
		{condBusy, 1}, {condBusy, 3},
		{"amqp:not-found", 1}, {"amqp:unauthorized-access", 3},
		{string(condSessionTaken), 1}, {"amqp:link:detach-forced", 3},
	} {
		t.Run(fmt.Sprint(c.condition, "/", c.slots), func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.detachRenewal(c.condition, c.slots, 2*lock).want(t, "a", "a1", "a2")
				w.loggedTimes(1, "session accepted again")
				w.loggedTimes(0, "session lost")
				w.loggedTimes(0, "not settled")
			})
		})
	}
}

// The SDK repairs the links within the first renewal, and a free slot is granted the session.
func TestSession_IsHandedBackByAFreeSlot(t *testing.T) { // S11 S14
	inBubble(t, func(t *testing.T, w *world) {
		w.arm(control.Rule{Do: "answer", Condition: string(condSessionLost), Times: 1, Match: control.Match{Operation: "renew-session-lock"}})
		w.runSlowSession(3, lock).want(t, "a", "a1", "a2")
		w.loggedTimes(0, "session lost")
	})
}

func TestSession_IsNotReleasedWhileItsLockSuffices(t *testing.T) { // S14
	inBubble(t, func(t *testing.T, w *world) {
		w.detachRenewal(condBusy, 1, lock*3/5).want(t, "a", "a1", "a2")
		w.logged("lock not renewed yet")
		if n := w.count("delivered", nil); n != 2 {
			t.Errorf("two messages were delivered %d times", n)
		}
	})
}

// After a failover, the session's first message is a new one with the old one's sequence number.
func TestSession_SettlesNoOtherMessageAfterAFailover(t *testing.T) { // S14
	inBubble(t, func(t *testing.T, w *world) {
		var j callLog
		w.sendTo("a", "a1")
		defer w.run(w.sessions(1), func(_ context.Context, d delivery.Delivery) delivery.Settlement {
			defer j.begin(d.MessageID)()
			if d.MessageID == "a1" {
				time.Sleep(3 * lock)
			}
			return delivery.Done()
		})()
		w.await("delivered", "a1", 0)
		w.restart()
		w.arm(control.Rule{Do: "detach", Condition: condBusy, Times: 1, Match: control.Match{Operation: "renew-session-lock"}})
		w.sendTo("a", "a2")
		w.settled("a2")
		w.logged("session accepted again")
		j.want(t, "a", "a1", "a2")
	})
}
