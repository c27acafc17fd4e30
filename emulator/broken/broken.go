// Package broken runs mutation tests for the emulators. Each emulator guarantee has a switch in package control
// that disables it. This package reruns the guarantee's test in a subprocess with that switch off, and requires an
// assertion to fail.
//
// Only the emulators' tests use this package.
package broken

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
)

// Rule describes one mutation test. Says describes a guarantee of an emulator. Off is the switch that disables the
// guarantee, without the service prefix. Test is the test that must then fail. Each test package defines its own type
// of this shape, so that it can use unkeyed struct literals.
type Rule interface {
	~struct{ Says, Off, Test string }
}

type rule struct{ Says, Off, Test string }

// variable is the environment variable that tells a test subprocess which switch Break must turn off.
const variable = "EMULATOR_BROKEN_RULE"

// Break disables the emulator guarantee that was selected for this subprocess, if any. Tests call it for every
// control.Hub that they create.
func Break(t testing.TB, hub *control.Hub) {
	t.Helper()
	if name := os.Getenv(variable); name != "" {
		if err := hub.Switch(name, true); err != nil {
			t.Fatal(err)
		}
	}
}

// variantLimit is the timeout for one test that runs with its guarantee disabled. wholeLimit is the timeout for all
// the tests with every guarantee enabled. A timeout is a failure and never counts as catching a mutant.
const (
	variantLimit = time.Minute
	wholeLimit   = 3 * time.Minute
)

// EveryVariantIsCaught checks that the tests notice a broken emulator. It runs each rule's test in a subprocess, with
// the emulator guarantee that the rule names switched off. The test must fail an assertion; a panic or timeout does
// not count.
func EveryVariantIsCaught[R Rule](t *testing.T, service string, table []R) {
	rules := plain(table)
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var tests []string
	for _, r := range rules {
		tests = append(tests, r.Test)
	}
	tests = slices.Compact(slices.Sorted(slices.Values(tests)))
	start := time.Now()
	if out, err := run(t.Context(), wholeLimit, binary, "", tests...); err != nil || strings.Contains(out, "no tests to run") {
		t.Fatalf("with every rule in force: %v\n%s", err, out)
	} else if passed := strings.Count(out, "\n--- PASS: "); passed != len(tests) {
		t.Fatalf("with every rule in force %d of %d tests passed\n%s", passed, len(tests), out)
	}
	whole := time.Since(start)

	verdicts := make([]string, len(rules))
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	var running sync.WaitGroup
	for i, r := range rules {
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			begun := time.Now()
			out, err := run(t.Context(), variantLimit, binary, service+"."+r.Off, r.Test)
			how, caught := verdict(out, err, r.Test)
			if !caught {
				t.Errorf("without %q, %s: %s", r.Off, r.Test, how)
			}
			verdicts[i] = fmt.Sprintf("%-55s %-28s %5.2fs  %s", r.Says, r.Off, time.Since(begun).Seconds(), how)
		})
	}
	running.Wait()
	t.Logf("%d tests pass with every rule in force (%.1fs); without its rule each fails (%.1fs):\n%s",
		len(tests), whole.Seconds(), time.Since(start).Seconds(), strings.Join(verdicts, "\n"))
}

// EverySwitchHasATest checks that table has an entry for every switch of the service, and names no unknown switch.
// A switch turns off one of the emulator's behaviours, to show that a test depends on that behaviour.
func EverySwitchHasATest[R Rule](t *testing.T, service string, table []R) {
	rules := plain(table)
	known := make(map[string]bool)
	for _, s := range control.New().Switches() {
		if name, ok := strings.CutPrefix(s.Name, service+"."); ok {
			known[name] = false
		}
	}
	for _, r := range rules {
		if _, ok := known[r.Off]; !ok {
			t.Errorf("the rule %q has a switch %q that control does not know", r.Says, r.Off)
		}
		known[r.Off] = true
	}
	for name, tested := range known {
		if !tested {
			t.Errorf("no test notices that %q is off", name)
		}
	}
}

func plain[R Rule](table []R) []rule {
	rules := make([]rule, len(table))
	for i, r := range table {
		rules[i] = rule(r)
	}
	return rules
}

// run runs the named tests of a test binary in a subprocess and returns its output. The subprocess turns off the
// switch named by the "without" argument, unless that is empty.
func run(ctx context.Context, limit time.Duration, binary, without string, tests ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit+5*time.Second) // let -test.timeout fire first: it prints stacks
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "-test.v", "-test.timeout="+limit.String(), "-test.run=^("+strings.Join(tests, "|")+")$")
	cmd.Env = append(os.Environ(), variable+"="+without)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	return out.String(), err
}

// said matches a message that a test logged, such as a failed assertion.
var said = regexp.MustCompile(`(?m)^ +\w+_test\.go:\d+: (.*)$`)

// verdict reports whether the named test caught the mutant by failing an assertion. It also returns the test's
// first message, or the reason why the run does not count.
func verdict(out string, err error, test string) (how string, caught bool) {
	words := said.FindStringSubmatch(out)
	switch {
	case err == nil:
		return "PASSED, although the rule is off", false
	case strings.Contains(out, "panic: "), strings.Contains(out, "DATA RACE"), words == nil, !strings.Contains(out, "--- FAIL: "+test+" "):
		return fmt.Sprintf("ended without a word of an assertion: %v\n%s", err, out), false
	}
	if len(words[1]) > 90 {
		words[1] = words[1][:90] + "…"
	}
	return words[1], true
}
