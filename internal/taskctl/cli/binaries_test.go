package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/measure"

	"github.com/spf13/cobra"

	"oneeffect/test/support/testbin"
)

// binaries is a system of real processes on loopback, with taskctl on the PATH.
type binaries struct {
	t        *testing.T
	ctx      context.Context
	bin      string
	env      process.Environment
	emulator *measure.Server
}

func startBinaries(t *testing.T) *binaries {
	t.Helper()
	bin := t.TempDir()
	if err := testbin.Build(t.Context(), bin, "oneeffect/emulator", "oneeffect/cmd/worker", "oneeffect/cmd/orchestrator", "oneeffect/cmd/taskctl"); err != nil {
		t.Fatal(err)
	}
	// The timeout starts after the build, which takes minutes with an empty cache.
	ctx, cancel := context.WithTimeoutCause(t.Context(), 4*time.Minute, errors.New("the test exceeded four minutes"))
	t.Cleanup(cancel)
	p := &binaries{t: t, ctx: ctx, bin: bin}
	p.emulator = p.launch("emulator", "-amqp=127.0.0.1:0", "-cosmos=127.0.0.1:0", "-downstream=127.0.0.1:0", "-control=127.0.0.1:0")
	p.env = process.Environment{
		"PATH=" + p.bin + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "TERM=xterm",
		"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://" + p.emulator.AMQP + ";SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true",
		"ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=http://" + p.emulator.Cosmos,
		"COSMOS_KEY=" + cosmosemulator.EmulatorKey,
		"CRM_URL=http://" + p.emulator.Downstream, "PRINT_URL=http://" + p.emulator.Downstream,
	}
	if got := taskctl(t, p.env, "setup"); got.code != command.ExitOK {
		t.Fatalf("setup: %+v", got)
	}
	shared := []string{"-cosmos-endpoint=http://" + p.emulator.Cosmos, "-log-level=error"}
	orchestrator := p.launch("orchestrator", append(shared, "-id=o", "-listen=127.0.0.1:0", "-follow-period=100ms")...)
	p.launch("worker", append(shared, "-id=worker-1", "-handlers=../../../handlers.yaml")...)
	p.env = append(p.env, "ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=http://"+orchestrator.HTTP)
	return p
}

func (p *binaries) launch(program string, args ...string) *measure.Server {
	p.t.Helper()
	started, err := measure.Launch(context.WithoutCancel(p.ctx), p.env, filepath.Join(p.bin, program), args...)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		if err := started.Stop(); err != nil {
			p.t.Error(err)
		}
	})
	return started
}

// control sends a request to the emulators' control interface.
func (p *binaries) control(t *testing.T, method, path, body string) string {
	t.Helper()
	response, err := p.emulator.Ask(p.ctx, method, "/control/"+path, body)
	if err != nil {
		t.Fatal(err)
	}
	return string(response)
}

// until checks a condition after each event of the emulators, until it is true.
func (p *binaries) until(t *testing.T, what string, matches func() bool) {
	t.Helper()
	for seen := uint64(0); !matches(); {
		events, err := p.emulator.Events(p.ctx, seen)
		if err != nil {
			t.Fatalf("%s: %v (%v)", what, err, context.Cause(p.ctx))
		}
		for _, e := range events {
			seen = max(seen, e.Seq)
		}
	}
}

// downstreamStates has a function for each state of the downstream that the manual's examples can request in an
// HTML comment.
var downstreamStates = map[string]func(p *binaries, t *testing.T){
	"the printer is slow":  func(p *binaries, t *testing.T) { p.rule(t, "slow", `{"entity":"/letters"}`, `"do":"hold"`) },
	"the printer recovers": func(p *binaries, t *testing.T) { p.control(t, "DELETE", "rules/slow", "") },
	"the downstream fails": func(p *binaries, t *testing.T) {
		p.rule(t, "refused", `{"entity":"/customers"}`, `"do":"answer","status":400`)
		p.rule(t, "unknown", `{"entity":"/letters"}`, `"do":"answer","status":500`)
	},
	"the downstream recovers": func(p *binaries, t *testing.T) {
		p.control(t, "DELETE", "rules/refused", "")
		p.control(t, "DELETE", "rules/unknown", "")
	},
}

// rule adds a fault rule to the emulators. It applies to the downstream, unless its match names another service.
func (p *binaries) rule(t *testing.T, name, match, do string) {
	t.Helper()
	if !strings.Contains(match, `"service"`) {
		match = strings.Replace(match, "{", `{"service":"downstream",`, 1)
	}
	p.control(t, "POST", "rules", fmt.Sprintf(`{"name":%q,"match":%s,%s}`, name, match, do))
}

// run runs a shell command in the repository's root.
func (p *binaries) run(t *testing.T, line string) result {
	t.Helper()
	var out, errOut bytes.Buffer
	c := exec.CommandContext(p.ctx, "bash", "-c", line)
	c.Dir, c.Env, c.Stdout, c.Stderr = "../../..", p.env, &out, &errOut
	err := c.Run()
	exit, exited := errors.AsType[*exec.ExitError](err)
	if err != nil && !exited {
		t.Fatalf("%s: %v", line, err)
	}
	got := result{out: out.String(), errOut: errOut.String()}
	if exited {
		got.code = exit.ExitCode()
	}
	return got
}

var readOnlyCommands = []string{"list", "get", "timeline"}

// runExample runs an example. A read-only command is repeated until its output matches,
// because other processes produce the state that it shows.
func (p *binaries) runExample(t *testing.T, e example) {
	t.Helper()
	if e.state != "" {
		change, known := downstreamStates[e.state]
		if !known {
			t.Fatalf("unknown downstream state %q", e.state)
		}
		change(p, t)
		return
	}
	var got result
	readOnly := slices.ContainsFunc(readOnlyCommands, func(name string) bool { return strings.Contains(e.line, " "+name) })
	p.until(t, e.line, func() bool {
		if got = p.run(t, e.line); e.matches(got) {
			return true
		}
		if !readOnly || p.ctx.Err() != nil {
			t.Fatalf("%s\nexited with %d and printed\n%s%s\nwant %d and %q", e.line, got.code, got.out, got.errOut, e.code, e.output)
		}
		return false
	})
	if strings.Contains(got.out+got.errOut, "\x1b") {
		t.Errorf("%s: colours without a terminal:\n%q", e.line, got.out+got.errOut)
	}
}

// testedElsewhere lists the commands that need no example in the manual, with their tests.
var testedElsewhere = map[string]string{
	"taskctl handlers validate": "handlers_test.go",
	"taskctl handlers render":   "handlers_test.go",
	"taskctl handlers verify":   "handlers_test.go",
	"taskctl start":             "start_test.go",
	"taskctl schedules":         "schedules_test.go",
	"taskctl console":           "../../../test/e2e",
	"taskctl smoke":             "smoke_test.go",
	"taskctl peek":              "../../../test/takeover",
	"taskctl mark-done":         "../../../test/takeover",
	"taskctl accept":            "../../../test/identity",
	"taskctl preflight":         "preflight_test.go",
}

func TestBinaries_EndToEnd(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and runs the binaries")
	}
	t.Parallel()
	p := startBinaries(t)
	t.Run("docs/reference/taskctl.md", p.runManual)
	t.Run("further examples", p.runFurtherExamples)
	t.Run("docs/orchestrator/operating.md", p.runOrchestratorPage)
	t.Run("recurring work", p.submitADayTwice)
	t.Run("completion in a terminal", p.completeInATerminal)
	t.Run("watch in a terminal", p.watchInATerminal)
	t.Run("watch over a proxy", p.watchOverAProxy)
	t.Run("an interrupted replay in a terminal", p.replayInATerminal)
	t.Run("an assertion", p.assertNothingApplied)
	t.Run("the trace", p.showTraceID)
	t.Run("with tokens", p.authenticate)
}

// runManual runs the manual's examples, after those that create its executions. Every command must have an example.
func (p *binaries) runManual(t *testing.T) {
	covered := ""
	for _, e := range slices.Concat(readExamples(t, "testdata/executions.txt"), readExamples(t, manualPage)) {
		p.runExample(t, e)
		covered += e.line + "\n"
	}
	root := (&app{}).root()
	root.InitDefaultCompletionCmd()
	missing := maps.Clone(testedElsewhere)
	eachCommand(root, func(c *cobra.Command) {
		name := c.CommandPath()
		if _, elsewhere := missing[name]; elsewhere {
			delete(missing, name)
		} else if !strings.Contains(covered, name+" ") && !strings.Contains(covered, name+"\n") && c.Parent().Name() != "completion" {
			t.Errorf("neither the manual nor testdata/executions.txt has an example of %s", name)
		}
	})
	for name := range missing {
		t.Errorf("command %s no longer exists", name)
	}
}

func (p *binaries) runFurtherExamples(t *testing.T) {
	for _, e := range readExamples(t, "testdata/examples.txt") {
		p.runExample(t, e)
	}
}

// eachCommand calls f for every runnable leaf command.
func eachCommand(c *cobra.Command, f func(*cobra.Command)) {
	for _, sub := range c.Commands() {
		if sub.HasSubCommands() {
			eachCommand(sub, f)
		} else if sub.Runnable() {
			f(sub)
		}
	}
}

// assertNothingApplied checks that --assert-not-applied allows a replay after an unknown outcome, once the last
// call can no longer take effect.
func (p *binaries) assertNothingApplied(t *testing.T) {
	downstreamStates["the downstream fails"](p, t)
	failed := taskctl(t, p.env, "submit", "letter.print", `{"to":"Ada"}`, "--execution-id=letter-20", "--watch")
	downstreamStates["the downstream recovers"](p, t)
	if failed.code != command.ExitFailed || !failed.names("letter-20 & FAILED & OutcomeUnknown") {
		t.Fatalf("%+v", failed)
	}
	p.control(t, "POST", "clock", `{"jump":"30m"}`)
	got := taskctl(t, p.env, "dead-letters", "replay", "letter-20", "--reason=the tray is empty", "--assert-not-applied", "-o=json")
	if got.code != command.ExitOK || !strings.Contains(got.out, `"result": "replayed"`) || !strings.Contains(got.out, `"run": 2`) {
		t.Fatalf("%+v", got)
	}
	got = taskctl(t, p.env, "watch", "letter-20", "-o=json")
	if got.code != command.ExitOK || !strings.Contains(got.out, "assert") || strings.Count(got.out, "\n") < 4 {
		t.Errorf("%+v", got)
	}
}
