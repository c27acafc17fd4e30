package diagram_test

import (
	"strings"
	"testing"

	"oneeffect/internal/claim"
	"oneeffect/internal/diagram"
)

func TestCallsAreDrawnAndRepeatsFolded(t *testing.T) {
	var line diagram.Timeline
	for i, status := range []int{503, 503, 503, 503, 429} {
		line.Entries = append(line.Entries, diagram.Moment{
			Source: diagram.FromClaim, Fence: int64(i + 1), End: claim.EndReleased,
			Calls: []claim.CallRecord{{Step: "charge", Status: status, Ms: int64(i), Effect: "not applied"}},
		})
	}
	line.Entries = append(line.Entries, diagram.Moment{Source: diagram.FromExecution, What: "discarded", By: "operator"})
	text := diagram.Text(diagram.Of(line), 0)
	for label, want := range map[string]int{"HTTP 503": 1, "repeated 3 times": 1, "HTTP 429": 1, "step charge": 2, "discarded by operator": 1, "transition": 0} {
		if got := strings.Count(text, label); got != want {
			t.Errorf("%q appears %d times, want %d:\n%s", label, got, want, text)
		}
	}
}
