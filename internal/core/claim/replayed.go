package claim

import (
	"slices"
	"time"
)

// MaxReplays limits Claim.Replays to the newest records.
const MaxReplays = 10

// Replayed records who has replayed a task of an existing queue, and why. The replay's message carries it, and the
// worker stores it in a write that it makes anyway. It is for display, and restarts the wait of a task that has not failed.
type Replayed struct {
	Run    int       `json:"run"`             // the run that the replay started or continued
	At     time.Time `json:"at,omitzero"`     // when a worker stored the record
	By     string    `json:"by,omitzero"`     // the operator
	Reason string    `json:"reason,omitzero"` // the operator's reason for the replay
}

// LacksReplay reports whether the claim records neither r nor the replay of a later run. It is false if r is nil.
func (c *Claim) LacksReplay(r *Replayed) bool {
	return r != nil && !slices.ContainsFunc(c.Replays, func(stored Replayed) bool {
		return stored.Run > r.Run || stored.Run == r.Run && stored.By == r.By && stored.Reason == r.Reason
	})
}

// noteReplay records the replay that sent a message, unless r is nil. The message's retries and copies carry the same
// record, and add nothing.
func (c *Claim) noteReplay(r *Replayed, now time.Time) {
	if !c.LacksReplay(r) {
		return
	}
	kept := c.Replays[max(len(c.Replays)-MaxReplays+1, 0):]
	c.Replays = append(slices.Clip(kept), Replayed{Run: r.Run, At: now, By: r.By, Reason: r.Reason})
}
