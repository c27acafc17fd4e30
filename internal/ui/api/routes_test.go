package api_test

import (
	"encoding/json/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/test/fixture/apitest"
)

// problemDocument repeats the API's own struct on purpose, so that renaming a JSON field there fails the tests.
type problemDocument struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	Fix    struct {
		Set  string `json:"set"`
		Omit string `json:"omit"`
	} `json:"fix"`
}

// problemOf returns the problem document of a response, and checks its form.
func problemOf(t testing.TB, w *httptest.ResponseRecorder) problemDocument {
	t.Helper()
	var p problemDocument
	err := json.Unmarshal(w.Body.Bytes(), &p, json.RejectUnknownMembers(true))
	if err != nil || w.Header().Get("Content-Type") != "application/problem+json" || p.Status != w.Code || p.Title == "" || p.Detail == "" || !strings.HasPrefix(p.Type, "urn:oneeffect:problem:") {
		t.Errorf("not a problem document: %d %v %s (%v)", w.Code, w.Header(), w.Body, err)
	}
	return p
}

func TestRoutes_WrongMethodListsAllowedOnes(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for request, allow := range map[string]string{
			"DELETE /v1/executions": "GET, HEAD, POST", "PUT /v1/executions/82f3": "GET, HEAD", "POST /v1/executions/82f3": "GET, HEAD",
			"GET /v1/executions/82f3/cancel": "POST", "PATCH /v1/dead-letters": "GET, HEAD", "OPTIONS /": "GET, HEAD", "PROPFIND /livez": "GET, HEAD",
		} {
			method, path, _ := strings.Cut(request, " ")
			w := env.Do(method, path, "")
			if w.Code != http.StatusMethodNotAllowed || w.Header().Get("Allow") != allow || !strings.Contains(problemOf(t, w).Detail, `method "`+method+`" is not allowed`) {
				t.Errorf("%s: %d, Allow %q: %s", request, w.Code, w.Header().Get("Allow"), w.Body)
			}
		}
	})
}

func TestRoutes_RejectCrossOriginPost(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, header := range [][]string{
			{"Sec-Fetch-Site", "cross-site", "Content-Type", "text/plain"},
			{"Origin", "http://evil.example"}, // from browsers without Sec-Fetch-Site
		} {
			w := env.Do(http.MethodPost, "/v1/executions", `{"type":"t"}`, header...)
			if w.Code != http.StatusForbidden || w.Header().Get("Content-Type") != "application/problem+json" {
				t.Errorf("%v: %d %s", header, w.Code, w.Body)
			}
		}
		if len(env.Sent()) > 0 {
			t.Errorf("sent %v", env.Sent())
		}
		if w := env.Do(http.MethodPost, "/v1/executions", `{"type":"t"}`, "Sec-Fetch-Site", "same-origin"); w.Code != http.StatusCreated {
			t.Errorf("same origin: %d %s", w.Code, w.Body)
		}
	})
}

// Clients obey Retry-After, so a permanent failure must not send it.
func TestProblem_RetryAfterOnlyIfTransient(t *testing.T) {
	for cause, test := range map[string]struct {
		rule   control.Rule
		status int
		retry  string
	}{
		"wrong key": {control.Rule{Do: "answer", Status: http.StatusUnauthorized}, http.StatusInternalServerError, ""},
		"busy":      {control.Rule{Do: "answer", Status: http.StatusTooManyRequests}, http.StatusServiceUnavailable, "1"},
	} {
		t.Run(cause, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				test.rule.Match = control.Match{Service: "cosmos", Entity: "executions"}
				env.Fixture.Arm(test.rule)
				for _, w := range []*httptest.ResponseRecorder{
					env.Do(http.MethodPost, "/v1/executions", `{"type":"t"}`),
					env.Do(http.MethodGet, "/v1/executions/82f3", ""),
					env.Do(http.MethodGet, "/readyz", ""),
				} {
					if w.Code != test.status || w.Header().Get("Retry-After") != test.retry {
						t.Errorf("%d, Retry-After %q: %s; want %d and %q", w.Code, w.Header().Get("Retry-After"), w.Body, test.status, test.retry)
					}
				}
			})
		})
	}
}

func TestBody_ReadTimeoutIs408(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		r := httptest.NewRequest(http.MethodPost, "/v1/executions", slowBody{})
		w := httptest.NewRecorder()
		env.Handler().ServeHTTP(w, r)
		if w.Code != http.StatusRequestTimeout || strings.Contains(w.Body.String(), "127.0.0.1") {
			t.Errorf("%d: %s", w.Code, w.Body)
		}
	})
}

// slowBody is a body whose connection has passed its deadline.
type slowBody struct{}

func (slowBody) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "read", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080}, Err: os.ErrDeadlineExceeded}
}
