package broker

import "time"

// AutoDeleteOnIdle deletes an entity that has no activity. Service Bus documents these as activity:
//
//	queue          sends (including forwarded messages), receives, settlements, peeks (including those of its
//	               dead-letter queue), updates, scheduled messages
//	topic          sends, peeks, updates, scheduled messages, any activity of its subscriptions
//	subscription   receives, settlements, peeks, updates to it or its rules; not messages from its topic
//
// An open consumer, or a client waiting for a session, counts as continuous receiving. So does
// auto-forwarding.

// idleAt returns when the queue's AutoDelete period elapses, or the zero time if no such period is running.
func (q *Queue) idleAt() time.Time {
	if q.config.AutoDelete == Forever || q.gone || q.attended() || q.hub.Off("servicebus.auto-delete") {
		return time.Time{}
	}
	return q.used.Add(q.config.AutoDelete)
}

// attended reports whether the queue has a consumer, has a client waiting for a session, or forwards
// messages.
func (q *Queue) attended() bool {
	return q.consumers > 0 || len(q.applicants) > 0 || q.config.ForwardTo != ""
}

// holdsScheduled reports whether the queue contains a scheduled message.
func (q *Queue) holdsScheduled() bool {
	for e := range q.shelf.from(0) {
		if e.state == Scheduled {
			return true
		}
	}
	return false
}

// lastUse returns the time of the queue's last activity, or the current time if it has a receiver.
func (q *Queue) lastUse() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.attended() {
		return q.hub.Now()
	}
	return q.used
}

// idle reports whether the queue has been idle for its AutoDelete period. It is only a first check: discardIdle also
// considers scheduled messages, and activity in dead-letter queues or subscriptions.
func (q *Queue) idle() bool {
	q.mu.Lock()
	defer q.endInner() // registers the queue's next deadline with the timer goroutine, and unlocks q.mu
	at := q.idleAt()
	return !at.IsZero() && !at.After(q.hub.Now())
}

// use resets the queue's idle time for AutoDelete. It is for activity that is not an operation on the queue itself,
// such as a rule change. The caller must have started an atomic journal operation with Namespace.enter.
func (q *Queue) use() {
	q.used = q.beginInner()
	q.endInner()
}

// wind registers a new queue's AutoDelete deadline with the background timer goroutine. endInner does the registering,
// and unlocks q.mu.
func (q *Queue) wind() {
	q.mu.Lock()
	q.endInner()
}

// reap deletes the queue, subscription or topic that q belongs to if it has been idle for its AutoDelete period. The
// background timer goroutine calls it without holding a lock.
func (n *Namespace) reap(q *Queue) {
	if !q.idle() {
		return
	}
	n.changes.Lock()
	defer n.changes.Unlock()
	e, err := n.Find(q.Path())
	if err != nil {
		return
	}
	var parts []*Queue
	switch e := e.(type) {
	case *Topic:
		for _, s := range e.list() {
			parts = append(parts, s.queue, s.queue.deadLetters, s.queue.transferred)
		}
	case *Queue:
		parts = []*Queue{e.deadLetters, e.transferred}
	}
	var used time.Time
	for _, p := range parts {
		if at := p.lastUse(); at.After(used) {
			used = at
		}
	}
	n.enter()
	defer n.leave()
	if q.discardIdle(used) {
		n.drop(e)
	}
}

// discardIdle discards the queue if it is still idle, and reports whether it did. A discarded queue rejects later
// sends. The parameter "used" is the time of the last activity in the entity's dead-letter queues or subscriptions.
func (q *Queue) discardIdle(used time.Time) bool {
	now := q.beginInner()
	defer q.endInner()
	if used.After(q.used) {
		q.used = used
	}
	if q.holdsScheduled() {
		q.used = now
	}
	at := q.idleAt()
	if at.IsZero() || at.After(now) {
		return false
	}
	q.discardLocked()
	return true
}
