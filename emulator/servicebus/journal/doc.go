// Package journal persists a Service Bus emulator namespace so that acknowledged operations survive a crash. It
// serialises broker state to package disk and inherits its guarantees: responses wait for persistence (disk/D1),
// operations are atomic (disk/D2), incompatible or corrupt data is rejected (disk/D4), a full disk stops all
// responses (disk/D5), and operations wait for buffer space (disk/D6).
//
// It adds one invariant:
//
//	J3  Load restores every field of every message, entity, rule, duplicate history and session exactly as
//	    written.
//
// A message's immutable and mutable fields use separate keys, so locking a message does not rewrite its body.
package journal
