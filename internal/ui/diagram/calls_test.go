package diagram_test

import (
	"regexp"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
)

func TestOf_DrawsCallsAndFoldsRepeats(t *testing.T) {
	var line tasks.Timeline
	for i, status := range []int{503, 503, 503, 503, 429} {
		line.Entries = append(line.Entries, wire.Moment{
			Source: wire.FromClaim, Fence: int64(i + 1), End: claim.EndReleased,
			Calls: []wire.Call{{Step: "charge", Status: status, Ms: int64(i), Effect: "not applied"}},
		})
	}
	line.Entries = append(line.Entries, wire.Moment{Source: wire.FromExecution, What: "discarded", By: "operator"})
	text := diagram.Text(diagram.Of(line), 0)
	for label, want := range map[string]int{"HTTP 503": 1, "3 times": 1, "HTTP 429": 1, "step charge": 2, "discarded by operator": 1, "transition": 0} {
		if got := strings.Count(text, label); got != want {
			t.Errorf("%q appears %d times, want %d:\n%s", label, got, want, text)
		}
	}
}

// An idempotency key is never shortened (diagram/G1).
func TestOf_ShowsALongKeyWhole(t *testing.T) {
	line, key := drawn(), strings.Repeat("k", 255)
	line.Type, line.Claim.Sent[0].Key = strings.Repeat("t", 200), key
	d := diagram.Of(line)
	for _, drawing := range []string{diagram.Text(d, 0), diagram.Text(d, 40), diagram.SVG(d)} {
		if !strings.Contains(strings.Join(strings.Fields(drawing), " "), "Idempotency-Key: "+key+" ") {
			t.Errorf("the key is cut:\n%s", drawing)
		}
	}
}

// A task of an existing queue has no orchestrator, so its diagram must not invent one (diagram/G1).
func TestOf_DrawsNoOrchestratorForAnExistingQueue(t *testing.T) {
	line := drawn()
	line.Standalone = true
	line.Entries = []wire.Moment{grant(1, "failed: OutcomeUnknown"), {Source: wire.FromClaim, Fence: 2, End: claim.EndResolved}}
	text := diagram.Text(diagram.Of(line), 40)
	if strings.Contains(text, "Orchestrator") || strings.Contains(text, "TaskFailed") || !regexp.MustCompile("Operator → Idempotency store: .*FAILED → COMPLETED").MatchString(text) {
		t.Error(text)
	}
}

func TestText_WrapsALongLabel(t *testing.T) {
	line := drawn()
	line.Standalone, line.Type = true, strings.Repeat("long ", 20)
	for _, columns := range []int{80, 100, 120} {
		_, text, _ := strings.Cut(diagram.Text(diagram.Of(line), columns), "\n")
		for row := range strings.Lines(text) {
			if len([]rune(row)) > columns+1 || strings.Contains(row, "taskExecutionId") {
				t.Errorf("in %d columns: %s", columns, row)
			}
		}
	}
}
