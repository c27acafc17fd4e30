package servicebus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/azure/watchdog"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// receiveLoop is the state of one call of Receiver.Run. Only the goroutine that runs the receive method changes the
// fields link, outage and bySession. Every other goroutine belongs to a wait group that the run method waits for.
//
// Methods take two contexts. ctx is Run's context, whose cancellation stops receiving. work is the handlers' context,
// which is cancelled a grace period later.
type receiveLoop struct {
	Receiver  // a copy, with the defaults filled in
	entity    string
	telemetry *entityTelemetry
	slots     *concurrency.Limiter
	handoff   chan *lockedMessage // passes messages from receive to an idle handler goroutine
	idle      atomic.Int32        // goroutines that wait on handoff
	link      *link
	outage    outage
	estimate  lockEstimate
	maxCredit int // the most messages that one receive call requests
	topUps    int // how many more receive calls may be restarted to fill newly freed slots; see topUpAfter
	attached  atomic.Bool
	yield     yielder
	cleared   cleared

	newHandler  NewHandler
	handlerOnce sync.Once
	handler     Handle

	pause atomic.Pointer[schedulingPause] // if set, the receiver has paused the scheduling of retry messages

	standby  *link                           // a spare link that receives nothing, on which messages are settled during shutdown
	late     []*azservicebus.ReceivedMessage // received after Run's context was cancelled
	shutdown <-chan struct{}                 // closed when the context of Run is cancelled
	stopping chan struct{}                   // closed when no more messages can arrive

	acceptors       chan struct{} // a semaphore that limits the extra goroutines that accept sessions
	accepting       atomic.Int32  // the requests for a session that are in progress; each occupies a slot
	sessions        heldSessions
	bySession       bool         // the receive mode: true for sessions, false for single messages
	triedOtherMode  bool         // one mode was rejected, and the other is being tried
	sessionFailures atomic.Int32 // consecutive sessions that ended with an error

	deliveries sync.WaitGroup
	retired    sync.WaitGroup // counts the replaced links that stay open until their last message is settled
	pings      sync.WaitGroup // the running pings of the standby link
}

func (r *receiveLoop) run(ctx context.Context) error {
	var err error
	if r.link, err = r.openLink(); err != nil {
		return err
	}
	if r.standby, err = r.openLink(); err != nil {
		return err
	}
	unwatch, err := r.watchSlots()
	if err != nil {
		return fmt.Errorf("receive from %s: %w", r.entity, err)
	}
	defer unwatch()
	defer r.setAttachment(errNotAttached)
	// Handlers get the values of ctx, but not its cancellation.
	work, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	drained := make(chan struct{})
	var watchers sync.WaitGroup
	watchers.Go(func() { r.cancelAfterGrace(ctx, stop, drained) })
	watchers.Go(func() { r.watchThrottle(work, drained) })
	r.deliveries.Go(func() { r.returnStranded(work) })
	r.receive(ctx, work)
	r.stopReceiving(work)
	close(r.handoff)
	r.deliveries.Wait()
	close(drained)
	watchers.Wait()
	r.pings.Wait() // Wait for pings before closing the links: go-amqp never returns from a cancelled send if its link closes first.
	r.retired.Go(func() { watchdog.CloseWithin(work, r.SettleTimeout, r.standby.sdk) })
	watchdog.CloseWithin(work, r.SettleTimeout, r.link.sdk)
	r.retired.Wait()
	return nil
}

// cancelAfterGrace cancels the handlers that still run when the grace period expires.
func (r *receiveLoop) cancelAfterGrace(ctx context.Context, stop context.CancelCauseFunc, drained <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-drained:
		return
	}
	select {
	case <-time.After(r.Grace):
		stop(ErrStopping)
	case <-drained:
	}
}

// creditLimit is the most messages that one receive call requests, however many slots are free. At a round trip of
// 10 ms it allows 50,000 messages a second, so a larger burst would only hold more memory.
const creditLimit = 512

// receive runs until ctx is cancelled. It requests a message only when a slot is free for it (servicebus/S1).
func (r *receiveLoop) receive(ctx, work context.Context) {
	r.maxCredit = min(r.Slots, creditLimit)
	for {
		limit := r.maxCredit
		if r.bySession {
			limit = 1
		}
		free := r.reserve(ctx, limit)
		if free == 0 {
			return
		}
		started, err := r.receiveOnce(ctx, work, free)
		r.slots.Free(free - started)
		switch {
		case err == nil:
			r.outage.failures, r.triedOtherMode = 0, false
			continue
		case ctx.Err() != nil:
			return
		case r.switchMode(err):
			continue
		}
		if !r.recoverFrom(ctx, work, err) {
			return
		}
	}
}

// reserve occupies up to limit concurrency slots for the next receive call, and returns their number: 0 when ctx is
// cancelled. Normally it waits for a free slot and for the Gate callback.
//
// It does not wait if messages are already requested (the link has credit), because credit cannot be withdrawn. A
// receive call must be running when they arrive (servicebus/S1). Otherwise the SDK releases them, and Service Bus
// rejects such releases while it is throttling.
func (r *receiveLoop) reserve(ctx context.Context, limit int) int {
	credit, wait := r.link.credit, ctx
	if credit > 0 {
		wait = noWait
	}
	free := r.slots.Acquire(wait)
	r.yield.rest(wait)
	wanted := min(free, limit)
	if wanted > 0 && (r.releases() && r.yield.resting() || !r.passesGate(wait)) {
		wanted = 0
	}
	if wanted = max(wanted, credit); ctx.Err() != nil {
		wanted = 0
	}
	r.slots.Free(free - wanted)
	return wanted
}

// passesGate waits until no message runs alone and the optional Gate callback allows a receive call. It reports whether
// that is so. A receiver whose AMQP link is not attached does not wait, so that it can attach and become ready.
func (r *receiveLoop) passesGate(ctx context.Context) bool {
	return !r.attached.Load() || r.slots.AwaitUnreserved(ctx) && (r.Gate == nil || r.Gate(ctx))
}

// noWait is an already cancelled context, which makes a blocking call return instead of waiting.
var noWait = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// receiveOnce waits for messages or a session, and starts goroutines to handle them. It returns the number of
// concurrency slots that those goroutines occupy.
func (r *receiveLoop) receiveOnce(ctx, work context.Context, free int) (started int, err error) {
	if r.bySession {
		return r.startSession(ctx, work)
	}
	messages, err := r.receiveMessages(ctx, free)
	if ctx.Err() != nil {
		r.late = messages
		return 0, context.Cause(ctx)
	}
	closed := len(messages) > 0 && r.Client.stranded.linkClosed(r.entity, messages[0])
	if r.dispatch(work, messages); closed {
		r.link.sdk.Discard(ctx)
		r.markDetached()
		err = safesdk.ErrDeadLink
	}
	return len(messages), err
}

// A receive call requests a fixed number of messages (AMQP credit), so it cannot use slots that become free while it
// waits. During a backlog, the call is therefore cancelled after topUpAfter, and repeated for more messages. topUps
// limits how many calls are cut short in this way.
const (
	topUps     = 5
	topUpAfter = 3 * time.Millisecond
)

// receiveMessages waits for messages. It returns neither messages nor an error if none arrived.
func (r *receiveLoop) receiveMessages(ctx context.Context, limit int) ([]*azservicebus.ReceivedMessage, error) {
	fresh := r.link.attachedAt.IsZero()
	if err := r.attach(ctx); err != nil || fresh && !r.passesGate(noWait) {
		return nil, err
	}
	if time.Since(r.standby.attachedAt) > standbyRefresh {
		r.refreshStandby(ctx)
	}
	timeout, inDoubt := r.idleWait(), r.link.idle.inDoubt()
	topUp, unproven := r.topUps > 0 && limit < r.maxCredit, !r.outage.since.IsZero()
	switch {
	case inDoubt:
	case unproven:
		timeout = provenAfter
	case topUp:
		timeout = topUpAfter
		r.topUps--
	}
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if r.yield.due(cancel) && r.link.credit > 0 {
		return nil, errIdle
	}
	messages, err := r.link.sdk.ReceiveMessages(wait, limit, &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: Linger})
	r.link.credit = limit - len(messages)
	switch {
	case len(messages) > 0, (topUp || unproven) && !inDoubt && errors.Is(err, context.DeadlineExceeded):
		if r.outage.closed, r.link.idle = 0, (idleState{}); unproven {
			r.reportReceiving(ctx)
		}
		return messages, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(wait.Err(), context.Canceled): // the call was interrupted to let other receivers get the next messages
		return nil, nil
	case wait.Err() != nil:
		return nil, r.checkIdle(ctx, timeout)
	case !errors.Is(err, safesdk.ErrDeadLink):
		err = safesdk.Translate("receive from "+r.entity, err)
	}
	r.markDetached()
	r.outage.closed++
	return nil, err
}

// recoverFrom replaces an idle link, or backs off after a failure. It returns false if ctx is cancelled.
func (r *receiveLoop) recoverFrom(ctx, work context.Context, err error) bool {
	if errors.Is(err, errIdle) {
		r.Log.LogAttrs(ctx, slog.LevelDebug, "silent link replaced", slog.Duration("silence", r.link.idle.waited))
		late := r.withdrawCredit(work, nil)
		r.slots.Occupy(len(late))
		r.dispatch(work, late)
		if err = r.replaceLink(work); err == nil {
			return true
		}
	}
	r.resetStandby(work)
	if safesdk.Busy(err) {
		r.slowDown(ctx, err)
	}
	r.Client.instruments.receiveFailures.Add(ctx, 1, r.telemetry.entity...)
	return message.Pause(ctx, r.reportOutage(ctx, err)) == nil
}

// dispatch passes each message to an idle or new goroutine. A concurrency slot is already reserved for each message.
func (r *receiveLoop) dispatch(work context.Context, messages []*azservicebus.ReceivedMessage) {
	received := time.Now()
	r.countReceived(work, len(messages))
	batch := make([]*lockedMessage, 0, 16)
	for _, m := range messages {
		d := r.lockedOnLink(work, m, received)
		if batch = append(batch, d); r.Received != nil {
			r.Received(delivery.Waiting{Delivery: d.Delivery, BodyErr: d.bodyErr})
		}
	}
	for _, d := range batch {
		d.returned = r.returns(d)
		if d.queued() {
			r.topUps = topUps
		}
		select {
		case r.handoff <- d:
		default:
			r.deliveries.Go(func() { r.handleAll(work, d) })
		}
	}
}
