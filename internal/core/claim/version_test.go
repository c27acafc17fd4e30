package claim

import (
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// A task keeps its handler, and a new task or round gets the current one (claim/C55).
func TestCandidates_PrefersTheTasksOwnHandler(t *testing.T) {
	call := func(version string) Handler {
		return Handler{Version: version, Listed: true, Plan: journal.PlanOf([]handler.Step{{Idempotent: true, Digest: version}})}
	}
	flow := func(version string) Handler { return Handler{Version: version, Plan: journal.NoStep()} }
	called := func(version, digest string, unrecorded int) journal.Journal {
		return journal.Journal{HandlerVersion: version, Plan: call(digest).Plan, Pending: journal.Pending{Unrecorded: unrecorded}}
	}
	ran := func(version string, entries ...journal.Entry) journal.Journal {
		return journal.Journal{HandlerVersion: version, Plan: journal.NoStep(), Workflow: &journal.Workflow{Entries: entries}}
	}
	for name, c := range map[string]struct {
		kind    func(string) Handler
		journal journal.Journal
		want    string // of the current version 2, and the previous version 1
	}{
		"queued":                     {call, journal.Journal{}, "2 1"},
		"started without an effect":  {call, called("1", "1", 0), "1 2"},
		"in doubt":                   {call, called("1", "1", 1), "1"},
		"no version":                 {call, called("", "1", 0), "1 2"},
		"no version, current's call": {call, called("", "2", 1), "2"},
		"outdated version":           {call, called("2", "1", 1), "1"},
		"no handler fits":            {call, called("0", "0", 1), ""},
		"workflow":                   {flow, ran("1", journal.Entry{Name: "a"}), "1"},
		"workflow of the current":    {flow, ran("2", journal.Entry{Name: "a"}), "2"},
		"workflow of a removed one":  {flow, ran("0", journal.Entry{Name: "a"}), "2"},
		"workflow without a version": {flow, ran("", journal.Entry{Name: "a"}), "1 2"},
		"new round":                  {flow, ran("1"), "2 1"},
	} {
		var versions []string
		for _, h := range (&Claim{Journal: c.journal}).Candidates(c.kind("2"), []Handler{c.kind("1")}) {
			versions = append(versions, h.Version)
		}
		if got := strings.Join(versions, " "); got != c.want {
			t.Errorf("%s: got the versions %q, want %q", name, got, c.want)
		}
	}
}

// A task whose call has moved has the current version, and still waits for a previous handler (worker/W30).
func TestNeedsPrevious_CountsATaskThatWaitsForOne(t *testing.T) {
	for reason, want := range map[string]bool{WaitRetrying: false, WaitHandlerChanged: true} {
		c := &Claim{Status: StatusInProgress, Released: true, Fence: 1, Waiting: &Waiting{Reason: reason, Fence: 1}}
		if c.HandlerVersion = "2"; c.NeedsPrevious("2") != want {
			t.Errorf("a task that waits as %s needs a previous handler: %t", reason, !want)
		}
	}
}
