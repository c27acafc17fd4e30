package cli

import (
	"encoding/json/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/test/support/prose"
)

func TestWorkflowTable_IsTheSameForExecutionAndClaim(t *testing.T) {
	const escape = "\x1b[2J"
	c := claim.Claim{Status: claim.StatusInProgress, Fence: 1}
	c.Workflow = &journal.Workflow{Entries: []journal.Entry{
		{Name: "charge" + escape, At: 60, Ref: "ch-1", Value: `{"note":"` + strings.Repeat("x", 1000) + `"}`},
		{Name: "coupon", At: 61, Rejection: &handler.Rejection{Status: 422, Description: "expired\n" + escape, Detail: escape}},
	}}
	until := time.Unix(3600, 0)
	c.BeginWait(journal.Timer{Name: "cool-off", Kind: journal.KindSleep, Until: until})
	c.Release(journal.Pause{Suspended: true, Until: until})
	want := `1 step applied & 1 rejected | wakes & 01:00:00.000Z | 3 & sleep & cool-off & waiting & 01:00:00 | ` +
		`2 & 00:01:01Z & coupon & rejected & 422 & expired �[2J | ` +
		`1 & 00:01:00Z & charge�[2J & applied & ch-1 & {"note":"` + strings.Repeat("x", 70) + "…"
	var ofClaim strings.Builder
	if err := (&app{App: command.App{Stdout: &ofClaim}}).showClaim(tasks.OfClaim(claim.Stored{Claim: c}, time.Now()), nil); err != nil {
		t.Fatal(err)
	}
	body, err := json.Marshal(tasks.Task{
		Execution: execution.Execution{ExecutionID: "82f3", Status: execution.Running},
		Workflow:  tasks.OfClaim(claim.Stored{Claim: c}, until).Workflow, Waiting: &wire.Cause{Reason: claim.WaitSleeping, Until: until},
	})
	if err != nil {
		t.Fatal(err)
	}
	env, _ := stubAPI(t, http.StatusOK, "application/json", string(body))
	for _, out := range []string{ofClaim.String(), taskctl(t, env, "get", "82f3").out} {
		if !prose.Names(out, want) || strings.Contains(out, "\x1b") {
			t.Errorf("got\n%s\nwant %s", out, want)
		}
	}
}
