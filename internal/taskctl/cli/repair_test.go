package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/ui/api"
)

func TestReplay_SendsAPayloadOnlyToAFailedRun(t *testing.T) {
	posted := make(chan string, 8)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("ETag", `"1"`)
		if r.URL.Path == "/v1/executions/partial/replay/dry-run" {
			api.WriteProblem(w, api.NotPossible, `cannot replay execution "partial": its payload cannot be replaced`)
			return
		}
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPost && filepath.Base(r.URL.Path) != "dry-run" {
			posted <- r.Header.Get("If-Match") + " " + strings.TrimSpace(string(body))
		}
		if id := filepath.Base(r.URL.Path); id == "running" || id == "replay" {
			fmt.Fprint(w, `{"executionId":"a","status":"RUNNING","run":2,"payload":{"zip":1.50}}`)
		} else {
			fmt.Fprintf(w, `{"executionId":"a","status":"FAILED","run":1,"payload":{},"failure":{"reason":"InvalidPayload"},"replay":{"verdict":"safe","repairAllowed":%t}}`, id == "a")
		}
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "order.json")
	if err := os.WriteFile(file, []byte("\ufeff{\"zip\": 1.50}\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		args string
		code int
		want string
	}{
		{"a --payload=@" + file, command.ExitOK, "1 replayed"},
		{"a --payload=@" + file + " --dry-run", command.ExitOK, "would be replayed & payload"},
		{"partial --payload=1 --dry-run", command.ExitOK, "cannot be replaced"},
		{"running --payload=@" + file, command.ExitOK, "replayed before"},
		{"running --payload={}", command.ExitFailed, "refused & payload"},
		{`running --payload={"zip":1.5}`, command.ExitFailed, "refused & payload"},
		{"a --payload=null", command.ExitUsage, "null"},
		{"a --payload=", command.ExitUsage, "JSON"},
		{"a --payload={", command.ExitUsage, "JSON"},
		{"a b --payload={}", command.ExitUsage, "--payload & one"},
		{"--type=t --payload={}", command.ExitUsage, "--payload & one"},
		{"a --payload={} --assert-not-applied", command.ExitUsage, "assertion"},
	} {
		got := taskctl(t, nil, strings.Fields("dead-letters replay --reason=r --orchestrator-url="+server.URL+" "+test.args)...)
		if got.code != test.code || !got.names(test.want) || got.names("warning: & InvalidPayload") {
			t.Errorf("%s: got %+v, want exit %d and %q", test.args, got, test.code, test.want)
		}
	}
	if len(posted) != 1 {
		t.Fatalf("%d replays, want 1", len(posted))
	}
	if got := <-posted; strings.ReplaceAll(got, ": ", ":") != `"1" {"reason":"r","payload":{"zip":1.50}}` {
		t.Errorf("posted %s", got)
	}
}

// The error for a rejected repair refers the operator to taskctl find, which must then suggest taskctl resolve.
func TestReplay_RejectedRepairNamesTheNextStep(t *testing.T) {
	t.Parallel()
	j := journal.Journal{Plan: journal.Plan{Idempotent: true, Steps: []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}}}
	j.Finish("charge", message.StepResult{Ref: "ch-1"})
	j.Fail(journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial})
	s := startShopWith(t, j)
	s.registerTaskWorker()
	o, env := startOrchestrator(t)
	o.CreateRunning("o1", 1)
	o.Deliver(message.Event{Failed: &message.Failed{ExecutionID: "o1", Run: 1, Fence: 1, Reason: j.Failure.Reason, Outcome: j.Failure.Outcome}}, 1)
	o.PutClaim("o1", func(c *claim.Claim) { c.Status, c.Journal = claim.StatusFailed, j })
	s.env = append(s.env, env...)
	for _, task := range []string{"o1", "rejected --queue shop"} {
		s.expectOnly(t, `dead-letters replay --reason=r --payload={"id":"rejected","zip":1} `+task, command.ExitFailed, "taskctl get")
		s.expectOnly(t, "find "+task, command.ExitOK, "taskctl resolve "+task)
	}
}
