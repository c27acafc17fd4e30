package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/wiring/process"
	"oneeffect/oneeffecttest"
	"oneeffect/test/fixture/apitest"

	"golang.org/x/text/encoding/unicode"
)

func TestSubmit_FilesAndOperations(t *testing.T) {
	register := func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "job", oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[map[string]int]) (string, error) {
			if t.Payload["n"] < 0 {
				return "", oneeffect.Permanent(os.ErrInvalid)
			}
			return "ok", nil
		})
	}
	oneeffecttest.RunRealTime(t, oneeffecttest.Options{Register: register}, func(t *testing.T, sys *oneeffecttest.System) {
		server := httptest.NewServer(sys.API())
		defer server.Close()
		expect := func(code int, want string, args ...string) {
			t.Helper()
			got := taskctl(t, nil, append(args, "--orchestrator-url="+server.URL)...)
			if got.code != code || !got.names(want) {
				t.Fatalf("%q: got %+v, want exit %d and %q", args, got, code, want)
			}
		}
		write := func(text string) string { return taskFile(t, text) }
		const good = `{"type":"job","payload":{"n":1}}` + "\r\n\r\n" + `{"type":"job","payload":{"n":2}}`
		expect(command.ExitFailed, "2 created & 0 existing & 3 rejected | line 1 | line 2 | line 3 & MiB", "submit", "--file", write("\ufeff{\n{}\n"+strings.Repeat("x", 2*maxPayload)+"\n"+good))
		wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(good)
		if err != nil {
			t.Fatal(err)
		}
		expect(command.ExitOK, "0 created & 2 existing", "submit", "--file", write(wide))
		expect(command.ExitOK, "2 created", "submit", "--file", write(good), "--idempotency-key=again")
		table := write("id;n\r\nA-1;5\r\n\r\nA-2;6\r\nA-2;6\r\n")
		expect(command.ExitUsage, "--type", "submit", "--file", table)
		expect(command.ExitOK, "2\tA-1 | 4\tA-2 | line 5 & identical | 2 created & 1 existing & 0 rejected & 1 identical", "submit", "--file", table, "--type=row", "--key-column=id", "--print-ids")
		expect(command.ExitOK, `"key": "v2/A-1" | "created": 2`, "submit", "--file", table, "--type=row", "--key-column=id", "--idempotency-key=v2", "--print-ids", "-o=json")
		resaved := []string{"submit", "--file", write("id;n\nA-1;5\n1001.0;6\n"), "--type=row"}
		expect(command.ExitUsage, "line 3 & 1001.0 & --keys-as-written", append(resaved, "--key-column=id", "--idempotency-key=v3")...)
		expect(command.ExitUsage, "--keys-as-written & --key-column", append(resaved, "--keys-as-written")...)
		expect(command.ExitOK, "v3/1001.0 | 2 created", append(resaved, "--key-column=id", "--idempotency-key=v3", "--keys-as-written", "--print-ids")...)
		bare := write(`{"n":1}` + "\n" + `{"n":2}` + "\n" + `{"n":3}`)
		expect(command.ExitFailed, "line 1 & --type | 2 & line 1 & 2-3", "submit", "--file", bare)
		expect(command.ExitOK, "1 created & 2 existing", "submit", "--file", bare, "--type=job")
		expect(command.ExitOK, "applied | --idempotency-key", "submit", "job", "@"+write("\ufeff{}"), "--wait")
		expect(command.ExitOK, "run at", "submit", "job", "{}", "--execution-id=later", "--run-at", formatTime(time.Now().Add(time.Hour)))
		expect(command.ExitOK, "scheduled", "get", "later")
		expect(command.ExitOK, "CANCELLED", "cancel", "later")
		expect(command.ExitUsage, "--reason", "cancel", "--type=row")
		expect(command.ExitUsage, "--type", "cancel", "later", "--dry-run")
		expect(command.ExitUsage, "--type & empty", "cancel", "--type=", "--reason=r")
		expect(command.ExitOK, "3 created", "submit", "--file", bare, "--type=planned", "--run-at", formatTime(time.Now().Add(time.Hour)))
		expect(command.ExitOK, "3 would be cancelled | --until", "cancel", "--type=planned", "--dry-run")
		expect(command.ExitOK, "3 cancelled & 0 skipped", "cancel", "--type=planned", "--reason=r")
		expect(command.ExitFailed, "bad & FAILED", "submit", "job", `{"n":-1}`, "--execution-id=bad", "--wait")
		expect(command.ExitOK, "1 replayed", "dead-letters", "replay", "bad", "--new-key", "--reason=r")
		expect(command.ExitFailed, "new key", "submit", "job", `{"n":-1}`, "--execution-id=bad", "--wait")
		expect(command.ExitUsage, "--all", "dead-letters", "discard", "--reason=r")
		expect(command.ExitUsage, "--type & empty", "dead-letters", "discard", "--all", "--type=", "--reason=r")
		expect(command.ExitOK, "0 discarded", "dead-letters", "discard", "--type=other", "--reason=r")
		expect(command.ExitOK, "discarded", "dead-letters", "discard", "bad", "--reason=r")
	})
}

func TestSubmit_FileResumesAcrossBatches(t *testing.T) {
	if testing.Short() {
		t.Skip("submits over a thousand executions")
	}
	const extra = 5
	var lines strings.Builder
	for n := range batchLines + extra {
		fmt.Fprintf(&lines, `{"type":"job","payload":%d}`+"\n", n)
	}
	path := filepath.Join(t.TempDir(), "tasks.jsonl")
	if err := os.WriteFile(path, []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	register := func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "job", oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[int]) (string, error) { return "ok", nil })
	}
	oneeffecttest.RunRealTime(t, oneeffecttest.Options{Register: register}, func(t *testing.T, sys *oneeffecttest.System) {
		var batches atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if batches.Add(1) == 2 { // the first run stops after one batch
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			sys.API().ServeHTTP(w, r)
		}))
		defer server.Close()
		for i, want := range []struct{ code, created, existing int }{
			{command.ExitFailed, batchLines, 0},
			{command.ExitOK, extra, batchLines},
			{command.ExitOK, 0, batchLines + extra},
		} {
			got := taskctl(t, nil, "submit", "--file", path, "--orchestrator-url="+server.URL)
			summary := fmt.Sprintf("%d created & %d existing & 0 rejected", want.created, want.existing)
			if got.code != want.code || !got.names(summary) {
				t.Fatalf("run %d: got %+v, want exit %d and %q", i+1, got, want.code, summary)
			}
		}
	})
}

func TestSubmit_WarnsOfAnObjectAroundAList(t *testing.T) {
	t.Parallel()
	_, env := startOrchestrator(t)
	const warning = `line 1 & warning: & "lines"`
	file := taskFile(t, `{"customer":"ACME","hasMore":false,"lines":[{"productId":"p1"},{"productId":"p2"}]}`)
	for _, c := range []struct {
		flag, want string
		warnings   int
	}{
		{"--dry-run", "1 would be submitted", 1},
		{"--dry-run=false", "1 created", 1},
		{"--accept-lines=1-", "0 created & 1 existing", 0},
		{"--key-column=customer", "1 created", 0},
	} {
		got := taskctl(t, env, "submit", "--type=job", "--file", file, c.flag)
		if got.code != command.ExitOK || !got.names(c.want) || got.lines(warning) != c.warnings || strings.Count(got.errOut, "\n") != c.warnings {
			t.Errorf("%s: got %+v, want %q and %d warnings", c.flag, got, c.want, c.warnings)
		}
	}
}

// serveWithRole serves an orchestrator to a caller who has only this role.
func serveWithRole(t *testing.T, o *apitest.Env, role api.Role) process.Environment {
	t.Helper()
	caller, handler := api.Principal{Name: "ada", Roles: []api.Role{role}}, o.Handler()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !caller.MaySend(r) {
			api.WriteProblem(w, api.NotPermitted, "this request requires another role")
			return
		}
		handler.ServeHTTP(w, r.WithContext(api.WithPrincipal(r.Context(), caller)))
	}))
	t.Cleanup(server.Close)
	return process.Environment{"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=" + server.URL}
}
