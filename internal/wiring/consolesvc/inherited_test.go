package consolesvc_test

import (
	"net/url"
	"testing"
)

// inherit lets another consumer dead-letter messages while the worker is stopped.
func (c *console) inherit(bodies ...string) {
	c.stopWorker()
	c.send("orders", bodies...)
	receiver, err := c.ServiceBusSDK("old consumer").NewReceiverForQueue("orders", nil)
	c.Must(err)
	for range bodies {
		received, err := receiver.ReceiveMessages(c.Context(), 1, nil)
		c.Must(err)
		c.Must(receiver.DeadLetterMessage(c.Context(), received[0], nil))
	}
	c.Must(receiver.Close(c.Context()))
	c.startWorker()
}

func TestConsole_InheritedDeadLettersNeedAnAssertion(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":"lost"}`)
		c.inherit(`{"id":2}`, `{"id":3}`, `{"id":4}`)
		c.fixed.Store(true)

		page := c.request("/message?source=orders&id=2", nil)
		c.expect(page, "taskctl mark-done", "may or may not", `!id="replay"`, `!id="repair"`)
		c.expect(c.request(c.formAddress(page, "assert"), fill(page, "discard")), "(409)")
		c.expectEffects(0)
		c.expect(c.request(c.formAddress(page, "assert"), fill(page, "assert")), "did=replay")
		c.expectEffects(1)

		const replay = "/dead-letters/replay"
		page = c.request(replay, url.Values{"source": {"orders"}, "filter": {`{"verdict":"outcome unknown"}`}})
		c.expect(page, "0 to replay, 3 skipped")
		page = c.request(replay, fill(page, "inherited"))
		c.expect(page, "2 to replay, 1 skipped", "taskctl mark-done")
		c.inherit(`{"id":"after the preview"}`)
		c.expect(c.request(replay, fill(page, "confirm", "confirm", "yes")), "0 replayed")
		c.expect(c.request(replay, fill(page, "confirm", "confirm", "yes", "assertNothingApplied", "yes")), "2 replayed")
		c.expectEffects(3)
	})
}
