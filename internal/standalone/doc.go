// Package standalone runs handlers and projections on messages that other systems
// produce, without an orchestrator.
//
//	delivery ─▶ format: payload, types, key ─▶ route ─▶ worker or projector
//
// A claim's id depends on the consumer, the message's first type and its key. It
// does not depend on the handler, the delivery or the rest of the envelope. A message
// without a key is dead-lettered. A message's age counts from its first enqueue, and
// one that may have outlived its claim runs only on an operator's assertion.
package standalone
