package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

var idempotent = oneeffect.Idempotent(time.Hour)

// runOne runs one task through a handler.
func runOne[P, R any](t *testing.T, o oneeffecttest.Options, payload string, idempotency oneeffect.Idempotency, fn func(context.Context, oneeffect.Task[P]) (R, error), opts ...oneeffect.Option) (result oneeffecttest.Result, calls []oneeffecttest.Call) {
	t.Helper()
	o.Register = func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", idempotency, fn, opts...) }
	oneeffecttest.Run(t, o, func(_ *testing.T, sys *oneeffecttest.System) {
		result, calls = sys.Wait(sys.Submit("t", json.RawMessage(payload))), sys.Calls()
	})
	return result, calls
}

func postPayload(ctx context.Context, t oneeffect.Task[any]) (any, error) {
	return oneeffect.PostJSON[any](ctx, t, "https://api.example/things", t.Payload, http.Header{"x-api-key": {"k"}})
}

func TestHandle_ErrorDecidesTheOutcome(t *testing.T) {
	plain, panics := errors.New("boom"), errors.New("panic")
	for name, test := range map[string]struct {
		idempotency oneeffect.Idempotency
		err         error // what the first three calls return
		want        string
	}{
		"plain":                    {idempotent, plain, "FAILED unknown after 2"},
		"panic":                    {idempotent, panics, "FAILED unknown after 2"},
		"wrapped permanent":        {idempotent, fmt.Errorf("ship: %w", oneeffect.Permanent(plain)), "FAILED none after 1"},
		"permanent nil":            {idempotent, oneeffect.Permanent(nil), "FAILED none after 1"},
		"retry after":              {idempotent, oneeffect.RetryAfter(time.Minute, plain), "COMPLETED applied after 4"},
		"at most once":             {oneeffect.AtMostOnce(), plain, "FAILED unknown after 1"},
		"at most once retry after": {oneeffect.AtMostOnce(), oneeffect.RetryAfter(time.Minute, plain), "FAILED none after 1"},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			result, _ := runOne(t, oneeffecttest.Options{}, `1`, test.idempotency, func(ctx context.Context, _ oneeffect.Task[int]) (int, error) {
				if deadline, _ := ctx.Deadline(); time.Until(deadline) != 20*time.Second {
					t.Errorf("timeout = %v, want the default", time.Until(deadline))
				}
				if calls.Add(1) > 3 {
					return 1, nil
				}
				if errors.Is(test.err, panics) {
					panic("boom")
				}
				return 0, test.err
			}, oneeffect.WithAttempts(2))
			if got := fmt.Sprint(result.Status, " ", result.Effect, " after ", calls.Load()); got != test.want {
				t.Errorf("%s, want %s: %+v", got, test.want, result)
			}
		})
	}
}

func TestHandle_InvalidPayloadFailsWithoutACall(t *testing.T) {
	result, _ := runOne(t, oneeffecttest.Options{}, `{"count":"many"}`, idempotent, func(context.Context, oneeffect.Task[struct{ Count int }]) (string, error) {
		return "called", nil
	})
	if result.Reason != "InvalidPayload" || result.Effect != "none" || !strings.Contains(result.Error, "cannot unmarshal string") {
		t.Errorf("result = %+v", result)
	}
}

type unencodable struct{ F func() }

func (unencodable) ResultRef() string { return "ref" }

func TestHandle_UnencodableResultStillCompletes(t *testing.T) {
	result, _ := runOne(t, oneeffecttest.Options{}, `1`, oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[int]) (unencodable, error) {
		return unencodable{}, nil
	})
	if result.Status != oneeffecttest.Completed || result.Ref != "ref" || !strings.Contains(result.Warning, "cannot be encoded") {
		t.Errorf("result = %+v", result)
	}
}

func TestPostJSON_ClassifiesResponses(t *testing.T) {
	for name, test := range map[string]struct {
		status            int // the status of the first response; later ones are an empty 200
		contentType, body string
		calls             int
		want              string
	}{
		"exact number": {201, "application/json", `{"id":1234567890123456789}`, 1, `applied {"id":1234567890123456789}`},
		"BOM":          {200, "text/plain", "\uFEFF\"é\"", 1, `applied "é"`},
		"Latin-1":      {200, "application/json; charset=iso-8859-1", "\"\xe9\"", 1, `applied "é"`},
		"UTF-16":       {200, "application/json; charset=iso-8859-1", "\xff\xfe\"\x00\xe9\x00\"\x00", 1, `applied "é"`},
		"mislabelled":  {200, "application/json; charset=iso-8859-1", `"é"`, 1, `applied "é"`},
		"meta tag":     {200, "application/json; charset=unknown", `"<meta charset=latin1>é"`, 1, `é"`},
		"HTML":         {200, "text/html", "<html>", 2, "applied"},
		"rejected":     {400, "text/plain", "email is missing", 1, "email is missing"},
		"redirect":     {307, "", "", 1, "none"},
		"throttled":    {429, "", "", 2, "applied"},
		"unauthorized": {401, "", "", 2, "applied"},
		"server error": {500, "", "", 2, "applied"},
	} {
		t.Run(name, func(t *testing.T) {
			var called atomic.Bool
			api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if !called.Swap(true) {
					w.Header().Set("Content-Type", test.contentType)
					w.Header().Set("Retry-After", "40")
					w.Header().Set("Location", "/elsewhere")
					w.WriteHeader(test.status)
					fmt.Fprint(w, test.body)
				}
			})
			const payload = `{"n":9007199254740993}`
			result, calls := runOne(t, oneeffecttest.Options{Downstream: api}, payload, idempotent, postPayload)
			if got := fmt.Sprintf("%s %s%s", result.Effect, result.Value, result.Error); !strings.Contains(got, test.want) || len(calls) != test.calls {
				t.Fatalf("%s after %d calls, want %s after %d", got, len(calls), test.want, test.calls)
			}
			last := calls[len(calls)-1]
			if last.Body != payload || last.Header.Get("Idempotency-Key") != "execution-1" || last.Header.Get("X-API-Key") != "k" {
				t.Errorf("request = %+v", last)
			}
			if waited := last.At.Sub(calls[0].At); test.status == http.StatusTooManyRequests && waited < 40*time.Second {
				t.Errorf("retried after %v, before Retry-After", waited)
			}
		})
	}
}

func TestWorker_UsesTheCallersLoggerAndTracer(t *testing.T) {
	var log strings.Builder
	spans := tracetest.NewSpanRecorder()
	o := oneeffecttest.Options{Downstream: &oneeffecttest.FakeAPI{}, Config: oneeffect.Config{
		Logger: slog.New(slog.NewTextHandler(&log, nil)), TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)),
	}}
	_, calls := runOne(t, o, `1`, oneeffect.AtMostOnce(), func(ctx context.Context, t oneeffect.Task[any]) (any, error) {
		_, err := postPayload(ctx, t)
		return nil, errors.Join(err, &url.Error{Op: "Get", URL: "https://api.example/x?token=secret", Err: errors.New("boom")})
	})
	if !strings.Contains(log.String(), "boom") || strings.Contains(log.String(), "secret") {
		t.Errorf("want the error without its query in the log:\n%s", log.String())
	}
	if len(spans.Ended()) == 0 || calls[0].Header.Get("Traceparent") == "" {
		t.Errorf("%d spans, request headers %v", len(spans.Ended()), calls[0].Header)
	}
}

func TestHandle_LimitsSpaceTheCalls(t *testing.T) {
	for name, limit := range map[string]oneeffect.Option{"concurrency": oneeffect.WithConcurrency(1), "rate": oneeffect.WithRate(1, 10*time.Second)} {
		oneeffecttest.Run(t, oneeffecttest.Options{
			Register:   func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", idempotent, postPayload, limit) },
			Downstream: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(10 * time.Second) }),
		}, func(t *testing.T, sys *oneeffecttest.System) {
			for n := range 3 {
				sys.Submit("t", n)
			}
			sys.Drain()
			if calls := sys.Calls(); len(calls) != 3 || calls[2].At.Sub(calls[0].At) < 20*time.Second {
				t.Errorf("%s: calls = %+v, want 3 that are 10s apart", name, calls)
			}
		})
	}
}

func TestRun_ReportsEveryInvalidRegistration(t *testing.T) {
	w := oneeffect.NewWorker(oneeffect.Config{})
	lookup := oneeffect.WithLookup(func(context.Context, oneeffect.Task[int]) (int, bool, error) { return 0, false, nil })
	oneeffect.Handle(w, "a", oneeffect.Idempotent(0), postPayload, lookup, oneeffect.WithTimeout(0), oneeffect.WithBackoff(time.Hour, time.Second), oneeffect.WithRate(1, 0))
	oneeffect.Handle[int, int](w, "has space", idempotent, nil)
	oneeffect.HandleSteps[any](w, "empty")
	steps := oneeffect.HandleSteps[any](w, "b", lookup)
	oneeffect.AddStep(steps, "x", idempotent, postPayload, oneeffect.WithAttempts(2))
	oneeffect.AddStep(steps, "x", idempotent, postPayload)
	err := w.Run(t.Context())
	for _, want := range []string{
		"Idempotent(window)", "like the handler", "WithTimeout(0s)", "WithBackoff", "WithRate", `handler "has space"`, "function is nil",
		"no steps", "pass it to AddStep", "pass them to HandleSteps", "declared twice",
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the error does not contain %q:\n%v", want, err)
		}
	}
	if err := w.Run(t.Context()); !strings.Contains(fmt.Sprint(err), "already called") {
		t.Errorf("second Run: %v", err)
	}
}
