package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"oneeffect/internal/taskctl/command"
	"oneeffect/test/support/prose"
)

func TestCommands_AcceptTheKeyOfOneExecution(t *testing.T) {
	var changes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("ETag", `"1"`)
		switch key := r.URL.Query().Get("key"); {
		case key == "5004", key == "order/7":
			fmt.Fprint(w, `{"executions":[{"executionId":"e1"}]}`)
		case key == "forbidden":
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"type":"urn:oneeffect:problem:not-permitted","status":403}`)
		case key != "":
			fmt.Fprint(w, `{"executions":[{"executionId":"e1"},{"executionId":"e2"}]}`)
		case strings.HasPrefix(r.URL.Path, "/v1/executions/e1"):
			if r.Method == http.MethodPost {
				changes.Add(1)
			}
			fmt.Fprint(w, `{"executionId":"e1","status":"COMPLETED","run":1,"payload":{}}`)
		default:
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"type":"urn:oneeffect:problem:no-such-resource","status":404,"detail":"no execution has this id"}`)
		}
	}))
	defer server.Close()
	run := func(line, key string) (code int, text string) {
		got := taskctl(t, nil, strings.Fields(strings.Replace(line, "KEY", key, 1)+" --orchestrator-url="+server.URL)...)
		return got.code, got.out + got.errOut
	}
	if code, text := run("dead-letters discard KEY --reason=r", "forbidden"); code != command.ExitFailed || !prose.Names(text, "role & read") {
		t.Errorf("a key without the role read: exit %d: %s", code, text)
	}
	for line, want := range map[string]int32{
		"get KEY": 0, "timeline KEY": 0, "watch KEY": 0, "cancel KEY": 1, "signal KEY ok": 1, "resolve KEY --result-ref=r --reason=r": 1,
		"dead-letters discard KEY --reason=r": 1, "dead-letters replay KEY --reason=r": 1, "dead-letters replay --key=KEY --payload={} --reason=r": 1,
	} {
		for _, key := range []string{"5004", "order/7"} {
			if code, text := run(line, key); changes.Swap(0) != want || code != command.ExitOK {
				t.Errorf("%s with %s: exit %d: %s", line, key, code, text)
			}
		}
		if code, text := run(line, "shared"); changes.Swap(0) != 0 || code != command.ExitFailed || !prose.Names(text, "e1 & e2") {
			t.Errorf("%s with a shared key: exit %d: %s", line, code, text)
		}
	}
	if _, text := run("get KEY", "e1"); !prose.Names(text, "key & e2") {
		t.Errorf("an id that is a key too: %s", text)
	}
}
