package admission_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// world is an orchestrator, workers and a downstream on the emulators, in virtual time. Calls of the task type
// "healthy" always succeed. The function in the field respond handles those of the type "flaky".
type world struct {
	t         *testing.T
	emulators *fixture.Fixture
	conns     process.Connections
	api       http.Handler
	metrics   *sdkmetric.ManualReader // the metrics of the worker that was started last
	began     time.Time
	respond   func(w http.ResponseWriter, r *http.Request, task string) (status int)

	checks  atomic.Int32 // requests for /health
	mu      sync.Mutex
	calls   []time.Duration // when each call of the type "flaky" arrived, relative to w.began
	effects map[string]int  // the number of effects of each task
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	entities := embedded.Entities{Lock: 5 * time.Minute}
	entities.AddQueue(message.Tasks, true)
	entities.AddSubscription(message.TaskEvents, message.Orchestrator)
	fixture.Run(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: entities.Config}}, func(t *testing.T, f *fixture.Fixture) {
		orchestrator, _ := services.StartOrchestrator(f, "orchestrator", func(cfg *orchestratorsvc.Config, _ *process.Deps) { cfg.NoList = true })
		test(t, &world{t: t, emulators: f, conns: services.Open(f, "test"), api: orchestrator.Handler(), began: time.Now(), effects: map[string]int{}})
	})
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

const (
	healthy       = "- type: healthy\n  request: {url: http://api.example/healthy}\n  idempotency: {honoured: true}\n"
	idempotent    = "- type: flaky\n  request: {url: http://api.example/flaky}\n  idempotency: {honoured: true}\n"
	nonIdempotent = "- type: flaky\n  request: {url: http://api.example/flaky}\n  idempotency: {honoured: false}\n"
)

// worker starts a worker with default settings.
func (w *world) worker(handlers string) (stop func()) { return w.replica("worker", handlers) }

// replica starts a worker with the given id. The downstream receives the id in the header Worker.
func (w *world) replica(id, handlers string, changes ...func(*workersvc.Config)) (stop func()) {
	w.metrics = sdkmetric.NewManualReader()
	downstream := http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if w.emulators.Hub.Isolated(id) { // the test has cut this worker off, to simulate a crash
			out.WriteHeader(http.StatusBadGateway)
			return
		}
		r.Header.Set("Worker", id)
		w.ServeHTTP(out, r)
	})
	_, stop = services.StartWorker(w.emulators, id, func(cfg *workersvc.Config, deps *process.Deps) {
		cfg.HandlersYAML = []byte(handlers)
		for _, change := range changes {
			change(cfg)
		}
		deps.HTTPTransport, deps.Telemetry.Metrics = inprocess.Transport(downstream), sdkmetric.NewMeterProvider(sdkmetric.WithReader(w.metrics))
	})
	return stop
}

// ServeHTTP is the downstream. It does not deduplicate, so a repeated call is noticed.
func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	task, status := strings.TrimSuffix(strings.TrimPrefix(string(body), `{"id":"`), `"}`), http.StatusOK
	if r.URL.Path == "/health" {
		w.checks.Add(1)
		out.WriteHeader(w.respond(out, r, ""))
		return
	}
	if r.URL.Path == "/flaky" {
		w.mu.Lock()
		w.calls = append(w.calls, time.Since(w.began))
		w.mu.Unlock()
		if w.respond != nil {
			status = w.respond(out, r, task)
		}
	}
	if status == http.StatusOK {
		w.mu.Lock()
		w.effects[task]++
		w.mu.Unlock()
	}
	if status != 0 { // 0 means that w.respond has already written the response
		out.WriteHeader(status)
	}
}

// failFor makes the type "flaky" fail with a status until d has passed.
func (w *world) failFor(d time.Duration, status int) {
	w.respond = func(http.ResponseWriter, *http.Request, string) int {
		if time.Since(w.began) < d {
			return status
		}
		return http.StatusOK
	}
}

// submit creates the executions NAME-0 to NAME-(n-1).
func (w *world) submit(taskType, name string, n int) {
	w.t.Helper()
	for i := range n {
		body := fmt.Sprintf(`{"executionId":"%[1]s-%[2]d","type":%[3]q,"payload":{"id":"%[1]s-%[2]d"}}`, name, i, taskType)
		request, response := httptest.NewRequestWithContext(w.t.Context(), http.MethodPost, "/v1/executions", strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Content-Type", "application/json")
		if w.api.ServeHTTP(response, request); response.Code != http.StatusCreated {
			w.t.Fatalf("submit: %d %s", response.Code, response.Body)
		}
	}
}

// wantEffects waits, and then checks that the given number of tasks have each had exactly one effect.
func (w *world) wantEffects(after time.Duration, want int) {
	w.t.Helper()
	time.Sleep(after)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.effects) != want {
		w.t.Errorf("after %v, %d tasks have had an effect, want %d", time.Since(w.began), len(w.effects), want)
	}
	for task, n := range w.effects {
		if n != 1 {
			w.t.Fatalf("%s has had %d effects", task, n)
		}
	}
}

func (w *world) callsBetween(from, to time.Duration) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.calls {
		if from <= at && at < to {
			n++
		}
	}
	return n
}

func (w *world) deadLetters() []delivery.Dead {
	dead, err := w.conns.ServiceBus.DeadLetters(message.Tasks).Browse(w.t.Context(), 0, 1000)
	w.must(err)
	return dead
}

// requests returns the Cosmos DB requests of the workers for the items whose id has the prefix.
func (w *world) requests(prefix string) []control.Event {
	return slices.DeleteFunc(w.emulators.Hub.Events(0), func(e control.Event) bool {
		return e.Service != "cosmos" || e.Kind != "request" || !strings.HasPrefix(e.Client, "worker") || !strings.HasPrefix(e.Key, prefix)
	})
}

// metric returns the sum of a gauge or counter.
func (w *world) metric(name string) (sum int64) {
	var all metricdata.ResourceMetrics
	w.must(w.metrics.Collect(w.t.Context(), &all))
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name != name {
				continue
			}
			gauge, _ := m.Data.(metricdata.Gauge[int64])
			counter, _ := m.Data.(metricdata.Sum[int64])
			for _, point := range append(gauge.DataPoints, counter.DataPoints...) {
				sum += point.Value
			}
		}
	}
	return sum
}
