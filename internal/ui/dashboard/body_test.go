package dashboard

import (
	"strings"
	"testing"
)

func TestPretty_LimitsADeeplyNestedValue(t *testing.T) {
	for _, depth := range []int{30, 5000, 50_000} {
		nested := strings.Repeat("[", depth) + strings.Repeat("]", depth)
		text, truncated := pretty([]byte(nested))
		if whole := strings.Join(strings.Fields(text), "") == nested; len(text) > maxShownText || whole == truncated {
			t.Errorf("depth %d: %d bytes, truncated: %t, complete: %t", depth, len(text), truncated, whole)
		}
	}
}
