package oneeffecttest

import (
	"context"
	"net"
	"runtime/debug"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/internal/wiring/embedded/bubble"
	"oneeffect/test/fixture"
)

// trap is a context that blocks a send of go-amqp for ever, as a rare race in that library does.
type trap struct {
	context.Context
	blocked chan<- struct{}
}

func (c trap) Done() <-chan struct{} {
	if bubble.Goroutine(debug.Stack()).InBlockedSend() {
		close(c.blocked)
		select {}
	}
	return c.Context.Done()
}

func leakSend(t *testing.T) {
	f := fixture.New(t, fixture.Options{ServiceBus: fixture.Deployed(t), NoDatabase: true})
	client, err := azservicebus.NewClientFromConnectionString(fixture.ConnectionString, &azservicebus.ClientOptions{
		NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) { return f.Dial(ctx) },
	})
	f.Must(err)
	f.CloseClient(client)
	sender, err := client.NewSender("tasks", nil)
	f.Must(err)
	f.Must(sender.SendMessage(t.Context(), &azservicebus.Message{}, nil))
	blocked, returned := make(chan struct{}), make(chan error)
	go func() { returned <- sender.SendMessage(trap{t.Context(), blocked}, &azservicebus.Message{}, nil) }()
	select {
	case <-blocked:
	case err := <-returned:
		t.Fatalf("the send did not block, and returned %v", err)
	}
}

func TestClock_BlamesTheHandlerOnlyForItsOwnGoroutines(t *testing.T) {
	// The goroutine of the first run stays blocked, and must not count against the second.
	for _, own := range []bool{true, false} {
		leak := withClock(t, false, func(t *testing.T, _ *control.Hub) {
			leakSend(t)
			if own {
				go func() { select {} }()
			}
		})
		if (leak != nil) != own {
			t.Errorf("the test leaked a goroutine of its own: %t; the finding is %v", own, leak)
		}
	}
	fixture.InVirtualTime(t, leakSend)
}
