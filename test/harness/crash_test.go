package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"oneeffect/internal/message"
	proof "oneeffect/test/evidence"

	"oneeffect/test/support/patch"
)

// some is a regular expression that selects a sample of the test cases. `make crash` runs them all.
const some = `^(claim sent, answer lost / keyed / (killed|alive)` +
	`|request on the wire, no answer / applied / key(ed|less) / killed` +
	`|paused past the lease around the call, then resumed / after the effect / keyless / paused` +
	`|orchestrator: batch written, message not sent / batch answered / keyed / killed` +
	`|projector: batch sent, answer lost / killed)$`

func TestCrash_SampleCellsPass(t *testing.T) {
	t.Parallel()
	bin := programs(t)
	var out, errs strings.Builder
	records := t.TempDir()
	err := crash(t.Context(), bin, []string{"-cells", some, "-parallel", "3", "-evidence", records}, &out, &errs)
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if last := lines[len(lines)-1]; err != nil || last != "crash: 7 cells, 7 passed, 0 failed" {
		t.Fatalf("%v, printed %s", err, out.String())
	}
	runs, err := filepath.Glob(filepath.Join(records, "*"))
	if err != nil || len(runs) != 1 {
		t.Fatalf("runs of evidence: %v, %v", runs, err)
	}
	report, err := proof.Verify(runs[0], "")
	if err != nil || len(report.Problems) > 0 || len(report.Records) != 8 {
		t.Fatalf("%d records of evidence, %v, %v", len(report.Records), report.Problems, err)
	}
	page, err := os.ReadFile(filepath.Join(runs[0], proof.PageFile))
	if err != nil || !strings.Contains(string(page), "request on the wire, no answer") {
		t.Errorf("the page does not show the cells: %v", err)
	}
	if !strings.Contains(out.String(), report.Head) {
		t.Errorf("the head %s of the chain is not told", report.Head)
	}
	for _, r := range report.Records[1:] {
		if r.Observed != proof.Held {
			t.Errorf("%+v is %s", r.Cell, r.Observed)
		}
	}
}

// alone runs one test case in a temporary directory.
func alone(t *testing.T, bin string, c cell) verdict {
	t.Helper()
	r := &crashing{bin: bin, folder: t.TempDir()}
	return r.play(t.Context(), c)
}

// called returns the test case with the given name.
func called(t *testing.T, name string) cell {
	t.Helper()
	all := cells(matrix)
	i := slices.IndexFunc(all, func(c cell) bool { return c.name() == name })
	if i < 0 {
		t.Fatalf("no cell is called %q", name)
	}
	return all[i]
}

// A test case whose fault was never injected has tested nothing, so it fails even if the outcome is correct.
func TestCrash_FailsCellWhoseRuleNeverFires(t *testing.T) {
	t.Parallel()
	c := called(t, "claim sent, answer lost / keyed / alive")
	c.point.at.Operation = "upsert" // the worker never sends an upsert
	v := alone(t, programs(t), c)
	if v.passed() || !errors.Is(v.err, errNeverFired) {
		t.Errorf("passed %v, %v", v.passed(), v.err)
	}
	if kept, err := os.ReadFile(filepath.Join(v.dir, "events.jsonl")); err != nil || !strings.Contains(string(kept), `"delivered"`) {
		t.Errorf("the event log is not kept: %v", err)
	}
	if r := v.record(); r.Cell.Observed == r.Cell.Expected[0] {
		t.Errorf("its record is %+v", r.Cell)
	}
}

// doubling holds the source replacements for a faulty worker. That worker repeats a non-idempotent call whose
// outcome is unknown, and uses a new idempotency key for each attempt.
var doubling = map[string][2]string{
	"core/claim/acquire.go": {"next := a.adopt(old)", "old.Pending.CallStarted = false; next := a.adopt(old)"},
	"core/worker/invoke.go": {"c.Key = current.Key(current.ID, step.Name)", "c.Key = current.Key(current.ID, fmt.Sprint(step.Name, current.Fence))"},
}

// The faulty worker has two bugs: it repeats a non-idempotent call whose outcome is unknown, and it changes the
// idempotency key on each attempt. Each doubles an effect, which must fail the test case.
func TestCrash_DetectsFaultyWorker(t *testing.T) {
	t.Parallel()
	bin := brokenWorker(t, programs(t))
	for _, kind := range []string{"keyed", "keyless"} {
		v := alone(t, bin, called(t, "request on the wire, no answer / applied / "+kind+" / killed"))
		if v.passed() || v.saw.Effects != 2 || v.err != nil {
			t.Errorf("%s: passed %v, %v, %v", kind, v.passed(), v.saw, v.err)
		}
		if r := v.record(); r.Cell.Observed == r.Cell.Expected[0] {
			t.Errorf("%s: its record is %+v", kind, r.Cell)
		}
	}
	// The faulty worker still passes a test case that triggers neither bug.
	if v := alone(t, bin, called(t, "claim sent, answer lost / keyed / alive")); !v.passed() {
		t.Errorf("where nothing is broken: %v, %v", v.saw, v.err)
	}
}

// brokenWorker returns a directory of binaries whose worker has two deliberate bugs that double effects.
func brokenWorker(t *testing.T, good string) (bin string) {
	t.Helper()
	bin = buildBroken(t, "./cmd/worker", doubling)
	for _, program := range []string{"emulator", "orchestrator"} {
		if err := os.Symlink(filepath.Join(good, program), filepath.Join(bin, program)); err != nil {
			t.Fatal(err)
		}
	}
	return bin
}

// buildBroken builds a command with modified source into a new directory. The map's keys are files under internal/,
// and each value is a text to replace and its replacement.
func buildBroken(t *testing.T, program string, broken map[string][2]string) (bin string) {
	t.Helper()
	bin = t.TempDir()
	replaced := map[string]string{}
	for file, words := range broken {
		path, err := filepath.Abs(filepath.Join("..", "..", "internal", file))
		if err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		mutated, err := patch.Apply(string(text), words[0], words[1])
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		replaced[path] = filepath.Join(bin, filepath.Base(path))
		if err := os.WriteFile(replaced[path], []byte(mutated), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(bin, "overlay.json")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-overlay="+file, "-o", bin+"/", program)
	cmd.Dir = filepath.Join("..", "..")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return bin
}

// An interrupt terminates every process of a running test case, including one that is paused with SIGSTOP.
func TestCrash_InterruptLeavesNoProcess(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	r := &crashing{bin: programs(t), folder: t.TempDir()}
	s := r.stage(called(t, "claim held, nothing sent downstream / keyless / paused"), r.folder)
	defer s.leave()
	if err := errors.Join(s.prepare(ctx), s.begin(ctx), s.arrive(ctx), s.victim.stopped()); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := s.play(ctx); err == nil {
		t.Error("played on after an interrupt")
	}
	s.leave()
	for _, c := range s.children {
		if err := syscall.Kill(c.cmd.Process.Pid, 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("%s is still there: %v", c.name, err)
		}
	}
}

func TestCrash_ComparesDeadLetterReasons(t *testing.T) {
	want := unknown(1)
	other := want
	other.DeadLetters = []string{message.TooOld}
	none := want
	none.DeadLetters = nil
	two := want
	two.DeadLetters = []string{message.OutcomeUnknown, message.OutcomeUnknown}
	for why, saw := range map[string]outcome{"another reason": other, "none": none, "two": two} {
		if same(saw, want) || counts(saw, want) == counts(want, want) {
			t.Errorf("%s: %v counts as %v", why, counts(saw, want), want)
		}
	}
	if !same(want, unknown(1)) {
		t.Error("the same is not the same")
	}
}

func TestCrash_RejectsInvalidFlags(t *testing.T) {
	for _, args := range [][]string{{"-cells", "("}, {"-cells", "no such cell"}, {"-parallel", "0"}, {"extra"}} {
		var out, errs strings.Builder
		if err := crash(t.Context(), t.TempDir(), args, &out, &errs); err == nil || strings.Contains(out.String(), "crash:") {
			t.Errorf("%v: %v, printed %q", args, err, out.String())
		}
	}
	var out, errs strings.Builder
	if err := crash(t.Context(), t.TempDir(), []string{"-list", "-cells", "^projector"}, &out, &errs); err != nil || strings.Count(out.String(), "\n") != 5 {
		t.Errorf("-list: %v, printed %s", err, fmt.Sprint(out.String()))
	}
}
