package worker

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// The definition of a finished step changes. If the workflow comes from a declared list of steps ("pinned" here), the
// task must wait for a worker with the previous handler (claim/C11). Any other workflow continues.
func TestWorkflow_PinnedStepMustNotChange(t *testing.T) {
	for _, pinned := range []bool{false, true} {
		withEnv(t, func(t *testing.T, b *env) {
			b.steps("charge", "mail")
			b.script(succeeded, throttled, succeeded)
			h := b.handler
			h.Steps[0].Digest, h.Steps[0].Listed = "v1", pinned
			h.Workflow = func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
				for _, step := range h.Steps {
					ask(handler.Request{Kind: handler.AskStep, Step: step})
				}
				return handler.Outcome{Kind: handler.Applied}, nil
			}
			time.Sleep(b.deliver(t.Context(), 1).Delay)
			if h.Steps[0].Digest = "v2"; pinned {
				b.deliver(t.Context(), 1)
				b.wantWaiting(claim.WaitHandlerChanged)
				h.Steps[0].Digest = "v1"
			}
			b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 3)
		})
	}
}
