package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

// lostCall returns the journal of a task whose only call has an unknown outcome.
func lostCall(lookup bool, accepted *journal.Operation) journal.Journal {
	return journal.Journal{
		Plan:    journal.Plan{Steps: []journal.PlannedStep{{Lookup: lookup}}},
		Pending: journal.Pending{CallStarted: accepted == nil, Accepted: accepted},
		Failure: &journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown},
	}
}

var lostCalls = map[string]journal.Journal{
	"findable": lostCall(true, nil), "blind": lostCall(false, nil), "polled": lostCall(true, &journal.Operation{}),
}

func TestIfNotFound_SelectsOnAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"findable"}`, `ship {"id":"blind"}`, `ship {"id":"polled"}`, `ship {"id":"rejected"}`)
	for key, j := range lostCalls {
		s.setJournal(t, key, j)
	}
	const replay, now = "dead-letters replay --queue=shop --reason=r --if-not-found ", " --replay-settle=0s"
	s.expectOnly(t, replay+"--all --assert-not-applied", command.ExitUsage, "if-not-found & assert-not-applied")
	s.expectOnly(t, replay+"--all", command.ExitFailed, "findable & rejected")
	s.expectOnly(t, replay+"blind"+now, command.ExitFailed, "blind & rejected & no lookup")
	s.expectOnly(t, "find findable --queue=shop", command.ExitOK, "--if-not-found")
	s.expectOnly(t, "find blind --queue=shop", command.ExitOK, "--assert-not-applied", "--if-not-found")
	s.expectOnly(t, "dead-letters replay --queue=shop --all --dry-run", command.ExitOK, "1 with & --all --if-not-found")
	all := advised(t, s, "dead-letters list --queue=shop", "--if-not-found")
	s.expectOnly(t, all+now, command.ExitOK, "findable & replayed | skipped 1 & no lookup | skipped 1 & operation | skipped 1 & safe", "blind", "polled")
}

func TestIfNotFound_SelectsOnTheTaskQueue(t *testing.T) {
	t.Parallel()
	o, env := startOrchestrator(t, "findable", message.OutcomeUnknown, "blind", message.OutcomeUnknown, "polled", message.OutcomeUnknown, "safe", message.DownstreamRejected)
	for id, j := range lostCalls {
		o.PutClaim(id, func(c *claim.Claim) { c.Status, c.Journal = claim.StatusFailed, j })
	}
	const replay = "dead-letters replay --reason=r --if-not-found "
	runCases(t, env, []commandCase{
		{replay + "--all", command.ExitOK, "0 replayed & 4 skipped"},
		{replay + "findable", command.ExitFailed, mayTakeEffect},
	})
	o.ReplaySettle = -time.Minute
	runCases(t, env, []commandCase{
		{replay + "blind", command.ExitFailed, "no lookup"},
		{replay + "findable --dry-run", command.ExitOK, "1 would be replayed"},
		{replay + "--all", command.ExitOK, "1 replayed & 3 skipped"},
	})
	if sent := o.Sent(); len(sent) != 1 || !strings.Contains(string(sent[0].Body), `"ifNotFound":true`) || strings.Contains(string(sent[0].Body), "asserted") {
		t.Errorf("got %+v, want one task that depends on its lookup, and asserts nothing", sent)
	}
	o.Post("/v1/dead-letters/discard", `{"filter":{},"reason":"r","ifNotFound":true}`, 400, "ifNotFound")
}
