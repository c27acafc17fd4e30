package cli

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/test/support/prose"
)

func TestShowClaim_ReportsTheEffectAndOnlyAPendingCall(t *testing.T) {
	for _, c := range []struct {
		claim   claim.Claim
		effect  string
		pending bool
	}{
		{claim.Claim{Status: claim.StatusCompleted, Journal: journal.Journal{Plan: journal.Plan{Idempotent: true}}}, "applied", false},
		{claim.Claim{Status: claim.StatusCompleted, Journal: journal.Journal{Pending: journal.Pending{CallStarted: true}}}, "applied", false},
		{claim.Claim{Status: claim.StatusInProgress, Fence: 1, Journal: journal.Journal{Plan: journal.Plan{Idempotent: true}, Pending: journal.Pending{Unrecorded: 1}}}, "unknown", false},
		{claim.Claim{Status: claim.StatusInProgress, Fence: 1}, "none", false},
		{claim.Claim{Status: claim.StatusInProgress, Fence: 1, Journal: journal.Journal{Pending: journal.Pending{Unrecorded: 1, CallStarted: true}}}, "unknown", true},
	} {
		var out strings.Builder
		if err := (&app{App: command.App{Stdout: &out}}).showClaim(tasks.OfClaim(claim.Stored{Claim: c.claim}, time.Now()), nil); err != nil {
			t.Fatal(err)
		}
		text := out.String()
		if !prose.Names(text, "effect & "+c.effect) || prose.Names(text, "call & started") != c.pending {
			t.Errorf("want effect %s and pending call %v in: %s", c.effect, c.pending, text)
		}
	}
}

func TestShowClaim_LeadsWithTheFailureAndTheAdvice(t *testing.T) {
	var terminal strings.Builder
	c := claim.Claim{Status: claim.StatusFailed, Fence: 1, Owner: "w1", Origin: &claim.Origin{Key: "1042"}}
	c.Failure = &journal.Failure{Reason: "DownstreamRejected"}
	a := &app{App: command.App{Stdout: &terminal, Stderr: &terminal}}
	if err := a.showClaim(tasks.OfClaim(claim.Stored{Claim: c}, time.Now()), []string{"replay it"}); err != nil {
		t.Fatal(err)
	}
	var labels []string
	for line := range strings.Lines(terminal.String()) {
		label, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		labels = append(labels, label)
	}
	if got := strings.Join(labels, " "); !regexp.MustCompile(`^key type status .*failure next: .*claim .* fence owner etag$`).MatchString(got) {
		t.Errorf("the rows are %s", got)
	}
}
