package api_test

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/test/fixture/apitest"
)

// TestMain checks that the package's tests together receive every documented response,
// except those of the authentication in front of the API, which cmd/orchestrator tests.
func TestMain(m *testing.M) {
	status := m.Run()
	filtered := slices.ContainsFunc([]string{"test.run", "test.skip", "test.fuzz", "test.list"}, func(name string) bool {
		return flag.Lookup(name).Value.String() != ""
	})
	if status != 0 || filtered {
		os.Exit(status)
	}
	spec, err := apitest.OpenAPI()
	if err != nil {
		fmt.Println("FAIL:", err)
		os.Exit(1)
	}
	for _, r := range slices.DeleteFunc(spec.Unseen(), fromAuth) {
		fmt.Printf("FAIL: openapi.json documents %v, but no test receives it\n", r)
		status = 1
	}
	os.Exit(status)
}

// fromAuth reports whether the response r can come only from the authentication middleware, never from the API
// itself.
func fromAuth(r apitest.Response) bool {
	switch r.Status {
	case http.StatusUnauthorized, http.StatusMisdirectedRequest:
		return true
	case http.StatusForbidden: // a POST can also get 403 from the API itself, if it is cross-origin
		return r.Method == http.MethodGet
	case http.StatusServiceUnavailable:
		return r.Path == "/" || r.Path == "/openapi.json"
	}
	return false
}

func TestOpenAPI_DocumentsCommonErrorsOnEveryRoute(t *testing.T) {
	d, err := apitest.OpenAPI()
	if err != nil {
		t.Fatal(err)
	}
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		defer follow(env)()
		bodies := map[string]string{
			"/v1/executions": `{"type":"t"}`, "/v1/executions/{id}/cancel": `{"reason":"x"}`, "/v1/executions/{id}/replay": `{"reason":"x"}`,
			"/v1/executions/{id}/resolve": `{"reason":"x","resultRef":"y"}`, "/v1/executions/{id}/discard": `{"reason":"x"}`,
			"/v1/types/{type}/pause": `{"reason":"x","early":true}`, "/v1/types/{type}/resume": `{}`, "/v1/batches": `{"executions":[{"type":"t"}]}`,
			"/v1/dead-letters/replay": `{"reason":"x","filter":{}}`, "/v1/dead-letters/discard": `{"reason":"x","filter":{}}`,
			"/v1/executions/{id}/signals/{name}": `true`, "/v1/cancellations": `{"type":"t","reason":"x"}`, "/v1/executions/{id}/replay/dry-run": `{}`,
			"/v1/executions/{id}/data": `{"reason":"x"}`,
		}
		want := func(status int, method, path, body string, header ...string) {
			t.Helper()
			if w := env.Do(method, pathValues.Replace(path), body, header...); w.Code != status {
				t.Errorf("%s %s with %q: %d %s, want %d", method, path, header, w.Code, w.Body, status)
			}
		}
		for path, methods := range d.Paths {
			body, posts := bodies[path]
			if _, gets := methods["get"]; gets {
				want(http.StatusBadRequest, http.MethodGet, path+"?nonsense=1", "")
				want(http.StatusNotAcceptable, http.MethodGet, path, "", "Accept", "application/xml")
			}
			if !posts {
				continue
			}
			method := http.MethodPost
			if _, deletes := methods["delete"]; deletes {
				method = http.MethodDelete
			}
			want(http.StatusNotAcceptable, method, path, body, "Accept", "application/xml", "If-Match", "*")
			want(http.StatusUnsupportedMediaType, method, path, body, "Content-Type", "text/plain", "If-Match", "*")
			want(http.StatusRequestEntityTooLarge, method, path, strings.Repeat(" ", 4<<20+1), "If-Match", "*")
			want(http.StatusForbidden, method, path, body, "Origin", "http://evil.example", "If-Match", "*")
			sendSlowly(env, method, path)
			if strings.Contains(path, "{id}") && !strings.Contains(path, "/signals/") {
				want(http.StatusPreconditionFailed, method, path, body, "If-Match", `"another"`)
			}
		}
		older := getPage(env, "/v1/executions").Next
		for status, injected := range map[int]int{http.StatusInternalServerError: http.StatusForbidden, http.StatusServiceUnavailable: http.StatusTooManyRequests} {
			env.Fixture.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "cosmos"}, Do: "answer", Status: injected})
			for path, methods := range d.Paths {
				for method, o := range methods {
					if _, documented := o.Responses[strconv.Itoa(status)]; !documented || strings.HasPrefix(path, "/v1/dead-letters") || path == "/v1/batches" || fromAuth(apitest.Response{Method: strings.ToUpper(method), Path: path, Status: status}) {
						continue
					}
					at := path
					if path == "/v1/executions" && method == "get" {
						at = older // request older executions, because the newest are served without Cosmos DB
					}
					want(status, strings.ToUpper(method), at, bodies[path], "If-Match", "*")
				}
			}
			env.Fixture.Disarm("outage")
		}
		for status, fails := range map[int]error{http.StatusInternalServerError: message.ErrRefused, http.StatusServiceUnavailable: message.ErrTransient} {
			env.DLQ.Err = fails
			want(status, http.MethodGet, "/v1/dead-letters", "")
			want(status, http.MethodGet, "/v1/dead-letters/groups", "")
			for _, path := range []string{"/v1/dead-letters/replay", "/v1/dead-letters/discard"} {
				want(status, http.MethodPost, path, bodies[path])
			}
		}
		env.DLQ.Err = nil
	})
}

// sendSlowly sends a request whose body fails with a read timeout, and expects status 408.
func sendSlowly(env *apitest.Env, method, path string) {
	env.T.Helper()
	r := httptest.NewRequest(method, pathValues.Replace(path), slowBody{})
	r.Header.Set("If-Match", "*")
	w := httptest.NewRecorder()
	env.Handler().ServeHTTP(w, r)
	apitest.CheckOpenAPI(env.T, r, "", w)
	if w.Code != http.StatusRequestTimeout {
		env.T.Errorf("%s with a slow body: %d %s", path, w.Code, w.Body)
	}
}

var pathValues = strings.NewReplacer("{id}", "82f3", "{type}", "t", "{name}", "approval")

func TestOpenAPI_IsServed(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		text, err := os.ReadFile("openapi.json")
		if err != nil {
			t.Fatal(err)
		}
		if w := env.Do(http.MethodGet, "/openapi.json", ""); w.Code != http.StatusOK || w.Body.String() != string(text) {
			t.Errorf("%d", w.Code)
		}
		for _, path := range []string{"/", "/livez", "/readyz"} {
			if w := env.Do(http.MethodGet, path, ""); w.Code >= 300 {
				t.Errorf("%s: %d", path, w.Code)
			}
		}
	})
}
