// Package content decodes the bodies that other systems' producers send.
//
//	AMQP map or list ─▶ FromAMQP ─┐
//	gzip, DataContract ─▶ Unwrap ─┴▶ Text or JSON ─▶ Unquote, if the reader needs it
//
// Claim ids and fingerprints derive from the results, so a body that is accepted must
// always give the same result. Damaged text is never repaired: two keys could become equal.
package content
