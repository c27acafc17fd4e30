package deadletter

import (
	"strings"
	"testing"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

func TestWhySafe_NamesTheCase(t *testing.T) {
	for want, f := range map[string]*execution.Failure{
		"fails again":   {Reason: message.InvalidPayload, Outcome: journal.EffectNone},
		"not applied":   {Reason: message.DownstreamRejected, Outcome: journal.EffectNone},
		"cannot repeat": {Outcome: journal.EffectUnknown},
	} {
		if got := whySafe(f); !strings.Contains(got, want) {
			t.Errorf("whySafe(%+v) = %q, want %q", f, got, want)
		}
	}
}
