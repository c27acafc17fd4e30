// Package message defines the messages that the services exchange, and their shared
// types and errors.
//
//	orchestrator ──Task──▶ worker ──Completed or Failed──▶ orchestrator
//
// A message is a CloudEvents 1.0 event in structured JSON
// (application/cloudevents+json). A task is identified by its ExecutionID, never by
// transport metadata (message id, sequence number, lock token, delivery count).
//
//	M1  A message that cannot be parsed is rejected with ErrPoison and the cause. It is
//	    never retried.
//	M2  Unknown fields are preserved.
//	M3  JSON that two parsers could interpret differently is rejected: duplicate names,
//	    invalid UTF-8, trailing bytes, or numbers outside the float64 range. Every other
//	    number keeps all its digits.
//	M4  MessageIDs never collide across message kinds or executions, because an
//	    ExecutionID cannot contain "/".
package message
