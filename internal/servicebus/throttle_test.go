package servicebus

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/delivery"
)

// Whoever complains, fewer messages are held by the broker's own account, and in
// the end as many as there are slots.
func TestFewerMessagesAreHeldWhileSomebodyComplains(t *testing.T) { // S9
	const slots = 8
	for name, complain := range map[string]func(w *world, throttle *Throttle){
		"the broker, of a link": func(w *world, _ *Throttle) {
			w.arm(control.Rule{Do: "answer", Condition: "com.microsoft:server-busy", Match: control.Match{Operation: "attach"}, Times: 4})
			w.cut()
			time.Sleep(10 * time.Second)
		},
		"the broker, of a renewal": func(w *world, _ *Throttle) {
			w.arm(control.Rule{Do: "answer", Condition: "com.microsoft:server-busy", Match: control.Match{Operation: "renew-lock"}, Times: 4})
			time.Sleep(2 * time.Minute)
		},
		"a system behind the handlers": func(_ *world, throttle *Throttle) {
			throttle.Pull()
			throttle.Pull()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				var j journal
				r := w.receiver()
				r.Slots, r.Throttle = slots, NewThrottle()
				stop := w.run(r, func(_ context.Context, d delivery.Delivery) delivery.Settlement {
					if d.MessageID == "complained" && d.Count == 1 {
						complain(w, r.Throttle)
						return delivery.Done()
					}
					defer j.begin(d.MessageID)()
					time.Sleep(time.Second)
					return delivery.Done()
				})
				defer stop()
				load := func(name string, n int) (atOnce int) {
					j.peak()
					for i := range n {
						w.send("tasks", fmt.Sprintf("%s-%d", name, i))
					}
					for i := range n {
						w.settled(fmt.Sprintf("%s-%d", name, i))
					}
					synctest.Wait()
					return j.peak()
				}
				w.send("tasks", "complained")
				w.settled("complained")
				time.Sleep(time.Second) // the next message is no part of the same batch
				load("asked for before", 1)
				if n := load("fewer", slots); n < slots/2 || n > slots/2+1 {
					t.Errorf("%d at once after the complaint, want %d, or one more in the end", n, slots/2)
				}
				load("peace", 3*slots)
				if n := load("many", 2*slots); n != slots {
					t.Errorf("%d at once in peace, want %d", n, slots)
				}
				stop()
				w.loggedTimes(1, "level=WARN", "msg=throttled", "slots=4", "of=8")
				w.loggedTimes(1, "level=INFO", `msg="no longer throttled"`, "slots=8")
			})
		})
	}
}
