package api_test

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture/apitest"
)

func TestSubmit_OrdinaryInput(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, test := range []struct {
			body   string
			status int
			text   string
		}{
			{"\ufeff" + `{"type":"t"}` + "\r\n", 201, ""},
			{"\xff\xfe" + strings.Join(strings.Split(`{"type":"t"}`, ""), "\x00") + "\x00", 201, ""},
			{`{"type":null,"payload":null,"runAt":null,"tasks":[{"type":"t"}]}`, 201, ""},
			{`{"type":"t","tasks":[],"executionId":""}`, 201, ""},
			{`{"executionId":"big","type":"t","payload":[9007199254740993,10.50]}`, 201, ""},
			{`{"executionId":"big","type":"t","payload":[9007199254740993,10.5]}`, 200, "[9007199254740993,10.50]"},
			{`{"executionId":"big","type":"t","payload":[9007199254740992,10.50]}`, 422, "key-reused"},
			{`{"executionId":"dec","type":"t","payload":1.000000000000000001}`, 201, ""},
			{`{"executionId":"dec","type":"t","payload":1.000000000000000001}`, 200, "1.000000000000000001"},
			{`{"executionId":"dec","type":"t","payload":1.000000000000000002}`, 422, "key-reused"},
			{`{"executionId":"fan","tasks":[{"type":"t","payload":1}]}`, 201, ""},
			{`{"executionId":"fan","tasks":[{"type":"t","payload":1.000000000000000002}]}`, 422, "key-reused"},
			{`{"Type":"t"}`, 400, `write \"type\"`},
			{`{"type":"t","execution_id":"a"}`, 400, `write \"executionId\"`},
			{`{"type":"t","executionId":7}`, 400, `/executionId`},
			{`{"type":"t","executionId":"ada@example.com"}`, 422, "Idempotency-Key"},
			{`{"type":"t","runAt":"2030-01-31T09:00:00"}`, 400, "with its zone"},
			{`{"type":"t","runAt":"2999-01-31T09:00:00Z"}`, 422, "366 days"},
		} {
			env.Post("/v1/executions", test.body, test.status, test.text)
		}
		env.Post("/v1/executions", "{\"type\":\"t\",\"payload\":\"Zo\xeb\"}", 201, "Zoë", "Content-Type", "application/json; charset=ISO-8859-1")
	})
}

// An Idempotency-Key identifies the same execution with or without quotes. A quoted key that was submitted under
// database format 1 still finds its execution after an upgrade (orchestrator/O1).
func TestSubmit_QuotedKey(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		submit := func(key string, status int) string {
			t.Helper()
			return env.Post("/v1/executions", `{"type":"t"}`, status, "", "Idempotency-Key", key).Header().Get("Location")
		}
		id := execution.IDForKey(api.PrincipalOf(t.Context()).Name, `"old"`) // format 1 derives it with the quotes
		legacy := env.Post("/v1/executions", `{"type":"t","executionId":"`+id+`"}`, 201, "").Header().Get("Location")
		if submit(`"old"`, 200) != legacy || submit(`k1`, 201) != submit(`"k1"`, 200) || submit(`"k2"`, 201) != submit(`k2`, 200) {
			t.Error("one key names two executions")
		}
	})
}

func postBatch(env *apitest.Env, items []string, header ...string) (results []apiclient.BatchResult, statuses []int) {
	env.T.Helper()
	w := env.Do(http.MethodPost, "/v1/batches", `{"executions":[`+strings.Join(items, ",")+`]}`, header...)
	results = apitest.Decode[map[string][]apiclient.BatchResult](env.T, w, http.StatusOK)["results"]
	for _, r := range results {
		statuses = append(statuses, r.Status)
	}
	return results, statuses
}

// Each item of a batch succeeds or fails alone, and repeating the batch creates no second execution
// (orchestrator/O1).
func TestBatch_ItemsAreIndependentAndRepeatable(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Post("/v1/executions", `{"type":"t"}`, 201, "", "Idempotency-Key", "k")
		items := []string{
			`{"type":"t","executionId":"a"}`, `{"type":"t","idempotencyKey":"k"}`, `{"type":"t"}`, `{"type":"t"}`,
			`{"type":"a b"}`, `7`, `{"type":"t","type":"u"}`, `{"type":"t","payload":1e400}`, `{"type":"t","executionId":"busy"}`,
		}
		env.ArmExecutions(control.Rule{Name: "busy", Match: control.Match{Key: "busy"}, Do: "answer", Status: http.StatusTooManyRequests})
		_, first := postBatch(env, items, "Idempotency-Key", "file-1")
		env.Fixture.Disarm("busy")
		_, second := postBatch(env, items, "Idempotency-Key", "file-1")
		if got := fmt.Sprint(first, second, len(env.Sent())); got != "[201 200 201 201 422 400 400 400 503] [200 200 200 200 422 400 400 400 201] 5" {
			t.Errorf("statuses and tasks sent: %s", got)
		}
		if results, _ := postBatch(env, items[1:3]); results[0].Warning != "" || results[1].Warning == "" {
			t.Errorf("only the item without a key needs a warning: %+v", results)
		}
		env.Post("/v1/batches", `{"executions":[]}`, 400, "1 to 1000")
		env.Post("/v1/batches", `{"executions":[`+strings.Repeat("{},", 1000)+`{}]}`, 400, "1 to 1000")
		env.Post("/v1/batches", `{"executions":[{},`, 400, "unexpected EOF")
		env.Post("/v1/batches", `{"executions":{}}`, 400, "wrong type")
	})
}

func TestBrokerDown_APIStaysReadyAndQuick(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Attached = func(context.Context) error { return fmt.Errorf("%w: Service Bus is unreachable", message.ErrTransient) }
		env.Send = func(ctx context.Context, _ message.Message) error { <-ctx.Done(); return message.ErrUnknown }
		env.DLQ.Err = message.ErrTransient
		for path, status := range map[string]int{"/readyz": 200, "/v1/dead-letters": 503} {
			if w := env.Do(http.MethodGet, path, ""); w.Code != status || !strings.Contains(w.Body.String(), "Service Bus") || strings.Contains(w.Body.String(), "Cosmos") {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
		start := time.Now()
		postBatch(env, strings.Fields(strings.Repeat(`{"type":"t"} `, 150)))
		if took := time.Since(start); took > 4*time.Second {
			t.Errorf("the batch took %v of virtual time", took)
		}
		env.Send = env.RecordSend
		if env.RelayFor(3 * time.Minute); len(env.Sent()) != 150 {
			t.Errorf("the relay sent %d of 150", len(env.Sent()))
		}
	})
}

func TestRequestBytes_ExcessIsRejectedQuickly(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Server = api.New(env.Orchestrator, api.Options{MaxRequestBytes: 100 << 10})
		large := `{"type":"t"}` + strings.Repeat(" ", 60<<10)
		body, upload := io.Pipe() // a chunked request that is still in progress
		first := httptest.NewRecorder()
		go env.Handler().ServeHTTP(first, httptest.NewRequest(http.MethodPost, "/v1/executions", body))
		if _, err := io.WriteString(upload, large); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/v1/executions", "/v1/batches"} {
			start := time.Now()
			if w := env.Post(path, large, 503, "-max-request-bytes"); w.Header().Get("Retry-After") == "" || time.Since(start) > time.Second {
				t.Errorf("rejected after %v with %v", time.Since(start), w.Header())
			}
		}
		env.CreatePrint("82f3") // small requests still pass
		err := upload.Close()
		if synctest.Wait(); err != nil || first.Code != http.StatusCreated {
			t.Errorf("the first request: %d, %v", first.Code, err)
		}
		env.Post("/v1/executions", large, 201, "")
	})
}

// A batch item creates no execution if one exists under any of its previousKeys (orchestrator/O1).
func TestBatch_PreviousKeys(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		submit := func(fields, want string) {
			t.Helper()
			env.Post("/v1/batches", `{"executions":[{"type":"t",`+fields+`}]}`, 200, want)
		}
		submit(`"idempotencyKey":"old"`, `"status":201`)
		submit(`"idempotencyKey":"new","previousKeys":["unused","old"]`, `"previousKey":"old"`)
		submit(`"idempotencyKey":"new","previousKeys":["old"],"payload":1`, `"status":422`)
		submit(`"previousKeys":["old"]`, "requires idempotencyKey")
		submit(`"idempotencyKey":"new","previousKeys":[""]`, "1 to 256 bytes")
		submit(`"idempotencyKey":"new","previousKeys":[`+strings.Repeat(`"k",`, 16)+`"k"]`, "at most 16")
		env.ArmExecutions(control.Rule{Match: control.Match{Operation: "read"}, Do: "answer", Status: 403, Times: 1})
		submit(`"idempotencyKey":"new","previousKeys":["old"]`, `"status":500`)
		if len(env.Sent()) != 1 {
			t.Errorf("sent %d tasks, want 1", len(env.Sent()))
		}
		submit(`"idempotencyKey":"new","previousKeys":["unused"]`, `"status":201`)
	})
}

// A submission stores the execution and sends its task, which carries the execution's ETag (orchestrator/O2, E6).
func TestSubmit_SendsTaskWithExecutionETag(t *testing.T) {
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
			t.Errorf("task has ETag %q and run %d, the execution's ETag is %q", task.ExecutionETag, task.Run, w.Header().Get("ETag"))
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

// An idempotency key creates one execution: 201 at first, 200 for a repeat, and 422 for another payload
// (orchestrator/O1).
func TestSubmit_KeyCreatesOneExecution(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const body = `{"type":"customer.create","payload":{"name":"Ada","age":36}}`
		var first, again execution.Execution
		for _, step := range []struct {
			body   string
			status int
			into   *execution.Execution
		}{
			{body, http.StatusCreated, &first},
			// The same body as above in canonical JSON (RFC 8785), where field order does not matter and 36.0 is 36.
			{`{"payload":{"age":36.0,"name":"Ada"},"type":"customer.create"}`, http.StatusOK, &again},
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

func TestSubmit_RejectsInvalidRequestWithCause(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		long := strings.Repeat("x", message.MaxExecutionID+1)
		for _, test := range []struct {
			body   string
			status int
			cause  string
		}{
			{`{"payload":{}}`, 422, "task type is missing"},
			{`{"type":"a b","payload":{}}`, 422, "task type contains"},
			{`{"type":"t","executionId":"` + long + `"}`, 422, "limit is 96"},
			{`{"type":"t","executionId":"a/b"}`, 422, "executionId contains"},
			{`{"type":"t","executionId":".."}`, 422, "URL path"},
			{`{"type":"t","payload":` + strings.Repeat("[", 101) + strings.Repeat("]", 101) + `}`, 422, "100 levels"},
			{`{"type":"t","payload":` + strings.Repeat(`{"a":`, 100) + `[]` + strings.Repeat("}", 100) + `}`, 422, "100 levels"},
			{`{"type":"t","payload":["}]\\\"]",` + strings.Repeat("[", 100) + strings.Repeat("]", 100) + `]}`, 422, "100 levels"},
			{`{"type":"t","payload":{"n":1e400}}`, 400, "out of range"},
			{`{"type":"t","type":"u"}`, 400, "duplicate"},
			{`{"type":"t"} {}`, 400, "after top-level value"},
			{`{"type":"t","paylaod":{}}`, 400, "paylaod"},
			{`{`, 400, "unexpected EOF"},
			{``, 400, "unexpected EOF"},
			{`{"type":"t","payload":"` + strings.Repeat("x", 9<<10) + `"}`, 413, "8192"},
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

func TestSubmit_AcceptsMaximumNesting(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, payload := range []string{
			strings.Repeat(`{"a":`, 99) + `[]` + strings.Repeat("}", 99),
			`["` + strings.Repeat("[{", 99) + `"]`,                        // brackets in a string do not count
			`{"` + strings.Repeat(`[\"{`, 99) + `\\":["\\",{},"\u005b"]}`, // brackets in a field name do not count, however it is escaped
			`[` + strings.Repeat(`[{}],`, 200) + `[]]`,                    // many brackets, but only three levels deep
		} {
			if w := env.Do(http.MethodPost, "/v1/executions", `{"type":"t","payload":`+payload+`}`); w.Code != http.StatusCreated {
				t.Errorf("%.40s…: %d: %s", payload, w.Code, w.Body)
			}
		}
	})
}

// If the write of a submission gets no response, the API responds according to what Cosmos DB has stored
// (orchestrator/O1, O2).
func TestSubmit_LostResponseIsDecidedByStoredExecution(t *testing.T) {
	for _, when := range []string{"before", "after"} {
		t.Run(when, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, When: when, Do: "drop", Times: 1})
				post := func() int {
					return env.Do(http.MethodPost, "/v1/executions", `{"executionId":"82f3","type":"t"}`).Code
				}
				want := map[string]string{"before": "503 201", "after": "201 200"}[when]
				if got := fmt.Sprint(post(), post()); got != want {
					t.Errorf("statuses %s, want %s", got, want)
				}
			})
		})
	}
}
