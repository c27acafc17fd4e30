// Package outgoing stores Service Bus messages as entries in a Cosmos DB container, and sends them.
//
//	message.go       a message ─▶ its stored form
//	entry.go         a stored message ─▶ the document for the caller's transactional batch
//	dispatcher.go    after the commit: send ─▶ delete the entries
//	source.go        entry left behind ─▶ reserve ─▶ send ─▶ delete, as a source for package relay
//	tombstone.go     sent entry that guards its batch ─▶ tombstone ─▶ deleted after an hour
//	stream.go        entries that are sent one after another
//	counter.go       the item that counts a partition's ordered commits
//	turn.go          an ordered commit: read the counter ─▶ commit ─▶ send earlier entries ─▶ send its own
//	stream_relay.go  stream left behind ─▶ reserve its first entry ─▶ send in order ─▶ delete
//	senders.go       one link per entity, and a pause for an entity that fails
//	trace.go         the span of a send
//
// A stream is a sequence of entries that must be sent in order. They have the same entity and SessionID,
// and come from one batch, or from all ordered commits to one partition. A stream needs no lock: if two
// processes send it at once, they cause only duplicates.
//
//	Q1  An entry is sent only after Service Bus has acknowledged the earlier entries of its
//	    stream. A failed or rejected entry stops no other stream.
//	Q2  An ordered commit has a higher number than every commit to its partition that was
//	    applied before it started. No clock is involved.
//	Q3  The entries of earlier commits are read with a session token from the primary
//	    replica, so that none is missed. That read is skipped only if all earlier commits are
//	    known to be sent.
//	Q5  A batch that is repeated after a lost response recognises that it was applied, even
//	    if a later commit has sent its entries meanwhile.
package outgoing
