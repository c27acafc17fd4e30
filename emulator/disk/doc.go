// Package disk is a crash-safe, ordered key-value store with group commit. It persists the emulators' data.
//
//	Begin, Put…, End ──▶ pending ──cut──▶ one log group, fsync ──▶ callbacks, in order
//	 (in memory)                          (commit goroutine)       (callback goroutine)
//
// Invariants:
//
//	D1  A callback passed to Kept runs only after all previously finished operations are on disk. Callbacks run
//	    in registration order.
//	D2  Only complete operations are persisted, and never without all earlier operations.
//	D3  Load returns the latest value of each key and no deleted keys, however often the store is reopened.
//	D4  A directory that is open in another process, has a different version or schema, or is corrupt is
//	    rejected and left unmodified. The error gives the cause and the fix.
//	D5  After a write fails, no callback runs, the Failed channel is closed, and no caller blocks indefinitely.
//	D6  The write buffer is limited: Begin blocks until it has room.
//	D7  The log is at most a few times the size of the live data, plus a few segments.
//
// # Group commit
//
// Operations accumulate while the previous group is written. They run under a shared lock. The commit goroutine
// acquires the exclusive lock just long enough to swap the buffer, which makes operations atomic (disk/D2). Writes
// are never delayed to form larger groups.
//
// # Log format
//
// The store consists only of a log, split into segment files of about 64 MiB. Writes go to the last segment, and an
// in-memory index locates each key. Each group has a sequence number and checksums, and costs one fsync. Space
// after the last group is zero-filled in advance, because extending a file doubles the file system's work.
//
// When the log reaches twice the size of the live data, the oldest segment is compacted. Each new group rewrites
// some of its live values, and the segment is then deleted. Deletion records need not be rewritten, because the
// deleted value is never in a later segment.
//
// Recovery truncates an incomplete, unacknowledged final group. An incomplete group followed by a complete one
// indicates corruption, because a group is written only after its predecessor is on disk. Close appends an empty
// group so that corruption of the last data is also detected. External truncation at a group boundary cannot be
// detected.
package disk
