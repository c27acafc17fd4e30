package consolesvc_test

import (
	"context"
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

func TestResolveForm_SuppliesALargeValue(t *testing.T) {
	valueOf := func(size int) string { return `"<b>first` + strings.Repeat("{", size-10) + `"` }
	fetch := handler.Step{Name: "fetch", NeedsValue: true, Call: func(context.Context, handler.Call) handler.Outcome {
		return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Value: []byte(valueOf(message.MaxStepResult + 1))}}
	}}
	withConsole(t, func(c *console) {
		services.StartWorker(c.Fixture, "documents", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.Format, cfg.Key, cfg.Type = "approvals", "json", ".body.id", "file"
			cfg.Handlers = []*handler.Handler{{Type: "file", StepTimeout: message.DefaultTimeout, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
				ask(handler.Request{Kind: handler.AskStep, Step: fetch, Read: func(r message.StepResult) error {
					if string(r.Value) == valueOf(message.MaxStepResult) {
						c.effects.Add(1)
					}
					return nil
				}})
				return handler.Outcome{Kind: handler.Applied}, nil
			}}}
		})
		c.send("approvals", `{"id":1}`)
		page := c.request("/message?source=approvals&id=1", nil)
		c.expect(page, "1048577", `name="value"`)
		form := fill(page, "resolve", "resultRef", "doc-1", "step", "fetch", "value", valueOf(message.MaxStepResult))
		c.expect(c.request("/message/resolve?source=approvals&id=1", form), "did=resolve")
		c.expectEffects(1)
		c.expect(c.request("/find?key=1", nil), "COMPLETED", "1048576", "&lt;b&gt;first", "!<b>first")
	})
}
