// Package broker is the engine of the Service Bus emulator. It implements queues, topics, subscriptions, locks,
// delivery counts, dead-lettering, duplicate detection and scheduling, independently of AMQP.
//
//	            ┌────────────────── scheduled ◀── Enqueue with a future time
//	            │ when due                 ▲
//	            ▼                          └── CancelScheduled
//	Enqueue ─▶ available ─reserve─▶ reserved ─Begin─▶ locked ─▶ completed: gone
//	            ▲  │                   │                │
//	            │  │ time to live      │ Cancel         ├─ abandoned, lock expired: count+1, original position
//	            │  │                   │                ├─ deferred ─ReceiveDeferred─▶ locked
//	            │  ▼                   │                ├─ released: original position
//	            │ gone, or dead letter │                └─ dead-lettered, or count = max: dead-letter queue
//	            └──────────────────────┘
//
// Invariants:
//
//	B1   A message has at most one lock. Only settlement or expiry releases it; closing a consumer or connection
//	     does not.
//	B2   A settlement or renewal with a stale lock token is rejected and changes nothing.
//	B3   Abandoning, deferring and lock expiry increment the delivery count; releasing, completing and
//	     dead-lettering do not. The count starts at 0 and never changes in a dead-letter queue.
//	B4   A message that becomes available again keeps its position in sequence number order.
//	B5   A message is delivered at most MaxDelivery times, then dead-lettered with its delivery count.
//	B6   A batch is enqueued atomically.
//	B7   Within the duplicate detection window, only one message with a given MessageID becomes visible. A
//	     scheduled message is checked when it is scheduled and again when it is due. Its MessageID is recorded for
//	     duplicate detection only when it is due.
//	B8   A scheduled message is invisible to consumers until it is due. It then gets a new sequence number and
//	     enqueued time.
//	B9   An expired message is never delivered, unless it was locked before it expired. Dead letters never
//	     expire.
//	B10  A topic delivers a message to its subscriptions atomically.
//	B11  A session is locked by at most one consumer, which receives only that session's messages, in order.
//	     Sessions that have messages are assigned in order to waiting consumers, never to a consumer that has
//	     stopped waiting. A queue that requires sessions rejects a message without a SessionID. If such a message
//	     arrives from a topic or by forwarding, the queue dead-letters it instead.
//	B12  Closing a session's consumer unlocks the session without changing delivery counts. Expiry of a session
//	     lock increments the count of every message locked under it.
//	B13  A deferred message is received only by sequence number, with a new lock. Abandoning it or losing that
//	     lock increments its delivery count and leaves it deferred. It does not expire.
//	B14  A message is dead-lettered if a settlement makes its properties exceed the size limit.
//	B15  A forwarding queue sends each message to its destination once, in order, as a new message that records
//	     its original sequence number. After four hops, or if the destination rejects it, the message is
//	     dead-lettered in its current queue. A dead letter that cannot be forwarded stays where it is.
//	B16  A namespace restored from a journal reflects the last persisted operation: entities, rules, duplicate
//	     history, session state, and each message's state, delivery count, sequence number and lock. Deadlines
//	     that passed during the downtime take effect immediately. Sessions are unlocked, because their consumers
//	     are gone.
//	B17  An entity with AutoDelete is deleted, with its messages, after being idle for that long (idle.go
//	     defines activity). Later sends are rejected.
//
// # Locking
//
// Each queue has one mutex, which is held briefly and never while waiting. Nested locks are acquired in this order:
//
//	entity set → journal operation → topic input queue → subscriptions → dead-letter queue →
//	timekeeper → journal record → hub
//
// Caller code never runs under these locks. Forwarding does not nest queue locks, because forwarding chains can be
// cyclic. One goroutine, the timekeeper, forwards messages and processes deadlines. Every operation also processes
// its queue's overdue deadlines first, so results do not depend on when the timekeeper runs.
package broker
