package broker

import (
	"fmt"
	"maps"
	"time"
)

// lock locks a message for client with a new lock token.
func (q *Queue) lock(e *entry, client string, now time.Time) {
	e.state, e.custody = Locked, &custody{token: NewToken(), client: client}
	defer q.note(Altered, e)
	q.locks[e.token] = e
	if s := e.session; s != nil {
		// The message shares the session's lock and has no deadline of its own.
		e.lockedUntil = s.lockedUntil
		s.held[e] = struct{}{}
		q.setDeadline(e, time.Time{})
		return
	}
	e.lockedUntil = now.Add(q.config.LockDuration)
	q.setDeadline(e, e.lockedUntil)
}

func (q *Queue) unlock(e *entry) {
	if e.custody != nil {
		delete(q.locks, e.token)
		if e.session != nil {
			delete(e.session.held, e)
		}
		e.custody = nil
	}
}

// lockExpired handles a message lock that has reached its deadline.
func (q *Queue) lockExpired(e *entry, now time.Time) {
	if q.hub.Off("servicebus.lock-expiry") {
		q.setDeadline(e, now.Add(q.config.LockDuration))
		return
	}
	q.lockEnded(e, now)
}

// lockEnded records the expiry of a message lock and counts it as a failed delivery.
func (q *Queue) lockEnded(e *entry, now time.Time) {
	event, until := q.event("lock-expired", e.client, e), e.lockedUntil
	event.Delivery, event.LockedUntil = int(e.failures)+1, &until
	q.hub.Record(event)
	if q.hub.Off("servicebus.lock-expiry-counted") {
		q.giveBack(e, now)
		return
	}
	q.fail(e, now)
}

// Lose expires a message lock, or the lock of the message's session. It does nothing if the token is stale.
func (q *Queue) Lose(t Token) {
	now := q.begin()
	defer q.end()
	switch e := q.locks[t]; {
	case e == nil:
	case e.session != nil:
		q.endSession(e.session, now)
	default:
		q.lockEnded(e, now)
	}
	q.serve()
}

// fail counts a failed delivery. The message becomes available again, or is dead-lettered if it has reached
// MaxDelivery.
func (q *Queue) fail(e *entry, now time.Time) {
	if q.isDeadLetter && !q.hub.Off("servicebus.dead-letter-uncounted") || q.hub.Off("servicebus.delivery-count") {
		q.giveBack(e, now)
		return
	}
	e.failures++
	if e.failures >= uint32(q.config.MaxDelivery) && !q.isDeadLetter && !q.hub.Off("servicebus.max-delivery") {
		q.deadLetter(e, "MaxDeliveryCountExceeded", "Message could not be consumed after maximum delivery attempts.")
		return
	}
	q.giveBack(e, now)
}

// giveBack returns a reserved or locked message to its original position, unless it has expired meanwhile.
func (q *Queue) giveBack(e *entry, now time.Time) {
	// A Reserved message was assigned to a consumer but not delivered. It is still persisted as available, so there is
	// no change to write.
	if e.state != Reserved {
		defer q.note(Altered, e)
	}
	q.unlock(e)
	if q.gone {
		q.forget(e)
		return
	}
	if e.deferred {
		q.shelve(e)
		return
	}
	e.state = Available
	expires := e.expires()
	if q.isDeadLetter {
		expires = time.Time{}
	}
	if !expires.IsZero() && !expires.After(now) {
		q.expire(e)
		return
	}
	if q.config.ForwardTo != "" && !q.isDeadLetter {
		q.send(e) // forwarding was enabled while the message was out for delivery
		return
	}
	q.setDeadline(e, expires)
	if e.session != nil {
		q.offer(e)
		return
	}
	q.shelf.giveBack(e)
}

// Renew atomically extends locks to a full lock duration from now and returns their expiry times.
func (q *Queue) Renew(client string, tokens ...Token) ([]time.Time, error) {
	now := q.begin()
	defer q.end()
	for _, t := range tokens {
		switch e := q.locks[t]; {
		case e == nil:
			return nil, fmt.Errorf("renew lock: %w", ErrLockLost)
		case e.session != nil:
			return nil, fmt.Errorf("renew lock of a message in a session: %w: renew the lock of the session", ErrInvalid)
		}
	}
	until, lasts := now.Add(q.config.LockDuration), !q.hub.Off("servicebus.lock-renewal")
	ends := make([]time.Time, len(tokens))
	for i, t := range tokens {
		e := q.locks[t]
		ends[i] = until
		if lasts {
			e.lockedUntil = until
			q.setDeadline(e, until)
			q.note(Altered, e)
		}
		event := q.event("lock-renewed", client, e)
		event.Delivery, event.LockedUntil = int(e.failures)+1, &until
		q.hub.Record(event)
	}
	return ends, nil
}

// Locked returns the message locked by t, or nil if the token is stale.
func (q *Queue) Locked(t Token) *Message {
	q.begin()
	defer q.end()
	if e := q.locks[t]; e != nil {
		return e.message
	}
	return nil
}

// Disposition is how a consumer settles a message. Its value appears in events.
type Disposition string

// The ways in which a consumer can settle a message.
const (
	Complete   Disposition = "completed"
	Abandon    Disposition = "abandoned"
	DeadLetter Disposition = "dead-lettered"
	Release    Disposition = "released"
	Defer      Disposition = "deferred"
)

// Settlement is a consumer's request to settle a locked message.
type Settlement struct {
	Disposition Disposition
	Client      string
	MessageID   string         // optional; used only in the settle-refused event
	Changes     map[string]any // application properties to set
	Reason      string         // dead-letter reason for the event; use Changes to set it on the message
}

// Settle applies a settlement to the message that the token locks, or returns ErrLockLost and changes nothing.
func (q *Queue) Settle(t Token, s Settlement) error {
	now := q.begin()
	defer q.end()
	err := q.settle(t, s, now)
	if err != nil {
		e := q.locks[t]
		if e == nil {
			e = &entry{message: &Message{ID: s.MessageID}}
		}
		event := q.event("settle-refused", s.Client, e)
		event.Disposition, event.Reason = string(s.Disposition), err.Error()
		q.hub.Record(event)
		return fmt.Errorf("settle in %s: %w", q.config.Name, err)
	}
	q.serve()
	return nil
}

// outgrown reports whether a message's properties exceed MaxHeader, which is a reason to dead-letter it. It returns
// false for a message that is already in a dead-letter queue.
func (q *Queue) outgrown(e *entry) bool {
	size := e.message.HeaderSize
	for name, value := range e.changes {
		size += len(name) + 16 // allowance for a numeric value and encoding overhead
		switch v := value.(type) {
		case string:
			size += len(v)
		case []byte:
			size += len(v)
		}
	}
	return size > MaxHeader && !q.isDeadLetter && !q.hub.Off("servicebus.header-limit")
}

func (q *Queue) settle(t Token, s Settlement, now time.Time) error {
	e := q.locks[t]
	if e != nil && q.hub.Off("servicebus.locked-unexpired") && e.ttl != Forever && !e.expires().After(now) {
		q.expire(e)
		e = nil
	}
	switch {
	case e == nil && q.hub.Off("servicebus.lock-lost"):
		return nil
	case e == nil:
		return ErrLockLost
	case s.Disposition == DeadLetter && q.isDeadLetter:
		return fmt.Errorf("dead-letter from a dead letter queue: %w", ErrInvalid)
	}
	event := q.event("settled", s.Client, e)
	event.Disposition, event.Reason = string(s.Disposition), s.Reason
	event.Delivery = int(e.failures) + 1
	q.hub.Record(event)
	if len(s.Changes) > 0 && !q.hub.Off("servicebus.modified-properties") {
		// Copied, because deliveries share the old map.
		changes := maps.Clone(e.changes)
		if changes == nil {
			changes = make(map[string]any, len(s.Changes))
		}
		maps.Copy(changes, s.Changes)
		e.changes = changes
		if q.outgrown(e) && (s.Disposition == Abandon || s.Disposition == Defer) {
			q.deadLetter(e, "HeaderSizeExceeded", "The size quota for this stream has been exceeded.")
			return nil
		}
	}
	switch {
	case s.Disposition == Complete:
		q.forget(e)
	case s.Disposition == DeadLetter:
		q.move(e, s.Reason, s.Client, int(e.failures)+1)
	case s.Disposition == Defer && !q.hub.Off("servicebus.deferral"):
		e.deferred = true
		// Deferring counts as a failed delivery. As on Azure, a message that has reached MaxDelivery is dead-lettered.
		q.fail(e, now)
	case q.counts(s.Disposition):
		q.fail(e, now)
	default:
		q.giveBack(e, now)
	}
	return nil
}

// counts reports whether a disposition increments the delivery count.
func (q *Queue) counts(d Disposition) bool {
	switch d {
	case Abandon:
		return !q.hub.Off("servicebus.abandon-counted")
	case Release:
		return q.hub.Off("servicebus.release-uncounted")
	}
	return false
}
