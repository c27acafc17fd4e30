package servicebus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/concurrency"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// What a receiver does when it is not told otherwise.
const (
	DefaultSettleTimeout = 10 * time.Second
	DefaultSilence       = 10 * time.Minute
)

// Linger is how long a receiver waits, when a message has come and more were asked for,
// whether another one follows. The SDK's own 20 ms are what a task would spend that
// comes alone, at every station on its way. What comes between two calls the SDK gives
// back, and the broker does not count that as a delivery.
const Linger = time.Millisecond

// Receiver receives from one queue, or from one subscription of a topic, and
// runs a handler for every delivery. Its fields are its configuration; fill them
// in and call Run.
type Receiver struct {
	Client              *Client
	Queue               string // a queue, or
	Topic, Subscription string // a topic's subscription

	// Sessions allows the entity to require sessions. The receiver detects whether it does.
	Sessions bool

	// RetryQueue receives scheduled retries; the default is Queue. A message of a
	// session, or one whose retry cannot be sent, is retried in place instead.
	RetryQueue string
	// RetryInPlace makes a subscription without a RetryQueue retry in place. Otherwise
	// its messages wait and are then abandoned, which spends a delivery.
	RetryInPlace bool
	// AnyBody passes empty bodies, and AMQP string and binary values, to the handler.
	AnyBody bool

	// Gate, if set, is called before each receive. It blocks while the handler can run
	// nothing, and returns when ctx is cancelled.
	Gate func(ctx context.Context)

	Slots         int           // deliveries worked on at once, and with them sessions
	LockDuration  time.Duration // the entity's, or an upper limit: a shorter lock is detected
	LockRenewal   time.Duration // zero means a third of the lock duration
	SettleTimeout time.Duration // bound of one settlement; zero means DefaultSettleTimeout
	Grace         time.Duration // from the end of Run's context until handlers are cancelled; may be zero

	// Silence is how long a link may bring nothing before it is replaced, at the
	// latest. A link can be deaf without anyone being told; an idle one costs a
	// handshake each time. Zero means DefaultSilence.
	Silence time.Duration

	// Running, if set, limits the running handlers of several receivers together.
	Running concurrency.Semaphore

	Throttle *Throttle    // by which others slow this receiver down; may be nil
	Log      *slog.Logger // nil means the client's

	Attachment *Attachment // which others ask whether this receiver receives; may be nil
}

// Handle works on one delivery and says what becomes of the message. Its context
// outlives Run's; it is cancelled with ErrStopping when the grace is over.
type Handle func(ctx context.Context, d delivery.Delivery) delivery.Settlement

// NewHandler creates the handler for an entity with the given lock duration.
type NewHandler func(ctx context.Context, lock time.Duration) Handle

// Run receives until ctx ends, then abandons what has not started, waits for the
// handlers and returns nil. Any other return is a mistake in the configuration.
func (r *Receiver) Run(ctx context.Context, handle Handle) error {
	return r.RunWith(ctx, func(context.Context, time.Duration) Handle { return handle })
}

// RunWith is Run for a handler that depends on the lock duration. It calls newHandler
// once, when the first message has revealed that duration.
func (r *Receiver) RunWith(ctx context.Context, newHandler NewHandler) error {
	if err := r.check(); err != nil {
		return fmt.Errorf("receive from %s: %w", r.entity(), err)
	}
	p := &pump{
		Receiver:   *r,
		entity:     r.entity(),
		station:    r.Client.newStation(r.entity()),
		newHandler: newHandler,
		slots:      concurrency.NewLimiter(r.Slots, r.Running),
		handed:     make(chan *lockedMessage),
		sessions:   heldSessions{byID: make(map[string]*session)},
		shutdown:   ctx.Done(),
		stopping:   make(chan struct{}),
		acceptors:  make(chan struct{}, min(r.Slots-1, maxAcceptors)),
	}
	p.SettleTimeout = cmp.Or(r.SettleTimeout, DefaultSettleTimeout)
	p.Silence = cmp.Or(r.Silence, DefaultSilence)
	if p.Log == nil {
		p.Log = r.Client.log
	}
	p.Log = p.Log.With(slog.String("entity", p.entity))
	return p.run(ctx)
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
	if r.SettleTimeout < 0 || r.Grace < 0 || r.Silence < 0 {
		errs = append(errs, errors.New("settle timeout, grace and silence must not be negative"))
	}
	return errors.Join(errs...)
}

// pump is one Run.
//
//	receive ──▶ deliver (one goroutine each) ──▶ settle
//	   │          └─ keep: renews the lock until deliver stops it
//	   └─ by session: workOn (one goroutine each) ──▶ deliver one by one ──▶ settle
//	                    └─ renewSession, until workOn stops it
//
// receive owns link and trouble and is the only one to change them. Everything that
// runs beside it is in one of the two wait groups, and run waits for both.
type pump struct {
	Receiver // defaults filled in
	entity   string
	station  *station
	slots    *concurrency.Limiter
	handed   chan *lockedMessage // from receive to an idle goroutine
	idle     atomic.Int32        // goroutines that wait on handed
	link     *link
	trouble  trouble
	estimate lockEstimate
	topUps   int // receive calls that may still be cut short
	attached atomic.Bool

	newHandler  NewHandler
	handlerOnce sync.Once
	handle      Handle

	sendFailed atomic.Pointer[time.Time] // when a retry last could not be scheduled; nil after a success

	standby  *link                           // has no credit; settles during shutdown
	late     []*azservicebus.ReceivedMessage // received after Run's context was cancelled
	shutdown <-chan struct{}                 // closed with Run's context
	stopping chan struct{}                   // closed when no more messages can arrive

	acceptors      chan struct{} // semaphore of additional session acceptors
	sessions       heldSessions
	bySession      bool         // how it is received; belongs to receive
	other          bool         // one way was refused, and the other is tried
	sessionTrouble atomic.Int32 // sessions in a row that something was wrong with

	deliveries sync.WaitGroup
	retired    sync.WaitGroup // links that are replaced and end with their last message
}

func (p *pump) run(ctx context.Context) error {
	var err error
	if p.link, err = p.open(); err != nil {
		return err
	}
	if p.standby, err = p.open(); err != nil {
		return err
	}
	defer p.Client.watchBusy(p)()
	unwatch, err := p.watchSlots()
	if err != nil {
		return fmt.Errorf("receive from %s: %w", p.entity, err)
	}
	defer unwatch()
	defer p.setAttachment(errNotAttached)
	// Handlers keep what ctx carries but not its end.
	work, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	drained := make(chan struct{})
	var aside sync.WaitGroup
	aside.Go(func() { p.endGrace(ctx, stop, drained) })
	if p.Throttle != nil {
		aside.Go(func() { p.obey(work, p.Throttle, drained) })
	}
	p.receive(ctx, work)
	p.stopReceiving(work)
	close(p.handed)
	p.deliveries.Wait()
	close(drained)
	aside.Wait()
	p.retired.Go(func() { p.standby.close(work, p.SettleTimeout) })
	p.link.close(work, p.SettleTimeout)
	p.retired.Wait()
	return nil
}

// endGrace cancels the handlers when the grace is over, unless they have all
// returned by then.
func (p *pump) endGrace(ctx context.Context, stop context.CancelCauseFunc, drained <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-drained:
		return
	}
	timer := time.NewTimer(p.Grace)
	defer timer.Stop()
	select {
	case <-timer.C:
		stop(ErrStopping)
	case <-drained:
	}
}

// receive asks for as many messages as there are free slots, and never for more,
// until ctx ends.
func (p *pump) receive(ctx, work context.Context) {
	for {
		most := p.Slots
		if p.bySession {
			most = 1
		}
		free := p.reserve(ctx, most)
		if free == 0 {
			return
		}
		started, err := p.begin(ctx, work, free)
		p.slots.Free(free - started)
		switch {
		case err == nil:
			p.trouble.failures, p.other = 0, false
			continue
		case ctx.Err() != nil:
			return
		case p.otherWay(err):
			continue
		}
		if !p.recover(ctx, work, err) {
			return
		}
	}
}

// reserve waits for free slots and an open gate. It returns how many slots it has
// occupied: 0 when ctx is cancelled. The gate does not hold back a receiver that is not
// attached, so that it becomes ready.
func (p *pump) reserve(ctx context.Context, most int) int {
	free := p.slots.Acquire(ctx)
	if free > most {
		p.slots.Free(free - most)
		free = most
	}
	if free > 0 && p.Gate != nil && p.attached.Load() {
		p.Gate(ctx)
	}
	if ctx.Err() != nil {
		p.slots.Free(free)
		return 0
	}
	return free
}

// begin waits for what is next and starts to work on it.
func (p *pump) begin(ctx, work context.Context, free int) (started int, err error) {
	if p.bySession {
		return p.nextSession(ctx, work)
	}
	messages, err := p.next(ctx, free)
	if ctx.Err() != nil {
		p.late = messages
		return 0, context.Cause(ctx)
	}
	p.dispatch(work, messages)
	return len(messages), err
}

// errDeadLink: the SDK found its link dead. It makes a new one when it is asked again.
var errDeadLink = errors.New("the AMQP link was closed")

// errSilent: nothing came for so long that the link may be deaf.
var errSilent = errors.New("the AMQP link has been idle for too long")

// A receive call cannot add credit for slots that become free while it waits. During a
// backlog, the next few calls are therefore cut short and repeated with more credit.
const (
	topUps     = 5
	topUpAfter = 3 * time.Millisecond
)

// next waits for messages. It returns neither messages nor an error if it was cut short.
func (p *pump) next(ctx context.Context, most int) ([]*azservicebus.ReceivedMessage, error) {
	if err := p.stand(ctx); err != nil {
		return nil, err
	}
	if time.Since(p.standby.since) > standbyRefresh {
		p.refreshStandby(ctx)
	}
	// Jitter keeps receivers from replacing their links at the same time.
	silence := p.Silence - rand.N(p.Silence/4+1)
	topUp := p.topUps > 0 && most < p.Slots
	if topUp {
		silence = topUpAfter
		p.topUps--
	}
	quiet, cancel := context.WithTimeoutCause(ctx, silence, errSilent)
	defer cancel()
	messages, err := p.link.sdk.ReceiveMessages(quiet, most, &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: Linger})
	p.link.credit, p.link.creditAt = max(p.link.credit, most)-len(messages), time.Now()
	switch {
	case len(messages) > 0, topUp && errors.Is(err, context.DeadlineExceeded):
		return messages, nil
	case quiet.Err() != nil:
		return nil, context.Cause(quiet)
	case err == nil: // the SDK hides the death of a link behind an empty answer
		err = errDeadLink
	default:
		err = translate("receive from "+p.entity, err)
	}
	p.died()
	return nil, err
}

// recover repairs what can be repaired and waits before the next try. It says
// whether there is one.
func (p *pump) recover(ctx, work context.Context, err error) bool {
	if errors.Is(err, errSilent) {
		p.Log.LogAttrs(ctx, slog.LevelDebug, "silent link replaced", slog.Duration("silence", p.Silence))
		late := p.sweep(work, p.link)
		p.slots.Occupy(len(late))
		p.dispatch(work, late)
		if err = p.replace(work); err == nil {
			return true
		}
	}
	p.resetStandby(work)
	if errors.Is(err, errNoAnswer) && !p.bySession { // what was begun may hang for ever
		if failed := p.replace(work); failed != nil {
			err = failed
		}
	}
	if busy(err) {
		p.slowDown(ctx, err)
	}
	p.Client.instruments.receiveFailures.Add(ctx, 1, p.station.entity...)
	return message.Pause(ctx, p.notReceiving(ctx, err)) == nil
}

// dispatch starts a delivery for each message. Each has a slot already.
func (p *pump) dispatch(work context.Context, messages []*azservicebus.ReceivedMessage) {
	received := time.Now()
	p.hasReceived(work, len(messages))
	for _, m := range messages {
		d := p.take(work, m, received)
		if d.queued() {
			p.topUps = topUps
		}
		select {
		case p.handed <- d:
		default:
			p.deliveries.Go(func() { p.deliverAll(work, d) })
		}
	}
}

// deliverAll processes d and then further deliveries. Up to Slots goroutines stay idle
// between messages, because a new one must grow a stack as deep as the SDKs need.
func (p *pump) deliverAll(work context.Context, d *lockedMessage) {
	for d != nil {
		p.deliver(work, d)
		d.link.held.Done()
		p.slots.Free(1)
		d = nil
		if int(p.idle.Add(1)) <= p.Slots {
			d = <-p.handed
		}
		p.idle.Add(-1)
	}
}
