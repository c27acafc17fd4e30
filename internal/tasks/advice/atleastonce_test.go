package advice

import (
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

func TestAdvise_ReplaysAnAtLeastOnceCallWithoutACheck(t *testing.T) {
	for atLeastOnce, want := range map[bool]Action{true: Replay, false: Check} {
		steps := ofTask(func(f *facts) {
			f.Claim.Status, f.Claim.Plan = claim.StatusFailed, journal.PlanOf([]handler.Step{{Idempotent: true, AtLeastOnce: atLeastOnce}})
			f.Claim.Failure = &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectUnknown}
			f.letters = []deadletter.Message{{ID: "1", Run: 1}}
			f.letters[0].Reason, f.letters[0].OriginalEnqueuedAt = message.DownstreamRejected, now
		}).Advise()
		if len(steps) == 0 || steps[0].Do != want {
			t.Errorf("at least once %t: got %+v, want %q first", atLeastOnce, steps, want)
		}
	}
}
