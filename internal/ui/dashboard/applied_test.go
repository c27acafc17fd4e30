package dashboard

import (
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
)

func TestLeftBehind_NamesTheAppliedAndTheMissingSteps(t *testing.T) {
	for effect, wantMissing := range map[string]string{journal.EffectPartial: "steps “pack”, “ship”", journal.EffectUnknown: "step “ship”"} {
		var shown task
		shown.Status, shown.Effect, shown.FailedStep, shown.RemainingSteps = execution.Failed, effect, "pack", []string{"ship"}
		shown.Steps = journal.Steps{"charge": {}}
		got := shown.LeftBehind()
		done, missing, _ := strings.Cut(got, "Not done")
		if !strings.Contains(done, "“charge” applied") || !strings.Contains(missing, wantMissing) || strings.Contains(done, "“pack” may") != (effect == journal.EffectUnknown) {
			t.Errorf("%s: %s", effect, got)
		}
	}
}

func TestApplied_NamesACurrentCallOnlyWhileOneRuns(t *testing.T) {
	for waiting, current := range map[*wire.Cause]bool{nil: true, {Reason: claim.WaitPolling}: true, {Reason: claim.WaitRetrying}: false} {
		var shown task
		shown.Status, shown.Effect, shown.Waiting = execution.Running, journal.EffectUnknown, waiting
		if got := shown.Applied(); strings.Contains(got, "current call") != current {
			t.Errorf("waiting for %v: %s", waiting, got)
		}
	}
}
