package cli

import (
	"crypto/rand"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/identity"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/wiring/process"
)

// stubAPI serves a fixed response and records the last request.
func stubAPI(t *testing.T, status int, contentType, body string) (env process.Environment, requested *atomic.Pointer[http.Request]) {
	t.Helper()
	requested = &atomic.Pointer[http.Request]{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requested.Store(r)
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	return process.Environment{"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=" + server.URL}, requested
}

func problemDocument(kind string, status int, detail string) string {
	text, _ := json.Marshal(map[string]any{"type": "urn:oneeffect:problem:" + kind, "title": "t", "status": status, "detail": detail}) // cannot fail
	return string(text)
}

func TestAPIError_PrintsDetailAndAdvice(t *testing.T) {
	for kind, c := range map[string]struct{ status, code int }{
		"invalid-request": {400, command.ExitUsage}, "unauthenticated": {401, command.ExitUsage}, "not-permitted": {403, command.ExitFailed}, "no-such-resource": {404, command.ExitFailed},
		"not-possible": {409, command.ExitFailed}, "changed": {412, command.ExitFailed}, "misdirected": {421, command.ExitFailed}, "key-reused": {422, command.ExitFailed},
		"invalid-execution": {422, command.ExitFailed}, "body-too-large": {413, command.ExitFailed}, "store-refused": {500, command.ExitFailed}, "of-a-later-version": {418, command.ExitFailed},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			env, _ := stubAPI(t, c.status, "application/problem+json", problemDocument(kind, c.status, "because\x1b[2J of this"))
			got := taskctl(t, env, "get", "82f3")
			want := fmt.Sprintf("because\uFFFD[2J of this & %d & %s", c.status, kind)
			if got.code != c.code || !got.names(want) || !strings.Contains(got.errOut, "\nnext: ") || got.out != "" {
				t.Errorf("exit %d, want %d; %q, want %q", got.code, c.code, got.errOut, want)
			}
		})
	}
}

func TestAPIError_ReportsForeignResponses(t *testing.T) {
	for name, c := range map[string]struct {
		status      int
		media, body string
		code        int
		want        string
	}{
		"a proxy's page": {502, "text/html", "<html>", command.ExitUnreachable, "502"},
		"another server": {404, "text/plain", "nothing", command.ExitFailed, "404 | http://127.0.0.1"},
		"a redirect":     {302, "text/html", "", command.ExitFailed, "302"},
		"no JSON":        {200, "text/html", "<html>", command.ExitFailed, "invalid"},
		"a web page":     {200, "text/html", "<html>", command.ExitFailed, "--orchestrator-url"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, _ := stubAPI(t, c.status, c.media, c.body)
			if got := taskctl(t, env, "get", "82f3"); got.code != c.code || !got.names(c.want) {
				t.Errorf("exit %d, want %d and %q:\n%s", got.code, c.code, c.want, got.errOut)
			}
		})
	}
}

func TestAPI_RetriesAfter503(t *testing.T) {
	var requested atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requested.Add(1) == 1 {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, problemDocument("unavailable", 503, "the index is being read"))
			return
		}
		_, _ = io.WriteString(w, `{"executions":[],"order":"newest first"}`)
	}))
	defer server.Close()
	if got := taskctl(t, process.Environment{"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=" + server.URL}, "list"); got.code != command.ExitOK || requested.Load() != 2 {
		t.Errorf("%d requests; %+v", requested.Load(), got)
	}
}

// After a lost response, the submission may have been accepted. taskctl must print the idempotency key that it
// generated, so that the user can repeat the submission with that key.
func TestSubmit_LostResponsePrintsItsKey(t *testing.T) {
	var requested atomic.Pointer[http.Request]
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requested.Store(r)
		panic(http.ErrAbortHandler) // drop the response
	}))
	defer server.Close()
	got := taskctl(t, process.Environment{"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=" + server.URL}, "submit", "customer.create", "{}")
	key := requested.Load().Header.Get("Idempotency-Key")
	if got.code != command.ExitUnreachable || key == "" || !got.names("--idempotency-key "+key) {
		t.Errorf("sent under %q; exit %d\n%s", key, got.code, got.errOut)
	}
}

func TestRun_RejectsInvalidArgumentsWithoutARequest(t *testing.T) {
	env, requested := stubAPI(t, http.StatusInternalServerError, "text/plain", "")
	for _, args := range [][]string{
		{"submit"}, {"submit", "a.b", "{}", "more"}, {"submit", "a.b", "--tasks=[]"}, {"submit", "a.b", "{"}, {"submit", "a.b", "@nowhere.json"},
		{"get"}, {"timeline", ""}, {"timeline", strings.Repeat("x", executions.MaxKey+1)}, {"watch"}, {"watch", "a", "--for=0s"}, {"list", "--limit=0"}, {"list", "more"},
		{"cancel", "a", "b"}, {"resolve", "a"}, {"resolve", "a", "--reason=r"}, {"claims"}, {"claims", "get", "no id"},
		{"dead-letters"}, {"dead-letters", "list", "--verdict=good"}, {"dead-letters", "list", "--limit=-1"},
		{"dead-letters", "replay", "a"}, {"dead-letters", "replay", "--reason=r"}, {"dead-letters", "replay", "a", "--reason="},
		{"dead-letters", "replay", "a", "--all", "--reason=r"}, {"dead-letters", "replay", "--all", "--assert-not-applied", "--reason=r"},
		{"dead-letters", "replay", "a", "--through=3", "--reason=r"}, {"dead-letters", "replay", strings.Repeat("x", executions.MaxKey+1), "--reason=r"},
	} {
		if got := taskctl(t, env, args...); got.code != command.ExitUsage || !strings.Contains(got.errOut, "\nnext: ") || got.out != "" {
			t.Errorf("%v: exit %d, %q\n%s", args, got.code, got.out, got.errOut)
		}
	}
	if r := requested.Load(); r != nil {
		t.Errorf("unexpected request for %s", r.URL)
	}
}

// The token comes from the Azure identity, and is never sent over plain HTTP to another host.
func TestAPI_SendsTokenForItsAudience(t *testing.T) {
	audience := "api://" + rand.Text() // the SDK caches tokens by audience for the whole process
	tokens := identity.New(time.Now)
	endpoint := httptest.NewServer(tokens)
	defer endpoint.Close()
	t.Setenv("IDENTITY_ENDPOINT", endpoint.URL+"/msi")
	t.Setenv("IDENTITY_HEADER", "test")
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "ManagedIdentityCredential")
	env, requested := stubAPI(t, http.StatusOK, "application/json", `{"executions":[],"order":"newest first"}`)
	if got := taskctl(t, env, "list", "--orchestrator-audience="+audience); got.code != command.ExitOK {
		t.Fatalf("%+v", got)
	}
	token, bearer := strings.CutPrefix(requested.Load().Header.Get("Authorization"), "Bearer ")
	if _, err := tokens.Check(token, audience); err != nil || !bearer {
		t.Errorf("the token: %v", err)
	}
	if got := taskctl(t, append(env, tokenVariable+"=as-it-is"), "list"); got.code != command.ExitOK || requested.Load().Header.Get("Authorization") != "Bearer as-it-is" {
		t.Errorf("with %s: %+v", tokenVariable, got)
	}
	if got := taskctl(t, env, "list"); got.code != command.ExitOK || requested.Load().Header.Get("Authorization") != "" {
		t.Errorf("without an audience: %+v", got)
	}
	requested.Store(nil)
	got := taskctl(t, process.Environment{tokenVariable + "=secret"}, "list", "--orchestrator-url=http://api.example")
	if got.code != command.ExitUsage || !strings.Contains(got.errOut, "HTTPS") || strings.Contains(got.errOut, "secret") {
		t.Errorf("over http: %+v", got)
	}
}

func TestGet_JSONIncludesUnknownFields(t *testing.T) {
	env, _ := stubAPI(t, http.StatusOK, "application/json", `{"executionId":"a","status":"RUNNING","added":{"n":9007199254740993}}`)
	for _, args := range [][]string{{"get", "a"}, {"timeline", "a"}, {"cancel", "a"}, {"submit", "job"}} {
		if got := taskctl(t, env, append(args, "-o=json")...); got.code != command.ExitOK || !strings.Contains(got.out, `"n": 9007199254740993`) {
			t.Errorf("%q: %+v", args, got)
		}
	}
}
