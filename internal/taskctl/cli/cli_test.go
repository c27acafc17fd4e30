package cli

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"
)

// result is the exit code and output of one run.
type result struct {
	code        int
	out, errOut string
}

// names reports whether stdout and stderr name the facts in want, as prose.Names defines them.
func (r result) names(want string) bool { return prose.Names(r.out+r.errOut, want) }

// lines returns how many lines of stdout and stderr name the facts in want.
func (r result) lines(want string) (n int) {
	for line := range strings.Lines(r.out + r.errOut) {
		if prose.Names(line, want) {
			n++
		}
	}
	return n
}

func taskctl(t *testing.T, env process.Environment, args ...string) result {
	t.Helper()
	var out, errOut bytes.Buffer
	code := Run(t.Context(), args, env, &out, &errOut)
	return result{code, out.String(), errOut.String()}
}

// unusedAddress returns a loopback address with no listener.
func unusedAddress(t *testing.T) string {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func TestRun_ErrorsHaveExitCodeAndAdvice(t *testing.T) {
	unused := unusedAddress(t)
	for _, c := range []struct {
		args []string
		env  process.Environment
		code int
		want string
	}{
		{args: []string{"nonsense"}, code: command.ExitUsage, want: `"nonsense"`},
		{args: []string{"vershon"}, code: command.ExitUsage, want: "version"}, // the error suggests the intended command
		{args: []string{"version", "more"}, code: command.ExitUsage, want: `"more"`},
		{args: []string{"timeline"}, code: command.ExitUsage, want: "taskctl timeline ID|KEY | taskctl timeline --help"},
		{args: []string{"get", "82f3", "82f4"}, code: command.ExitUsage, want: "taskctl get ID|KEY | taskctl get --help"},
		{args: []string{"dead-letters", "replay", "82f3"}, code: command.ExitUsage, want: "--reason | --dry-run"},
		{args: []string{"version", "--nonsense"}, code: command.ExitUsage, want: "--nonsense"},
		{args: []string{"version", "--output=xml"}, code: command.ExitUsage, want: "table & json"},
		{args: []string{"version", "--orchestrator-url=localhost:8080"}, code: command.ExitUsage, want: "--orchestrator-url | http://"},
		{args: []string{"version"}, env: process.Environment{"ONEEFFECT_TASKCTL_NONSENSE=1"}, code: command.ExitUsage, want: "ONEEFFECT_TASKCTL_NONSENSE"},
		{args: []string{"setup"}, env: process.Environment{"ONEEFFECT_TASKCTL_SERVICEBUS_NAMESPACE=n.servicebus.windows.net"}, code: command.ExitUsage, want: "Cosmos DB"},
		{args: []string{"setup", "--cosmos-endpoint=https://a.example", "--id=much-too-long-to-be-an-id-"}, code: command.ExitUsage, want: "-id"},
		{args: []string{"setup", "--store-timeout=300ms", "--cosmos-endpoint=http://" + unused}, code: command.ExitUnreachable, want: "http://" + unused},
	} {
		got := taskctl(t, c.env, c.args...)
		if got.code != c.code || !got.names(c.want) || !strings.Contains(got.errOut, "\nnext: ") {
			t.Errorf("%v: exit %d, want %d; stderr:\n%s\nwant %q and advice", c.args, got.code, c.code, got.errOut, c.want)
		}
		if strings.Contains(got.errOut, "\x1b") || got.out != "" {
			t.Errorf("%v: colours %q, or output %q", c.args, got.errOut, got.out)
		}
	}
}

func TestVersion_PrintsTableAndJSON(t *testing.T) {
	if got := taskctl(t, nil, "version"); got.code != command.ExitOK || !strings.Contains(got.out, "revision") {
		t.Errorf("as a table: %+v", got)
	}
	if got := taskctl(t, process.Environment{}, "version", "-o", "json"); got.code != command.ExitOK || !strings.Contains(got.out, `"go": "go1.`) {
		t.Errorf("as JSON: %+v", got)
	}
}

func TestCompletion_PrintsScriptAndFlagValues(t *testing.T) {
	if got := taskctl(t, nil, "completion", "bash"); got.code != command.ExitOK || !strings.Contains(got.out, "__start_taskctl") {
		t.Errorf("bash: exit %d, %s", got.code, got.errOut)
	}
	if got := taskctl(t, nil, "__complete", "version", "--output", ""); !strings.Contains(got.out, "table\njson") {
		t.Errorf("values of --output: %q", got.out)
	}
}

func TestSetup_CreatesThenValidates(t *testing.T) {
	s := startSystem(t, nil, "")
	for range 2 {
		got := taskctl(t, s.env, "setup")
		if got.code != command.ExitOK || !got.names("claims & valid | executions & valid | inventory & valid | webhooks & valid") {
			t.Fatalf("exit %d\n%s%s", got.code, got.out, got.errOut)
		}
	}
	if got := taskctl(t, append(s.env, "COSMOS_KEY=a2V5"), "setup"); got.code != command.ExitFailed || !got.names("COSMOS_KEY") {
		t.Errorf("with another key: exit %d\n%s", got.code, got.errOut)
	}
}

// One in 64 ids that are derived from an idempotency key starts with a hyphen.
func TestFlagError_ExplainsAnIDWithALeadingHyphen(t *testing.T) {
	if got := taskctl(t, nil, "get", "-Xb93HVG"); got.code != command.ExitUsage || !got.names("hyphen & --") {
		t.Errorf("got %+v, want a hint about --", got)
	}
}

const noClaim = "no claim exists"
