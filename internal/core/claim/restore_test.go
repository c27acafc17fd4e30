package claim

import (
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
