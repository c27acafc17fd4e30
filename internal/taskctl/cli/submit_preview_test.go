package cli

import (
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/taskctl/command"
	"oneeffect/oneeffecttest"
)

func taskFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tasks")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSubmit_DryRunNeedsNoOrchestrator(t *testing.T) {
	url := "--orchestrator-url=http://" + unusedAddress(t)
	table := taskFile(t, "Orders\nid;n\nA;1\nB;2\nC;3\nD;4\nE;5\nF;6\nG;7\nSumme;28\n")
	args := []string{"submit", "--dry-run", url, "--type=ship", "--key-column=id", "--file", table}
	if got := taskctl(t, nil, args...); got.code != command.ExitUsage || !strings.Contains(got.errOut, "--skip-lines 10") || got.out != "" {
		t.Errorf("with a total: %+v", got)
	}
	const want = `CSV & ';' | id & n | line 1 & "Orders" | 7 would be submitted & 0 rejected | ` +
		`3 & A & ship & {"id":"A","n":"1"} | 5 & C & {"id":"C","n":"3"} | 7 & E & {"id":"E","n":"5"} | 9 & G & {"id":"G","n":"7"}`
	if got := taskctl(t, nil, append(args, "--skip-lines=10")...); got.code != command.ExitOK || !got.names(want) || got.lines("ship") != 6 {
		t.Errorf("got %+v\nwant the first and last three rows, and %s", got, want)
	}

	lines := taskFile(t, `{"type":"a"}`+"\n"+`{"type":"a"}`+"\n"+`{"type":"a b"}`+"\n{\n")
	got := taskctl(t, nil, "submit", "--dry-run", url, "-o=json", "--file", lines)
	for _, part := range []string{`"count": 2`, `"rejected": 2`, `"identical": 1`, "line 3 & type", "line 4 & JSON"} {
		if got.code != command.ExitFailed || !got.names(part) {
			t.Errorf("got %+v, want %q", got, part)
		}
	}
	if got := taskctl(t, nil, "submit", "--dry-run", url, "ship", "{}"); got.code != command.ExitUsage || !strings.Contains(got.errOut, "--file") {
		t.Errorf("without --file: %+v", got)
	}
}

// A CRLF inside a value is submitted unchanged. Earlier releases changed it to LF, and the rows that they
// submitted must still be recognised.
func TestSubmit_KeepsLineEndsInAValue(t *testing.T) {
	register := func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "job", oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[map[string]string]) (string, error) { return "ok", nil })
	}
	oneeffecttest.RunRealTime(t, oneeffecttest.Options{Register: register}, func(t *testing.T, sys *oneeffecttest.System) {
		server := httptest.NewServer(sys.API())
		defer server.Close()
		expect := func(want string, args ...string) {
			t.Helper()
			if got := taskctl(t, nil, append(args, "--orchestrator-url="+server.URL)...); !got.names(want) {
				t.Fatalf("%q: got %+v, want %q", args, got, want)
			}
		}
		for _, keyFlag := range []string{"--idempotency-key=values", "--key-column=id"} {
			submit := func(want, text string) {
				t.Helper()
				expect(want, "submit", "--type=job", keyFlag, "--file", taskFile(t, text))
			}
			submit("1 created", "id,note\nold,\"x\ny\"\n")
			submit("1 created & 1 existing & 0 rejected", "id,note\r\nold,\"x\r\ny\"\r\nnew,\"x\r\ny\"\r\n")
			submit("0 created & 1 existing & 0 rejected", "id,note\r\nnew,\"x\r\ny\"\r\n")
			submit("0 created & 0 existing & 1 rejected", "id,note\nnew,\"x\ny\"\n")
		}
		expect("0 created & 0 existing & 1 rejected", "submit", "--type=job", "--key-column=id", "--file", taskFile(t, "id,note\nold,\"x\r\nz\"\n"))
		expect(`"note": "x\r\ny"`, "get", "new", "-o=json")
	})
}

func TestInterruptible_EndsAWaitingRead(t *testing.T) {
	idle, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	r := interruptible(ctx, idle)
	cancel()
	if _, err := io.ReadAll(r); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestSubmit_DryRunRejectsWhatTheAPIRejects(t *testing.T) {
	large := `"payload":"` + strings.Repeat("x", 250<<10) + `"`
	rows := []string{
		`"type":"t"`, `"type":"t","runAt":"2999-01-01T00:00:00Z"`, `"type":"t",` + large, `"tasks":[{"type":"t",` + large + `}]`,
		`"type":"t","payload":` + strings.Repeat("[", 101) + strings.Repeat("]", 101), `"type":"t","payload":1e999`,
		`"type":"t","tasks":[{"type":"t"}]`, `"tasks":[]`, `"type":"t","executionId":"a","previousKeys":["b"]`,
	}
	file := taskFile(t, "{"+strings.Join(rows, "}\n{")+"}")
	oneeffecttest.RunRealTime(t, oneeffecttest.Options{Register: func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "t", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[any]) (string, error) { return "", nil })
	}}, func(t *testing.T, sys *oneeffecttest.System) {
		server := httptest.NewServer(sys.API())
		defer server.Close()
		for flags, want := range map[string]string{"--dry-run": "8 rejected", "": "8 rejected", "--dry-run --max-message=300000": "6 rejected"} {
			got := taskctl(t, nil, append(strings.Fields("submit "+flags), "--orchestrator-url="+server.URL+"\n", "--file", file)...)
			if got.code != command.ExitFailed || !got.names(want) {
				t.Errorf("%q: got %+v, want %s", flags, got, want)
			}
		}
	})
}
