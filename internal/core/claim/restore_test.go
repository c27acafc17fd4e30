package claim

import (
	"errors"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/journal"
)

// The time of a restore is up to a second early, so a Sleep that seems to end just after it may have ended (claim/C49).
func TestRestore_SparesOnlyASleepThatCannotHaveEnded(t *testing.T) {
	now := time.Date(2027, 2, 1, 2, 0, 0, 0, time.UTC)
	for left, fails := range map[time.Duration]bool{-time.Minute: true, 900 * time.Millisecond: true, time.Minute: false} {
		c := &Claim{Status: StatusInProgress, Released: true, Fence: 1, Fingerprint: "f", Waiting: &Waiting{Reason: WaitSleeping, Fence: 1}}
		c.Workflow = &journal.Workflow{Wait: &journal.Timer{Until: now.Add(left)}}
		if next, write := Restore(c, 0, now, "operator"); write != fails || next.Restored() != fails {
			t.Errorf("with %v left, the claim is written: %t, and becomes %+v", left, write, next.Failure)
		}
	}
}

// No resolve can end a restored task that was compensating, so none may be refused with a fix that is another resolve.
func TestRestore_OffersNoResolveAfterACompensation(t *testing.T) {
	c, _ := Restore(&Claim{Status: StatusInProgress, Run: 1, Fence: 1, Fingerprint: "f", Journal: journal.Journal{Workflow: &journal.Workflow{Undoing: "charge"}}}, 0, time.Time{}, "operator")
	for _, all := range []bool{false, true} {
		_, write, err := Resolve(c, ResolveRequest{Run: 1, All: all, Ref: "r"}, "operator", Policy{})
		if write || !errors.As(err, new(ResolveError)) || !strings.Contains(err.Error(), "cancel") {
			t.Errorf("a resolve of all steps (%t) writes: %t, and returns %v", all, write, err)
		}
	}
}
