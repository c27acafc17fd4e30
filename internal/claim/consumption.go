package claim

import (
	"time"

	"oneeffect/internal/journal"
)

// RepeatWindow is how long a repeated signal is recognised across the tasks that have the same type and key. Once one
// of them has consumed the signal, the others ignore a repeat that is sent within this time (C31). The window is
// shorter than a claim's retention. So a new task that reuses the business key of an expired claim can also reuse the
// idempotency keys of that claim's signals.
const RepeatWindow = 7 * 24 * time.Hour

// Consumption records which task was the first to consume a signal. Several tasks can match one signal, because the
// worker's flag -type-from can give the same type and key to tasks that have different claims.
//
// A sender cannot choose one of those tasks atomically, so overlapping or repeated requests may store one signal in two
// claims. A worker therefore creates this record before it consumes the signal, and only one create succeeds (C31).
type Consumption struct {
	ClaimID string    `json:"claim"`           // the task that consumes the signal
	Shared  bool      `json:"shared,omitzero"` // journal.Signal.Shared in that task's claim: several tasks may match the signal
	At      time.Time `json:"at"`              // when the record was created, by the clock of Cosmos DB
}

// Excludes reports whether the task with the given claim must skip its signal s, because another task consumes it.
// If the sender has addressed each of the two tasks individually, both consume the signal.
func (c Consumption) Excludes(claimID string, s journal.Signal) bool {
	return c.ClaimID != claimID && (c.Shared || s.Shared) && s.At.Before(c.At.Add(RepeatWindow))
}

// SignalledMessageID returns the id of the copy of a workflow's message that a worker without -type-from stores before
// it consumes a signal. If that flag is set later, a sender that repeats the signal derives the task's new type from
// the copy. The worker skips this copy if it has stored one for a wait, and that one outlasts RepeatWindow.
func SignalledMessageID(claimID string) string { return claimID + ":signalled" }
