package servicebus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// The types in this file have the methods of the SDK's links, and run them under the Watchdog
// of their connection.

// lockingPatience is how long a call that acquires locks may outlast its context. Whatever an
// abandoned one returns stays locked, so it is abandoned only together with its connection.
const lockingPatience = stuckAfter

// sdkSender fails with errStuck once its connection is replaced.
type sdkSender struct {
	conn *connection
	sdk  *azservicebus.Sender
}

func (s *sdkSender) SendAMQPAnnotatedMessage(ctx context.Context, m *azservicebus.AMQPAnnotatedMessage, o *azservicebus.SendAMQPAnnotatedMessageOptions) error {
	return s.conn.Call(ctx, func() error { return s.sdk.SendAMQPAnnotatedMessage(ctx, m, o) })
}

func (s *sdkSender) NewMessageBatch(ctx context.Context, o *azservicebus.MessageBatchOptions) (*azservicebus.MessageBatch, error) {
	return callFor(ctx, s.conn.Watchdog, abandonAfter, func() (*azservicebus.MessageBatch, error) { return s.sdk.NewMessageBatch(ctx, o) })
}

func (s *sdkSender) SendMessageBatch(ctx context.Context, b *azservicebus.MessageBatch, o *azservicebus.SendMessageBatchOptions) error {
	return s.conn.Call(ctx, func() error { return s.sdk.SendMessageBatch(ctx, b, o) })
}

func (s *sdkSender) Close(ctx context.Context) error { return s.conn.close(ctx, s.sdk) }

// sdkReceiver moves to its client's new connection by itself, so that the locks of running
// handlers are renewed and settled there.
type sdkReceiver struct {
	client *sdkClient
	open   func(*azservicebus.Client) (*azservicebus.Receiver, error) // does no I/O

	mu     sync.Mutex // guards the fields below; never held over I/O
	conn   *connection
	sdk    *azservicebus.Receiver
	closed bool
}

func newSDKReceiver(c *sdkClient, open func(*azservicebus.Client) (*azservicebus.Receiver, error)) (*sdkReceiver, error) {
	conn := c.current.Load()
	sdk, err := open(conn.sdk)
	return &sdkReceiver{client: c, open: open, conn: conn, sdk: sdk}, err
}

// current returns the receiver to use, and its watchdog.
func (r *sdkReceiver) current(ctx context.Context) (*Watchdog, *azservicebus.Receiver) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if conn := r.client.current.Load(); conn != r.conn && !r.closed {
		if sdk, err := r.open(conn.sdk); err == nil { // fails only if the client is closed
			r.conn.closeInBackground(ctx, r.sdk)
			r.conn, r.sdk = conn, sdk
		}
	}
	return r.conn.Watchdog, r.sdk
}

func (r *sdkReceiver) ReceiveMessages(ctx context.Context, limit int, o *azservicebus.ReceiveMessagesOptions) ([]*azservicebus.ReceivedMessage, error) {
	w, sdk := r.current(ctx)
	return callFor(ctx, w, lockingPatience, func() ([]*azservicebus.ReceivedMessage, error) { return sdk.ReceiveMessages(ctx, limit, o) })
}

func (r *sdkReceiver) PeekMessages(ctx context.Context, limit int, o *azservicebus.PeekMessagesOptions) ([]*azservicebus.ReceivedMessage, error) {
	w, sdk := r.current(ctx)
	return callFor(ctx, w, abandonAfter, func() ([]*azservicebus.ReceivedMessage, error) { return sdk.PeekMessages(ctx, limit, o) })
}

// RenewMessageLock does not update m, which an abandoned call would do at any time.
func (r *sdkReceiver) RenewMessageLock(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.RenewMessageLockOptions) error {
	w, sdk := r.current(ctx)
	private := *m
	return w.Call(ctx, func() error { return sdk.RenewMessageLock(ctx, &private, o) })
}

func (r *sdkReceiver) CompleteMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.CompleteMessageOptions) error {
	w, sdk := r.current(ctx)
	return w.Call(ctx, func() error { return sdk.CompleteMessage(ctx, m, o) })
}

func (r *sdkReceiver) AbandonMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.AbandonMessageOptions) error {
	w, sdk := r.current(ctx)
	return w.Call(ctx, func() error { return sdk.AbandonMessage(ctx, m, o) })
}

func (r *sdkReceiver) DeadLetterMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.DeadLetterOptions) error {
	w, sdk := r.current(ctx)
	return w.Call(ctx, func() error { return sdk.DeadLetterMessage(ctx, m, o) })
}

func (r *sdkReceiver) Close(ctx context.Context) error {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	w, sdk := r.current(ctx)
	return w.close(ctx, sdk)
}

// sdkSession is lost when its connection is replaced, because a session's lock belongs to its link.
type sdkSession struct {
	conn *connection
	sdk  *azservicebus.SessionReceiver
}

func (s *sdkSession) SessionID() string { return s.sdk.SessionID() }

func (s *sdkSession) LockedUntil() time.Time { return s.sdk.LockedUntil() }

func (s *sdkSession) ReceiveMessages(ctx context.Context, limit int, o *azservicebus.ReceiveMessagesOptions) ([]*azservicebus.ReceivedMessage, error) {
	return callFor(ctx, s.conn.Watchdog, lockingPatience, func() ([]*azservicebus.ReceivedMessage, error) { return s.sdk.ReceiveMessages(ctx, limit, o) })
}

func (s *sdkSession) RenewSessionLock(ctx context.Context, o *azservicebus.RenewSessionLockOptions) error {
	err := s.conn.Call(ctx, func() error { return s.sdk.RenewSessionLock(ctx, o) })
	if errors.Is(err, errStuck) {
		return fmt.Errorf("%w: %w", errLockLost, err)
	}
	return err
}

func (s *sdkSession) CompleteMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.CompleteMessageOptions) error {
	return s.conn.Call(ctx, func() error { return s.sdk.CompleteMessage(ctx, m, o) })
}

func (s *sdkSession) AbandonMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.AbandonMessageOptions) error {
	return s.conn.Call(ctx, func() error { return s.sdk.AbandonMessage(ctx, m, o) })
}

func (s *sdkSession) DeadLetterMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.DeadLetterOptions) error {
	return s.conn.Call(ctx, func() error { return s.sdk.DeadLetterMessage(ctx, m, o) })
}

func (s *sdkSession) Close(ctx context.Context) error { return s.conn.close(ctx, s.sdk) }
