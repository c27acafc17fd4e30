package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

func TestResolve_SuppliesALargeValueAsAdvised(t *testing.T) {
	t.Parallel()
	value := []byte(`{"id":"first-field","note":"` + strings.Repeat("<", message.MaxStepResult-30) + `"}`)
	file := filepath.Join(t.TempDir(), "value.json")
	if err := os.WriteFile(file, value, 0o600); err != nil {
		t.Fatal(err)
	}
	lost := message.LargeValue{Problem: message.ResultTooLarge(2_000_000)}
	for _, j := range []journal.Journal{
		{Plan: journal.NoStep(), Workflow: &journal.Workflow{Entries: []journal.Entry{{Name: "reserve", Ref: "res-1", Large: lost}}}},
		{Plan: journal.Plan{Idempotent: true, Steps: []journal.PlannedStep{{Name: "reserve"}, {Name: "ship"}}}, Steps: journal.Steps{"reserve": {Ref: "res-1", Large: lost}}},
	} {
		j.Failure = &journal.Failure{Reason: message.InvalidPayload, Outcome: journal.EffectPartial, Lacks: "reserve"}
		follow := func(s *system, task string, record claim.Record) {
			resolve := "resolve " + task + " --step reserve --result-ref res-1 --value "
			s.expectOnly(t, "get "+task, command.ExitOK, "2000000")
			s.expectOnly(t, "find "+task, command.ExitOK, "taskctl "+strings.TrimSpace(resolve), "REF")
			s.expectOnly(t, resolve+"@"+file+" --reason=r", command.ExitOK, "rejected")
			s.expectOnly(t, "get "+task, command.ExitOK, "1048576 & first-field")
			if got, err := record.Value(t.Context(), message.LargeValueOf(value).Digest); !bytes.Equal(got, value) {
				t.Errorf("%s: %d bytes are stored: %v", task, len(got), err)
			}
		}
		s := startShopWith(t, j)
		follow(s, "rejected --queue shop", s.OpenCosmos("test").Claims().Record(decoder.ClaimID("shop", "ship", "rejected")))

		o, env := startOrchestrator(t, "rejected", j.Failure.Reason)
		o.PutClaim("rejected", func(c *claim.Claim) { c.Status, c.Journal = claim.StatusFailed, j })
		s = startShop(t)
		s.env = append(s.env, env...)
		s.registerTaskWorker()
		follow(s, "rejected", o.Claims.Store.Record("rejected"))
	}
}
