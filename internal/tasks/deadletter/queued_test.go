package deadletter

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

func TestQueuedRun_DistinguishesAReturnedReplayFromALeftover(t *testing.T) {
	failed := claim.Claim{ID: "c", Status: claim.StatusFailed, Run: 1, Fence: 1}
	failed.Pending.CallStarted, failed.Failure = true, &journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}
	queued, _ := claim.QueueRun(&failed, time.Hour, claim.RunRequest{Run: 2})
	for run, returned := range map[int]bool{1: false, 2: true} {
		m := Message{Run: run}
		m.OriginalEnqueuedAt = time.Now()
		m.Judge(&claim.Stored{Claim: queued}, time.Now())
		if m.Returned() != returned || m.RunQueued() == returned || m.CarriesTask() != returned {
			t.Errorf("run %d: returned %t, queued %t, carries the task %t", run, m.Returned(), m.RunQueued(), m.CarriesTask())
		}
		if _, err := m.Replay(ReplayOptions{Asserted: !returned, ReplayDelay: 21 * time.Minute}); err != nil {
			t.Errorf("run %d: the replay cannot be repeated: %v", run, err)
		}
	}
}
