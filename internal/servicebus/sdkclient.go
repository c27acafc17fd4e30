package servicebus

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/message"
)

// sdkClient is the SDK's client behind a Watchdog. It replaces a client that is stuck. The rest
// of this package reaches AMQP only through sdkClient and the types in sdklinks.go (S13).
type sdkClient struct {
	options   Options
	log       *slog.Logger
	abandoned *atomic.Int32

	current      atomic.Pointer[connection]
	replacements atomic.Int64

	mu     sync.Mutex // orders replace and Close
	closed bool
}

func newSDKClient(o Options, log *slog.Logger, abandoned *atomic.Int32) (*sdkClient, error) {
	c := &sdkClient{options: o, log: log, abandoned: abandoned}
	return c, c.open()
}

// another returns a client with a connection of its own.
func (c *sdkClient) another() (*sdkClient, error) { return newSDKClient(c.options, c.log, c.abandoned) }

// open prepares a connection without any I/O.
func (c *sdkClient) open() (err error) {
	conn := &connection{Watchdog: newWatchdog(c.abandoned, c.replace), options: c.options}
	if conn.sdk, err = c.options.connect(conn.dial); err == nil {
		c.current.Store(conn)
	}
	return err
}

// replace closes the stuck connection, and switches to a new one unless the client is closed.
func (c *sdkClient) replace() {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.current.Load()
	old.closeInBackground(context.Background(), old)
	if !c.closed && c.open() == nil { // the same options have been accepted before
		c.replacements.Add(1)
		c.log.Warn("Service Bus connection replaced", slog.Int("abandoned", int(c.abandoned.Load())), slog.Any("err", errStuck))
	}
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

// connection is one client of the SDK, which has one socket at a time.
type connection struct {
	*Watchdog
	options Options
	sdk     *azservicebus.Client
	socket  atomic.Pointer[net.Conn]
}

// dial opens a socket for the SDK, unless the connection has been given up.
func (c *connection) dial(ctx context.Context, args azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
	if c.isStuck() {
		return nil, errStuck
	}
	socket, err := c.options.OpenConn(ctx, args)
	if err != nil {
		return nil, err
	}
	c.socket.Store(&socket)
	if c.isStuck() { // Close may have missed this socket
		return nil, errors.Join(errStuck, socket.Close())
	}
	return socket, nil
}

// Close ends a stuck connection. It closes the socket itself, because the SDK may never get that
// far, and Service Bus would keep delivering to the old links and holding their sessions.
func (c *connection) Close(ctx context.Context) error {
	if socket := c.socket.Load(); socket != nil {
		_ = (*socket).Close() // it may be closed already
	}
	return c.sdk.Close(ctx)
}
