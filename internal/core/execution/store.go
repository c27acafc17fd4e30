package execution

import (
	"context"
	"time"

	"oneeffect/internal/core/wire"
)

// ETag identifies one version of an execution.
type ETag = wire.ETag

// Stored is an execution as it was read.
type Stored struct {
	Execution Execution
	ETag      ETag
	At        time.Time // the time of the response, by the clock of Cosmos DB; zero without a Date header

	Extended  bool      // the reconciler has stored an Extension, as it does when a workflow waits for a long time
	IdleUntil time.Time // the reconciler skips the execution until then; zero after a signal or a replay
	WrittenAt time.Time // the time of the last write, by the clock of Cosmos DB; set only with IdleUntil

	UnsentRun  int  // the run whose task message may not have been sent yet, or 0; see Mark
	MarkedETag ETag // the ETag before the Mark was cleared, which callers may still use; see Stored.Version
}

// Cursor is the position in a paged list. Pass "" for the first page. The cursor returned with the last page is
// "".
type Cursor string

// Store holds executions and their outbox entries. Every error wraps a sentinel error of package message. If no
// response arrived, that is message.ErrUnknown.
type Store interface {
	// Create writes an execution and its outbox entries in one transactional batch and
	// returns its ETag, or message.ErrExists.
	Create(ctx context.Context, e Execution, entries ...Entry) (ETag, error)
	// CreateMarked is like Create, but marks the execution as unsent (see Mark) instead of writing an outbox entry.
	CreateMarked(ctx context.Context, e Execution) (ETag, error)
	// ClearMark removes an execution's unsent mark and creates outbox entries, in one write. It returns
	// message.ErrConflict unless the execution is RUNNING and run m.Run is marked as unsent.
	ClearMark(ctx context.Context, m Mark, entries ...Entry) error
	// Marks lists the executions that are marked as unsent, and whose last write has an age from "least" to "most" by
	// the clock of Cosmos DB. It returns about a hundred at a time, in no order.
	Marks(ctx context.Context, least, most time.Duration, after Cursor) ([]Mark, Cursor, error)
	Load(ctx context.Context, id string) (Stored, error)
	// LoadState is like Load, for callers that need no payload. It returns large and repaired payloads as null.
	LoadState(ctx context.Context, id string) (Stored, error)
	// LoadLatest is Load, but confirms message.ErrNotFound at the primary replica. It
	// therefore finds what another process has just created.
	LoadLatest(ctx context.Context, id string) (Stored, error)
	// LoadPrimary is like Load, but its result is at least as new as the version on the primary replica.
	LoadPrimary(ctx context.Context, id string) (Stored, error)
	// Change applies a transition in one conditional patch, or returns message.ErrConflict.
	Change(ctx context.Context, id string, change Change, unchanged ETag) (ETag, error)
	// Join writes a child's result to its parent in one conditional patch. The parent must list that child at j.Index,
	// as RUNNING in j.Child.Run or an earlier run; otherwise the error is message.ErrConflict.
	// Join returns the updated parent, with large payloads as null. If the parent has more than GroupSize children and
	// one is still running, it may return a zero Stored instead.
	Join(ctx context.Context, id string, j Joined, n Note) (Stored, error)
	// Reopen applies a change and creates an outbox entry in one transactional batch, or
	// returns message.ErrConflict.
	Reopen(ctx context.Context, id string, change Change, entry Entry, unchanged ETag) (ETag, error)
	// Signal creates a signal's outbox entry, adds n to the history unless n is zero, and clears the execution's
	// IdleUntil, in one transactional batch. It returns message.ErrConflict unless the execution is RUNNING, and
	// message.ErrExists if the entry exists.
	Signal(ctx context.Context, entry Entry, n Note) (ETag, error)
	// Erase replaces a finished execution with the result of without, unless it is erased already, and removes the
	// replaced data from its other documents. It returns message.ErrConflict if the execution changes meanwhile.
	Erase(ctx context.Context, id string, without func(Execution) Execution) (Stored, error)
	// LoadEntry reads the outbox entry with the same ID, or returns message.ErrNotFound.
	LoadEntry(ctx context.Context, entry Entry) (Entry, error)
	// Extend updates the notAfter and IdleUntil of an execution whose workflow waits for a long time. It returns
	// message.ErrConflict if the execution has changed.
	Extend(ctx context.Context, id string, x Extension, unchanged ETag) error
	// EndIdleTime clears IdleUntil, so that the reconciler checks the execution again. The write is unconditional,
	// and changes the execution's ETag.
	EndIdleTime(ctx context.Context, id string) error
	// Reserve resets the age of an outbox entry, so that other relays skip it. It returns message.ErrConflict if
	// another relay has reserved the entry since it was listed.
	Reserve(ctx context.Context, entry Entry) error
	// DeleteEntry deletes an outbox entry. A missing entry is not an error.
	DeleteEntry(ctx context.Context, entry Entry) error
	// Unsent lists outbox entries older than age by the store's clock: about a hundred at
	// a time, in no order.
	Unsent(ctx context.Context, age time.Duration, after Cursor) ([]Entry, Cursor, error)
	// UnsentIn is like Unsent, but lists only the entries of one Lane, such as those that need the task queue.
	UnsentIn(ctx context.Context, lane Lane, age time.Duration, after Cursor) ([]Entry, Cursor, error)
	// MarkStopped records in a cancelled execution's outbox entry that the cancel has reached all of the execution's
	// claims. The write also resets the entry's age.
	MarkStopped(ctx context.Context, entry Entry) error
	// Unchanged lists the IDs of the executions that have the given status and were last written between "least" and
	// "most" ago, by the clock of Cosmos DB. It returns about a hundred at a time, in no order.
	Unchanged(ctx context.Context, in Status, least, most time.Duration, after Cursor) ([]string, Cursor, error)
	// Due lists the IDs of the RUNNING executions that the reconciler should check, about a hundred at a time. An
	// execution is due once its last write and its runAt are at least "age" old, and any IdleUntil has passed.
	Due(ctx context.Context, age time.Duration, only NewlyDue, after Cursor) ([]string, Cursor, error)
	// Redispatched reads how often the reconciler has resent an execution's task, and the age of that record. It
	// returns message.ErrNotFound if there is no record.
	Redispatched(ctx context.Context, id string) (Redispatched, error)
	// Redispatch stores how often the reconciler has resent a task. The ETag is empty for the first resend. It
	// returns message.ErrConflict or message.ErrExists if another process stored the new count first.
	Redispatch(ctx context.Context, r Redispatch, unchanged ETag) error
}

// NewlyDue limits Store.Due to the executions that recently became due for the reconciler's check. For example,
// {DueByWait, time.Minute} selects those whose wait ended in the last minute. The zero value selects all due
// executions.
type NewlyDue struct {
	By     DueBy
	Within time.Duration
}

// DueBy is a reason why an execution becomes due for the reconciler's check.
type DueBy int

// The values of DueBy. Each corresponds to a range query on one indexed path.
const (
	DueByAge   DueBy = iota + 1 // the execution has gone unchanged for long enough to check it
	DueByWait                   // the execution's wait (IdleUntil) is over
	DueByRunAt                  // the execution's scheduled start, runAt, is long enough ago to check it
)

// Redispatched is a stored count of how often a task was resent, with the document's ETag and age.
type Redispatched struct {
	Redispatch Redispatch
	ETag       ETag
	Age        time.Duration
}

// Summary is an execution in a list. Its size does not depend on the payload or history.
type Summary struct {
	wire.Summary

	IdleUntil   time.Time `json:"-"` // the execution's workflow is suspended until about this time
	Caller      string    `json:"-"`
	UnstartedIn string    `json:"-"` // the parent's id, set only for a child that has no execution yet
}

// Filter selects executions with any of the statuses and any of the types. An empty list
// matches all.
type Filter struct {
	Statuses []Status
	Types    []string
	Since    time.Time // a whole second; if set, only executions created then or later

	// ExceptTypes and DueBy apply only to Cosmos DB queries. Filtering in memory ignores them.
	ExceptTypes []string
	DueBy       time.Time // a whole second; if set, excludes executions scheduled or suspended until later
}
