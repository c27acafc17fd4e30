package harness

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var soakLine = regexp.MustCompile(`^soak: (\d+) tasks, (\d+) effects, (\d+) lost, (\d+) doubled$`)

// shortSoak runs a ten-second soak with a fixed seed.
func shortSoak(t *testing.T, bin string, seed int) (out string, counts []string, err error) {
	t.Helper()
	var printed, errs strings.Builder
	err = soak(t.Context(), bin, []string{"-for=10s", "-rate=20", "-kill-every=3s", fmt.Sprintf("-seed=%d", seed)}, &printed, &errs)
	if logs := regexp.MustCompile(`logs are in (.+), and are retained`).FindStringSubmatch(printed.String()); logs != nil {
		t.Cleanup(func() {
			if !t.Failed() {
				_ = os.RemoveAll(logs[1]) // a soak that passed has already removed them
			}
		})
	}
	lines := strings.Split(strings.TrimSpace(printed.String()), "\n")
	if counts = soakLine.FindStringSubmatch(lines[len(lines)-1]); counts == nil {
		t.Fatalf("%v, printed %s", err, printed.String())
	}
	return printed.String(), counts, err
}

func TestSoak_CountsOneEffectPerTask(t *testing.T) {
	t.Parallel()
	out, counts, err := shortSoak(t, programs(t), 1)
	if err != nil || counts[1] != counts[2] || counts[1] == "0" || counts[3] != "0" || counts[4] != "0" {
		t.Errorf("%v, printed %s", err, out)
	}
}

// The soak must fail for a worker with deliberate bugs that double effects, as in TestCrash_DetectsFaultyWorker.
func TestSoak_DetectsDoubledEffects(t *testing.T) {
	t.Parallel()
	bin := brokenWorker(t, programs(t))
	// With seed 5, several of the first calls lose their response. That triggers the bugs, regardless of when workers
	// are killed.
	out, counts, err := shortSoak(t, bin, 5)
	if err == nil || counts[4] == "0" {
		t.Errorf("%v, printed %s", err, out)
	}
}

func TestSoak_InterruptLeavesNoProcess(t *testing.T) {
	t.Parallel()
	bin, dir := programsOnly(t), t.TempDir()
	// running() skips the test if there is no /proc. Call it now, so that a skip happens before any process starts.
	if left := running(t, dir); len(left) > 0 {
		t.Fatalf("before anything runs: %q", left)
	}
	ctx, cancel := context.WithTimeout(t.Context(), drainBound)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "local"), "soak", "-for=5m")
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "soak: running") {
	}
	if n := len(running(t, dir)); n < 5 {
		t.Errorf("%d processes of it run, want emulators, orchestrator and three workers", n)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	last := ""
	for lines.Scan() {
		last = lines.Text()
	}
	if err := cmd.Wait(); err == nil || soakLine.MatchString(last) {
		t.Errorf("it ended with %v and %q, as if it had counted", err, last)
	}
	if left := running(t, dir); len(left) > 0 {
		t.Errorf("still there: %q", left)
	}
}

// running returns "/proc/PID LOG" for each process whose standard error is a file under dir.
func running(t *testing.T, dir string) []string {
	t.Helper()
	processes, err := filepath.Glob("/proc/[0-9]*")
	if err != nil || len(processes) == 0 {
		t.Skipf("there is no /proc to look into: %v", err)
	}
	var found []string
	for _, p := range processes {
		log, err := os.Readlink(filepath.Join(p, "fd", "2")) // fails if the process has just exited or belongs to another user
		if err == nil && strings.HasPrefix(log, dir) {
			found = append(found, p+" "+log)
		}
	}
	return found
}

func TestRun_RejectsInvalidSoakAndDrillFlags(t *testing.T) {
	for _, args := range [][]string{{"soak", "-for=0s"}, {"soak", "-rate=0"}, {"soak", "-workers=1"}, {"soak", "-kill-every=-1s"}, {"soak", "-credits=0"}, {"soak", "-overload=-1"}, {"soak", "extra"}, {"drill", "extra"}, {"drill", "-fast"}} {
		var out, errs strings.Builder
		if err := Run(t.Context(), args, &out, &errs); err == nil || out.Len() > 0 {
			t.Errorf("%v: %v, printed %q", args, err, out.String())
		}
	}
}
