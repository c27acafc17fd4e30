package broker

import (
	"slices"
	"time"
)

// Topic distributes messages to its subscriptions according to their rules. Scheduled messages wait in the topic.
// The event log records an enqueue in the topic, then one in each subscription with that subscription's sequence
// number.
type Topic struct {
	inlet         *Queue
	subscriptions []*subscription // guarded by inlet.mu; never modified in place
}

// subscription is a topic subscription: its queue and its rules. The mutex of the topic's input queue
// guards the rules.
type subscription struct {
	name                  string
	queue                 *Queue
	rules                 []Rule // in the order of their creation; never changed in place
	deadLetterUnevaluated bool
}

var _ Entity = (*Topic)(nil)

// Path returns the topic's name in its configured letter case.
func (t *Topic) Path() string { return t.inlet.Path() }

// Enqueue adds messages atomically. When it returns, each message is in all matching subscriptions or in none.
func (t *Topic) Enqueue(client string, messages ...*Message) ([]int64, error) {
	return t.inlet.Enqueue(client, messages...)
}

// CancelScheduled atomically cancels scheduled messages by sequence number.
func (t *Topic) CancelScheduled(numbers ...int64) error {
	return t.inlet.CancelScheduled(numbers...)
}

// Peek returns the topic's scheduled messages. All other messages have already moved to the subscriptions.
func (t *Topic) Peek(from int64, n int) []*Delivery { return t.inlet.Peek(from, n) }

// MaxMessage returns the topic's size limit for a message or batch, in bytes.
func (t *Topic) MaxMessage() int { return t.inlet.MaxMessage() }

// Changed returns a channel that is closed when the topic is reconfigured or deleted.
func (t *Topic) Changed() <-chan struct{} { return t.inlet.Changed() }

// Filters returns how many rules a message that is sent to the topic is evaluated against.
func (t *Topic) Filters() (n int) {
	t.inlet.mu.Lock()
	defer t.inlet.mu.Unlock()
	for _, s := range t.subscriptions {
		n += len(s.rules)
	}
	return n
}

// list returns the topic's current subscriptions.
func (t *Topic) list() []*subscription {
	t.inlet.mu.Lock()
	defer t.inlet.mu.Unlock()
	return t.subscriptions
}

// link replaces the topic's subscriptions. The caller holds Namespace.changes.
func (t *Topic) link(subscriptions []*subscription) {
	t.inlet.mu.Lock()
	defer t.inlet.mu.Unlock()
	t.subscriptions, t.inlet.copies = subscriptions, len(subscriptions)
}

// spread copies a message to every subscription whose rules match it. The caller has reserved quota for one
// copy and holds t.inlet.mu, so all subscriptions receive concurrent sends in the same order.
func (t *Topic) spread(p passage, m *Message, now time.Time) {
	for i, s := range t.subscriptions {
		if i > 0 && t.inlet.hub.Off("servicebus.topic-fan-out") {
			break
		}
		copies, err := s.chosen(m)
		if len(copies) == 0 && err == nil {
			continue
		}
		s.queue.beginInner()
		for _, c := range copies {
			t.place(s.queue, p, c, now)
		}
		if err != nil {
			if e := t.place(s.queue, p, m, now); e.state != Gone {
				s.queue.deadLetter(e, "FilterException", err.Error())
			}
		}
		s.queue.serve()
		s.queue.endInner()
	}
}

// place enqueues a copy of m in subscription q and caps its time to live at the topic's.
func (t *Topic) place(q *Queue, p passage, m *Message, now time.Time) *entry {
	q.quota.add(int64(m.Size))
	e := q.place(p, "enqueued", m, now)
	if ceiling := t.inlet.lifetime(m); ceiling < e.ttl {
		e.ttl = ceiling
		if e.state == Available {
			q.setDeadline(e, e.expires())
		}
		q.note(Added, e) // persist the shorter time to live
	}
	return e
}

// chosen returns the copies of m that the subscription receives. Each matching rule with an action produces its own
// copy, and the other matching rules share a single copy. A rule whose evaluation fails does not match. Its error is
// returned only if the subscription dead-letters on filter evaluation errors.
func (s *subscription) chosen(m *Message) (copies []*Message, err error) {
	plain := s.queue.hub.Off("servicebus.subscription-rules")
	for _, r := range s.rules {
		if r.Apply == nil {
			plain = true
			continue
		}
		c, failed := r.Apply(m)
		switch {
		case failed != nil:
			if s.deadLetterUnevaluated && err == nil {
				err = failed
			}
		case c == nil:
		case r.Acts && !s.queue.hub.Off("servicebus.rule-actions"):
			copies = append(copies, c)
		default:
			plain = true
		}
	}
	if plain {
		copies = slices.Insert(copies, 0, m)
	}
	return copies, err
}
