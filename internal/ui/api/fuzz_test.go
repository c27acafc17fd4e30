package api_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/apitest"
)

// fuzzed is a request of the fuzz test. Before it is sent, the ID "running" or "failed" is replaced by the ID of
// a new execution in that state, and "etag" in a header by that execution's ETag.
type fuzzed struct{ method, target, header, value, body string }

// seeds are the corpus of FuzzAPI, with their expected statuses. They cover accepted and
// rejected requests for every route and method.
var seeds = map[fuzzed]int{
	{"POST", "/v1/executions", "Idempotency-Key", "k", `{"type":"t","payload":{}}`}:                                  201,
	{"POST", "/v1/executions", "X", "y", `{"tasks":[{"type":"t"},{"type":"u","payload":[1,"\u00e9"]}]}`}:             201,
	{"POST", "/v1/executions", "X", "y", `{"executionId":"failed","type":"letter.print","payload":{"to":"Ada"}}`}:    201,
	{"POST", "/v1/executions", "Content-Type", "text/plain", `{`}:                                                    415,
	{"POST", "/v1/executions", "Content-Type", "application/json;charset=UTF-8", `{"type":"a b"}`}:                   422,
	{"GET", "/v1/executions", "X", "y", ""}:                                                                          200,
	{"GET", "/v1/executions?status=FAILED&type=letter.print&q=e&limit=2", "Accept", "*/*", ""}:                       200,
	{"GET", "/v1/executions?limit=201", "X", "y", ""}:                                                                400,
	{"GET", "/v1/executions/running", "X", "y", ""}:                                                                  200,
	{"HEAD", "/v1/executions/failed", "If-None-Match", `"a", W/"etag"`, ""}:                                          304,
	{"GET", "/v1/executions/82f3", "If-None-Match", `"a","b"`, ""}:                                                   404,
	{"GET", "/v1/executions/failed/timeline", "Accept", "text/html;q=0, */*;q=0.1", ""}:                              200,
	{"POST", "/v1/executions/running/cancel", "If-Match", `"a", "etag"`, `{"reason":"x"}`}:                           200,
	{"POST", "/v1/executions/running/cancel", "If-Match", `W/"etag"`, ""}:                                            412,
	{"POST", "/v1/executions/82f3/cancel", "If-Match", `W/"a", *`, `{"reason":"x"}`}:                                 400,
	{"POST", "/v1/executions/failed/replay", "If-Match", `"etag"`, `{"reason":"x","assertNothingApplied":true}`}:     200,
	{"POST", "/v1/executions/running/replay", "If-Match", "*", `{"reason":"x"}`}:                                     409,
	{"POST", "/v1/executions/82f3/replay", "Content-Encoding", "gzip", `{"reason":"x","assertNothingApplied":true}`}: 415,
	{"POST", "/v1/executions/failed/resolve", "If-Match", "*", `{"reason":"x","resultRef":"y"}`}:                     200,
	{"POST", "/v1/executions/running/resolve", "If-Match", `"etag"`, `{"reason":"x","resultRef":"y"}`}:               409,
	{"GET", "/v1/executions/a%2f..%2Fb", "Accept", "application/xml", ""}:                                            406,
	{"GET", "//v1//executions/../%00", "Origin", "http://evil.example", ""}:                                          404,
	{"GET", "/v1/dead-letters?from=1&limit=1", "X", "y", ""}:                                                         200,
	{"GET", "/v1/dead-letters?from=1&limit=x", "X", "y", ""}:                                                         400,
	{"GET", "/v1/dead-letters?from=%zz;a", "X", "y", ""}:                                                             400,
	{"DELETE", "/v1/executions/running", "X", "y", ""}:                                                               405,
	{"OPTIONS", "*", "X", "y", ""}:                                                                                   404,
	{"CONNECT", "/livez", "X", "y", ""}:                                                                              405,
	{"POST", "/v1/batches", "Idempotency-Key", `"k"`, `{"executions":[{"type":"t"},7]}`}:                             200,
	{"POST", "/v1/executions/failed/discard", "X", "y", `{"reason":"x"}`}:                                            200,
	{"POST", "/v1/dead-letters/replay", "X", "y", `{"filter":{"sequences":[7]},"dryRun":true}`}:                      200,
	{"POST", "/v1/types/t/pause", "X", "y", `{"reason":"x"}`}:                                                        409,
	{"POST", "/v1/types/t/pause", "X", "y", `{"reason":"x","early":true}`}:                                           200,
	{"GET", "/v1/dead-letters/groups?since=2020-01-01T00:00:00Z", "X", "y", ""}:                                      200,
	{"GET", "/openapi.json", "X", "y", ""}:                                                                           200,
	{"GET", "/readyz", "X", "y", ""}:                                                                                 204,
	{"GET", "/", "X", "y", ""}:                                                                                       200,
}

// FuzzAPI checks that no request causes a panic or a 5xx, that every error is a problem
// document, and that openapi.json documents every response.
func FuzzAPI(f *testing.F) {
	env := apitest.New(f, fixture.New(f, fixture.Options{NoDatabase: true}))
	// The negative ReplaySettle allows a replay immediately after an unknown outcome.
	env.FollowPeriod, env.ReplaySettle = time.Hour, -time.Hour
	env.DLQ.Messages = []delivery.Dead{{Sequence: 7, Body: []byte(`{}`)}}
	listed := make(chan struct{})
	once := sync.OnceFunc(func() { close(listed) })
	env.Changed = func([]execution.Summary) { once() }
	env.Fixture.Go(env.Follow)
	<-listed
	for s := range seeds {
		f.Add(s.method, s.target, s.header, s.value, []byte(s.body))
	}
	f.Fuzz(func(t *testing.T, method, target, header, value string, body []byte) {
		env.T = t
		sendFuzzed(env, fuzzed{method, target, header, value, string(body)})
	})
}

// sendFuzzed sends a request, unless net/http would have rejected it first.
func sendFuzzed(env *apitest.Env, f fuzzed) {
	original := f
	for _, state := range []string{"running", "failed"} {
		if strings.Contains(f.target, "/"+state) {
			id, etag := createInState(env, state)
			f.target, f.value = strings.Replace(f.target, "/"+state, "/"+id, 1), strings.ReplaceAll(f.value, `"etag"`, etag)
		}
	}
	at, err := url.ParseRequestURI(f.target)
	if err != nil || f.method == "" || strings.ContainsAny(f.method, " \r\n\t") {
		return
	}
	r := httptest.NewRequestWithContext(env.T.Context(), http.MethodGet, "/", strings.NewReader(f.body))
	r.Method, r.URL, r.RequestURI = f.method, at, f.target
	r.Header[http.CanonicalHeaderKey(f.header)] = []string{f.value}
	w := httptest.NewRecorder()
	env.Handler().ServeHTTP(w, r)
	exchange := fmt.Sprintf("%s %s with %s %q and %q: %d %s", f.method, f.target, f.header, f.value, f.body, w.Code, w.Body)
	if w.Code >= 500 {
		env.T.Fatal(exchange)
	}
	if want, isSeed := seeds[original]; isSeed && w.Code != want {
		env.T.Errorf("%s, want %d", exchange, want)
	}
	if w.Code >= 400 {
		problemOf(env.T, w)
	}
	if f.method != strings.ToUpper(f.method) || at.EscapedPath() != path.Clean(at.Path) {
		return // Skip the OpenAPI check: the method or path is not in its documented spelling.
	}
	if f.method != http.MethodPost {
		f.body = ""
	}
	apitest.CheckOpenAPI(env.T, r, f.body, w)
	if env.T.Failed() {
		env.T.Log(exchange)
	}
}

// createInState creates a running or failed execution with a random ID.
func createInState(env *apitest.Env, state string) (id, etag string) {
	env.T.Helper()
	id = rand.Text()
	env.CreatePrint(id)
	if state == "failed" {
		env.FailPrint(id, message.DownstreamRejected)
	}
	return id, string(env.Load(id).ETag)
}
