// Package watchdog abandons a call into the Service Bus SDK that outlasts its context. The adapter, preflight and the
// outbox all use it.
package watchdog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Any call into the SDK can outlast its context. In go-amqp, a send ignores its context while its frame is being
// written. In AMQP, renewing, peeking, settling by lock token and authorising on $cbs are all sends. The SDK holds mutexes
// meanwhile, so one blocked authorisation also blocks every later attach and Close of that SDK client.
//
// A call that receives messages or accepts a session may outlast its context by StuckAfter, instead of AbandonAfter.
// The context of a receive call lasts up to pingAfter, so a blocked receive is noticed within pingAfter + StuckAfter.
// When a stuck connection is replaced, running handlers renew and settle on the new one, and sessions are released.
const (
	// AbandonAfter is how long the caller still waits for an SDK call after the call's context is done.
	AbandonAfter = time.Second
	// StuckAfter is how long a call may outlast its context before its connection is given up. A call that is blocked
	// for less time may just be waiting for another call to finish reconnecting.
	StuckAfter = 10 * time.Second
	// MaxAbandoned limits how many SDK calls may still be blocked, each in a goroutine, after their callers gave up.
	MaxAbandoned = 10_000
	// CloseTimeout limits closing a client, or a link that no caller waits for.
	CloseTimeout = 10 * time.Second
)

// The errors of a Watchdog.
var (
	ErrAbandoned   = errors.New("the Service Bus SDK did not return in time, so the call was abandoned")
	ErrStuck       = errors.New("the connection was given up, because a call into the Service Bus SDK did not return")
	ErrTooManyLeft = fmt.Errorf("%d abandoned calls into the Service Bus SDK have not returned", MaxAbandoned)
)

// Watchdog runs the calls of one SDK client, and abandons those that outlast their context (servicebus/S13). An
// abandoned call may still take effect.
type Watchdog struct {
	abandoned *atomic.Int32 // calls that have not returned; shared by a Client's watchdogs
	stuck     chan struct{} // closed when a call has outlasted its context by StuckAfter
	GiveUp    func()        // closes stuck, once
	idle      sync.Pool     // reusable *pendingCall values
}

// New returns a Watchdog that abandons blocked SDK calls, but does not replace the SDK client if they stay
// blocked.
func New() *Watchdog { return NewReplacing(new(atomic.Int32), func() {}) }

// NewShared returns a Watchdog for the calls of several SDK clients that it does not own. It abandons blocked
// calls, but never declares a connection stuck, because that would reject the calls of the other clients too.
func NewShared() *Watchdog {
	w := New()
	w.GiveUp = func() {}
	return w
}

// NewReplacing returns a Watchdog that calls onStuck, once, if the connection gets stuck. By the time onStuck runs, the
// Watchdog already rejects new calls.
func NewReplacing(abandoned *atomic.Int32, onStuck func()) *Watchdog {
	w := &Watchdog{abandoned: abandoned, stuck: make(chan struct{})}
	w.GiveUp = sync.OnceFunc(func() {
		close(w.stuck)
		onStuck()
	})
	w.idle.New = func() any { return &pendingCall{result: make(chan error), abandoned: make(chan struct{})} }
	return w
}

// pendingCall connects a caller with the goroutine that makes its call.
type pendingCall struct {
	result    chan error
	abandoned chan struct{} // closed when the caller has stopped waiting
	verdict   *time.Timer   // declares the connection stuck, unless the abandoned call returns first
}

// Call runs the callback, which must use ctx, and abandons it if it blocks for too long after ctx is done. If Call
// returns an error, the callback may still be running, so do not touch the variables that the callback writes.
func (w *Watchdog) Call(ctx context.Context, call func() error) error {
	return w.CallWithin(ctx, AbandonAfter, call)
}

// CallWithin is like Call. The argument "patience" is how long it still waits for the callback after ctx is done.
func (w *Watchdog) CallWithin(ctx context.Context, patience time.Duration, call func() error) error {
	if err := w.refusal(); err != nil {
		return err
	}
	p := w.idle.Get().(*pendingCall)
	go w.run(p, call)
	select {
	case err := <-p.result:
		return w.finish(p, err)
	case <-ctx.Done():
	case <-w.stuck:
		patience = AbandonAfter
	}
	select {
	case err := <-p.result:
		return w.finish(p, err)
	case <-time.After(patience):
	}
	w.abandoned.Add(1)
	if patience < StuckAfter {
		p.verdict = time.AfterFunc(StuckAfter-patience, w.GiveUp)
	} else {
		w.GiveUp()
	}
	close(p.abandoned)
	return ErrAbandoned
}

func (w *Watchdog) run(p *pendingCall, call func() error) {
	err := call()
	select {
	case p.result <- err:
	case <-p.abandoned:
		if p.verdict != nil {
			p.verdict.Stop()
		}
		w.abandoned.Add(-1)
	}
}

// finish recycles p and returns the call's error. If the client is stuck, it wraps ErrStuck instead of err, and only
// quotes err. Closing the stuck client may have caused err, so callers must not take it for a rejection by Service Bus.
func (w *Watchdog) finish(p *pendingCall, err error) error {
	w.idle.Put(p)
	if err != nil && w.IsStuck() {
		return fmt.Errorf("%w: %v", ErrStuck, err)
	}
	return err
}

// refusal returns an error if the watchdog allows no new SDK call, because the connection is stuck or too many
// abandoned calls have not returned.
func (w *Watchdog) refusal() error {
	switch {
	case w.IsStuck():
		return ErrStuck
	case w.abandoned.Load() >= MaxAbandoned:
		return ErrTooManyLeft
	}
	return nil
}

// IsStuck reports whether the connection was given up.
func (w *Watchdog) IsStuck() bool {
	select {
	case <-w.stuck:
		return true
	default:
		return false
	}
}

// Closer is a link or client of the SDK.
type Closer interface{ Close(context.Context) error }

// CallClose closes a link or client. If the watchdog allows no new calls, Close would probably block, so it runs in the
// background.
func (w *Watchdog) CallClose(ctx context.Context, sdk Closer) error {
	if w.refusal() != nil {
		w.CloseInBackground(ctx, sdk)
		return nil
	}
	return w.Call(ctx, func() error { return sdk.Close(ctx) })
}

// CloseInBackground closes a link or client in a new goroutine. Until Close returns, the Watchdog counts it
// among the SDK calls that it has abandoned.
func (w *Watchdog) CloseInBackground(ctx context.Context, sdk Closer) {
	w.abandoned.Add(1)
	go func() {
		defer w.abandoned.Add(-1)
		CloseWithin(ctx, CloseTimeout, sdk)
	}()
}

// CallFor runs an SDK call that returns a result, and lets the watchdog abandon the call if it blocks.
func CallFor[T any](ctx context.Context, w *Watchdog, patience time.Duration, call func() (T, error)) (T, error) {
	var result, none T
	err := w.CallWithin(ctx, patience, func() (err error) {
		result, err = call()
		return err
	})
	if err != nil {
		return none, err
	}
	return result, nil
}

// CloseWithin closes a link or connection, even if ctx is cancelled. It ignores the error,
// because Service Bus detects a lost peer by itself.
func CloseWithin(ctx context.Context, timeout time.Duration, sdk Closer) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	_ = sdk.Close(ctx)
}
