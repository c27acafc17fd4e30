package servicebus

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/message"
)

// sdkClient is the SDK's client behind a Watchdog. It replaces a client that is stuck. The rest
// of this package reaches AMQP only through sdkClient and the types in sdklinks.go (S12).
type sdkClient struct {
	connect   func() (*azservicebus.Client, error) // does no I/O
	log       *slog.Logger
	abandoned *atomic.Int32

	current      atomic.Pointer[connection]
	replacements atomic.Int64

	mu     sync.Mutex // orders replace and Close
	closed bool
}

// connection is one client of the SDK.
type connection struct {
	*Watchdog
	sdk *azservicebus.Client
}

func newSDKClient(connect func() (*azservicebus.Client, error), log *slog.Logger, abandoned *atomic.Int32) (*sdkClient, error) {
	c := &sdkClient{connect: connect, log: log, abandoned: abandoned}
	return c, c.open()
}

// another returns a client with a connection of its own.
func (c *sdkClient) another() (*sdkClient, error) { return newSDKClient(c.connect, c.log, c.abandoned) }

func (c *sdkClient) open() error {
	sdk, err := c.connect()
	if err == nil {
		c.current.Store(&connection{newWatchdog(c.abandoned, c.replace), sdk})
	}
	return err
}

// replace switches to a new connection, and closes as much of the old one as is not blocked.
func (c *sdkClient) replace() {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.current.Load()
	if c.closed || c.open() != nil { // the same options have been accepted before
		return
	}
	c.replacements.Add(1)
	c.log.Warn("Service Bus connection replaced", slog.Int("abandoned", int(c.abandoned.Load())), slog.Any("err", errStuck))
	old.closeInBackground(context.Background(), old.sdk)
}

func (c *sdkClient) Close(ctx context.Context) error {
	ctx, cancel := message.Within(ctx, DefaultSettleTimeout)
	defer cancel()
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	conn := c.current.Load()
	return conn.close(ctx, conn.sdk)
}

func (c *sdkClient) NewSender(entity string, o *azservicebus.NewSenderOptions) (*sdkSender, error) {
	conn := c.current.Load()
	sdk, err := conn.sdk.NewSender(entity, o)
	return &sdkSender{conn, sdk}, err
}

func (c *sdkClient) NewReceiverForQueue(queue string, o *azservicebus.ReceiverOptions) (*sdkReceiver, error) {
	return newSDKReceiver(c, func(sdk *azservicebus.Client) (*azservicebus.Receiver, error) {
		return sdk.NewReceiverForQueue(queue, o)
	})
}

func (c *sdkClient) NewReceiverForSubscription(topic, subscription string, o *azservicebus.ReceiverOptions) (*sdkReceiver, error) {
	return newSDKReceiver(c, func(sdk *azservicebus.Client) (*azservicebus.Receiver, error) {
		return sdk.NewReceiverForSubscription(topic, subscription, o)
	})
}

func (c *sdkClient) AcceptNextSessionForQueue(ctx context.Context, queue string, o *azservicebus.SessionReceiverOptions) (*sdkSession, error) {
	return c.accept(ctx, func(sdk *azservicebus.Client) (*azservicebus.SessionReceiver, error) {
		return sdk.AcceptNextSessionForQueue(ctx, queue, o)
	})
}

func (c *sdkClient) AcceptNextSessionForSubscription(ctx context.Context, topic, subscription string, o *azservicebus.SessionReceiverOptions) (*sdkSession, error) {
	return c.accept(ctx, func(sdk *azservicebus.Client) (*azservicebus.SessionReceiver, error) {
		return sdk.AcceptNextSessionForSubscription(ctx, topic, subscription, o)
	})
}

func (c *sdkClient) accept(ctx context.Context, next func(*azservicebus.Client) (*azservicebus.SessionReceiver, error)) (*sdkSession, error) {
	conn := c.current.Load()
	sdk, err := callFor(ctx, conn.Watchdog, lockingPatience, func() (*azservicebus.SessionReceiver, error) { return next(conn.sdk) })
	if err != nil {
		return nil, err
	}
	return &sdkSession{conn, sdk}, nil
}
