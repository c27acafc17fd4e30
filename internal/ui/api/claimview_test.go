package api_test

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
)

// Otherwise the page of a repaired task would credit its result to the replay that failed.
func TestViewOfClaim_ListsReplaysAndRepairsInOrder(t *testing.T) {
	c := &claim.Claim{
		Status: claim.StatusInProgress, Replays: []claim.Replayed{{Run: 2, By: "first"}, {Run: 4, By: "third"}}, Repairs: []claim.Repair{{Run: 3, By: "second"}},
	}
	var authors []string
	for _, note := range tasks.OfClaim(claim.Stored{Claim: *c}, time.Now()).History {
		authors = append(authors, note.By)
	}
	if got := strings.Join(authors, " "); got != "first second third" {
		t.Errorf("got the authors %q", got)
	}
}
