package outbox_test

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/outbox"
	"oneeffect/test/fixture"
)

// If Service Bus closes a connection with one of these conditions, the SDK keeps using the closed connection. The
// outbox must replace it. The condition server-busy has the same problem, but cannot be tested here: the SDK then spins
// until the sender is closed, and virtual time cannot advance while it spins.
func TestNewClient_ReplacesAClosedConnection(t *testing.T) {
	for _, condition := range []string{"amqp:not-found", "amqp:unauthorized-access", "amqp:not-allowed", "amqp:link:message-size-exceeded"} {
		for _, operation := range []string{"attach", "send"} {
			t.Run(operation+"/"+condition, func(t *testing.T) {
				run(t, func(w *world) {
					w.box = w.open("shop", outbox.Options{NewClient: func() (*azservicebus.Client, error) { return w.ServiceBusSDK("spare"), nil }})
					stop := w.Go(w.box.Run)
					w.fault("servicebus", operation, control.Rule{Do: "close", Condition: condition, Times: 1})
					for _, id := range []string{"a", "b", "c"} {
						w.Must(w.order(id).Commit(w.ctx))
					}
					time.Sleep(time.Minute)
					if _, ids := w.sent("orders"); ids != 3 || len(w.entries()) != 0 {
						t.Errorf("%d of 3 messages are sent after a minute", ids)
					}
					stop()
					synctest.Wait()
					open := 0
					for _, e := range w.Hub.Events(0) {
						if e.Client == "spare" {
							open += map[string]int{"connected": 1, "disconnected": -1}[e.Kind]
						}
					}
					if open != 0 {
						t.Errorf("%d of the outbox's own connections stay open", open)
					}
				})
			})
		}
	}
}

// After a failover, the old primary namespace keeps accepting messages on the open link, so no send fails. The outbox
// must still move to a new connection.
func TestNewClient_FollowsAFailoverWithinAMinute(t *testing.T) {
	for name, attach := range map[string]control.Rule{"rejected": {Do: "answer", Condition: "amqp:not-found"}, "ignored": {Do: "silence"}} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.box = w.open("shop", outbox.Options{NewClient: func() (*azservicebus.Client, error) { return w.ServiceBusSDK("spare"), nil }})
				defer w.Go(w.box.Run)()
				w.Must(w.order("before").Commit(w.ctx))
				w.fault("servicebus", "attach", attach)
				var commits int
				for moved := time.Now(); time.Since(moved) < 50*time.Second; commits++ {
					time.Sleep(5 * time.Second)
					w.Must(w.order(strconv.Itoa(commits)).Commit(w.ctx))
				}
				if !slices.ContainsFunc(w.Hub.Events(0), func(e control.Event) bool { return e.Kind == "enqueued" && e.Client == "spare" }) {
					t.Error("nothing was sent on a new connection")
				}
				time.Sleep(time.Minute)
				w.expect("orders", commits+1, 0)
			})
		})
	}
}

// blockingConn blocks writes regardless of their deadline, so the SDK's send hangs even after its context is done. This
// imitates a send that hangs because it was cancelled just as its AMQP link died.
type blockingConn struct {
	net.Conn
	blocked  *atomic.Bool
	released <-chan struct{}
}

func (c blockingConn) Write(p []byte) (int, error) {
	if c.blocked.Load() {
		<-c.released
	}
	return c.Conn.Write(p)
}

func TestBlockedSend_StopsNeitherTheRelayNorClose(t *testing.T) {
	run(t, func(w *world) {
		var blocked atomic.Bool
		released := make(chan struct{})
		defer close(released)
		bus, err := azservicebus.NewClientFromConnectionString(fixture.ConnectionString, &azservicebus.ClientOptions{
			NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
				conn, err := w.Dial(ctx)
				return blockingConn{conn, &blocked, released}, err
			},
		})
		w.Must(err)
		w.CloseClient(bus)
		w.box = outbox.New(w.items, bus, outbox.Options{
			Logger:    w.Log.Logger(slog.LevelInfo),
			NewClient: func() (*azservicebus.Client, error) { return w.ServiceBusSDK("spare"), nil },
		})
		w.Must(w.order("a").Commit(w.ctx))
		blocked.Store(true)
		w.Must(w.order("b").Commit(w.ctx))

		done := make(chan struct{})
		go func() {
			defer close(done)
			ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
			defer cancel()
			_ = w.box.Run(ctx) // the test checks the remaining entries instead of this error
			w.box.Close()
		}()
		select {
		case <-done:
		case <-time.After(2 * time.Minute):
			t.Error("Run and Close have not returned")
		}
		w.expect("orders", 2, 0)
	})
}
