package workersvc

import (
	"context"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
)

func TestAttempts_MustFitInTheKeyWindow(t *testing.T) {
	for window, warns := range map[time.Duration]bool{24 * time.Hour: false, 6 * time.Hour: false, time.Hour: true} {
		h := &handler.Handler{Type: "t", Steps: []handler.Step{{Idempotent: true, KeyWindow: window}}, Retry: handler.RetryPolicy{Attempts: 50, BackoffMin: time.Second}}
		_, log, err := configure(t, func(c *Config) { c.Handlers = []*handler.Handler{h} })
		if err != nil || strings.Contains(log, "H26: t retry.attempts 50") != warns || strings.Contains(log, "WARN") != warns {
			t.Errorf("window %v: error %v, log:\n%s", window, err, log)
		}
	}
}

func TestAttempts_ExclusiveHandlerWithoutThemCausesOneWarning(t *testing.T) {
	key := func(context.Context, handler.Call) (string, error) { return "a", nil }
	keyed := []handler.Step{{Idempotent: true, KeyWindow: 24 * time.Hour}}
	flow := func(handler.Ask, handler.Call) (handler.Outcome, error) { return handler.Outcome{}, nil }
	inGo := func(h handler.Handler) func(*Config) {
		h.Type = "t"
		return func(c *Config) { c.HandlersFile, c.Handlers = "", []*handler.Handler{&h} }
	}
	inYAML := func(fields string) func(*Config) {
		return func(c *Config) { c.HandlersYAML = []byte("[{type: t, limits: {exclusive: .id}, " + fields + "}]") }
	}
	const call = `request: {url: "https://api.example"}, result: /id, `
	for name, c := range map[string]struct {
		handlers func(*Config)
		names    string // the setting in the warning, if there is one
	}{
		"idempotent":    {inGo(handler.Handler{Exclusive: key, Steps: keyed}), "WithAttempts"},
		"workflow":      {inGo(handler.Handler{Exclusive: key, Workflow: flow, StepTimeout: time.Second}), "WithAttempts"},
		"declared":      {inGo(handler.Handler{Exclusive: key, Steps: keyed, Retry: handler.RetryPolicy{Attempts: 8, Declared: true}}), ""},
		"not exclusive": {inGo(handler.Handler{Steps: keyed}), ""},
		"at most once":  {inGo(handler.Handler{Exclusive: key, Steps: []handler.Step{{}}}), ""},
		"at least once": {inGo(handler.Handler{Exclusive: key, Steps: []handler.Step{{Idempotent: true, AtLeastOnce: true}}}), ""},

		"YAML":               {inYAML(call + "idempotency: {honoured: true}"), "retry.attempts"},
		"YAML declared":      {inYAML(call + "idempotency: {honoured: true}, retry: {attempts: 50}"), ""},
		"YAML at least once": {inYAML(call + "idempotency: {honoured: false, atLeastOnce: true}"), ""},
		"YAML only reads":    {inYAML("steps: [{name: a, " + call + "readOnly: true}]"), ""},
	} {
		_, log, err := configure(t, c.handlers, "-queue=q", "-format=json", "-key=.body.id")
		if err != nil || strings.Count(log, "level=WARN") != min(len(c.names), 1) || !strings.Contains(log, c.names) {
			t.Errorf("%s: error %v, want a warning about %q in:\n%s", name, err, c.names, log)
		}
	}
}
