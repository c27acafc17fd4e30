package sim

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/dashboard"
	picture "oneeffect/internal/ui/diagram"
)

// get returns the body of a successful GET request.
func (w *world) get(handler http.Handler, path, accept string) string {
	w.t.Helper()
	r := httptest.NewRequestWithContext(w.t.Context(), http.MethodGet, path, nil)
	r.Header.Set("Accept", accept)
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, r)
	if response.Code != http.StatusOK {
		w.t.Fatalf("GET %s: %d %s", path, response.Code, response.Body)
	}
	return response.Body.String()
}

// runWithTakeover runs a task through the faults that a timeline diagram can show. A worker dies before it records
// its result, and its message lock expires. A second worker finds the lease still valid, and takes over later.
// Finally, the task is delivered once more.
func runWithTakeover(w *world) *tracetest.SpanRecorder {
	recorder := tracetest.NewSpanRecorder()
	w.traces = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
	w.orchestrator()
	w.worker("worker-1")
	w.Arm(control.Rule{Name: "completion", Match: completionOf("worker-1"), Do: "hold"})
	ctx, request := w.traces.Tracer("sim").Start(w.t.Context(), "POST /v1/executions")
	w.submitIn(ctx, customer)
	request.End()
	w.until("worker 1 records its result", reached("completion"))
	w.hub.Isolate("worker-1")
	w.worker("worker-2")
	first := w.until("the transition", transitionOf("82f3"))
	first = w.after(first.Seq, "the completion is settled", onBroker("settled", subscription, "82f3/completed"))
	copied, err := w.taskOf("82f3").Message(message.CopyMessageID("82f3", "another"), time.Now())
	w.send(message.Tasks, copied, err)
	w.after(first.Seq, "the second completion is settled", onBroker("settled", subscription, "82f3/completed"))
	synctest.Wait()
	return recorder
}

// diagram draws execution 82f3 from the API's timeline.
func (w *world) diagram() picture.Diagram {
	w.t.Helper()
	var line tasks.Timeline
	if err := json.Unmarshal([]byte(w.get(w.api.Handler(), "/v1/executions/82f3/timeline", "application/json")), &line); err != nil {
		w.t.Fatal(err)
	}
	return picture.Of(line)
}

// unwrapped joins the lines of a diagram, whose labels are wrapped to its width.
func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

// The timeline diagram shows every fault, as SVG and as text, using only what Cosmos DB and the orchestrator's
// memory have recorded (diagram/G1).
func TestDiagram_ShowsEveryFault(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		runWithTakeover(w)
		drawn := w.diagram()
		svg := picture.SVG(drawn)
		wide, narrow := picture.Text(drawn, 0), unwrapped(picture.Text(drawn, 40))
		for name, mark := range map[string]struct{ svg, label, text string }{
			"crash":       {`mark-crash"`, "stopped before recording a result", "[crash, inferred]"},
			"lock expiry": {`mark-expired"`, "deliver 82f3 again · lease expired", "[expired]"},
			"busy":        {`mark-busy"`, "busy: the lease was held for another ", "nothing ran"},
			"fenced":      {`mark-fenced"`, "fenced: any write with fence 1 is rejected", "fenced: "},
			"duplicate":   {`mark-duplicate"`, "already COMPLETED", "[duplicate]"},
			"no-op":       {`mark-duplicate"`, "no-op, message settled", "no-op"},
		} {
			if !strings.Contains(svg, mark.svg) || !strings.Contains(svg, mark.label) {
				t.Errorf("%s: not in the SVG", name)
			}
			for _, text := range []string{wide, narrow} {
				if !strings.Contains(text, mark.label) || !strings.Contains(text, mark.text) {
					t.Errorf("%s: not in the text", name)
				}
			}
		}
		if t.Failed() {
			t.Log(narrow)
		}
	})
}

// runWithFencedOwner runs a task whose first worker stays alive, but cannot renew its lease. A fault rule drops that
// worker's writes to the claim until another worker has taken over and completed the task.
func runWithFencedOwner(w *world) {
	w.orchestrator()
	w.workerWith("worker-1", handlers, 1, w.pace.grace)
	w.Arm(control.Rule{Name: "slow", Match: control.Match{Service: "downstream"}, When: "after", Do: "delay", Delay: control.Duration(20 * time.Second), Times: 1})
	w.Arm(control.Rule{Name: "cut-off", Match: control.Match{Service: "cosmos", Operation: "replace", Entity: "claims", Client: "worker-1"}, Do: "drop"})
	w.submit(customer)
	w.until("worker 1 calls", reached("slow"))
	time.Sleep(lease + 7*time.Second)
	w.worker("worker-2")
	copied, err := w.taskOf("82f3").Message(message.CopyMessageID("82f3", "another"), time.Now())
	w.send(message.Tasks, copied, err)
	first := w.until("the transition", transitionOf("82f3"))
	first = w.after(first.Seq, "the completion is settled", onBroker("settled", subscription, "82f3/completed"))
	w.Disarm("cut-off")
	w.after(first.Seq, "the second completion is settled", onBroker("settled", subscription, "82f3/completed"))
	synctest.Wait()
}

// The write of a worker whose claim was taken over is rejected (claim/C4). The worker adds the rejection to its
// usual completion event, so the diagram can show it without an extra write.
func TestDiagram_ShowsRejectedWrite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		runWithFencedOwner(w)
		text := unwrapped(picture.Text(w.diagram(), 40))
		for _, want := range []string{
			"worker-1: recorded no result before its lease expired [expired]", "worker-1 → Idempotency store: write under fence 1 → rejected: claim taken over [fenced]",
			"worker-1 → Service Bus: TaskCompleted again · complete message [duplicate]", "Cosmos DB → Orchestrator: already COMPLETED → no-op, message settled [duplicate]",
		} {
			if !strings.Contains(text, want) {
				t.Errorf("not in the diagram: %s", want)
			}
		}
		for _, wrong := range []string{"what fence 1 writes now", "stopped before"} {
			if strings.Contains(text, wrong) {
				t.Errorf("inferred, although the worker reported it: %s", wrong)
			}
		}
		if t.Failed() {
			t.Log(text)
		}
	})
}

// The request that submits a task starts a trace, and the task's deliveries continue it. The dashboard and taskctl must
// show that trace's id.
func TestDiagram_ShowsTraceOfTheRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		recorder := runWithTakeover(w)
		traces := map[string]map[string]bool{} // trace ids, by span name
		for _, s := range recorder.Ended() {
			if traces[s.Name()] == nil {
				traces[s.Name()] = map[string]bool{}
			}
			traces[s.Name()][s.SpanContext().TraceID().String()] = true
		}
		var id string
		for trace := range traces["POST /v1/executions"] {
			id = trace
		}
		for _, name := range []string{"send tasks", "process tasks", "process task-events"} {
			if !traces[name][id] {
				t.Errorf("%q is not in trace %q", name, id)
			}
		}
		if c := w.claim("82f3"); len(c.Attempts) != 2 || !strings.Contains(c.Attempts[0].Trace, id) || !strings.Contains(c.Attempts[1].Trace, id) {
			t.Errorf("attempts: %+v, want both in trace %s", c.Attempts, id)
		}
		shown, err := dashboard.New(dashboard.Options{API: w.api.Handler(), MaxSubscribers: 1, Log: w.log("page")})
		if err != nil {
			t.Fatal(err)
		}
		if text := w.get(shown.Handler(), "/executions/82f3", "text/html"); !strings.Contains(text, "<dt>Trace id</dt><dd><code>"+id+"</code>") {
			t.Errorf("the dashboard does not show trace %s:\n%s", id, text)
		}
		var line tasks.Timeline
		if err := json.Unmarshal([]byte(w.get(w.api.Handler(), "/v1/executions/82f3/timeline", "application/json")), &line); err != nil {
			t.Fatal(err)
		}
		if text := picture.Text(picture.Of(line), 0); !strings.Contains(text, "\ntrace "+id+"\n") {
			t.Errorf("the text does not show trace %s:\n%s", id, text)
		}
	})
}
