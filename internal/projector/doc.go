// Package projector applies messages and webhooks to the state of an entity, each once.
//
//	delivery ─▶ receipt and effect, one batch ─▶ settle
//	webhook  ─▶ signature ─▶ receipt and effect, one batch ─▶ answer
//
// What becomes of an event is decided in internal/receipt (R1 to R11); this package
// carries it out.
//
//	P1  A message is completed only after the receipt of its event stands, whoever
//	    wrote it: applied, a duplicate or stale.
//	P2  An event that cannot be applied is dead-lettered with its reason and changes
//	    nothing: an unreadable message, other content under a known key, a rejection
//	    by the effect, or an item that is still missing after the wait of P3.
//	P3  An event with an unknown result is retried; a webhook gets a 503. An event that
//	    needs a missing item waits without using a delivery or a concurrency slot: 10
//	    seconds on the first delivery, and as long as n failed deliveries on the n-th.
//	P4  A transport's id decides nothing, be it a message's or a delivery's of a
//	    webhook. It is written into the receipt for people.
//	P5  A webhook is heard only if one of its source's secrets signed its body and its
//	    time, and that time is within five minutes of now. Otherwise it is answered
//	    401, whatever else is wrong with it, and the store hears nothing. (What is
//	    not read to its end cannot be looked at: it is answered 413 if it is too
//	    long, 503 if as many as can be are being heard.)
//	P6  A webhook's answer says what became of it: applied, duplicate and stale are
//	    200, since the sender has nothing more to do; a conflict is 409.
package projector
