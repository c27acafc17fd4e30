package exclusive_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/journal"
)

const key = "the key's hash"

type change = func(*claim.Stored)

// holder returns a claim that has the key, and whose attempt may have made an idempotent call.
func holder(changes ...change) *claim.Stored {
	s := &claim.Stored{Claim: claim.Claim{
		ID: "a", Status: claim.StatusInProgress, LeaseSeconds: 60, Exclusion: claim.Exclusion{Key: key},
		Journal: journal.Journal{Plan: journal.Plan{Idempotent: true}, Pending: journal.Pending{Unrecorded: 1}},
	}}
	for _, f := range changes {
		f(s)
	}
	return s
}

func aged(age time.Duration) change { return func(s *claim.Stored) { s.Age = age } }

func failed(effect string) change {
	return func(s *claim.Stored) {
		s.Claim.Status, s.Claim.Failure = claim.StatusFailed, &journal.Failure{Outcome: effect}
	}
}

// cancelled cancels a claim that was last written the given time before.
func cancelled(idle time.Duration) change {
	return func(s *claim.Stored) {
		s.Claim.Status, s.Claim.Cancellation = claim.StatusCancelled, &claim.Cancellation{IdleSeconds: int(idle / time.Second)}
	}
}

func completed(s *claim.Stored)  { s.Claim.Status = claim.StatusCompleted }
func released(s *claim.Stored)   { s.Claim.Released, s.Claim.Pending.Unrecorded = true, 0 }
func polling(s *claim.Stored)    { s.Claim.Pending.Accepted = &journal.Operation{} }
func openChild(s *claim.Stored)  { s.Claim.Children.Open = 1 }
func longCall(s *claim.Stored)   { s.Claim.CallSeconds = 600 }
func anotherKey(s *claim.Stored) { s.Claim.Exclusion.Key = "another" }

func erased(s *claim.Stored) {
	s.Claim, _, _ = claim.Erase(s.Claim, s.Age, claim.Erasure{})
	s.Age = 0
}

// The holder's claim alone decides whether its key is free (exclusive/X3).
func TestFree_FollowsTheHoldersClaim(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, test := range []struct {
		name   string
		holder *claim.Stored
		want   bool
	}{
		{"missing", nil, true},
		{"completed", holder(completed), true},
		{"completed and erased", holder(completed, erased), true},
		{"repaired to another key", holder(anotherKey), true},
		{"running", holder(), false},
		{"lease expired", holder(aged(year)), false},
		{"waiting without an effect", holder(released, aged(year)), false},
		{"cancel requested", holder(aged(year), func(s *claim.Stored) { s.Claim.CancelRequested = true }), false},
		{"failed with no effect", holder(failed(journal.EffectNone)), true},
		{"failed and compensated", holder(failed(journal.EffectCompensated)), true},
		{"failed with a partial effect", holder(failed(journal.EffectPartial), aged(year)), false},
		{"failed with an unknown effect", holder(failed(journal.EffectUnknown), aged(year)), false},
		{"failed with an effect of a later release", holder(failed("other")), false},
		{"cancelled without a call", holder(released, cancelled(0)), true},
		{"cancelled just within the delay", holder(cancelled(0), aged(claim.DefaultReplayDelay-time.Second)), false},
		{"cancelled the delay ago", holder(cancelled(0), aged(claim.DefaultReplayDelay)), true},
	} {
		if got := exclusive.Free(key, test.holder); got != test.want {
			t.Errorf("%s: free is %t, want %t", test.name, got, test.want)
		}
	}
}

// A cancelled task keeps its key while a call, an operation or a child may still act (exclusive/X3).
func TestCancelDelay_CoversWhatMayStillAct(t *testing.T) {
	const delay, minute = claim.DefaultReplayDelay, time.Minute
	for _, test := range []struct {
		name   string
		holder *claim.Stored
		want   time.Duration
	}{
		{"no call", holder(released, cancelled(0)), 0},
		{"a partial effect", holder(failed(journal.EffectPartial), cancelled(0)), 0},
		{"a partial effect, erased", holder(failed(journal.EffectPartial), cancelled(0), erased), 0},
		{"a call", holder(cancelled(0)), delay},
		{"a call, without a record of the cancel", holder(func(s *claim.Stored) { s.Claim.Status = claim.StatusCancelled }), delay},
		{"a long call", holder(longCall, cancelled(0)), delay + 10*minute},
		{"a call counts from the write before the cancel", holder(failed(journal.EffectUnknown), cancelled(5*minute), aged(minute)), delay - 6*minute},
		{"an old call", holder(failed(journal.EffectUnknown), cancelled(time.Hour)), 0},
		{"an operation counts from the cancel", holder(released, polling, cancelled(time.Hour), aged(minute)), delay - minute},
		{"so does a child", holder(released, openChild, cancelled(time.Hour), aged(minute)), delay - minute},
		{"an erased operation", holder(released, polling, cancelled(time.Hour), erased), delay},
		{"an erased parent", holder(released, openChild, cancelled(time.Hour), erased), delay},
		{"an erased long call", holder(longCall, cancelled(0), erased), delay + 10*minute},
	} {
		if got := max(test.holder.Claim.CancelDelay(test.holder.Age), 0); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}

// The write of an erase changes nothing about a key that is free, and frees none early (exclusive/X10).
func TestErase_BlocksNoKeyAgain(t *testing.T) {
	const delay = claim.DefaultReplayDelay
	for name, test := range map[string]struct {
		holder *claim.Stored
		free   bool
	}{
		"a call, cancelled long ago":       {holder(cancelled(0), aged(delay)), true},
		"an old call, cancelled just now":  {holder(failed(journal.EffectUnknown), cancelled(delay)), true},
		"an operation, cancelled long ago": {holder(released, polling, cancelled(0), aged(delay)), true},
		"a parent, cancelled long ago":     {holder(released, openChild, cancelled(0), aged(delay)), true},
		"a call within the delay":          {holder(cancelled(0), aged(delay-time.Second)), false},
		"an operation, cancelled just now": {holder(released, polling, cancelled(delay)), false},
	} {
		erased(test.holder)
		if free, lingers := exclusive.Free(key, test.holder), exclusive.Lingers(test.holder); free != test.free || (lingers <= 0) != test.free {
			t.Errorf("%s: free is %t with a delay of %v, want %t", name, free, lingers, test.free)
		}
	}
}

// Stored claims have this hash: the first half of SHA-256.
func TestHash_NeverChanges(t *testing.T) {
	if got, want := exclusive.Hash("abc"), "ba7816bf8f01cfea414140de5dae2223"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
