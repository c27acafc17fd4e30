package cli

import (
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
)

func TestErase_RemovesATaskOfAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`, `ship {"id":"7"}`, `other {"id":"rejected"}`, `other {"id":"9"}`)
	runCases(t, s.env, []commandCase{
		{"erase rejected --queue=shop", command.ExitUsage, "--reason"},
		{"erase rejected --queue=shop --reason=r --message-type=", command.ExitFailed, "no claim"},
		{"erase rejected --queue=shop --reason=request-311", command.ExitOK, "CANCELLED | none | 2 removed | request-311 | warning & no handler & discard"},
		{"erase rejected --queue=shop --reason=again --output=json", command.ExitOK, `"reason": "request-311" | "removedDeadLetters": 0`},
		{"get rejected --queue=shop", command.ExitOK, "CANCELLED | erased | request-311"},
		{"find rejected --queue=shop", command.ExitOK, "CANCELLED | erased | request-311"},
		{"timeline rejected --queue=shop", command.ExitOK, "CANCELLED"},
		{"dead-letters list --queue=shop", command.ExitOK, "OutcomeUnknown"},
		{"erase 9 --queue=shop --reason=r", command.ExitFailed, "no claim | --early | taskctl dead-letters discard --key 9 --queue shop"},
		{"dead-letters discard --key 9 --queue shop --reason=r", command.ExitOK, "discarded"},
		{"erase 9 --reason=r --message-type=ship", command.ExitUsage, "--message-type"},
	})
}

func TestErase_FindsAnExecutionByItsKeyAgain(t *testing.T) {
	t.Parallel()
	_, env := startOrchestrator(t)
	runCases(t, env, []commandCase{
		{"submit letter.print --idempotency-key=ada@example.com", command.ExitOK, "RUNNING"},
		{"erase ada@example.com --reason=r", command.ExitFailed, "RUNNING | cancel"},
		{"cancel ada@example.com", command.ExitOK, "CANCELLED"},
		{"erase ada@example.com --reason=request-311", command.ExitOK, "CANCELLED | erased | request-311"},
		{"erase ada@example.com --reason=again --output=json", command.ExitOK, `"payload": null | "reason": "request-311"`},
		{"timeline ada@example.com", command.ExitOK, "erased"},
	})
}

func TestErase_NamesOtherTypesWithTheKey(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"both"}`, `order {"id":"both"}`)
	ship, order := decoder.ClaimID("shop", "ship", "both"), decoder.ClaimID("shop", "order", "both")
	s.expect(t, "erase both --queue=shop --reason=r", command.ExitFailed, "--message-type")
	for _, task := range []string{ship, order} {
		s.expect(t, "cancel "+task+" --queue=shop", command.ExitOK, "CANCELLED")
	}
	for _, task := range []string{ship, "both --message-type=ship"} {
		s.expectOnly(t, "erase "+task+" --queue=shop --reason=r", command.ExitOK, "warning & taskctl erase "+order+" --queue shop", "taskctl erase "+ship)
	}
	s.expectOnly(t, "erase "+order+" --queue=shop --reason=r", command.ExitOK, "erased | warning & unknown", "taskctl erase")
}

func TestErase_ByLabel(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"unlabelled"}`)
	labels := map[string]string{"account": "ada", "shop": "eu"}
	failed := journal.Journal{Failure: &journal.Failure{Reason: "OutcomeUnknown", Outcome: journal.EffectUnknown}}
	parent := decoder.ClaimID("shop", "", "parent")
	s.putShopClaim(t, "done", claim.Claim{Status: claim.StatusCompleted, Fingerprint: "f", Result: &claim.Result{}, Labels: labels})
	s.putShopClaim(t, "doubt", claim.Claim{Status: claim.StatusFailed, Fingerprint: "f", Journal: failed, Labels: map[string]string{"account": "ada"}})
	s.putShopClaim(t, "parent", claim.Claim{Status: claim.StatusInProgress, Fingerprint: "f", Journal: journal.Journal{Workflow: &journal.Workflow{}}, Children: claim.Children{Total: 1, Open: 1}})
	child := claim.Claim{
		ID: claim.ChildID(parent, 1), Status: claim.StatusCompleted, Result: &claim.Result{}, Labels: map[string]string{"account": "ada"}, TTL: 86400, Version: 1,
		Origin: &claim.Origin{Consumer: "shop", Key: "kid"}, Parent: &claim.Parent{ID: parent, Level: 1},
	}
	_, err := s.OpenCosmos("worker").Claims().Record(child.ID).Create(t.Context(), child)
	s.Must(err)
	const erase = "erase --queue=shop --label=account=ada "
	runCases(t, s.env, []commandCase{
		{erase, command.ExitUsage, "--reason"},
		{erase + "done --reason=r", command.ExitUsage, "--label"},
		{erase + "--message-type=ship --reason=r", command.ExitUsage, "--message-type"},
		{erase + "--label=account=bo --reason=r", command.ExitUsage, "two values"},
		{"erase --label=account=ada --reason=r", command.ExitUsage, "--label & existing queue"},
		{"erase done --queue=shop --reason=r --dry-run", command.ExitUsage, "--dry-run & --label"},
		{"erase --queue=shop --reason=r", command.ExitUsage, "KEY & --label"},
		{"erase --queue=shop --consumer=typo --label=account=ada --reason=r", command.ExitFailed, "typo"},
		{erase + "--dry-run", command.ExitFailed, "done & would be erased | doubt & half-done | kid & needed-by-parent | kid & taskctl get " + parent + " | 2 of 3"},
		{erase + "--label=shop=eu --dry-run --output=json", command.ExitOK, `"dryRun": true | "key": "done" | "left": []`},
		{erase + "--label=shop=eu --reason=request-311 --output=json", command.ExitOK, `"dryRun": false | "reason": "request-311" | "removedDeadLetters": 0`},
		{erase + "--reason=r --output=json", command.ExitFailed, `"erased": [] | "cause": "half-done" | "cause": "needed-by-parent" | 2 of 2`},
	})
}

func TestErase_ByLabelWarnsIfNothingMatches(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"unlabelled"}`)
	s.putShopClaim(t, "done", claim.Claim{Status: claim.StatusCompleted, Fingerprint: "f", Result: &claim.Result{}, Labels: map[string]string{"account": "ada"}})
	s.putShopClaim(t, "running", claim.Claim{Status: claim.StatusInProgress, Fingerprint: "f", Labels: map[string]string{"account": "bo"}})
	const erase, warning = "erase --queue=shop --reason=r --label=account=", "warning & no task & --label"
	for _, flag := range []string{" --dry-run", " --output=json", ""} {
		s.expect(t, erase+"adda"+flag, command.ExitOK, warning)
	}
	s.expectOnly(t, erase+"bo", command.ExitFailed, "1 left", "no task")
	s.expectOnly(t, erase+"ada --dry-run", command.ExitOK, "1 would be erased", "no task")
	s.expectOnly(t, erase+"ada", command.ExitOK, "1 erased", "no task")
	s.expect(t, erase+"ada", command.ExitOK, "0 erased | "+warning)
}
