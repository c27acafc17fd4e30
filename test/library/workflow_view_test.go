package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
	"oneeffect/oneeffecttest"
	"oneeffect/test/fixture/apitest"
)

// shownWorkflow is one execution of a workflow, as an operator sees it through the API.
type shownWorkflow struct {
	t     *testing.T
	sys   *oneeffecttest.System
	path  string
	spans *tracetest.SpanRecorder
}

func showWorkflow(t *testing.T, fn func(*flow) (string, error), test func(shownWorkflow)) {
	t.Helper()
	spans := tracetest.NewSpanRecorder()
	o := oneeffecttest.Options{
		Config:   oneeffect.Config{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))},
		Register: func(w *oneeffect.Worker) { oneeffect.HandleWorkflow(w, "t", fn) },
		Downstream: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if status, err := strconv.Atoi(path.Base(r.URL.Path)); err == nil {
				w.WriteHeader(status)
			}
			fmt.Fprintf(w, "%q", r.URL.Path[1:])
		}),
	}
	oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
		s := shownWorkflow{t, sys, "/v1/executions", spans}
		s.do(http.MethodPost, "", `{"executionId":"order-7","type":"t","payload":"order"}`)
		s.path += "/order-7"
		time.Sleep(5 * time.Second)
		test(s)
	})
}

func (s shownWorkflow) do(method, suffix, body string) []byte {
	s.t.Helper()
	r, w := httptest.NewRequest(method, "http://127.0.0.1"+s.path+suffix, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("If-Match", "*")
	s.sys.API().ServeHTTP(w, r)
	if apitest.CheckOpenAPI(s.t, r, body, w); w.Code >= 300 {
		s.t.Fatalf("%s %s: %d %s", method, r.URL, w.Code, w.Body)
	}
	return w.Body.Bytes()
}

func (s shownWorkflow) post(suffix, body string) {
	s.t.Helper()
	s.do(http.MethodPost, suffix, body)
	time.Sleep(5 * time.Second)
}

// expect reads the execution from the API, compares a summary of its "workflow" field with want, and returns the
// execution.
func (s shownWorkflow) expect(want ...string) (e struct {
	client.Execution
	NotAfter, Deadline time.Time
	LastError          client.Call
},
) {
	s.t.Helper()
	if err := json.Unmarshal(s.do(http.MethodGet, "", ""), &e); err != nil {
		s.t.Fatal(err)
	}
	var got []string
	add := func(words ...string) { got = append(got, strings.Join(strings.Fields(strings.Join(words, " ")), " ")) }
	for _, x := range e.Workflow.Entries {
		add(x.Kind, x.Name, x.Outcome, x.Undoes, strings.Join(x.CompensatedBy, ","), string(x.Value), x.Rejection.Excerpt, x.Resolution.Reason)
	}
	if p := e.Workflow.Pending; p.Name != "" {
		add("pending", p.Kind, p.Name, p.State, p.Undoes)
	}
	for _, signal := range e.Workflow.Signals {
		add("unconsumed", signal.Name, string(signal.Value))
	}
	if got, want := strings.Join(got, "\n"), strings.Join(want, "\n"); got != want {
		s.t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	return e
}

// expectDiagram checks how many requests to the downstream the diagram has, and some of its text.
func (s shownWorkflow) expectDiagram(requests int, want ...string) {
	s.t.Helper()
	var timeline tasks.Timeline
	if err := json.Unmarshal(s.do(http.MethodGet, "/timeline", ""), &timeline); err != nil {
		s.t.Fatal(err)
	}
	d := diagram.Of(timeline)
	text := diagram.Text(d, 40)
	for _, a := range d.Arrows {
		if d.Lifelines[a.To].Kind == diagram.Downstream && !a.Self() {
			requests--
		}
	}
	if requests != 0 {
		s.t.Errorf("%d requests too few in\n%s", requests, text)
	}
	for _, label := range want {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), label) {
			s.t.Errorf("no %q in\n%s", label, text)
		}
	}
}

func TestWorkflowView_ShowsWaitsSignalsAndCompensations(t *testing.T) {
	showWorkflow(t, func(wf *flow) (string, error) {
		_, _ = oneeffect.RunStep(wf, "charge", idempotent, post("charge"))
		wf.Compensate("refund", oneeffect.AtMostOnce(), undo("refund/500"))
		_, _ = oneeffect.RunStep(wf, "dice", oneeffect.ReadOnly(), func(context.Context, oneeffect.Task[string]) (int64, error) { return 1<<62 + 1, nil })
		_, _ = oneeffect.RunStep(wf, "coupon", idempotent, post("coupon/422"))
		wf.Sleep("cool-off", time.Minute)
		_, _ = oneeffect.WaitForSignal[bool](wf, "address", time.Second)
		_, _ = oneeffect.WaitForSignal[bool](wf, "approval", 100*24*time.Hour)
		return "", errors.New("declined")
	}, func(s shownWorkflow) {
		steps := []string{`step charge applied "charge"`, "read-only dice done 4611686018427387905", `step coupon rejected "coupon/422"`}
		e := s.expect(append(steps, "pending sleep cool-off waiting")...)
		if e.Waiting.Reason != "sleeping" || !e.Waiting.Until.Equal(e.Workflow.Pending.Until) || e.LastError.Error != "" {
			s.t.Errorf("while it sleeps: %+v, last error %+v", e.Waiting, e.LastError)
		}
		s.expectDiagram(3, `release order-7 · sleep "cool-off", until 2000-01-01 00:01:0`, "read-only step dice", "no effect")

		s.post("/signals/other", "7")
		s.post("/signals/approval", `"yes"`)
		time.Sleep(time.Minute)
		steps = append(steps, "sleep cool-off done", "signal address timed out", `signal approval ignored "yes"`)
		e = s.expect(append(steps, "pending signal approval waiting", "unconsumed other 7")...)
		if until := e.Waiting.Until; e.Waiting.Reason != "signal" || time.Until(until) < 99*24*time.Hour || !e.Deadline.After(until) || !e.NotAfter.After(e.Deadline) || e.Workflow.Entries[5].Problem == "" {
			s.t.Errorf("while it waits for the signal: %+v", e)
		}

		s.post("/signals/approval", "false")
		steps = append(steps, "signal approval received false")
		if e = s.expect(append(steps, "pending compensation refund unknown charge", "unconsumed other 7")...); e.LastError.Step != "refund" || !strings.Contains(e.Workflow.Compensating, "declined") {
			s.t.Errorf("after the failed compensation: %+v", e)
		}

		s.post("/resolve", `{"reason":"seen","resultRef":"re-1"}`)
		steps[0] = `step charge compensated refund "charge"`
		s.expect(append(steps, "compensation refund applied charge seen", "unconsumed other 7")...)
		s.expectDiagram(4, "wake-up, 60 s later", "compensation refund, undoes charge", "WorkflowFailed · effect compensated")
	})
}

func TestWorkflowView_DrawsNoCallThatWasNotMade(t *testing.T) {
	fn := func(wf *flow) (string, error) {
		for i := range 10 {
			_, _ = oneeffect.RunStep(wf, fmt.Sprint("item:", i), oneeffect.AtMostOnce(), post("item"))
		}
		wf.Sleep("pause", time.Minute)
		return "done", nil
	}
	var steps []string
	for i := range 10 {
		steps = append(steps, fmt.Sprintf(`step item:%d applied "item"`, i))
	}
	showWorkflow(t, fn, func(s shownWorkflow) {
		time.Sleep(time.Minute)
		s.expect(append(steps, "sleep pause done")...)
		s.expectDiagram(8, "not retained", "mark COMPLETED")
	})
	showWorkflow(t, fn, func(s shownWorkflow) {
		s.post("/cancel", `{"reason":"no"}`)
		if e := s.expect(append(steps, "pending sleep pause stopped")...); len(e.Attempts) != 1 {
			s.t.Errorf("attempts: %+v", e.Attempts)
		}
		s.expectDiagram(8, "RUNNING → CANCELLED")
	})
}

func TestWorkflow_StepsStayInOneTraceAcrossASleep(t *testing.T) {
	showWorkflow(t, func(wf *flow) (string, error) {
		_, _ = oneeffect.RunStep(wf, "charge:Ada", idempotent, post("charge"))
		wf.Compensate("refund:Ada", idempotent, undo("refund"))
		wf.Sleep("cool-off", time.Second)
		_, _ = oneeffect.RunStep(wf, "ship:Ada", idempotent, post("ship"))
		return "", errors.New("declined")
	}, func(s shownWorkflow) {
		var requests []string
		for _, span := range s.spans.Ended() {
			attrs := fmt.Sprint(span.Attributes())
			if strings.Contains(span.Name()+attrs, "Ada") {
				s.t.Errorf("span %q has a step's name: %s", span.Name(), attrs)
			}
			if strings.Contains(attrs, "https://api.example") {
				requests = append(requests, span.Name()+" "+span.SpanContext().TraceID().String())
			}
		}
		if len(requests) != 3 || !strings.HasPrefix(requests[0], "POST ") || requests[1] != requests[0] || requests[2] != requests[0] {
			s.t.Errorf("spans of requests: %q", requests)
		}
	})
}
