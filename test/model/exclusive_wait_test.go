package model

import (
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

const (
	waiterGivesUp  = "a waiter fails before it has waited its limit for one holder, or a day in all"
	waiterOutstays = "a waiter continues after its limit"
)

// lateness is the truth about a waiter whose stored wait has ended.
type lateness uint8

const (
	behindOneHolder lateness = iota
	behindNewHolder          // the key has just changed hands
	behindForADay            // the same, but the wait began a day ago
	justReplayed             // its message expired a day ago, and the holder is the same
)

var backlogRetries = [...]string{
	behindNewHolder: "at the deadline, behind a new holder, a retry of",
	behindForADay:   "after a day, behind a new holder, a retry of",
	justReplayed:    "after a day, a replay of the expired message of",
}

// now returns the time of a delivery. Every stored wait lasts from at(0) to at(1).
func (d keyDelivery) now() time.Time {
	switch {
	case d.lateness >= behindForADay:
		return at(25)
	case d.overdue:
		return at(2)
	}
	return at(0)
}

// takenAt returns when the holder took the key. That is always so long ago that no waiter is parked.
func (p *keyProcess) takenAt() time.Time {
	if p.search.mutant.takenAgo > 0 {
		return p.now().Add(-p.search.mutant.takenAgo)
	}
	if p.lateness == behindNewHolder || p.lateness == behindForADay {
		return p.now().Add(-time.Minute)
	}
	return time.Time{}
}

func (d keyDelivery) replayRecord() *claim.Replayed {
	if d.lateness != justReplayed {
		return nil
	}
	return &claim.Replayed{Run: 1}
}

// checkWait checks a claim that a delivery writes against the time that its task has waited (exclusive/X6).
func (s *keyMove) checkWait(d keyDelivery, v *claimVersion) {
	ended := d.overdue && (d.lateness == behindOneHolder || d.lateness == behindForADay)
	gaveUp := v.Exclusion.Wait.Holder != "" && v.Status == claim.StatusFailed && v.Failure.Reason == message.DeadlinePassed
	s.require(ended || !gaveUp, waiterGivesUp)
	s.require(!ended || !v.Excluded(), waiterOutstays)
}
