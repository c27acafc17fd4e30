// Package projector applies messages and webhooks to the state of an entity, each once.
//
//	delivery ─▶ receipt and effect, one batch ─▶ settle
//	webhook  ─▶ signature ─▶ receipt and effect, one batch ─▶ respond
//
// This package applies the decisions of internal/core/receipt (R1 to R11).
//
//	P1  A message is completed only after its event's receipt is stored, by any process.
//	    This covers applied, duplicate and stale events.
//	P2  An event that cannot be applied is dead-lettered with its reason and changes
//	    nothing: an unreadable message, other content under a known key, a rejection
//	    by the effect, a write that Cosmos DB refuses for its content, or an item
//	    that is still missing after the wait of P3.
//	P3  An event with an unknown result is retried; a webhook gets a 503. An event that needs a
//	    missing item waits without using a delivery or a concurrency slot. It waits 10 seconds on
//	    its first delivery. On its n-th delivery, it waits as long as the backoffs of n failed
//	    deliveries take.
//	P4  A message id or webhook delivery id affects no decision. It is stored in the
//	    receipt for diagnosis, and for worker/W17.
//	P5  A webhook is accepted only if its body and timestamp are signed with one of its
//	    source's secrets, and the timestamp is within five minutes of now. Otherwise the
//	    response is 401, regardless of other errors, and Cosmos DB is not called. A body
//	    that is not read in full cannot be verified: the response is 413 if it is too
//	    large, or 503 at the concurrency limit.
//	P6  A webhook's response reports its outcome. Applied, duplicate and stale events get
//	    200, because the sender need not retry. A conflict gets 409, and a write
//	    that Cosmos DB refuses for its content gets 422.
package projector
