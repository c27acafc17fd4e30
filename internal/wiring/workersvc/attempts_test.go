package workersvc

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
)

func TestAttempts_MustFitInTheKeyWindow(t *testing.T) {
	for window, warns := range map[time.Duration]bool{24 * time.Hour: false, 6 * time.Hour: false, time.Hour: true} {
		h := &handler.Handler{Type: "t", Steps: []handler.Step{{Idempotent: true, KeyWindow: window}}, Retry: handler.RetryPolicy{Attempts: 50, Declared: true, BackoffMin: time.Second}}
		_, log, err := configure(t, func(c *Config) { c.Handlers = []*handler.Handler{h} })
		if err != nil || strings.Contains(log, "H26: t retry.attempts 50") != warns || strings.Contains(log, "WARN") != warns {
			t.Errorf("window %v: error %v, log:\n%s", window, err, log)
		}
	}
}

func TestAttempts_DefaultSuitsAShortKeyWindow(t *testing.T) {
	for _, window := range []time.Duration{time.Hour, 10 * time.Minute} {
		_, log, err := configure(t, func(c *Config) {
			c.Handlers = []*handler.Handler{{Type: "go", Steps: []handler.Step{{Idempotent: true, KeyWindow: window}}}}
			c.HandlersYAML = []byte(`[{type: yaml, request: {url: "https://api.example"}, idempotency: {honoured: true, window: ` + window.String() + `}}]`)
		})
		if err != nil || strings.Contains(log, "WARN") {
			t.Errorf("window %v: error %v, log:\n%s", window, err, log)
		}
	}
}
