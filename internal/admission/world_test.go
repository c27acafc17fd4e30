package admission_test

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

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/delivery"
	"oneeffect/internal/embedded"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
	"oneeffect/internal/service/orchestratorsvc"
	"oneeffect/internal/service/workersvc"
)

// world is an orchestrator, workers and a downstream on the emulators, in virtual time.
// The type "healthy" always succeeds; respond decides about the type "flaky".
type world struct {
	t         *testing.T
	emulators *embedded.Emulators
	conns     process.Connections
	api       http.Handler
	metrics   *sdkmetric.ManualReader // of the last worker
	began     time.Time
	respond   func(w http.ResponseWriter, r *http.Request, task string) (status int)

	mu      sync.Mutex
	calls   []time.Duration // of the type "flaky", since began
	effects map[string]int  // by task
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, began: time.Now(), effects: map[string]int{}}
		entities := embedded.Entities{Lock: 5 * time.Minute}
		entities.AddQueue(message.Tasks, true)
		entities.AddSubscription(message.TaskEvents, message.Orchestrator)
		var err error
		w.emulators, err = embedded.Start(control.New(), servicebus.Config{Namespace: entities.Config}, cosmos.Options{})
		w.must(err)
		t.Cleanup(func() { w.must(w.emulators.Close()) })
		w.conns, err = w.emulators.Setup(t.Context(), process.Defaults("test"), "test")
		w.must(err)
		t.Cleanup(func() { _ = w.conns.Close(t.Context(), time.Second) })

		cfg := orchestratorsvc.Defaults()
		cfg.NoList = true
		deps := w.emulators.Connect(&cfg.Settings, "orchestrator")
		orchestrator, err := orchestratorsvc.New(cfg, deps)
		w.must(err)
		w.api = orchestrator.Handler()
		w.run(orchestrator.Run)
		test(t, w)
	})
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) run(service func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := service(ctx); err != nil {
			w.t.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(stop)
	return stop
}

const (
	healthy       = "- type: healthy\n  request: {url: http://api.example/healthy}\n  idempotency: {honoured: true}\n"
	idempotent    = "- type: flaky\n  request: {url: http://api.example/flaky}\n  idempotency: {honoured: true}\n"
	nonIdempotent = "- type: flaky\n  request: {url: http://api.example/flaky}\n  idempotency: {honoured: false}\n"
)

// worker starts a worker with default settings.
func (w *world) worker(handlers string) (stop func()) {
	cfg := workersvc.Defaults()
	cfg.HandlersYAML = []byte(handlers)
	deps := w.emulators.Connect(&cfg.Settings, "worker")
	w.metrics = sdkmetric.NewManualReader()
	deps.HTTPTransport, deps.Telemetry.Metrics = inprocess.Transport(w), sdkmetric.NewMeterProvider(sdkmetric.WithReader(w.metrics))
	worker, err := workersvc.New(cfg, deps)
	w.must(err)
	return w.run(worker.Run)
}

// ServeHTTP is the downstream. It does not deduplicate, so a repeated call is noticed.
func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	task, status := strings.TrimSuffix(strings.TrimPrefix(string(body), `{"id":"`), `"}`), http.StatusOK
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
	if status != 0 { // 0: respond has written the response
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

// wantEffects waits, then checks that want tasks have had exactly one effect.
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
