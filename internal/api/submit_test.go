package api_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/api"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/typestate"
)

// post sends a request, and checks the status and a text in the response.
func (b *bench) post(path, body string, status int, text string, header ...string) *httptest.ResponseRecorder {
	b.t.Helper()
	w := b.ask(http.MethodPost, path, body, header...)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		b.t.Errorf("POST %s %.80s: %d %.500s, want %d with %q", path, body, w.Code, w.Body, status, text)
	}
	return w
}

func (b *bench) view(id string) api.View {
	b.t.Helper()
	return read[api.View](b.t, b.ask(http.MethodGet, "/v1/executions/"+id, ""), http.StatusOK)
}

func format1(context.Context, string) error { return message.ErrUpgradeRequired }

func TestSubmit_OrdinaryInput(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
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
			{`{"type":"t","executionId":7}`, 400, `\"/executionId\" has the wrong type`},
			{`{"type":"t","executionId":"ada@example.com"}`, 422, "Idempotency-Key"},
			{`{"type":"t","runAt":"2030-01-31T09:00:00"}`, 400, "with its zone"},
			{`{"type":"t","runAt":"2999-01-31T09:00:00Z"}`, 422, "366 days"},
		} {
			b.post("/v1/executions", test.body, test.status, test.text)
		}
		b.post("/v1/executions", "{\"type\":\"t\",\"payload\":\"Zo\xeb\"}", 201, "Zoë", "Content-Type", "application/json; charset=ISO-8859-1")
	})
}

func TestSubmit_QuotedKey(t *testing.T) { // O1
	inBubble(t, func(t *testing.T, b *bench) {
		submit := func(key string, status int) string {
			t.Helper()
			return b.post("/v1/executions", `{"type":"t"}`, status, "", "Idempotency-Key", key).Header().Get("Location")
		}
		b.RequireUpgrade = format1
		legacy := submit(`"old"`, 201)
		b.RequireUpgrade = nil
		if submit(`"old"`, 200) != legacy || submit(`k1`, 201) != submit(`"k1"`, 200) || submit(`"k2"`, 201) != submit(`k2`, 200) {
			t.Error("one key names two executions")
		}
	})
}

type format1Types struct{ api.TypeStore }

func (format1Types) SetPause(context.Context, typestate.Pause) error {
	return message.ErrUpgradeRequired
}

func TestFormat1_RejectsWhatOldProcessesMishandle(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		b.RequireUpgrade, b.Types = format1, format1Types{b.Types}
		b.submit()
		for _, request := range [][2]string{
			{"/v1/executions", `{"type":"t","runAt":"` + time.Now().Add(time.Hour).Format(time.RFC3339) + `"}`},
			{"/v1/executions", `{"type":"t","payload":9007199254740993}`},
			{"/v1/executions", `{"tasks":[{"type":"t","payload":9007199254740993}]}`},
			{"/v1/executions/82f3/replay", `{"reason":"x","newKey":true}`},
			{"/v1/types/t/pause", `{"reason":"x"}`},
		} {
			b.post(request[0], request[1], http.StatusConflict, "taskctl upgrade")
		}
	})
}

func TestSchedule_EverySendIsScheduled(t *testing.T) { // O7
	inBubble(t, func(t *testing.T, b *bench) {
		runAt := time.Now().Add(2 * time.Hour)
		var scheduled sync.Map
		b.SendLater = func(context.Context, message.Message, time.Time) error { return message.ErrTransient }
		b.post("/v1/executions", `{"executionId":"one","type":"t","runAt":"`+runAt.Format(time.RFC3339)+`"}`, 201, `"scheduled"`)
		b.SendLater = func(_ context.Context, m message.Message, at time.Time) error {
			if _, again := scheduled.Swap(m.CorrelationID, at); again || !at.Equal(runAt) {
				t.Errorf("%s is scheduled for %v, again: %t", m.ID, at, again)
			}
			return nil
		}
		b.post("/v1/executions", `{"executionId":"fan","tasks":[{"type":"t"}],"runAt":"`+runAt.Format(time.RFC3339)+`"}`, 201, "")
		b.relayFor(t, 2*time.Minute)
		b.reconcileFor(t, time.Hour)
		for _, id := range []string{"one", "fan:0"} {
			_, sent := scheduled.Load(id)
			if v := b.view(id); !sent || !v.Waiting.Until.Equal(runAt) || v.Deadline.Sub(runAt) != execution.DeadlineAfter || v.NotAfter.Sub(runAt) != execution.NotAfterAfter {
				t.Errorf("scheduled: %t, %+v", sent, v)
			}
		}
		if len(b.sent) > 0 {
			t.Errorf("%d tasks were sent at once", len(b.sent))
		}
	})
}

func (b *bench) batch(items []string, header ...string) (results []api.BatchResult, statuses []int) {
	b.t.Helper()
	w := b.ask(http.MethodPost, "/v1/batches", `{"executions":[`+strings.Join(items, ",")+`]}`, header...)
	results = read[map[string][]api.BatchResult](b.t, w, http.StatusOK)["results"]
	for _, r := range results {
		statuses = append(statuses, r.Status)
	}
	return results, statuses
}

func TestBatch_ItemsAreIndependentAndRepeatable(t *testing.T) { // O1
	inBubble(t, func(t *testing.T, b *bench) {
		b.post("/v1/executions", `{"type":"t"}`, 201, "", "Idempotency-Key", "k")
		items := []string{
			`{"type":"t","executionId":"a"}`, `{"type":"t","idempotencyKey":"k"}`, `{"type":"t"}`, `{"type":"t"}`,
			`{"type":"a b"}`, `7`, `{"type":"t","type":"u"}`, `{"type":"t","payload":1e400}`, `{"type":"t","executionId":"busy"}`,
		}
		b.arm(t, control.Rule{Name: "busy", Match: control.Match{Key: "busy"}, Do: "answer", Status: http.StatusTooManyRequests})
		_, first := b.batch(items, "Idempotency-Key", "file-1")
		if err := b.hub.Disarm("busy"); err != nil {
			t.Fatal(err)
		}
		_, second := b.batch(items, "Idempotency-Key", "file-1")
		if got := fmt.Sprint(first, second, len(b.sent)); got != "[201 200 201 201 422 400 400 400 503] [200 200 200 200 422 400 400 400 201] 5" {
			t.Errorf("statuses and tasks sent: %s", got)
		}
		if results, _ := b.batch(items[1:3]); results[0].Warning != "" || results[1].Warning == "" {
			t.Errorf("only the item without a key needs a warning: %+v", results)
		}
		b.post("/v1/batches", `{"executions":[]}`, 400, "1 to 1000")
		b.post("/v1/batches", `{"executions":[`+strings.Repeat("{},", 1000)+`{}]}`, 400, "1 to 1000")
		b.post("/v1/batches", `{"executions":[{},`, 400, "unexpected EOF")
		b.post("/v1/batches", `{"executions":{}}`, 400, "wrong type")
	})
}

func TestBrokerDown_APIStaysReadyAndQuick(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		b.Attached = func(context.Context) error { return fmt.Errorf("%w: Service Bus is unreachable", message.ErrTransient) }
		b.Send = func(ctx context.Context, _ message.Message) error { <-ctx.Done(); return message.ErrUnknown }
		b.dead.fails = message.ErrTransient
		for path, status := range map[string]int{"/readyz": 200, "/v1/dead-letters": 503} {
			if w := b.ask(http.MethodGet, path, ""); w.Code != status || !strings.Contains(w.Body.String(), "Service Bus") || strings.Contains(w.Body.String(), "Cosmos") {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
		start := time.Now()
		b.batch(strings.Fields(strings.Repeat(`{"type":"t"} `, 150)))
		if took := time.Since(start); took > 4*time.Second {
			t.Errorf("the batch took %v of virtual time", took)
		}
		b.Send = b.send
		if b.relayFor(t, 3*time.Minute); len(b.sent) != 150 {
			t.Errorf("the relay sent %d of 150", len(b.sent))
		}
	})
}

func TestRequestBytes_ExcessIsRejectedQuickly(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		b.MaxRequestBytes = 100 << 10
		large := `{"type":"t"}` + strings.Repeat(" ", 60<<10)
		body, upload := io.Pipe() // a chunked request that is still in progress
		first := httptest.NewRecorder()
		go b.Handler().ServeHTTP(first, httptest.NewRequest(http.MethodPost, "/v1/executions", body))
		if _, err := io.WriteString(upload, large); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/v1/executions", "/v1/batches"} {
			start := time.Now()
			if w := b.post(path, large, 503, "-max-request-bytes"); w.Header().Get("Retry-After") == "" || time.Since(start) > time.Second {
				t.Errorf("rejected after %v with %v", time.Since(start), w.Header())
			}
		}
		b.submit() // small requests still pass
		err := upload.Close()
		if synctest.Wait(); err != nil || first.Code != http.StatusCreated {
			t.Errorf("the first request: %d, %v", first.Code, err)
		}
		b.post("/v1/executions", large, 201, "")
	})
}

func TestBatch_PreviousKeys(t *testing.T) { // O1
	inBubble(t, func(t *testing.T, b *bench) {
		submit := func(fields, want string) {
			t.Helper()
			b.post("/v1/batches", `{"executions":[{"type":"t",`+fields+`}]}`, 200, want)
		}
		submit(`"idempotencyKey":"old"`, `"status":201`)
		submit(`"idempotencyKey":"new","previousKeys":["unused","old"]`, `"previousKey":"old"`)
		submit(`"idempotencyKey":"new","previousKeys":["old"],"payload":1`, `"status":422`)
		submit(`"previousKeys":["old"]`, "requires idempotencyKey")
		submit(`"idempotencyKey":"new","previousKeys":[""]`, "1 to 256 bytes")
		submit(`"idempotencyKey":"new","previousKeys":[`+strings.Repeat(`"k",`, 16)+`"k"]`, "at most 16")
		b.arm(t, control.Rule{Match: control.Match{Operation: "read"}, Do: "answer", Status: 403, Times: 1})
		submit(`"idempotencyKey":"new","previousKeys":["old"]`, `"status":500`)
		if len(b.sent) != 1 {
			t.Errorf("sent %d tasks, want 1", len(b.sent))
		}
		submit(`"idempotencyKey":"new","previousKeys":["unused"]`, `"status":201`)
	})
}
