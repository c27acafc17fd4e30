package outbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/azure/watchdog"
)

// senders returns a function that opens senders on the caller's client. After a failure, that client's connection may
// be broken, and the SDK offers no way to replace it. So each new sender then gets its own client from newClient.
func senders(bus *azservicebus.Client, newClient func() (*azservicebus.Client, error)) func(string, bool) (outgoing.Sender, error) {
	shared := watchdog.NewShared()
	return func(entity string, afterFailure bool) (outgoing.Sender, error) {
		if !afterFailure || newClient == nil {
			sender, err := bus.NewSender(entity, nil)
			return watchedSender{sender, shared}, err
		}
		client, err := newClient()
		if err != nil {
			return nil, fmt.Errorf("create a Service Bus client: %w", err)
		}
		sender, err := client.NewSender(entity, nil) // after an error, the client needs no Close: it has not connected yet
		return watchedSender{ownSender{sender, client}, shared}, err
	}
}

// ownSender is a sender with a client of its own, which is closed with it.
type ownSender struct {
	*azservicebus.Sender
	client *azservicebus.Client
}

func (s ownSender) Close(ctx context.Context) error {
	return errors.Join(s.Sender.Close(ctx), s.client.Close(ctx))
}

// watchedSender stops waiting for an SDK call that is still blocked after its context is done. In go-amqp, a send
// whose frame cannot be written blocks until the link is closed. Returning an error unblocks it, because the
// dispatcher closes the sender after any error.
type watchedSender struct {
	sdk      outgoing.Sender
	watchdog *watchdog.Watchdog
}

func (s watchedSender) NewMessageBatch(ctx context.Context, o *azservicebus.MessageBatchOptions) (*azservicebus.MessageBatch, error) {
	batch, err := watchdog.CallFor(ctx, s.watchdog, watchdog.AbandonAfter, func() (*azservicebus.MessageBatch, error) {
		return s.sdk.NewMessageBatch(ctx, o)
	})
	return batch, explainWatchdog(ctx, err)
}

func (s watchedSender) SendMessage(ctx context.Context, m *azservicebus.Message, o *azservicebus.SendMessageOptions) error {
	err := s.watchdog.Call(ctx, func() error { return s.sdk.SendMessage(ctx, m, o) })
	return explainWatchdog(ctx, err)
}

func (s watchedSender) Close(ctx context.Context) error {
	return s.watchdog.CallClose(ctx, s.sdk)
}

// explainWatchdog adds to the watchdog's errors what the dispatcher's log needs: the timeout, or the remedy.
func explainWatchdog(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, watchdog.ErrAbandoned):
		return fmt.Errorf("%w: %w", err, ctx.Err())
	case errors.Is(err, watchdog.ErrTooManyLeft):
		return fmt.Errorf("%w: restart the process", err)
	}
	return err
}
