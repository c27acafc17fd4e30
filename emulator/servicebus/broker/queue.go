package broker

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"time"

	"oneeffect/emulator/control"
)

const noSessionID = "The SessionId was not set on a message, and it cannot be sent to the entity. " +
	"Entities that have session support enabled can only receive messages that have the SessionId set to a valid value."

// Queue is a queue, a subscription, a dead-letter queue, or the input queue from which a topic distributes
// messages.
type Queue struct {
	namespace *Namespace
	hub       *control.Hub
	keeper    *timekeeper
	config    QueueConfig // config.Name is the entity's full path
	entity    string      // the path in lower case, for fault rules and events
	quota     *quota

	source       *Queue                                     // a dead-letter queue's parent queue, or the input queue of a subscription's topic
	deadLetters  *Queue                                     // nil for a dead-letter queue or a topic input queue
	transferred  *Queue                                     // the transfer dead-letter queue (see TransferSuffix); nil if deadLetters is nil
	isDeadLetter bool                                       // delivery counts are frozen and messages do not expire
	spread       func(p passage, m *Message, now time.Time) // topic input queue only: copies a message to the subscriptions

	mu        sync.Mutex
	gone      bool          // the entity was deleted
	used      time.Time     // time of the last client activity
	consumers int           // number of open consumers
	changed   chan struct{} // closed when links must be detached
	times     times
	copies    int // topic input queue only: number of subscriptions, for the quota check
	sequence  int64
	shelf     shelf
	deadlines deadlines
	locks     map[Token]*entry
	history   history
	hungry    []*Consumer // consumers waiting for messages, in the order they got credit
	announced time.Time   // when the background timer goroutine will next wake this queue
	outbox    []*entry    // messages that the background timer goroutine has yet to forward

	// Used only if the queue requires sessions.
	sessions   map[string]*session
	dirty      []*session   // sessions that have changed, for serveSessions to check
	ready      []*session   // unlocked sessions with messages, oldest first; nextReady skips outdated entries
	applicants []*Applicant // requests for the next available session, oldest first

	wakeAt    time.Time // wakeAt and wakeIndex are guarded by the timekeeper's mutex
	wakeIndex int
}

var _ Entity = (*Queue)(nil)

func (n *Namespace) newQueue(c QueueConfig, shared *quota) *Queue {
	q := n.bareQueue(c, shared)
	q.deadLetters = n.bareQueue(QueueConfig{Name: c.Name + DeadLetterSuffix, LockDuration: c.LockDuration, ForwardTo: c.ForwardDeadLettersTo, Partitioned: c.Partitioned}, shared)
	q.transferred = n.bareQueue(QueueConfig{Name: c.Name + TransferSuffix, LockDuration: c.LockDuration}, shared)
	for _, dead := range []*Queue{q.deadLetters, q.transferred} {
		dead.isDeadLetter, dead.source = true, q
	}
	return q
}

func (n *Namespace) newInlet(c QueueConfig, shared *quota, spread func(passage, *Message, time.Time)) *Queue {
	q := n.bareQueue(c, shared)
	q.spread = spread
	return q
}

func (n *Namespace) bareQueue(c QueueConfig, shared *quota) *Queue {
	c = c.withDefaults()
	now := n.hub.Now()
	return &Queue{
		namespace: n,
		hub:       n.hub,
		keeper:    n.keeper,
		config:    c,
		entity:    strings.ToLower(c.Name),
		quota:     shared,
		changed:   make(chan struct{}),
		times:     times{created: now, updated: now},
		used:      now,
		locks:     make(map[Token]*entry),
		sessions:  make(map[string]*session),
		history:   newHistory(c.DuplicateWindow),
		wakeIndex: -1,
	}
}

// Path returns the queue's path in its configured letter case.
func (q *Queue) Path() string { return q.config.Name }

// LockDuration returns how long a lock lasts.
func (q *Queue) LockDuration() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.config.LockDuration
}

// TakesSends reports whether clients may send to the queue. It is false for subscriptions and dead-letter queues.
func (q *Queue) TakesSends() bool { return q.source == nil }

// begin starts a client operation and returns the current time. It starts an atomic journal operation, locks the
// queue and processes overdue deadlines. The caller must then call q.end, which schedules the queue's next deadline,
// unlocks the queue and finishes the journal operation.
//
//	now := q.begin()
//	defer q.end()
func (q *Queue) begin() time.Time {
	now := q.look()
	q.used = now
	return now
}

// look starts an operation and locks the queue, as q.begin does, but does not reset the AutoDelete idle time.
func (q *Queue) look() time.Time {
	q.namespace.enter()
	q.source.catchUp()
	return q.beginInner()
}

// catchUp processes q's overdue deadlines, such as expiries. It first does the same for q.source, the parent queue or
// topic, whose deadlines may move messages into q. q may be nil.
func (q *Queue) catchUp() {
	if q == nil {
		return
	}
	q.source.catchUp()
	q.beginInner()
	q.endInner()
}

// beginInner and endInner are like q.begin and q.end, for a caller that has already called Namespace.enter.
func (q *Queue) beginInner() time.Time {
	q.mu.Lock()
	now := q.hub.Now()
	q.advance(now)
	return now
}

func (q *Queue) end() {
	q.endInner()
	q.namespace.leave()
}

func (q *Queue) endInner() {
	q.announce()
	q.mu.Unlock()
}

// elapse is called by the background timer goroutine at the queue's registered deadline. It processes deadlines,
// forwards messages and deletes the entity if it is idle.
func (q *Queue) elapse() {
	q.namespace.enter()
	q.mu.Lock()
	q.announced = time.Time{}
	q.advance(q.hub.Now())
	q.end()
	q.forward()
	q.namespace.reap(q)
}

func (q *Queue) announce() {
	at := q.idleAt()
	switch {
	case len(q.outbox) > 0:
		at = time.Unix(0, 0) // a time in the past, so that the messages are forwarded immediately
	case len(q.deadlines) > 0 && (at.IsZero() || q.deadlines[0].at.Before(at)):
		at = q.deadlines[0].at
	case at.IsZero():
		return
	}
	if q.announced.IsZero() || at.Before(q.announced) {
		q.announced = at
		q.keeper.set(q, at)
	}
}

// Enqueue adds messages atomically and returns their sequence numbers, with 0 for a duplicate that was accepted and
// dropped.
func (q *Queue) Enqueue(client string, messages ...*Message) ([]int64, error) {
	if !q.TakesSends() {
		return nil, fmt.Errorf("send to %s: %w: it receives messages only from its parent entity", q.config.Name, ErrInvalid)
	}
	size := 0
	for i, m := range messages {
		if err := q.examine(m); err != nil {
			if i > 0 && q.hub.Off("servicebus.batch-atomic") {
				_, _ = q.Enqueue(client, messages[:i]...)
			}
			return nil, err
		}
		size += m.Size
	}
	now := q.begin()
	defer q.end()
	if err := q.admit(size, now); err != nil {
		return nil, fmt.Errorf("send to %s: %w", q.config.Name, err)
	}
	numbers := make([]int64, len(messages))
	for i, m := range messages {
		numbers[i] = q.number(q.accept(passage{client: client, index: i}, m, now))
	}
	q.serve()
	return numbers, nil
}

// examine rejects a message that is invalid regardless of the queue's current state.
func (q *Queue) examine(m *Message) error {
	switch {
	case len([]rune(m.ID)) > MaxMessageID:
		return fmt.Errorf("message id of %d characters: %w: at most %d are allowed", len([]rune(m.ID)), ErrInvalid, MaxMessageID)
	case q.config.RequiresSession && !m.InSession:
		return fmt.Errorf("send to %s: %w: %s", q.config.Name, ErrInvalid, noSessionID)
	case len([]rune(m.SessionID)) > MaxSessionID:
		return fmt.Errorf("session id of %d characters: %w: at most %d are allowed", len([]rune(m.SessionID)), ErrInvalid, MaxSessionID)
	case m.HeaderSize > MaxHeader && !q.hub.Off("servicebus.header-limit"):
		return fmt.Errorf("%w: properties of %d bytes, at most %d are allowed", ErrTooLarge, m.HeaderSize, MaxHeader)
	}
	return nil
}

// admit reserves quota for size bytes of incoming messages. It fails if the entity is deleted, disabled or
// full, or if size exceeds the message size limit.
func (q *Queue) admit(size int, now time.Time) error {
	switch {
	case q.gone:
		return ErrNotFound
	case !q.config.Status.takesSends() && !q.hub.Off("servicebus.entity-status"):
		return ErrDisabled
	case size > q.config.MaxMessage && !q.hub.Off("servicebus.size-limit"):
		return fmt.Errorf("%w: %d bytes, at most %d are allowed", ErrTooLarge, size, q.config.MaxMessage)
	}
	q.times.accessed = now
	if q.hub.Off("servicebus.entity-size") {
		q.quota.add(int64(size))
		return nil
	}
	return q.quota.take(int64(size), q.copies)
}

// accept enqueues or schedules a message whose size already counts towards the quota. It returns the message's
// sequence number, or 0 for a duplicate.
func (q *Queue) accept(p passage, m *Message, now time.Time) int64 {
	if q.isDuplicate(m, now) {
		q.drop(p.client, m)
		return 0
	}
	if m.ScheduledFor.After(now) && !q.hub.Off("servicebus.schedule") {
		return q.schedule(p.client, m, now)
	}
	q.remember(m, now)
	return q.place(p, "enqueued", m, now).seq
}

// drop discards a duplicate and releases its quota. The sender sees no error.
func (q *Queue) drop(client string, m *Message) {
	q.quota.give(int64(m.Size))
	q.record("duplicate-dropped", client, &entry{message: m})
}

// place assigns a sequence number and enqueued time to a message. It then makes the message available,
// forwards it or, in a topic's input queue, copies it to the subscriptions.
func (q *Queue) place(p passage, kind string, m *Message, now time.Time) *entry {
	e := q.newEntry(m, now)
	e.hops, e.number, e.source, e.changes = p.hops, p.number, p.source, p.changes
	event := q.event(kind, p.client, e)
	event.BatchIndex = p.index
	q.hub.Record(event)
	if q.spread != nil {
		q.spread(p, m, now)
		q.quota.give(int64(m.Size)) // each subscription has accounted for its own copy
		return e
	}
	q.shelf.add(e)
	q.setDeadline(e, e.expires())
	switch {
	case q.config.ForwardTo != "" && !q.hub.Off("servicebus.auto-forward"):
		q.send(e)
	case !q.config.RequiresSession:
	case m.InSession:
		q.enter(e)
	default:
		// The message has no SessionID. Enqueue rejects such a message, so this one came from a topic or by forwarding.
		q.deadLetter(e, "Session ID is null.", "Session enabled entity doesn't allow a message whose session identifier is null.")
	}
	q.note(Added, e)
	return e
}

func (q *Queue) newEntry(m *Message, now time.Time) *entry {
	q.sequence++
	return &entry{message: m, seq: q.sequence, enqueued: now, ttl: q.lifetime(m), deadline: deadline{index: -1}}
}

// lifetime returns a message's effective time to live: its own, capped by the entity's.
func (q *Queue) lifetime(m *Message) time.Duration {
	switch {
	case q.hub.Off("servicebus.ttl"):
		return Forever
	case m.TimeToLive == 0:
		return q.config.TimeToLive
	case q.hub.Off("servicebus.ttl-ceiling"):
		return m.TimeToLive
	}
	return min(m.TimeToLive, q.config.TimeToLive)
}

// latePeek is how far a peek lags while the switch servicebus.peek-current is off.
const latePeek = time.Second

// Peek returns up to n messages in any state, starting at the given sequence number, without locking them.
func (q *Queue) Peek(from int64, n int) []*Delivery {
	q.begin()
	defer q.end()
	var found []*Delivery
	for _, e := range q.peekable(from, n) {
		d := q.delivery(e)
		if q.hub.Off("servicebus.peek-current") && e.state != Scheduled && q.hub.Now().Sub(d.EnqueuedAt) < latePeek {
			break
		}
		if !q.hub.Off("servicebus.peek-unlocked") {
			d.Token, d.LockedUntil = Token{}, time.Time{}
		}
		found = append(found, d)
	}
	return found
}

// forget removes a message permanently and releases its quota.
func (q *Queue) forget(e *entry) {
	q.quota.give(int64(e.message.Size))
	q.remove(e)
}

// remove removes a message without releasing its quota. Use it when the message is moved or enqueued again.
func (q *Queue) remove(e *entry) {
	q.note(Removed, e)
	q.setDeadline(e, time.Time{})
	q.unlock(e)
	q.shelf.remove(e)
	if s := e.session; s != nil {
		e.session = nil
		s.entries--
		q.tidy(s)
	}
}

// recordSession writes an event about a session's lock.
func (q *Queue) recordSession(kind string, s *session, client string) {
	until := s.lockedUntil
	q.hub.Record(control.Event{Service: "servicebus", Kind: kind, Entity: q.entity, Client: client, Session: s.id, LockedUntil: &until})
}

// record adds an event about a message to the emulator's event log. It is safe to call with the queue's mutex held.
func (q *Queue) record(kind, client string, e *entry) { q.hub.Record(q.event(kind, client, e)) }

// event returns an event with the fields that identify a message filled in.
func (q *Queue) event(kind, client string, e *entry) control.Event {
	return control.Event{
		Service:        "servicebus",
		Kind:           kind,
		Entity:         q.entity,
		Client:         client,
		Key:            e.message.ID,
		CorrelationID:  e.message.CorrelationID,
		Subject:        e.message.Subject,
		SequenceNumber: e.seq,
		Session:        e.message.SessionID,
	}
}

// bySequence compares an entry with a sequence number, for binary search.
func bySequence(e *entry, seq int64) int { return cmp.Compare(e.seq, seq) }
