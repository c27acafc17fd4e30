// Package receipt decides whether an event has been applied: a receipt for each
// event, written together with what the event does, and a version rule for those
// that come out of order.
//
//	           ┌─ receipt "applied" and the new item, one batch ─▶ RECEIPT_COMMITTED_EFFECT_APPLIED
//	event ─────┼─ receipt "stale" alone ─────────────────────────▶ STALE_EVENT_REJECTED
//	           └─ nothing: a receipt of this key stands already ─▶ DUPLICATE_SUPPRESSED, RECEIPT_CONFLICT
//
// One entity has one item, and its receipts beside it, in a store that writes two
// documents of one partition together or neither. The decisions are pure (Decide,
// Recognise); Book carries them out.
//
//	R1  An event has one receipt, under its key. A receipt says "applied" or "stale"
//	    and never changes.
//	R2  An item is written only in one batch with a receipt that says "applied": both
//	    stand, or neither. Nothing in this package can write one without the other.
//	R3  The version of an item rises strictly. An event with another key and a
//	    version that is not greater than the item's is stale: it gets its receipt and
//	    changes nothing. An equal version is not greater.
//	R4  An event is known by its key alone. However often it comes, and under
//	    whatever transport id, it is applied once.
//	R5  The same key with other content is a conflict, on every path that sees a
//	    receipt. Nothing is written.
//	R6  After an answer that was lost, the receipt is read back, and only the nonce
//	    in it proves who wrote it. While nothing can be read, nothing is said.
//	R7  A lagging replica delays and does not mislead: what it hides is found by the
//	    write that it provokes, and "stale" stays true because versions only rise.
//	R8  An event's effect decides whether it may create an item. The receipt records
//	    skipped versions as a gap.
//	R9  One recording makes a bounded number of rounds. In one process, the events of
//	    one entity take turns, the lowest version first, so that only processes race
//	    for it.
//	R10 An event without a version is never stale, and its receipt never expires.
//	R11 An effect's rejection is final only if it was decided from the current item and
//	    the event has no receipt. It writes nothing.
//
// What this does not give:
//
//   - Order. A versioned event that arrives late is not applied. If it is a difference,
//     the state stays wrong by it until an event replaces the state.
//   - Unlimited history. The receipts of versioned events expire. A later duplicate
//     changes nothing, but is reported as STALE_EVENT_REJECTED.
//   - More than this one effect. What other systems do with what they read here is
//     theirs to make idempotent.
package receipt
