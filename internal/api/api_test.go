package api_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"oneeffect/test/fixture/apitest"

	"oneeffect/emulator/control"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"

	"github.com/go-json-experiment/json"
)

// problemDocument is what every error is answered with.
type problemDocument struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
}

// problemOf reads the problem document of an answer, which must be one.
func problemOf(t testing.TB, w *httptest.ResponseRecorder) problemDocument {
	t.Helper()
	var p problemDocument
	err := json.Unmarshal(w.Body.Bytes(), &p, json.RejectUnknownMembers(true))
	if err != nil || w.Header().Get("Content-Type") != "application/problem+json" || p.Status != w.Code || p.Title == "" || p.Detail == "" || !strings.HasPrefix(p.Type, "urn:oneeffect:problem:") {
		t.Errorf("not a problem document: %d %v %s (%v)", w.Code, w.Header(), w.Body, err)
	}
	return p
}

func TestARequestCreatesAnExecutionAndItsTaskCarriesTheTicket(t *testing.T) { // O2 E6
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		w := env.Do(http.MethodPost, "/v1/executions", `{"executionId":"82f3","type":"customer.create","payload":{"name":"Ada"}}`)
		if w.Code != http.StatusCreated || w.Header().Get("Location") != "/v1/executions/82f3" {
			t.Fatalf("%d, Location %q: %s", w.Code, w.Header().Get("Location"), w.Body)
		}
		if len(env.Sent()) != 1 || env.Sent()[0].ID != "82f3" {
			t.Fatalf("sent %v", env.Sent())
		}
		task, err := message.ParseTask(env.Sent()[0].Body)
		if err != nil {
			t.Fatal(err)
		}
		if task.ExecutionETag == "" || task.ExecutionETag != w.Header().Get("ETag") || task.Run != 1 {
			t.Errorf("ticket %q and run %d, the execution's ETag is %q", task.ExecutionETag, task.Run, w.Header().Get("ETag"))
		}
		shown := env.Do(http.MethodGet, "/v1/executions/82f3", "")
		if shown.Code != http.StatusOK || shown.Header().Get("ETag") != task.ExecutionETag {
			t.Errorf("GET: %d with ETag %q", shown.Code, shown.Header().Get("ETag"))
		}
		same := env.Do(http.MethodGet, "/v1/executions/82f3", "", "If-None-Match", task.ExecutionETag)
		if same.Code != http.StatusNotModified || same.Body.Len() > 0 {
			t.Errorf("GET with its ETag: %d, %q", same.Code, same.Body)
		}
		if left := env.Outbox(); len(left) > 0 {
			t.Errorf("outbox: %v", left)
		}
	})
}

func TestAKeyMakesOneExecution(t *testing.T) { // O1
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const body = `{"type":"customer.create","payload":{"name":"Ada","age":36}}`
		var first, again execution.Execution
		for _, step := range []struct {
			body   string
			status int
			into   *execution.Execution
		}{
			{body, http.StatusCreated, &first},
			{`{"payload":{"age":36.0,"name":"Ada"},"type":"customer.create"}`, http.StatusOK, &again}, // the same to RFC 8785
			{`{"type":"customer.create","payload":{"name":"Bob"}}`, http.StatusUnprocessableEntity, nil},
			{`{"type":"letter.print","payload":{"name":"Ada","age":36}}`, http.StatusUnprocessableEntity, nil},
		} {
			w := env.Do(http.MethodPost, "/v1/executions", step.body, "Idempotency-Key", "order 17")
			if w.Code != step.status {
				t.Fatalf("%s: %d, want %d: %s", step.body, w.Code, step.status, w.Body)
			}
			if step.into != nil {
				if err := json.Unmarshal(w.Body.Bytes(), step.into); err != nil {
					t.Fatal(err)
				}
			}
		}
		if first.ExecutionID != again.ExecutionID || len(env.Sent()) != 1 {
			t.Errorf("executions %s and %s, %d tasks", first.ExecutionID, again.ExecutionID, len(env.Sent()))
		}
	})
}

func TestWhatCannotBeExecutedIsRefusedWithItsCause(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		long := strings.Repeat("x", message.MaxExecutionID+1)
		for _, test := range []struct {
			body   string
			status int
			cause  string
		}{
			{`{"payload":{}}`, 422, "task type is missing"},
			{`{"type":"a b","payload":{}}`, 422, "task type contains"},
			{`{"type":"t","executionId":"` + long + `"}`, 422, "97 characters, but the limit is 96"},
			{`{"type":"t","executionId":"a/b"}`, 422, "executionId contains"},
			{`{"type":"t","executionId":".."}`, 422, "which is not usable in a URL path"},
			{`{"type":"t","payload":` + strings.Repeat("[", 101) + strings.Repeat("]", 101) + `}`, 422, "nested more than 100 levels"},
			{`{"type":"t","payload":` + strings.Repeat(`{"a":`, 100) + `[]` + strings.Repeat("}", 100) + `}`, 422, "nested more than 100 levels"},
			{`{"type":"t","payload":["}]\\\"]",` + strings.Repeat("[", 100) + strings.Repeat("]", 100) + `]}`, 422, "nested more than 100 levels"},
			{`{"type":"t","payload":{"n":1e400}}`, 400, "out of range"},
			{`{"type":"t","type":"u"}`, 400, "duplicate"},
			{`{"type":"t"} {}`, 400, "after top-level value"},
			{`{"type":"t","paylaod":{}}`, 400, "paylaod"},
			{`{`, 400, "unexpected EOF"},
			{``, 400, "unexpected EOF"},
			{`{"type":"t","payload":"` + strings.Repeat("x", 9<<10) + `"}`, 413, "the limit is 8192"},
			{`{"type":"t","payload":"` + strings.Repeat("x", 2<<20) + `"}`, 413, "1048576"},
		} {
			w := env.Do(http.MethodPost, "/v1/executions", test.body)
			p := problemOf(t, w)
			if w.Code != test.status || !strings.Contains(p.Detail, test.cause) {
				t.Errorf("%.60s: %d %q, want %d about %q", test.body, w.Code, p.Detail, test.status, test.cause)
			}
		}
		if w := env.Do(http.MethodPost, "/v1/executions", `{"type":"t"}`, "Idempotency-Key", strings.Repeat("k", 257)); w.Code != http.StatusBadRequest {
			t.Errorf("a key of 257 characters: %d", w.Code)
		}
		for path, status := range map[string]int{"/v1/executions/none": 404, "/v1/executions/a%2Fb": 404, "/nowhere": 404} {
			if w := env.Do(http.MethodGet, path, ""); w.Code != status {
				t.Errorf("GET %s: %d, want %d", path, w.Code, status)
			}
		}
		if len(env.Sent()) > 0 {
			t.Errorf("sent %v", env.Sent())
		}
		writes := 0
		for _, e := range env.Fixture.Hub.Events(0) {
			if e.Operation == "batch" {
				writes++
			}
		}
		if writes > 0 {
			t.Errorf("%d batches were written", writes)
		}
	})
}

func TestThePayloadOfMostLevelsIsStored(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, payload := range []string{
			strings.Repeat(`{"a":`, 99) + `[]` + strings.Repeat("}", 99),
			`["` + strings.Repeat("[{", 99) + `"]`,                        // what stands in a text is no level
			`{"` + strings.Repeat(`[\"{`, 99) + `\\":["\\",{},"\u005b"]}`, // nor what is in a name, whatever is escaped there
			`[` + strings.Repeat(`[{}],`, 200) + `[]]`,                    // nor what has ended
		} {
			if w := env.Do(http.MethodPost, "/v1/executions", `{"type":"t","payload":`+payload+`}`); w.Code != http.StatusCreated {
				t.Errorf("%.40s…: %d: %s", payload, w.Code, w.Body)
			}
		}
	})
}

func TestAMethodThatIsNotThereIsAnsweredWithThoseThatAre(t *testing.T) {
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

func TestAPageOfAnotherOriginCreatesNothing(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, header := range [][]string{
			{"Sec-Fetch-Site", "cross-site", "Content-Type", "text/plain"},
			{"Origin", "http://evil.example"}, // of browsers without Sec-Fetch-Site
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
			t.Errorf("our own page: %d %s", w.Code, w.Body)
		}
	})
}

// Whoever is told to try again does. What the store refuses is refused for ever.
func TestOnlyWhatMayEndBetterIsToBeTriedAgain(t *testing.T) {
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

func TestABodyThatComesTooSlowlyIsATimeout(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		r := httptest.NewRequest(http.MethodPost, "/v1/executions", slow{})
		w := httptest.NewRecorder()
		env.Handler().ServeHTTP(w, r)
		if w.Code != http.StatusRequestTimeout || strings.Contains(w.Body.String(), "127.0.0.1") {
			t.Errorf("%d: %s", w.Code, w.Body)
		}
	})
}

// slow is a body whose connection has passed its deadline.
type slow struct{}

func (slow) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "read", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080}, Err: os.ErrDeadlineExceeded}
}

func TestALostAnswerToTheCreationIsAnsweredFromWhatStands(t *testing.T) { // O1 O2
	for _, when := range []string{"before", "after"} {
		t.Run(when, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, When: when, Do: "drop", Times: 1})
				post := func() int {
					return env.Do(http.MethodPost, "/v1/executions", `{"executionId":"82f3","type":"t"}`).Code
				}
				want := map[string]string{"before": "503 201", "after": "201 200"}[when]
				if got := fmt.Sprint(post(), post()); got != want {
					t.Errorf("answers %s, want %s", got, want)
				}
			})
		})
	}
}
