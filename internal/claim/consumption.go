package claim

import (
	"time"

	"oneeffect/internal/journal"
)

// RepeatWindow is how long after one task has consumed a signal a repeat of it is kept from every other task with
// the same type and key (C31). It is shorter than a claim's retention, so that a task that reuses the key of an
// expired one may also reuse its signals' idempotency keys.
const RepeatWindow = 7 * 24 * time.Hour

// Consumption records the first task to consume a signal, among the tasks that -type-from gives one type and key.
//
// A sender cannot choose one of those tasks atomically, so overlapping or repeated requests may store one signal in
// two claims. A worker therefore creates this record before it consumes the signal, and only one create succeeds (C31).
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

// SignalledMessageID returns the id under which a workflow's message is stored if it consumes a signal, and no wait
// has stored the message for long enough. A sender derives the task's type from that message once -type-from is set.
func SignalledMessageID(claimID string) string { return claimID + ":signalled" }
