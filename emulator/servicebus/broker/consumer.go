package broker

import (
	"slices"
	"time"
)

// Mode is a consumer's receive mode.
type Mode int

const (
	// PeekLock locks a message when it is delivered and waits for its settlement.
	PeekLock Mode = iota
	// ReceiveAndDelete removes a message when it is delivered.
	ReceiveAndDelete
)

// inboxSize limits how many messages are reserved for a consumer at once, whatever its credit. A stalled
// consumer therefore withholds few messages from the others.
const inboxSize = 64

// Consumer receives messages from a queue, up to its credit. Consumers are served in the order they requested
// messages. Only Close is safe for concurrent use.
type Consumer struct {
	queue  *Queue
	client string
	mode   Mode
	wake   chan<- struct{}

	session *session      // the session it has locked; nil in a queue without sessions
	lost    chan struct{} // closed when the session lock expires

	// The remaining fields are guarded by the queue's mutex.
	credit int  // how many more messages the queue may assign to this consumer
	hungry bool // the consumer is in Queue.hungry, the list of those waiting for messages
	closed bool
	inbox  []*entry
	taken  []Reservation // the slice that Collect returns
}

// Consume returns a consumer with no credit. The queue signals on the wake channel, which must be buffered, whenever
// the consumer should call Collect.
func (q *Queue) Consume(client string, mode Mode, wake chan<- struct{}) *Consumer {
	q.begin()
	defer q.end()
	q.consumers++
	return &Consumer{queue: q, client: client, mode: mode, wake: wake}
}

// Reservation is a message reserved for a consumer. Call either Begin or Cancel exactly once.
type Reservation struct {
	consumer *Consumer
	entry    *entry
}

// Collect sets the consumer's credit and returns up to that many reserved messages. If credit remains, the queue
// reserves messages as they arrive and signals on the wake channel; the next Collect returns them. The slice is valid
// until that call. A closed consumer returns nothing.
func (c *Consumer) Collect(credit int) []Reservation {
	q := c.queue
	q.begin()
	defer q.end()
	c.taken = c.taken[:0]
	if c.closed {
		return nil
	}
	c.credit = credit - len(c.inbox)
	q.seat(c)
	if c.session != nil {
		q.mark(c.session)
	}
	q.serve()
	for _, e := range c.inbox {
		c.taken = append(c.taken, Reservation{c, e})
	}
	clear(c.inbox)
	c.inbox = c.inbox[:0]
	q.seat(c)
	return c.taken
}

// Close removes the consumer from the queue. Reserved messages that Collect has not returned yet become available at
// once. A message that Collect has returned stays reserved until its Reservation's Begin or Cancel is called. Message
// locks remain valid, except that a session consumer releases its session lock and that session's message locks.
func (c *Consumer) Close() {
	q := c.queue
	now := q.begin()
	defer q.end()
	if c.closed {
		return
	}
	q.retire(c, now)
	if s := c.session; s != nil && s.holder == c && !q.hub.Off("servicebus.session-freed") {
		q.release(s, now)
	}
	if q.hub.Off("servicebus.locks-survive") {
		q.dropLocks(c.client, now)
	}
	q.serve()
}

// dropLocks releases a client's message locks. Service Bus does not do this when a receiver closes, so dropLocks runs
// only if a test has made the emulator misbehave by switching off servicebus.locks-survive.
func (q *Queue) dropLocks(client string, now time.Time) {
	for _, e := range q.locks {
		if e.client == client {
			q.giveBack(e, now)
		}
	}
}

// retire closes a consumer and makes its uncollected messages available again.
func (q *Queue) retire(c *Consumer, now time.Time) {
	if !c.closed {
		q.consumers--
	}
	c.closed = true
	q.unseat(c)
	for _, e := range c.inbox {
		q.giveBack(e, now)
	}
	c.inbox = nil
}

// wants reports whether the consumer is open, has credit and has room in its inbox.
func (c *Consumer) wants() bool {
	return !c.closed && c.credit > 0 && len(c.inbox) < inboxSize
}

// seat appends c to the list of waiting consumers if it can receive more messages.
func (q *Queue) seat(c *Consumer) {
	if !c.hungry && c.session == nil && c.wants() {
		c.hungry = true
		if q.hub.Off("servicebus.receivers-in-turn") {
			q.hungry = slices.Insert(q.hungry, 0, c)
			return
		}
		q.hungry = append(q.hungry, c)
	}
}

func (q *Queue) unseat(c *Consumer) {
	if c.hungry {
		c.hungry = false
		q.hungry = slices.DeleteFunc(q.hungry, func(other *Consumer) bool { return other == c })
	}
}

// serve reserves available messages, in order, for the waiting consumers.
func (q *Queue) serve() {
	if q.config.RequiresSession {
		q.serveSessions()
		return
	}
	for len(q.hungry) > 0 {
		c := q.hungry[0]
		if !c.wants() { // its credit was lowered
			q.unseat(c)
			continue
		}
		e := q.shelf.first(q.hub.Off("servicebus.old-place"))
		if e == nil {
			return
		}
		c.reserve(e)
		if !c.wants() {
			q.unseat(c)
		}
	}
}

// reserve reserves a message for the consumer and wakes it.
func (c *Consumer) reserve(e *entry) {
	e.state = Reserved
	c.queue.setDeadline(e, time.Time{})
	c.inbox = append(c.inbox, e)
	c.credit--
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Message returns the reserved message.
func (r Reservation) Message() *Message { return r.entry.message }

// Begin delivers the message, locking or removing it according to the receive mode. If the consumer is closed,
// Begin makes the message available again and returns nil.
func (r Reservation) Begin() *Delivery {
	c, e, q := r.consumer, r.entry, r.consumer.queue
	now := q.begin()
	defer q.end()
	if c.closed || q.gone {
		q.giveBack(e, now)
		q.serve()
		return nil
	}
	q.times.accessed = now
	return q.deliver(e, c.client, c.mode, now)
}

// Cancel makes the reserved message available again at its original position. The consumer does not get its
// credit back until it next calls Collect.
func (r Reservation) Cancel() {
	q := r.consumer.queue
	now := q.begin()
	defer q.end()
	q.giveBack(r.entry, now)
	q.serve()
}
