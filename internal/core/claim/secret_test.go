package claim

import (
	"encoding/json/v2"
	"errors"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/journal"
)

// The first attempt stores the secret, a later one keeps it, no output shows it, and an erase removes it (claim/C60).
func TestSecret_LastsUntilTheErase(t *testing.T) {
	req := Request{Replay: Replay{Run: 1}, Now: time.Now, NotAfter: time.Now().Add(time.Hour), Secret: "FIRST"}
	policy := Policy{MaxStarts: 3}
	first, _, _ := Acquire(nil, 0, req, "a", policy)
	req.Secret = "SECOND"
	c, state, _ := Acquire(&first, time.Hour, req, "b", policy)
	stored, storeErr := json.Marshal(c.ForStorage())
	shown, showErr := json.Marshal(c)
	if state.Kind != Acquired || !strings.Contains(string(stored), `"secret":"FIRST"`) || strings.Contains(string(shown), "FIRST") {
		t.Errorf("the claim is %v, is stored as %s, and is shown as %s", state.Kind, stored, shown)
	}
	c.Status = StatusCancelled
	erased, _, eraseErr := Erase(c, 0, Erasure{})
	if err := errors.Join(storeErr, showErr, eraseErr); err != nil || erased.Secret != "" {
		t.Errorf("the erased claim has the secret %q, and the error is %v", erased.Secret, err)
	}
}

func TestAttempted_NeedsAnEarlierAttemptAtTheStepAndItsTime(t *testing.T) {
	attempts := []Attempt{{At: time.Unix(100, 0)}, {At: time.Unix(200, 0)}}
	for name, c := range map[string]struct {
		run       int
		pending   journal.Pending
		firstCall int64
		want      bool
	}{
		"in doubt":                   {1, journal.Pending{Unrecorded: 2}, 100, true},
		"replayed with an assertion": {2, journal.Pending{Unrecorded: 1}, 150, true},
		"first reached now":          {1, journal.Pending{Unrecorded: 1}, 150, false},
		"older than the claim":       {2, journal.Pending{Unrecorded: 2}, 99, false},
		"newer than this attempt":    {2, journal.Pending{Unrecorded: 2}, 201, false},
	} {
		claim := Claim{Run: c.run, Attempts: attempts, Journal: journal.Journal{Pending: c.pending}}
		if got := claim.Attempted(c.firstCall); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
