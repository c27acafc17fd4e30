// Package servicebus is the adapter through which the services use the Azure Service Bus SDK.
//
// A [Sender] sends messages. A [Receiver] takes each message through three stages:
//
//	receive.go  acquire free slots and request that many messages (session.go: one session a slot)
//	handle.go   call the handler, which returns a delivery.Settlement (lock.go renews the lock)
//	settle.go   complete, abandon or dead-letter the message (retry.go first schedules a retry)
//
// Package safesdk, below this one, abandons blocked calls into the SDK and replaces failed links (S13, S14).
//
// The invariants:
//
//	S1   A message is requested only when a handler slot is free. The slot stays reserved until the
//	     message has arrived, and the receiver keeps receiving until then, even if it is throttled
//	     or its Gate is closed. A message that arrives between two receive calls is released, which
//	     does not increase its delivery count; if the release fails, the message is abandoned. A
//	     message frees its slot while it waits. It also frees its slot once its work is recorded,
//	     but the number of such unsettled messages is limited to the number of slots.
//	S2   A lock is renewed from the time of receipt, by the monotonic clock. Losing it
//	     does not interrupt the handler: the redelivery finds the recorded outcome.
//	S3   Lock renewal stops before a message is settled. Settlement continues after the work is
//	     cancelled, and has a timeout. If its link closes, the settlement is repeated as if it had
//	     been throttled (S9). A failed settlement is counted and logged, and redelivery repairs it.
//	S4   A scheduled retry message is sent before the original is completed, so a crash
//	     in between leaves two messages, never none. It uses no delivery count, and is
//	     not created if the lock has expired. It carries the number of consecutive
//	     failures, for backoff. If it cannot be sent, the message is retried in place, until
//	     it can. It is never sent to a topic.
//	S5   Run returns once its context is cancelled and everything it started has stopped.
//	     Handlers are cancelled, with ErrStopping, only after the grace period. A message
//	     in transit at that moment is returned, not left locked.
//	S6   Run continues after any broker error: it backs off, logs the remedy and retries.
//	S7   The trace context travels as traceparent, tracestate and Diagnostic-Id.
//	     It is read from traceparent, else from Diagnostic-Id.
//	S8   A receiver logs one warning, with the remedy, when it cannot receive, and one
//	     line when it recovers. It recovers within a minute of the broker, without a
//	     restart. An unresponsive link is replaced within IdleTimeout, unless throttling
//	     delays its check; messages sent on it are redelivered when their locks expire.
//	S9   Throttling, reported by the broker or through Throttle, halves the concurrency. The
//	     concurrency recovers when the throttling stops. Outside a session, a throttled settlement
//	     keeps its slot and is repeated for one lock duration, or until shutdown. A settlement that
//	     times out although its lock can be renewed is repeated in the same way, but does not reduce
//	     the concurrency.
//	S10  Each delivery has a span that is a child of the sender's span and linked to it.
//	     Sends, settlements and scheduled retries have their own spans. With telemetry
//	     off, no telemetry data is created.
//	S11  On an entity that requires sessions, each slot handles one session, and receives a message
//	     only after settling the previous one. A session is released when it is empty, when it has
//	     used its share of time, or when the state of one of its messages is unknown. That message
//	     is then redelivered before later ones. A handler's wait does not release its session unless
//	     the slot is needed.
//	S12  A scheduled retry or a replay is the producer's whole message, except for its
//	     MessageId, its time to live and what the broker sets. The original id travels in
//	     a property. So does the expiry, until the message is dead-lettered or replayed.
//	S13  No call into the SDK blocks its caller for ever. A call that outlasts its context is
//	     abandoned, and its outcome is unknown. If the call stays blocked, its connection is
//	     replaced. The number of abandoned calls is limited.
//	S14  A link that fails is replaced, whatever the error. Throttling and the rejection of one
//	     message do not count as failures. A link that keeps failing is tried on a new connection,
//	     at most every ten seconds. If the link works there, the new connection replaces the old
//	     one. Calls in progress and other receivers are not interrupted. A peek or a removal of dead
//	     letters continues on the new link. A session whose lock cannot be renewed is accepted
//	     again. An idle receiver moves to the new connection within a minute, even if its own link
//	     stays open. It also moves within a minute if its namespace stops responding. It keeps its
//	     old link until a new link has attached.
//	S15  Without a retry queue, a message that waits in place is released when the receiver stops,
//	     or leaves the message to another receiver. A release does not increase the delivery count,
//	     unless Service Bus rejects it or the message's link has closed. So a waiting task is also
//	     released before its link is replaced for being idle, provided that the task is in its first
//	     three deliveries and is not about to expire.
//	S16  A message runs alone if its handler requests that, and from its fifth delivery. The receivers
//	     that share its Room then request no messages, let the running handlers finish, and release
//	     every other message, unless it is about to expire or its link has closed. The message stays
//	     locked while it waits, for at most 15 minutes, and the wait ends at shutdown.
//	S17  A worker derives the time of Service Bus from a message's lock and the clock of Cosmos DB. An
//	     error of its own clock shifts that time, and so a key window, by at most about two seconds.
package servicebus
