package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
)

const holdsSignal = "a signal stays in the outbox for several checks of the reconciler"

// In this feature, the orchestrators cannot write claims for minutes after a signal is sent. The signal stays in the
// outbox, so the reconciler finds a workflow that is still waiting for it.
func init() {
	register(feature{
		name: "stuck-signals", chance: 0.1, requires: []string{orchestrated, signalling}, causes: azureFails, stage: stageFaults, counts: []string{holdsSignal},
		generate: func(c *choice) {
			approvals := slices.DeleteFunc(slices.Clone(c.plan.Steps), func(s step) bool {
				return s.Kind != signals || !strings.HasPrefix(planned[signalsPlan](c.plan).Signals[s.N].Name, "approval-")
			})
			if len(approvals) == 0 {
				return
			}
			at, lasts := oneOf(c, approvals...).At, c.time(5*time.Minute, 8*time.Minute)
			for n := range c.plan.Orchestrators {
				c.add(step{At: max(at-second, 0), For: lasts, Kind: holdsSignal, Target: fmt.Sprint("orchestrator-", n+1), Rule: &control.Rule{
					Match: control.Match{Service: "cosmos", Entity: "claims", Operation: "replace"}, Do: "answer", Status: 503,
				}})
			}
		},
	})
}
