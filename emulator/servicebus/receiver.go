package servicebus

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
)

// receiver is a link on which a client receives from a queue, a subscription or a dead-letter queue. Its
// goroutine takes messages from the broker and sends them as the link credit allows.
type receiver struct {
	*attachment
	connection *connection
	queue      *broker.Queue
	mode       broker.Mode
	consumer   *broker.Consumer // nil until the attach succeeds and, for a session receiver, a session is locked
	wake       chan struct{}

	held      atomic.Int64 // deliveries held by fault rules; each reserves one link credit
	unsent    atomic.Int64 // deliveries waiting to be persisted; each reserves one link credit
	swallowed atomic.Int64 // deliveries that fault rules suppressed; each uses one link credit until the client's next flow frame

	mu      sync.Mutex
	ended   bool
	waiting []*broker.Delivery // taken from the broker, but waiting for link credit
}

var (
	_ outgoing = (*receiver)(nil)
	_ settled  = (*receiver)(nil)
	_ closable = (*receiver)(nil)
)

// receipt is the state of a delivered message that has not been settled yet.
type receipt struct {
	token    broker.Token
	message  *broker.Message
	settling atomic.Bool
}

// attachReceiver validates a receiver link and returns the function that accepts it. A link with a session
// filter receives from one session.
func (c *connection) attachReceiver(l *amqp.Link, entity broker.Entity) (accept func(), err error) {
	q, ok := entity.(*broker.Queue)
	if !ok {
		return nil, fmt.Errorf("receive from topic %s: %w: receive from one of its subscriptions", entity.Path(), broker.ErrInvalid)
	}
	wanted, err := sessionWanted(l)
	if err != nil {
		return nil, fmt.Errorf("receive from %s: %w", entity.Path(), err)
	}
	r := &receiver{attachment: attachmentTo(l, entityText(q.Path()), Listen), connection: c, queue: q, wake: make(chan struct{}, 1)}
	if l.Peer.SndSettleMode.Or(amqp.SendMixed) == amqp.SendSettled {
		r.mode = broker.ReceiveAndDelete
	}
	l.Data = r
	switch {
	case wanted != nil:
		return func() { r.acceptSession(wanted) }, nil
	case q.RequiresSession():
		return nil, fmt.Errorf("%w: %s", broker.ErrInvalid, sessionNeeded)
	}
	return func() {
		r.adopt(q.Consume(c.client, r.mode, r.wake))
		r.start(amqp.Acceptance{})
	}, nil
}

// start accepts the link and starts the receiver's goroutine.
func (r *receiver) start(how amqp.Acceptance) {
	c := r.connection
	if c.server.enter() != nil {
		r.close()
		return // the server is closing all connections
	}
	if err := c.accept(r.link, r.attachment, r.queue, how); err != nil {
		c.server.work.Done()
		r.close()
		c.log("accept receiver", err)
		return
	}
	go func() {
		defer c.server.work.Done()
		r.run()
	}()
}

// adopt sets the receiver's consumer, and closes it if the receiver is already closed.
func (r *receiver) adopt(consumer *broker.Consumer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.consumer = consumer
	if r.ended {
		consumer.Close()
	}
}

// close closes the consumer, which releases its session lock. It runs before the client sees the link close.
func (r *receiver) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	if r.consumer != nil {
		r.consumer.Close()
	}
}

// credit wakes the receiver, because the link may be able to send again. It is called when the client updates its link
// credit, or when a full write queue has room again.
func (r *receiver) credit() {
	r.swallowed.Store(0)
	r.signal()
}

func (r *receiver) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// run delivers messages until the link closes. Closing the link does not release message locks.
func (r *receiver) run() {
	defer r.close()
	for {
		select {
		case <-r.wake:
			r.deliver()
		case <-r.consumer.Lost():
			r.connection.detach(r.link, wireError(broker.ErrSessionLockLost))
			return
		case <-r.link.Done():
			return
		}
	}
}

// deliver sends as many available messages as the link credit allows.
func (r *receiver) deliver() {
	if !r.resend() {
		if r.unsent.Load() == 0 {
			// The link has no credit for the queued deliveries. The client may have revoked it with a drain request,
			// which still needs a response. Drained does nothing if there is no such request.
			r.connection.log("drain", r.link.Drained())
		}
		return
	}
	for {
		draining := r.link.Draining()
		reserved := r.consumer.Collect(r.room())
		for i, reservation := range reserved {
			if !r.awaitCredits() || r.room() == 0 {
				r.giveBack(reserved[i:])
				return // r.credit wakes the receiver when the link can send again
			}
			r.begin(reservation)
			r.pause()
		}
		switch {
		case len(reserved) > 0:
		case draining:
			r.drained()
			return
		default:
			return
		}
	}
}

// giveBack returns reserved messages to the queue if they cannot be sent now, such as when the client reads
// slowly. Starting those deliveries would be unsafe if the link closed: in ReceiveAndDelete mode the messages
// would be lost, and in PeekLock mode they would be unavailable until their locks expired.
func (r *receiver) giveBack(reserved []broker.Reservation) {
	for _, reservation := range reserved {
		reservation.Cancel()
	}
}

// pause waits for Config.Pace between deliveries.
func (r *receiver) pause() {
	if r.connection.server.pace <= 0 {
		return
	}
	timer := time.NewTimer(r.connection.server.pace)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.link.Done():
	}
}

// room returns the link credit that pending deliveries have not reserved. It reads the pending counts before the
// credit, because the opposite order could overestimate the result. A delivery sent between the two reads is
// subtracted twice. That is harmless, because the delivery wakes the receiver, which then calls room again.
func (r *receiver) room() int {
	spoken := r.held.Load() + r.unsent.Load() + r.swallowed.Load()
	r.mu.Lock()
	spoken += int64(len(r.waiting))
	r.mu.Unlock()
	return int(max(0, int64(r.link.Credit())-spoken))
}

// drained sends any messages reserved since the last Collect, then completes the client's drain request.
func (r *receiver) drained() {
	reserved := r.consumer.Collect(0)
	for i, reservation := range reserved {
		if !r.awaitCredits() {
			r.giveBack(reserved[i:])
			return
		}
		r.begin(reservation)
	}
	if r.unsent.Load() > 0 {
		return // r.deliver completes the drain after it has sent the remaining deliveries
	}
	r.connection.log("drain", r.link.Drained())
}

// begin starts one delivery, subject to fault rules.
func (r *receiver) begin(reservation broker.Reservation) {
	c := r.connection
	c.server.credits.spend(1)
	m := reservation.Message()
	op := control.Op{Operation: "deliver", Entity: r.path, Key: m.ID}
	if !c.concerned(op) {
		if d := reservation.Begin(); d != nil {
			r.sendKept(d)
		}
		return
	}
	op.Body = data(m)
	r.held.Add(1)
	c.perform(operation{
		op:   op,
		link: r.link,
		apply: func() func() {
			d := reservation.Begin()
			// reservation.Begin has recorded the delivery in the broker, and the returned function sends it. A fault
			// rule with When "after" may prevent the send, which leaves the link's credit unchanged.
			return func() {
				if d != nil {
					r.send(d)
				}
			}
		},
		ended: func(how control.Kind) {
			if how == control.Silence || how == control.Answer {
				r.swallowed.Add(1)
			}
			reservation.Cancel()
		},
		done: func() {
			r.held.Add(-1)
			r.signal()
		},
	})
}

// sendKept sends a delivery once its lock is persisted.
func (r *receiver) sendKept(d *broker.Delivery) {
	n := r.connection.server.namespace
	if !n.Lasting() {
		r.send(d)
		return
	}
	r.unsent.Add(1)
	n.Kept(func() {
		r.send(d)
		r.unsent.Add(-1)
		r.signal()
	})
}

// send sends a delivery, or queues it if the link has no credit. Time in that queue counts against the message's
// lock.
func (r *receiver) send(d *broker.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) > 0 || !r.sendLocked(d) {
		r.waiting = append(r.waiting, d)
	}
}

// resend sends the queued deliveries and reports whether all were sent.
func (r *receiver) resend() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.waiting) > 0 {
		if !r.sendLocked(r.waiting[0]) {
			return false
		}
		r.waiting = r.waiting[1:]
	}
	r.waiting = nil
	return true
}

// sendLocked sends a delivery. It returns false only if the link has no credit, so that the caller retries.
// After a closed link or an encoding error it returns true, because a retry cannot help.
func (r *receiver) sendLocked(d *broker.Delivery) bool {
	hub := r.connection.server.hub
	parts, err := encode(hub, d)
	if err != nil {
		r.connection.server.log.Error("message not encoded", slog.String("entity", r.path), slog.Any("err", err))
		return true
	}
	out := amqp.Outgoing{Message: parts, Settled: r.mode == broker.ReceiveAndDelete}
	if out.Settled {
		out.Tag = deliveryTag(broker.NewToken())
	} else {
		out.Tag, out.Data = deliveryTag(d.Token), &receipt{token: d.Token, message: d.Message}
	}
	if hub.Off("servicebus.delivery-tag") {
		out.Tag = d.Token[:]
	}
	r.touch()
	_, err = r.link.Send(out)
	return !errors.Is(err, amqp.ErrNoCredit)
}

// disposition applies a client's settlement and responds with the outcome.
func (r *receiver) disposition(d *amqp.Delivery, state amqp.State, isSettled bool) {
	given, ok := d.Data.(*receipt)
	if !ok || !given.settling.CompareAndSwap(false, true) {
		return // ignore a second settlement while the first is in progress
	}
	s, name, answer, err := settlementOf(state)
	s.Client, s.MessageID = r.connection.client, given.message.ID
	if s.Disposition == broker.DeadLetter && r.connection.server.hub.Off("servicebus.dead-letter-accepted") {
		answer = state
	}
	settle := func(outcome amqp.State) {
		if !isSettled { // a pre-settled disposition gets no response
			r.connection.log("settle", d.Settle(outcome))
		}
	}
	finish := func(err error) {
		if err != nil {
			answer = amqp.Rejected{Error: wireError(err)}
		}
		settle(answer)
	}
	op := control.Op{Operation: name, Entity: r.path, Key: given.message.ID}
	apply := func() error {
		if err := r.connection.server.charge(s.Client, op, 0); err != nil {
			return err
		}
		return r.queue.Settle(given.token, s)
	}
	switch {
	case err != nil:
		finish(err)
	case name == "":
		given.settling.Store(false) // not a terminal state, so a settlement may follow
	case !r.connection.concerned(op):
		err := apply()
		r.connection.server.namespace.Kept(func() { finish(err) })
	default:
		answered := false
		op.Body = data(given.message)
		r.connection.perform(operation{
			op:   op,
			link: r.link,
			apply: func() func() {
				err := apply()
				return func() { answered = true; finish(err) }
			},
			lose:   func() { r.queue.Lose(given.token) },
			refuse: func(ruling control.Decision) { answered = true; settle(amqp.Rejected{Error: ordered(ruling)}) },
			done:   func() { given.settling.Store(answered) },
		})
	}
}
