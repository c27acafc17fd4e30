package servicebus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// Defaults of a Receiver.
const (
	DefaultSettleTimeout = 10 * time.Second
	DefaultIdleTimeout   = 10 * time.Minute
)

// Linger is how long a receive call waits for more messages after its first. With the SDK's default of 20 ms, a single
// task would be delayed that long at each queue or topic. A short wait is safe: if a message arrives between two calls,
// the SDK releases it, which does not raise its delivery count.
const Linger = time.Millisecond

// Receiver receives from a queue or subscription and calls a handler for each delivery. Set
// its fields and call Run.
type Receiver struct {
	Client              *Client
	Queue               string // set either Queue, or Topic and Subscription
	Topic, Subscription string

	// Sessions allows the entity to require sessions. The receiver detects whether it does.
	Sessions bool

	// RetryQueue receives scheduled retries; the default is Queue. A message of a session, or one whose retry
	// cannot be sent, is retried in place instead: it stays locked, and the handler is called again.
	RetryQueue string
	// RetryInPlace applies to a subscription without a RetryQueue. If it is set, a message stays locked through all its
	// retries. Otherwise each retry waits and then abandons the message, which raises its delivery count.
	RetryInPlace bool
	// AnyBody accepts a body that is empty, an AMQP value or an AMQP sequence. Otherwise such a message is
	// dead-lettered.
	AnyBody bool

	// Reasons are the dead-letter reasons that the handler may give. Their counts start at 0.
	Reasons []string

	// Gate, if set, is called before each receive. It blocks until the handler can run a task or ctx is
	// cancelled, and returns true in the first case.
	Gate func(ctx context.Context) (open bool)
	// Received, if set, gets every message of a batch before any of them is handled. It must not block.
	Received func(delivery.Waiting)
	// Yield, if set, is called after each settlement. It reports whether other receivers should get the next messages.
	Yield func() bool
	// ClockSkew, if set, returns how far Azure's clocks are ahead of the local one (servicebus/S17). It must not block.
	ClockSkew func() time.Duration

	Slots         int           // maximum number of concurrent deliveries, and of sessions
	LockDuration  time.Duration // the entity's lock duration; an overestimate is safe, because the receiver detects a shorter lock
	LockRenewal   time.Duration // zero means a third of the lock duration
	SettleTimeout time.Duration // limits one settlement; zero means DefaultSettleTimeout
	Grace         time.Duration // how long handlers may continue after Run's context is cancelled; may be zero

	// IdleTimeout is how long a link may be idle before it is replaced. An idle link may have failed without reporting
	// an error. Each replacement costs a handshake. Zero means DefaultIdleTimeout.
	IdleTimeout time.Duration

	// Running, if set, is shared between receivers to limit the total number of handlers that run at once.
	Running concurrency.Semaphore
	// Room, if set, is shared by all receivers of the process, and lets a message run alone (S16).
	Room *concurrency.Room

	Throttle *Throttle    // lets other components slow this receiver down; may be nil
	Log      *slog.Logger // nil means the Client's logger

	Attachment *Attachment // reports whether this receiver is attached; may be nil

	// Handled, if set, receives the result of each call of the handler. "repeated" means that the message had failed
	// before, and "finished" that the handler finished a task or applied an event. err is the handler's error, or else
	// the settlement's error.
	Handled func(repeated, finished bool, err error)
}

// Handle processes one delivery and returns its settlement. Its context outlives Run's, and is
// cancelled with ErrStopping when the grace period expires.
type Handle func(ctx context.Context, d delivery.Delivery) delivery.Settlement

// NewHandler creates the handler for an entity with the given lock duration.
type NewHandler func(ctx context.Context, lock time.Duration) Handle

// Run receives until ctx is cancelled, then abandons the messages that have not started, waits
// for the handlers and returns nil. It returns an error only for an invalid configuration.
func (r *Receiver) Run(ctx context.Context, handle Handle) error {
	return r.RunWith(ctx, func(context.Context, time.Duration) Handle { return handle })
}

// RunWith is like Run, but for a handler that depends on the lock duration. It calls newHandler
// once, when the first message has revealed that duration.
func (r *Receiver) RunWith(ctx context.Context, newHandler NewHandler) error {
	if err := r.check(); err != nil {
		return fmt.Errorf("receive from %s: %w", r.entity(), err)
	}
	loop := &receiveLoop{
		Receiver:   *r,
		entity:     r.entity(),
		telemetry:  r.Client.newEntityTelemetry(r.entity()),
		newHandler: newHandler,
		slots:      concurrency.NewLimiter(r.Slots, r.Running),
		handoff:    make(chan *lockedMessage),
		sessions:   heldSessions{byID: make(map[string]*session)},
		shutdown:   ctx.Done(),
		stopping:   make(chan struct{}),
		acceptors:  make(chan struct{}, min(r.Slots-1, maxAcceptors)),
	}
	loop.SettleTimeout = cmp.Or(r.SettleTimeout, DefaultSettleTimeout)
	loop.IdleTimeout = cmp.Or(r.IdleTimeout, DefaultIdleTimeout)
	loop.Log = cmp.Or(r.Log, r.Client.log).With(slog.String("entity", loop.entity))
	loop.startCounters(ctx)
	defer loop.slots.Join(r.Room)()
	return loop.run(ctx)
}

func (r *Receiver) entity() string {
	if r.Queue != "" {
		return r.Queue
	}
	return r.Topic + "/subscriptions/" + r.Subscription
}

func (r *Receiver) check() error {
	var errs []error
	if r.Client == nil {
		errs = append(errs, errors.New("a client is missing"))
	}
	if (r.Queue == "") == (r.Topic == "" || r.Subscription == "") || r.Queue != "" && r.Topic+r.Subscription != "" {
		errs = append(errs, errors.New("give either a queue, or a topic and its subscription"))
	}
	if r.Slots < 1 {
		errs = append(errs, fmt.Errorf("slots is %d, at least 1 is needed", r.Slots))
	}
	if r.LockDuration <= 0 {
		errs = append(errs, fmt.Errorf("lock duration is %v: set it to the queue's or subscription's LockDuration", r.LockDuration))
	}
	if r.LockRenewal < 0 || r.LockRenewal > r.LockDuration/2 {
		errs = append(errs, fmt.Errorf("lock renewal (%v) must be at most half the lock duration (%v), so that one may fail", r.LockRenewal, r.LockDuration))
	}
	if r.RetryQueue != "" && strings.EqualFold(r.RetryQueue, r.Topic) {
		errs = append(errs, errors.New("the retry queue is the topic, whose other subscribers would receive the retries: name a queue"))
	}
	if r.SettleTimeout < 0 || r.Grace < 0 || r.IdleTimeout < 0 {
		errs = append(errs, errors.New("settle timeout, grace and silence must not be negative"))
	}
	return errors.Join(errs...)
}

// Attachment reports whether a receiver is attached, for readiness probes. The zero
// value is that of a receiver that has not started.
type Attachment struct{ state atomic.Pointer[error] }

var errNotAttached = errors.New("not receiving from Service Bus: the receiver is starting or has stopped")

// Check returns nil while the receiver is attached, and otherwise names the entity and
// the cause. The error wraps [message.ErrNotFound] if the entity does not exist, and
// [delivery.ErrForwarded] if it is forwarded.
func (a *Attachment) Check(context.Context) error {
	if err := a.state.Load(); err != nil {
		return *err
	}
	return errNotAttached
}

func (r *receiveLoop) setAttachment(err error) {
	r.attached.Store(err == nil)
	if r.Attachment != nil {
		r.Attachment.state.Store(&err)
	}
}

// detachedError describes a receive failure for the health endpoint. It omits the SDK's error text, because that
// endpoint requires no authentication.
func (r *receiveLoop) detachedError(err error, remedy string) error {
	switch {
	case errors.Is(err, message.ErrNotFound):
		return fmt.Errorf("not receiving: Service Bus entity %s %w: %s", r.entity, message.ErrNotFound, remedy)
	case errors.Is(err, delivery.ErrForwarded):
		return fmt.Errorf("not receiving from Service Bus entity %s: %w", r.entity, delivery.ErrForwarded)
	case remedy == noRemedy:
		return fmt.Errorf("not receiving from %s: Service Bus is unreachable or busy", r.entity)
	}
	return fmt.Errorf("not receiving from Service Bus entity %s: %s", r.entity, remedy)
}
