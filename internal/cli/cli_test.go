package cli

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
)

// result is what a run of the program left behind.
type result struct {
	code        int
	out, errOut string
}

func taskctl(t *testing.T, env process.Environment, args ...string) result {
	t.Helper()
	var out, errOut bytes.Buffer
	code := Run(t.Context(), args, env, &out, &errOut)
	return result{code, out.String(), errOut.String()}
}

// nowhere is an address of this machine at which nobody listens.
func nowhere(t *testing.T) string {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func TestEveryMistakeIsSaidWithWhatToDoNext(t *testing.T) {
	gone := nowhere(t)
	for _, c := range []struct {
		args []string
		env  process.Environment
		code int
		want string
	}{
		{args: []string{"nonsense"}, code: command.ExitUsage, want: `unknown command "nonsense"`},
		{args: []string{"vershon"}, code: command.ExitUsage, want: "version"}, // a suggestion
		{args: []string{"version", "more"}, code: command.ExitUsage, want: `unknown command "more"`},
		{args: []string{"timeline"}, code: command.ExitUsage, want: "next: use taskctl timeline ID [flags]; see taskctl timeline --help for details"},
		{args: []string{"get", "82f3", "82f4"}, code: command.ExitUsage, want: "next: use taskctl get ID [flags]; see taskctl get --help for details"},
		{args: []string{"dead-letters", "replay", "82f3"}, code: command.ExitUsage, want: "next: pass --reason TEXT, or --dry-run for a preview"},
		{args: []string{"version", "--nonsense"}, code: command.ExitUsage, want: "unknown flag: --nonsense"},
		{args: []string{"version", "--output=xml"}, code: command.ExitUsage, want: "expected table or json"},
		{args: []string{"version", "--orchestrator-url=localhost:8080"}, code: command.ExitUsage, want: "expected http://host:port"},
		{args: []string{"version"}, env: process.Environment{"ONEEFFECT_TASKCTL_NONSENSE=1"}, code: command.ExitUsage, want: "ONEEFFECT_TASKCTL_NONSENSE is not a known setting"},
		{args: []string{"setup"}, env: process.Environment{"ONEEFFECT_TASKCTL_SERVICEBUS_NAMESPACE=n.servicebus.windows.net"}, code: command.ExitUsage, want: "no Cosmos DB"},
		{args: []string{"setup", "--cosmos-endpoint=https://a.example", "--id=much-too-long-to-be-an-id-"}, code: command.ExitUsage, want: "-id"},
		{args: []string{"setup", "--store-timeout=300ms", "--cosmos-endpoint=http://" + gone}, code: command.ExitUnreachable, want: "no response from http://" + gone},
	} {
		got := taskctl(t, c.env, c.args...)
		if got.code != c.code || !strings.Contains(got.errOut, c.want) || !strings.Contains(got.errOut, "\nnext: ") {
			t.Errorf("%v: exit %d, want %d; it says\n%s\nwant %q and what to do next", c.args, got.code, c.code, got.errOut, c.want)
		}
		if strings.Contains(got.errOut, "\x1b") || got.out != "" {
			t.Errorf("%v: colours %q, or output %q", c.args, got.errOut, got.out)
		}
	}
}

func TestWhatAnEndpointSaysBecomesAnExitCode(t *testing.T) {
	for err, want := range map[error]int{
		message.ErrTransient: command.ExitUnreachable, message.ErrUnknown: command.ExitUnreachable,
		message.ErrRefused: command.ExitFailed, message.ErrNotFound: command.ExitFailed, errors.New("else"): command.ExitFailed,
	} {
		met, ok := errors.AsType[*command.Error](command.EndpointError("there", fmt.Errorf("read: %w", err)))
		if !ok || met.Code != want || met.Next == "" {
			t.Errorf("%v: %+v, want code %d and what to do next", err, met, want)
		}
	}
}

func TestVersionIsReadByPeopleAndByPrograms(t *testing.T) {
	if got := taskctl(t, nil, "version"); got.code != command.ExitOK || !strings.Contains(got.out, "revision") {
		t.Errorf("as a table: %+v", got)
	}
	if got := taskctl(t, process.Environment{}, "version", "-o", "json"); got.code != command.ExitOK || !strings.Contains(got.out, `"go": "go1.`) {
		t.Errorf("as JSON: %+v", got)
	}
}

func TestShellsAreToldHowToComplete(t *testing.T) {
	if got := taskctl(t, nil, "completion", "bash"); got.code != command.ExitOK || !strings.Contains(got.out, "__start_taskctl") {
		t.Errorf("bash: exit %d, %s", got.code, got.errOut)
	}
	if got := taskctl(t, nil, "__complete", "version", "--output", ""); !strings.Contains(got.out, "table\njson") {
		t.Errorf("values of --output: %q", got.out)
	}
}

// account is a Cosmos DB account on loopback.
func account(t *testing.T) (url string) {
	t.Helper()
	hub := control.New()
	store := cosmos.New(hub, cosmos.Options{})
	server := httptest.NewServer(store)
	t.Cleanup(func() {
		server.Close()
		hub.Close()
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return server.URL
}

func TestSetupCreatesOnceAndThenCompares(t *testing.T) {
	at := account(t)
	for range 2 {
		got := taskctl(t, process.Environment{"ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at}, "setup")
		if got.code != command.ExitOK || strings.Count(got.out, " valid\n") != 4 || !strings.Contains(got.out, "inventory") {
			t.Fatalf("exit %d\n%s%s", got.code, got.out, got.errOut)
		}
	}
	if got := taskctl(t, process.Environment{"COSMOS_KEY=a2V5"}, "setup", "--cosmos-endpoint="+at); got.code != command.ExitFailed || !strings.Contains(got.errOut, "correct COSMOS_KEY") {
		t.Errorf("with another key: exit %d\n%s", got.code, got.errOut)
	}
}
