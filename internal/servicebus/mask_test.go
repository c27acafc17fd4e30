package servicebus

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
)

// While every slot is busy, the SDK reads from the link in the background. A busy loop there would
// stop virtual time.
func TestMask_DetachBetweenReceivesDoesNotSpin(t *testing.T) { // S14
	inBubble(t, func(t *testing.T, w *world) {
		w.send("tasks", "82f3")
		r, err := w.client.sdk.NewReceiverForQueue("tasks", nil)
		w.Must(err)
		messages, err := r.ReceiveMessages(t.Context(), 1, nil)
		w.Must(err)
		w.arm(control.Rule{Do: "detach", Condition: condBusy, Times: 1, Match: control.Match{Operation: "complete"}})
		w.Must(r.CompleteMessage(t.Context(), messages[0], nil))
		time.Sleep(time.Second)
	})
}

// The same holds for a link that has never delivered a message, as while a gate is closed.
func TestMask_DetachBeforeTheFirstMessageDoesNotSpin(t *testing.T) { // S14
	inBubble(t, func(t *testing.T, w *world) {
		r, err := w.client.sdk.NewReceiverForQueue("tasks", nil)
		w.Must(err)
		wait, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.ReceiveMessages(wait, 1, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("the empty queue returned %v", err)
		}
		w.arm(control.Rule{Do: "detach", Condition: condBusy, Times: 1, Match: control.Match{Operation: "deliver"}})
		w.send("tasks", "82f3")
		time.Sleep(2 * time.Minute) // virtual time stands still while a goroutine spins
		if messages, _ := r.ReceiveMessages(t.Context(), 1, nil); len(messages) > 0 {
			t.Fatal("the link was not detached")
		}
	})
}

// This runs in real time, because the SDK spins until its link is replaced.
func TestRecovery_DoesNotDependOnTheMask(t *testing.T) { // S14
	for _, do := range []string{"detach", "end", "close"} {
		for _, condition := range []string{condBusy, "com.microsoft:timeout", string(condCancelled)} {
			t.Run(do+"/"+condition, func(t *testing.T) {
				w, _, _ := inRealTime(t)
				conn := w.client.sdk.current.Load()
				var unfiltered net.Conn
				open := conn.options.NewConn
				conn.options.NewConn = func(ctx context.Context) (_ net.Conn, err error) {
					unfiltered, err = open(ctx)
					return unfiltered, err
				}
				var err error
				conn.sdk, err = conn.options.connect(func(ctx context.Context, args azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
					socket, err := conn.dial(ctx, args)
					if err != nil {
						return nil, err
					}
					socket.(*watchedSocket).Conn = unfiltered
					return socket, nil
				})
				w.Must(err)
				w.arm(control.Rule{Do: do, Condition: condition, Times: 1, Match: control.Match{Operation: "deliver", Key: "struck"}})
				defer w.run(w.receiver(), complete)()
				w.client = w.dial("other")
				w.send("tasks", "before", "struck")
				w.settled("struck")
				w.loggedTimes(1, "receiving again")
			})
		}
	}
}
