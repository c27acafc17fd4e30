package worker

import (
	"slices"
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The places of a call in doubt bind its retries and replays, until a replay states that the downstream is the same
// (worker/W30).
func TestPlaces_BindACallUntilAReplayAtTheSameDownstream(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("charge")
		inDoubt := timedOut
		inDoubt.Places, inDoubt.Sent.Downstream = []string{"old"}, "old.example"
		rejected := rejected
		rejected.Sent = inDoubt.Sent
		b.script(inDoubt, rejected, handler.Moved("new.example"), handler.Outcome{Kind: handler.Applied})
		b.wantEnd(taskOfRun(1), message.DownstreamRejected, journal.EffectUnknown, 2)
		if c := b.wantEnd(taskOfRun(2), message.HandlerChanged, journal.EffectUnknown, 3); !c.FailedAsMoved() {
			t.Errorf("the failure is %+v, want that of a moved call", c.Failure)
		} else if why := c.Failure.Description; !strings.Contains(why, "old.example") || !strings.Contains(why, "new.example") {
			t.Errorf("the failure %q does not name both addresses", why)
		}
		renamed := taskOfRun(3)
		renamed.SameDownstream = true
		b.wantEnd(renamed, "", journal.EffectApplied, 4)

		first := b.calls[0]
		for i, want := range [][]string{nil, {"old"}, {"old"}, nil} {
			if c := b.calls[i]; !slices.Equal(c.Places, want) || c.Key != first.Key || !c.FirstCallAt.Equal(first.FirstCallAt) {
				t.Errorf("call %d is %+v; want the places %q, and the key and window of %+v", i+1, c, want, first)
			}
		}
	})
}
