package broker

import "maps"

// Application properties of a dead letter.
const (
	ReasonProperty      = "DeadLetterReason"
	DescriptionProperty = "DeadLetterErrorDescription"
)

// expire discards or dead-letters a message whose time to live has elapsed.
func (q *Queue) expire(e *entry) {
	if q.config.DeadLetterExpired && q.deadLetters != nil && !q.hub.Off("servicebus.dead-letter-expired") {
		q.deadLetter(e, "TTLExpiredException", "The message expired and was dead lettered.")
		return
	}
	q.forget(e)
}

// deadLetter dead-letters a message on the broker's initiative. It stores the reason and description in the
// message's application properties.
func (q *Queue) deadLetter(e *entry, reason, description string) {
	changes := maps.Clone(e.changes)
	if changes == nil {
		changes = make(map[string]any, 2)
	}
	if !q.hub.Off("servicebus.dead-letter-reason") {
		changes[ReasonProperty], changes[DescriptionProperty] = reason, description
	}
	e.changes = changes
	q.move(e, reason, "", int(e.failures))
}

// move transfers a message to the dead-letter queue. The message keeps its delivery count, enqueued time
// and sequence number, and still counts towards the quota. delivery is the number of its last delivery, for
// the event log.
func (q *Queue) move(e *entry, reason, client string, delivery int) {
	event := q.event("dead-lettered", client, e)
	event.Reason, event.Delivery = reason, delivery
	q.hub.Record(event)
	moved := &entry{
		message:  e.message,
		seq:      e.seq,
		enqueued: e.enqueued,
		ttl:      e.ttl,
		failures: e.failures,
		changes:  e.changes,
		source:   q.config.Name,
		hops:     e.hops,
		number:   e.number,
		deadline: deadline{index: -1},
	}
	if q.hub.Off("servicebus.dead-letter-count") {
		moved.failures = 0
	}
	q.remove(e)
	dead := q.deadLetters
	dead.beginInner()
	defer dead.endInner()
	for !dead.shelf.insert(moved) {
		// The sequence number is in use, so assign a new one. This happens with a data directory from an older
		// version, which numbered dead letters separately.
		q.sequence++
		moved.seq = q.sequence
	}
	if q.hub.Off("servicebus.dead-letter-unexpired") {
		dead.setDeadline(moved, moved.expires())
	}
	if dead.config.ForwardTo != "" && moved.hops < maxHops && !q.hub.Off("servicebus.dead-letter-forward") {
		dead.send(moved)
	}
	dead.note(Added, moved)
	dead.serve()
}
