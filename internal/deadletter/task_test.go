package deadletter

import (
	"strings"
	"testing"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

func TestWhySafe_NamesTheCase(t *testing.T) {
	for want, f := range map[string]*execution.Failure{
		"fails again":     {Reason: message.InvalidPayload, Outcome: claim.EffectNone},
		"was not applied": {Reason: message.DownstreamRejected, Outcome: claim.EffectNone},
		"cannot repeat":   {Outcome: claim.EffectUnknown},
	} {
		if got := whySafe(f); !strings.Contains(got, want) {
			t.Errorf("whySafe(%+v) = %q, want %q", f, got, want)
		}
	}
}
