package orchestratorsvc_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// start runs a service in a deployment that uses no default entity name.
func start(t *testing.T, change func(*orchestratorsvc.Config)) (*control.Hub, http.Handler) {
	t.Helper()
	entities := embedded.Entities{Lock: time.Minute}
	entities.AddQueue("shop-tasks", true)
	entities.AddSubscription("shop-events", "shop")
	entities.AddSubscription("shop-results", "billing")
	f := fixture.New(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: entities.Config}})
	service, _ := services.StartOrchestrator(f, "orchestrator", func(cfg *orchestratorsvc.Config, _ *process.Deps) {
		cfg.Queue, cfg.EventsTopic, cfg.EventsSubscription, cfg.NotifyTopic = "shop-tasks", "shop-events", "shop", "shop-results"
		change(cfg)
	})
	time.Sleep(time.Minute)
	return f.Hub, service.Handler()
}

func want(t *testing.T, h http.Handler, method, path, body string, status int, text string) {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("If-Match", "*")
	if h.ServeHTTP(w, r); w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%s %s: %d %s, want %d with %q", method, path, w.Code, w.Body, status, text)
	}
}

func TestService_UsesConfiguredNames(t *testing.T) {
	fixture.InVirtualTime(t, func(t *testing.T) {
		hub, h := start(t, func(*orchestratorsvc.Config) {})
		want(t, h, http.MethodGet, "/readyz", "", 204, "")
		want(t, h, http.MethodPost, "/v1/executions", `{"executionId":"a","type":"t"}`, 201, "")
		want(t, h, http.MethodPost, "/v1/executions/a/cancel", "", 200, "")
		synctest.Wait() // the notification is published in the background
		var enqueued []string
		for _, e := range hub.Events(0) {
			if e.Kind == "enqueued" && e.Entity != "shop-results" {
				enqueued = append(enqueued, e.Entity+" "+e.Key)
			}
		}
		if got := strings.Join(enqueued, ", "); got != "shop-tasks a, shop-results/subscriptions/billing a/is-cancelled/1" {
			t.Errorf("enqueued %s", got)
		}
	})
}

func TestService_ReadinessNamesWhatIsMissing(t *testing.T) {
	for name, change := range map[string]func(*orchestratorsvc.Config){
		"queue":        func(c *orchestratorsvc.Config) { c.Queue = "typo" },
		"subscription": func(c *orchestratorsvc.Config) { c.EventsSubscription = "typo" },
		"claims":       func(c *orchestratorsvc.Config) { c.Containers.Claims = "typo" },
		"executions":   func(c *orchestratorsvc.Config) { c.Containers.Executions = "typo" },
	} {
		t.Run(name, func(t *testing.T) {
			fixture.InVirtualTime(t, func(t *testing.T) {
				_, h := start(t, change)
				want(t, h, http.MethodGet, "/readyz", "", 503, "typo")
			})
		})
	}
}

func TestService_NamesForwardedDeadLetters(t *testing.T) {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	queues := &o.ServiceBus.Namespace.Queues
	*queues = append(*queues, broker.QueueConfig{Name: "errors"})
	(*queues)[0].ForwardDeadLettersTo = "errors"
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		service, _ := services.StartOrchestrator(f, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
		time.Sleep(time.Minute)
		want(t, service.Handler(), http.MethodGet, "/readyz", "", 204, "")
		want(t, service.Handler(), http.MethodGet, "/v1/dead-letters", "", 500, "ForwardDeadLetteredMessagesTo")
		if n := f.Log.Count("dead letters cannot be listed", "ForwardDeadLetteredMessagesTo"); n != 1 {
			t.Errorf("%d warnings, want 1", n)
		}
	})
}

func TestService_KnowsAHandlersDeadlineBeforeTheFirstTask(t *testing.T) {
	fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t)}, func(t *testing.T, f *fixture.Fixture) {
		service, _ := services.StartOrchestrator(f, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
		services.StartWorker(f, "worker", func(c *workersvc.Config, _ *process.Deps) {
			c.HandlersYAML = []byte("- type: t\n  request: { url: 'http://vendor.example/' }\n  idempotency: { honoured: true, window: 24h }\n")
			c.Instrument = func(h *handler.Handler) { h.Deadline = 7 * time.Hour }
		})
		time.Sleep(2 * time.Minute)
		deadline := time.Now().Add(7 * time.Hour).UTC().Format(time.RFC3339)
		want(t, service.Handler(), http.MethodPost, "/v1/executions", `{"executionId":"a","type":"t"}`, 201, deadline)
	})
}
