package oneeffecttest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"oneeffect"
)

func chargeAt(path string) handlerFunc {
	return func(ctx context.Context, t task) (created, error) {
		return oneeffect.PostJSON[created](ctx, t, "https://api.example/"+path, t.Payload)
	}
}

// A task that has started ends under its previous handler, wherever the deployment interrupts it (claim/C55).
func TestCrashTest_Deployment(t *testing.T) {
	call := func(w *oneeffect.Worker, path string, opts ...oneeffect.Option) {
		oneeffect.Handle(w, "t", idempotent, chargeAt(path), opts...)
	}
	workflow := func(w *oneeffect.Worker, path string, opts ...oneeffect.Option) {
		oneeffect.HandleWorkflow(w, "t", func(wf *oneeffect.Workflow[string]) (created, error) {
			wf.Sleep("first", time.Minute)
			return oneeffect.RunStep(wf, "charge-"+path, idempotent, chargeAt(path))
		}, opts...)
	}
	inGo := func(register func(*oneeffect.Worker, string, ...oneeffect.Option), keeps bool) Scenario {
		return Scenario{Register: func(w *oneeffect.Worker) { register(w, "v1") }, Deploy: func(w *oneeffect.Worker) {
			if register(w, "v2", oneeffect.WithVersion("2")); keeps {
				register(w, "v1", oneeffect.Previous())
			}
		}}
	}
	entry := func(path string, previous bool) string {
		return fmt.Sprintf("- {type: t, previous: %t, request: {url: 'https://api.example/%s'}, idempotency: {honoured: true}}\n", previous, path)
	}
	inYAML := func(next string) Scenario {
		return Scenario{Config: oneeffect.Config{HandlersYAML: []byte(entry("v1", false))}, DeployYAML: []byte(next)}
	}
	for name, c := range map[string]struct {
		scenario Scenario
		passes   bool
	}{
		"call":                  {inGo(call, true), true},
		"workflow":              {inGo(workflow, true), true},
		"YAML":                  {inYAML(entry("v2", false) + entry("v1", true)), true},
		"call without Previous": {inGo(call, false), false},
		"YAML without previous": {inYAML(entry("v2", false)), false},
	} {
		t.Run(name, func(t *testing.T) {
			report := firstReport(t, crashTest{scenario: func(*testing.T) Scenario {
				s, api := c.scenario, &FakeAPI{}
				s.Type, s.Payload, s.Downstream, s.Effects = "t", "a", api, api.Effects
				return s
			}}, "deploy_")
			if (report == "") != c.passes {
				t.Errorf("want the crash test to pass: %t; its report is %q", c.passes, report)
			}
		})
	}
}
