package harness

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// evidenceTestBound is the timeout of one command. It allows for a busy machine.
const evidenceTestBound = 3 * time.Minute

// program runs a program and returns what it printed and its exit status.
func program(t *testing.T, name string, args ...string) (out string, status int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), evidenceTestBound)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir(), elsewhere+"=")
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets the command stop its children
	cmd.WaitDelay = time.Minute
	text, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		status = exit.ExitCode()
		t.Logf("%s says: %s", filepath.Base(name), exit.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text)), status
}

func lastLine(text string) string { return text[strings.LastIndex(text, "\n")+1:] }

// The probes of `local evidence run` pass against real processes. They must fail if the projector is changed to
// apply events with stale versions.
func TestEvidence_PassesAndDetectsFaultyProjector(t *testing.T) {
	t.Parallel()
	bin := programsOnly(t)
	broken := withoutVersionRule(t, bin)
	t.Run("as it is", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		out, status := program(t, filepath.Join(bin, "local"), "evidence", "-dir="+dir)
		if last := lastLine(out); last != "evidence: 6 probes, 6 as expected, chain intact" || status != 0 {
			t.Fatalf("exit status %d\n%s", status, out)
		}
		verifyRun(t, filepath.Join(bin, "local"), dir)
	})
	t.Run("with TLS and a managed identity", func(t *testing.T) {
		t.Parallel()
		out, status := program(t, filepath.Join(bin, "local"), "evidence", "-entra", "-dir="+t.TempDir())
		if last := lastLine(out); last != "evidence: 6 probes, 6 as expected, chain intact" || status != 0 {
			t.Errorf("exit status %d\n%s", status, out)
		}
	})
	// The evidence probes "stale" and "webhook" must detect a projector that ignores event versions.
	t.Run("without the version rule", func(t *testing.T) {
		t.Parallel()
		out, status := program(t, filepath.Join(broken, "local"), "evidence", "-dir="+t.TempDir())
		if last := lastLine(out); last != "evidence: 6 probes, 4 as expected, chain intact" || status != 1 {
			t.Errorf("exit status %d\n%s", status, out)
		}
	})
}

// verifyRun checks that the evidence log in dir passes `local evidence verify`, and no longer passes once a value
// in it is changed.
func verifyRun(t *testing.T, local, dir string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "*", "records.jsonl"))
	if err != nil || len(found) != 1 {
		t.Fatalf("records: %v, %v, want one file", found, err)
	}
	out, status := program(t, local, "evidence", "verify", found[0])
	if last := lastLine(out); last != "verify: 42 records, 6 of 6 probes as expected, chain intact, 32 of 32 preflight verdicts as expected" || status != 0 {
		t.Errorf("verify: exit status %d\n%s", status, out)
	}
	page, err := os.ReadFile(filepath.Join(filepath.Dir(found[0]), "index.html"))
	if err != nil || !bytes.Contains(page, []byte("Probes: 6 of 6")) {
		t.Errorf("the page (%v) does not say how many probes were as expected", err)
	}
	text, err := os.ReadFile(found[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(found[0], bytes.Replace(text, []byte(`"stock":94`), []byte(`"stock":97`), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, status := program(t, local, "evidence", "verify", found[0]); status != 1 || !strings.Contains(lastLine(out), ", chain broken, ") {
		t.Errorf("verify of a changed file: exit status %d\n%s", status, out)
	}
}

// withoutVersionRule returns a directory of binaries with a deliberate bug: the probes' projector applies an event
// even if its version is not newer than the stored item's.
func withoutVersionRule(t *testing.T, good string) (bin string) {
	t.Helper()
	bin = buildBroken(t, "./cmd/local", map[string][2]string{
		"core/receipt/receipt.go": {"e.Version <= current.Version", "false"},
	})
	if err := os.Link(filepath.Join(good, "emulator"), filepath.Join(bin, "emulator")); err != nil {
		t.Fatal(err)
	}
	return bin
}
