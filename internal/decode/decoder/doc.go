// Package decoder turns the messages of an existing queue, which other systems produce,
// into tasks for handlers and events for projections.
//
//	delivery ─▶ format: payload, types, key ─▶ route ─▶ worker or projector
//
// A claim's id depends on the consumer, the message's key and its type (the first, if the message lists several). It
// does not depend on the handler, the delivery or the rest of the envelope. A message without a key is dead-lettered. A
// message's age counts from its first enqueue. If the message is so old that its claim may have been lost or
// forgotten, it runs only on an operator's assertion.
//
// A message gets a worker.Refusal if its key has a null part, if its default type contains an id, or if its key or type
// depends on half of a surrogate pair. A refusal changes no key or id.
//
// A scheduled retry, a replay or a wake-up copies the producer's whole message, with these differences:
//
//   - The MessageId is new. The property oneeffect-original-id has the original id as text.
//     If that id was not a string, oneeffect-original-id-type has its AMQP type.
//   - The enqueue time is new. oneeffect-original-enqueued-at has the original time.
//   - The time to live is the queue's default. A retry has the original's expiry in
//     oneeffect-expires-at.
//   - The trace context is that of the send, if tracing is on.
//   - A wake-up and its retries have the property oneeffect-wake-up.
//
// Package former derives the ids that an earlier release or configuration gave a message.
package decoder
