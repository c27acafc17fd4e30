package consolesvc_test

import (
	"net/url"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

// loseResponse starts a worker on a queue or subscription, and sends it a task with two steps. The response to the
// first step's call is lost, so its outcome is unknown.
func (c *console) loseResponse(entity string, source func(*workersvc.Config)) {
	services.StartWorker(c.Fixture, "two-steps", func(cfg *workersvc.Config, _ *process.Deps) {
		h := c.shipping()
		h.Steps = []handler.Step{{Name: "reserve", Call: c.ship}, {Name: "ship", Call: c.ship}}
		cfg.Format, cfg.Key, cfg.Type, cfg.Handlers = "json", ".body.id", "ship", []*handler.Handler{h}
		source(cfg)
	})
	c.send(entity, `{"id":"lost"}`)
}

func TestBulkPreview_ExplainsWhyARowIsSkipped(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":"lost"}`, "not JSON")
		c.expect(c.request("/dead-letters/replay", url.Values{"source": {"orders"}, "filter": {"{}"}}),
			"0 to replay, 2 skipped", "may have succeeded (OutcomeUnknown)", "a replay fails again unless", "Open a skipped message", "!filtering on", "!filter on")
	})
}

func TestTaskPage_AfterAResolveWhoseSendFailed(t *testing.T) {
	withConsole(t, func(c *console) {
		const page = "/message?source=approvals&id=1"
		c.loseResponse("approvals", func(cfg *workersvc.Config) { cfg.Queue = "approvals" })
		c.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "com.microsoft:server-busy"})
		c.expect(c.request("/message/resolve?source=approvals&id=1", fill(c.request(page, nil), "resolve", "resultRef", "res-1")), `role="alert"`)
		for _, address := range []string{page, "/find?key=lost"} {
			c.expect(c.request(address, nil), "An operator resolved a step", `id="replay"`, "!without a known result", "!Last error")
		}
	})
}

func TestTaskPage_WithoutARetryQueueNamesWhatToLookFor(t *testing.T) {
	withConsole(t, func(c *console) {
		c.loseResponse("shop", func(cfg *workersvc.Config) { cfg.Topic, cfg.Subscription = "shop", "stock" })
		c.expect(c.request("/find?key=lost", nil), `<p class="answer">Look for `, "The task cannot run again yet", "with -retry-queue",
			`!<p class="answer">The task cannot`, `!id="resolve"`, `!id="assert"`)
	})
}

func TestStaleForm_ShowsTheTaskOfADeadLetterThatIsGone(t *testing.T) {
	withConsole(t, func(c *console) {
		const page, replay = "/message?source=orders&id=1", "/message/replay?source=orders&id=1"
		c.send("orders", `{"id":"lost"}`)
		time.Sleep(time.Minute)
		first, second := fill(c.request(page, nil), "assert"), fill(c.request(page, nil), "assert")
		c.fixed.Store(true)
		c.expect(c.request(replay, first), "did=replay")
		c.expectEffects(1)
		c.expect(c.request(replay, second), "<strong>Nothing was done</strong>: ", "The task completed", "!(404)")
		c.expectEffects(1)
	})
}
