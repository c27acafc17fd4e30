package worker

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

var (
	unavailable = handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Status: 503, Description: "503"}}
	lookupError = handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, Report: handler.Report{Status: 500, Description: "500"}}
)

func TestLookup_FailureKeepsTheCallsStatus(t *testing.T) {
	for steps, reason := range map[string]string{"-a": message.OutcomeUnknown, "a": message.KeyWindowPassed} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy(steps)
			call := unavailable
			call.Retry = handler.Counted
			b.handler.Steps[0].Lookup, b.replies = b.query, outcomes{lookupError}
			b.script(call)
			b.deliver(t.Context(), 1)
			time.Sleep(48 * time.Hour)
			f := b.wantEnd(taskOfRun(1), reason, journal.EffectUnknown, 1).Failure
			if f == nil || !strings.Contains(f.Description, "503") || !strings.Contains(f.Description, "500") {
				t.Errorf("%s: got the failure %+v, want both statuses", steps, f)
			}
		})
	}
}

// A replay that depends on a lookup makes one call, and only after that lookup has found nothing (claim/C39).
func TestIfNotFound_CallsOnlyAfterALookupFindsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		lookups        outcomes // nil if the lookup is gone
		call           handler.Outcome
		reason, effect string
		calls          int
	}{
		"found":                  {outcomes{succeeded}, succeeded, "", journal.EffectApplied, 1},
		"not found":              {outcomes{lookupError, rejected}, succeeded, "", journal.EffectApplied, 2},
		"not found and rejected": {outcomes{rejected}, rejected, message.DownstreamRejected, journal.EffectNone, 2},
		"lookup fails":           {outcomes{lookupError}, succeeded, message.OutcomeUnknown, journal.EffectUnknown, 1},
		"lookup is gone":         {nil, succeeded, message.OutcomeUnknown, journal.EffectUnknown, 1},
		"unknown again":          {outcomes{rejected}, unavailable, message.OutcomeUnknown, journal.EffectUnknown, 2},
		"crash in the call":      {outcomes{rejected}, crashed, message.OutcomeUnknown, journal.EffectUnknown, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.deploy("-a")
				b.handler.Steps[0].Lookup, b.replies = b.query, outcomes{lookupError}
				b.script(unavailable, c.call, succeeded)
				b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, 1)

				if b.replies = c.lookups; c.lookups == nil {
					b.handler.Steps[0].Lookup = nil
				}
				replay := taskOfRun(2)
				replay.IfNotFound = true
				b.wantEnd(replay, c.reason, c.effect, c.calls)
				b.wantEnd(replay, c.reason, c.effect, c.calls) // a duplicate of the replay
			})
		})
	}
}
