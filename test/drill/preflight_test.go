package drill_test

import (
	"strings"
	"testing"

	"oneeffect/internal/azure/preflight"
	"oneeffect/internal/taskctl/command"
	"oneeffect/test/drill"
	"oneeffect/test/evidence"
	"oneeffect/test/evidence/probe"
)

func TestPreflight_FailureInvalidatesEvidence(t *testing.T) {
	run, err := evidence.NewRun(t.TempDir(), evidence.About{Purpose: "test", Program: "test", ServiceBus: "nowhere", CosmosDB: "nowhere", Machine: "test"})
	if err != nil {
		t.Fatal(err)
	}
	failed := preflight.Verdict{Probe: "batch-rollback", Reliance: "a batch is atomic", Sent: "a batch", Expected: "no item", Seen: "one item"}
	if err := run.Append(drill.PreflightRecords([]preflight.Verdict{failed})[0]); err != nil {
		t.Fatal(err)
	}
	if _, err := run.Close(); err != nil {
		t.Fatal(err)
	}
	report, err := evidence.Verify(run.Dir(), "")
	if err != nil {
		t.Fatal(err)
	}
	if report.Passes() || report.Count(evidence.KindPreflight) != (evidence.Tally{Of: 1}) {
		t.Errorf("the evidence passes: %+v", report.Count(evidence.KindPreflight))
	}
	const named = "preflight: record 1: invalid"
	checked := local(t, nil, "evidence", "verify", run.Dir())
	if checked.code != command.ExitFailed || !strings.HasSuffix(checked.out, "chain intact, 0 of 1 preflight verdicts as expected, invalid\n") {
		t.Errorf("verify: exit %d\n%s", checked.code, checked.out)
	}
	for _, text := range []string{named, "batch-rollback: ", "expected: ", "taskctl preflight"} {
		if !strings.Contains(checked.errOut, text) {
			t.Errorf("verify's stderr lacks %q:\n%s", text, checked.errOut)
		}
	}
	code, out, errOut := drill.FinishRun([]probe.Result{{Name: evidence.Baseline}}, report)
	if code != command.ExitFailed || !strings.HasSuffix(out, ", invalid\n") || !strings.Contains(errOut, named) || !strings.Contains(errOut, "taskctl preflight") {
		t.Errorf("a run of the probes: exit %d\n%s%s", code, out, errOut)
	}
}

// The records are those that "taskctl preflight --dir" of release 0.8.0 wrote on the emulators.
func TestEvidenceVerify_AcceptsARunOfOnlyThePreflight(t *testing.T) {
	got := local(t, nil, "evidence", "verify", "testdata/preflight")
	if got.code != command.ExitOK || !strings.HasSuffix(got.out, "chain intact, 31 of 31 preflight verdicts as expected\n") {
		t.Errorf("exit %d\n%s%s", got.code, got.out, got.errOut)
	}
}
