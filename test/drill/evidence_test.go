package drill_test

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/drill"
	"oneeffect/test/evidence"
	"oneeffect/test/evidence/probe"
	"oneeffect/test/fixture"
)

type result struct {
	code        int
	out, errOut string
}

func local(t *testing.T, env process.Environment, args ...string) result {
	t.Helper()
	var out, errOut strings.Builder
	code := drill.Run(t.Context(), args, env, &out, &errOut)
	return result{code, out.String(), errOut.String()}
}

// writeCellRun writes an evidence run with the record of one crash-test case, and no probes.
func writeCellRun(t *testing.T, observed evidence.Counts) (dir, head string) {
	t.Helper()
	run, err := evidence.NewRun(t.TempDir(), evidence.About{Purpose: "test", Program: "test", ServiceBus: "nowhere", CosmosDB: "nowhere", Machine: "test"})
	if err != nil {
		t.Fatal(err)
	}
	r := evidence.Record{
		Kind: evidence.KindCell, Expected: evidence.Held,
		Cell: &evidence.Cell{Row: "claim held, nothing sent", Handler: "keyed", Signal: "SIGKILL", Expected: []evidence.Counts{{Effects: 1, Completions: 1}}, Observed: observed},
		Fields: evidence.Fields{
			EventKey: "82f3", BusinessEntity: "execution 82f3", Version: 1, DeliveryAttempt: []evidence.Attempt{{Transport: "servicebus", ID: "82f3", Count: 1, Process: "worker-1", Ended: evidence.Killed}},
			ReceiptState: "a", SideEffect: "b", DuplicateDecision: "c", OrderingDecision: "d", ResidualRisk: []string{"e"},
			Evidence: evidence.Evidence{VendorFacts: []evidence.VendorFact{}, LocalObservations: []evidence.Observation{{Source: "downstream", Saw: "one effect"}}, Inference: []string{"f"}},
		},
	}
	if err := run.Append(r); err != nil {
		t.Fatal(err)
	}
	if head, err = run.Close(); err != nil {
		t.Fatal(err)
	}
	return run.Dir(), head
}

func TestEvidenceVerify_ExitCodes(t *testing.T) {
	good, head := writeCellRun(t, evidence.Counts{Effects: 1, Completions: 1})
	bad, _ := writeCellRun(t, evidence.Counts{Effects: 2, Completions: 1})
	file := filepath.Join(good, evidence.RecordsFile)
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{file}, command.ExitOK, "verify: 2 records, 0 of 0 probes as expected, chain intact, 1 of 1 cells as expected"},
		{[]string{good, "--head=" + head}, command.ExitOK, "chain intact"},
		{[]string{good, "--head=sha256:1"}, command.ExitFailed, ", expected sha256:1"},
		{[]string{bad}, command.ExitFailed, "chain intact, 0 of 1 cells as expected"},
		{[]string{filepath.Join(t.TempDir(), "nothing")}, command.ExitUsage, "no such file"},
		{nil, command.ExitUsage, "accepts 1 arg"},
	} {
		got := local(t, nil, append([]string{"evidence", "verify"}, c.args...)...)
		if got.code != c.code || !strings.Contains(got.out+got.errOut, c.want) || got.code != command.ExitOK && !strings.Contains(got.errOut, "\nnext: ") {
			t.Errorf("%v: exit %d, want %d and %q\n%s%s", c.args, got.code, c.code, c.want, got.out, got.errOut)
		}
	}
	// A renamed copy without a manifest is reported under its own path.
	records, err := os.ReadFile(filepath.Join(good, evidence.RecordsFile))
	if err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), "copied")
	if err := os.WriteFile(copied, records, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := local(t, nil, "evidence", "verify", copied, "--head", head); !strings.Contains(got.out, "records  "+copied+"\n") {
		t.Errorf("output for %s:\n%s", copied, got.out)
	}
	got := local(t, nil, "evidence", "verify", good, "--output=json")
	var printed struct {
		Head    string `json:"head"`
		Passes  bool   `json:"passes"`
		Records []struct {
			Observed string `json:"observed"`
		} `json:"records"`
	}
	if err := json.Unmarshal([]byte(got.out), &printed); err != nil || printed.Head != head || !printed.Passes || len(printed.Records) != 1 || printed.Records[0].Observed != "HELD" {
		t.Errorf("as JSON: %v\n%s", err, got.out)
	}
}

func TestEvidence_PassesAfterTheReviewDate(t *testing.T) {
	// Each documentation page that the report cites has a date by which it should be reviewed. synctest's clock starts
	// in 2000, before all those dates.
	synctest.Test(t, func(t *testing.T) {
		counts := evidence.Counts{Effects: 1, Completions: 1}
		earlier, _ := writeCellRun(t, counts)
		if got := local(t, nil, "evidence", "verify", earlier); got.code != command.ExitOK || strings.Contains(got.out, "notice") {
			t.Errorf("before the review date: %+v", got)
		}

		time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)))
		later, head := writeCellRun(t, counts)
		for _, dir := range []string{earlier, later} {
			got := local(t, nil, "evidence", "verify", dir)
			if got.code != command.ExitOK || strings.Count(got.out, "\nnotice ") != len(evidence.Sources()) || !strings.HasSuffix(got.out, "1 of 1 cells as expected\n") {
				t.Errorf("want a notice for each source and the usual last line: %+v", got)
			}
		}

		report, err := evidence.Verify(later, head)
		if err != nil {
			t.Fatal(err)
		}
		if code, out, errOut := drill.FinishRun(nil, report); code != command.ExitOK || !strings.HasSuffix(out+errOut, "as expected, chain intact\n") {
			t.Errorf("the end of evidence run: exit %d\n%s%s", code, out, errOut)
		}
	})
}

func TestEvidenceRun_RejectsUnsafeOrInvalidTarget(t *testing.T) {
	for _, args := range [][]string{
		{"evidence", "run", "--evidence-database=oneeffect"},
		{"evidence", "run", "--topic="},
		{"evidence", "run", "--lock=1ms"},
		{"evidence"},
		{"evidence", "nonsense"},
	} {
		if got := local(t, nil, args...); got.code != command.ExitUsage || !strings.Contains(got.errOut, "\nnext: ") {
			t.Errorf("%v: exit %d, want %d\n%s", args, got.code, command.ExitUsage, got.errOut)
		}
	}
	if got := local(t, nil, "evidence", "--help"); got.code != command.ExitOK || strings.Contains(got.out, "attempt") {
		t.Errorf("the help lists the hidden attempt command:\n%s", got.out)
	}
}

func TestEvidenceRun_DistinguishesOutageFromFailure(t *testing.T) {
	dir, head := writeCellRun(t, evidence.Counts{Effects: 1, Completions: 1})
	report, err := evidence.Verify(dir, head)
	if err != nil {
		t.Fatal(err)
	}
	for cause, want := range map[error]int{message.ErrUnknown: command.ExitUnreachable, message.ErrRefused: command.ExitFailed, errors.New("else"): command.ExitFailed} {
		code, out, errOut := drill.FinishRun([]probe.Result{{Name: evidence.Baseline, Err: fmt.Errorf("send: %w", cause)}}, report)
		if code != want || !strings.HasSuffix(out, "evidence: 1 probes, 0 as expected, chain intact\n") {
			t.Errorf("%v: exit %d, want %d\n%s%s", cause, code, want, out, errOut)
		}
	}
}

func TestEvidenceRun_UnwritableDirectoryIsUsageError(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := evidence.NewRun(path, evidence.About{})
	if p, ok := errors.AsType[*command.Error](command.FileError(err)); !ok || p.Code != command.ExitUsage || p.Next == "" {
		t.Errorf("got %v", err)
	}
}

func TestEvidenceRun_ReportsFailedSetup(t *testing.T) {
	f := fixture.New(t, fixture.Options{NoDatabase: true})
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + f.ListenServiceBus(), "COSMOS_KEY=a2V5"}
	got := local(t, env, "evidence", "run", "--cosmos-endpoint="+f.ListenHTTP(f.Cosmos), "--dir="+t.TempDir())
	if got.code != command.ExitFailed || !strings.Contains(got.errOut, "\nnext: ") {
		t.Errorf("with a wrong key: %+v, want exit 1 and advice", got)
	}
}
