package api

import (
	"strings"
	"testing"

	"oneeffect/internal/typestate"
)

func TestAdviceIfHeld_NamesOnlyAHoldOfTheSourceAndType(t *testing.T) {
	states := typestate.States{Reports: []typestate.Report{
		{Source: "shop", Type: "ship", State: typestate.Open},
		{Source: "shop", Type: "mail", State: typestate.Throttled},
		{Source: "other", Type: "pay", State: typestate.Open},
	}}
	for taskType, want := range map[string]string{"ship": "open circuit breaker", "mail": "Retry-After", "pay": ""} {
		if got := AdviceIfHeld(states, "shop", taskType); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", taskType, got, want)
		}
	}
}
