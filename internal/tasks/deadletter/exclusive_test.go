package deadletter

import (
	"errors"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Only the dead letter of a task that keeps its exclusive key must stay (deadletter/O12).
func TestCheckDiscard_RefusesTheHolderOfAKey(t *testing.T) {
	holder, waiter := claim.Exclusion{Key: "k"}, claim.Exclusion{Key: "k", Wait: journal.ExclusionWait{Holder: "other"}}
	for name, test := range map[string]struct {
		exclusion claim.Exclusion
		effect    string
		refused   bool
	}{
		"partial":     {holder, journal.EffectPartial, true},
		"unknown":     {holder, journal.EffectUnknown, true},
		"none":        {holder, journal.EffectNone, false},
		"compensated": {holder, journal.EffectCompensated, false},
		"waiter":      {waiter, journal.EffectPartial, false},
		"no key":      {claim.Exclusion{}, journal.EffectPartial, false},
	} {
		m, c := Message{Run: 1}, claim.Claim{Run: 1, Status: claim.StatusFailed, Exclusion: test.exclusion}
		m.OriginalEnqueuedAt, c.Failure = time.Now(), &journal.Failure{Reason: message.DownstreamRejected, Outcome: test.effect}
		m.Judge(&claim.Stored{Claim: c}, time.Now())
		if err := m.CheckDiscard(Scope{Named: true}); errors.Is(err, ErrKeepsKey) != test.refused {
			t.Errorf("%s: got %v, want a refusal: %t", name, err, test.refused)
		}
	}
}

// A holder's dead letter stays even if its claim suggests that another message exists (deadletter/O12).
func TestCheckDiscard_RefusesWhateverTheReason(t *testing.T) {
	now, key := time.Now(), claim.Exclusion{Key: "k"}
	for state, c := range map[string]claim.Claim{
		"not due":               {Run: 1, Status: claim.StatusInProgress, Exclusion: key, Released: true, NotBefore: now.Add(time.Hour)},
		"leased":                {Run: 1, Status: claim.StatusInProgress, Exclusion: key, LeaseSeconds: 60},
		"failed in a later run": {Run: 2, Status: claim.StatusFailed, Exclusion: key, Journal: journal.Journal{Failure: &journal.Failure{Outcome: journal.EffectPartial}}},
	} {
		for reason, refused := range map[string]bool{
			message.UnknownTaskType: true, message.InvalidMessage: true, message.MessageExpired: true, brokerExpired: true, "MaxDeliveryCountExceeded": true,
			message.IdempotencyKeyReused: false, // another message
		} {
			m := Message{Run: 1}
			m.OriginalEnqueuedAt, m.Reason = now, reason
			m.Judge(&claim.Stored{Claim: c}, now)
			if err := m.CheckDiscard(Scope{Named: true}); errors.Is(err, ErrKeepsKey) != refused {
				t.Errorf("%s, %s: got %v, want a refusal: %t", state, reason, err, refused)
			}
		}
	}
}

// Only an ordered task that has freed its key needs OutOfOrder (deadletter/O16).
func TestCheckReplay_RefusesAnOrderedTaskThatHasLostItsPlace(t *testing.T) {
	for name, test := range map[string]struct {
		effect           string
		ordered, refused bool
	}{
		"freed":     {journal.EffectNone, true, true},
		"half done": {journal.EffectPartial, true, false},
		"unordered": {journal.EffectNone, false, false},
	} {
		m, c := Message{Run: 1, Ordered: test.ordered}, claim.Claim{Run: 1, Status: claim.StatusFailed, Exclusion: claim.Exclusion{Key: "k"}}
		m.OriginalEnqueuedAt, c.Failure = time.Now(), &journal.Failure{Reason: message.DownstreamRejected, Outcome: test.effect}
		m.Judge(&claim.Stored{Claim: c}, time.Now())
		if err := m.CheckReplay(ReplayOptions{}); errors.Is(err, ErrOutOfOrder) != test.refused {
			t.Errorf("%s: got %v, want a refusal: %t", name, err, test.refused)
		}
		if err := m.CheckReplay(ReplayOptions{OutOfOrder: true}); err != nil {
			t.Errorf("%s, out of order: %v", name, err)
		}
	}
}
