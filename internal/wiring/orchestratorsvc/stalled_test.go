package orchestratorsvc_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/apitest"
	"oneeffect/test/fixture/services"
)

func TestStall_ShowsInTheDashboardAndTheAPI(t *testing.T) {
	const denied = "amqp:unauthorized-access"
	for name, c := range map[string]struct {
		fault     control.Rule
		within    time.Duration
		cause     string
		apiStatus int
	}{
		"no receiver role": {
			control.Rule{Match: control.Match{Client: "o1", Operation: "attach", Entity: "task-events/subscriptions/orchestrator"}, Do: "answer", Condition: denied},
			10 * time.Second, "Azure Service Bus Data Receiver", http.StatusOK,
		},
		"every settlement is rejected": {
			control.Rule{Match: control.Match{Client: "o1", Operation: "dead-letter"}, Do: "answer", Condition: denied},
			11 * time.Minute, "deliveries failed: dead-letter", http.StatusOK,
		},
		"no Cosmos DB role": {
			control.Rule{Match: control.Match{Client: "o1", Service: "cosmos"}, Do: "answer", Status: http.StatusForbidden},
			10 * time.Second, "403", http.StatusInternalServerError,
		},
	} {
		t.Run(name, func(t *testing.T) {
			fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t)}, func(t *testing.T, f *fixture.Fixture) {
				rule := f.Arm(c.fault)
				s, _ := services.StartOrchestrator(f, "o1", func(*orchestratorsvc.Config, *process.Deps) {})
				get := func(path string) (status int, body string) {
					r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil), httptest.NewRecorder()
					r.Header.Set("Accept", "text/html, application/json")
					s.Handler().ServeHTTP(w, r)
					if strings.HasPrefix(path, "/v1/") {
						apitest.CheckOpenAPI(t, r, "", w)
					}
					return w.Code, w.Body.String()
				}
				events, err := f.ServiceBusSDK("worker").NewSender("task-events", nil)
				f.Must(err)
				f.Must(events.SendMessage(t.Context(), &azservicebus.Message{Body: []byte("no event")}, nil))
				time.Sleep(c.within)
				_, page := get("/")
				_, banner, _ := strings.Cut(page, "Orchestrator o1 is stalled")
				if banner, _, _ = strings.Cut(banner, "</p>"); !strings.Contains(banner, c.cause) {
					t.Errorf("the banner is %q, want the cause %q", banner, c.cause)
				}
				status, body := get("/v1/workers")
				if status != c.apiStatus || status == http.StatusOK && (!strings.Contains(body, `"state":"stalled"`) || !strings.Contains(body, c.cause)) {
					t.Errorf("GET /v1/workers: %d %s", status, body)
				}
				f.Disarm(rule)
				time.Sleep(11*time.Minute + time.Second)
				for _, path := range []string{"/", "/v1/workers"} {
					if status, body := get(path); status != http.StatusOK || strings.Contains(body, "stalled") {
						t.Errorf("GET %s after the repair: %d %s", path, status, body)
					}
				}
			})
		})
	}
}

// The API must report a Service Bus outage before taskctl times out and blames the orchestrator. taskctl waits
// 30 seconds for a list of dead letters, and longer for a summary by group.
func TestDeadLetters_NameAnUnavailableBrokerInTime(t *testing.T) {
	for _, rule := range []control.Rule{{Do: "silence"}, {Do: "answer", Condition: "com.microsoft:server-busy"}, {Do: "detach", Condition: "amqp:internal-error"}} {
		t.Run(rule.Do, func(t *testing.T) {
			fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t)}, func(t *testing.T, f *fixture.Fixture) {
				s, _ := services.StartOrchestrator(f, "o1", func(*orchestratorsvc.Config, *process.Deps) {})
				time.Sleep(time.Second)
				rule.Match = control.Match{Service: "servicebus", Client: "o1", Operation: "peek"}
				f.Arm(rule)
				for path, limit := range map[string]time.Duration{"/v1/dead-letters": 30 * time.Second, "/v1/dead-letters/groups": time.Minute} {
					start, w := time.Now(), httptest.NewRecorder()
					s.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
					if took := time.Since(start); took >= limit || w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "Service Bus") {
						t.Errorf("%s after %v: %d %s", path, took, w.Code, w.Body)
					}
				}
				// If a link closes during a call, the SDK may leave its token renewal running. That goroutine exits at its
				// next renewal after the client has closed, so let a token's lifetime pass before the check for leaks.
				f.Close()
				time.Sleep(2 * time.Hour)
			})
		})
	}
}
