package consolesvc_test

import (
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

func TestConsole_ShowsAStartWhoseMessageIsADeadLetter(t *testing.T) {
	withConsole(t, func(c *console) {
		const task = "?source=orders&key=7&messageType=ByPhone"
		c.send("orders")
		c.stopWorker()
		i := c.host("orders")
		reader := i.header("al", "read")
		c.call("POST /v1/task/start"+task, `{"type":"ship"}`, i.header("ivy", "submit")...)
		time.Sleep(time.Minute)
		c.expect(c.request("/sources/tasks?source=orders", nil, reader...), `href="/find?key=7"`, ">queued<")
		c.expect(c.request("/find?key=7", nil, reader...), "Waiting for a worker") // although only a start has used its type

		receiver, err := c.ServiceBusSDK("tool").NewReceiverForQueue("orders", nil)
		c.Must(err)
		messages, err := receiver.ReceiveMessages(c.Context(), 1, nil)
		c.Must(err)
		c.Must(receiver.DeadLetterMessage(c.Context(), messages[0], &azservicebus.DeadLetterOptions{Reason: new("Purged")}))
		c.Must(receiver.Close(c.Context()))
		for _, page := range []string{"/sources/tasks?source=orders", "/v1/tasks?source=orders", "/v1/task" + task} {
			c.expect(c.request(page, nil, reader...), "dead-lettered", `!"queued"`, "!>queued<")
		}
		c.expect(c.request("/find?key=7", nil, reader...), "Purged", "!Waiting for a worker")
	})
}

// clickTwice submits a form twice at once. It returns the page to which both submissions lead.
func (c *console) clickTwice(address string, form url.Values, header ...string) string {
	var targets [2]string
	var clicks sync.WaitGroup
	for i := range targets {
		clicks.Go(func() { targets[i] = c.request(address, form, header...) })
	}
	if clicks.Wait(); targets[0] != targets[1] || targets[0][0] != '/' {
		c.t.Fatalf("the clicks lead to %.6000q", targets)
	}
	return c.request(targets[0], nil, header...)
}

func TestStartForm_StartsOneTask(t *testing.T) {
	withConsole(t, func(c *console) {
		const address, payload = "/sources/start?source=orders", `{"id":7}`
		c.fixed.Store(true)
		c.send("orders", `{"id":1}`)
		i := c.host("orders")
		ivy := i.header("ivy", "read submit")
		c.expect(c.request(address, nil, i.header("bo", "read operate")...), "<code>submit</code>", `!id="start"`, `!href="/sources/start`)
		form := func(fields ...string) url.Values {
			return fill(c.request(address, nil, ivy...), "start", append([]string{"type", "ship", "key", " 7 ", "payload", payload, "untyped", "yes"}, fields...)...)
		}
		c.expect(c.request(address, form(), append(ivy, "Sec-Fetch-Site", "cross-site")...), "cross-origin")
		c.expect(c.request(address, form("payload", "<b>{"), ivy...), "(400)", "valid JSON", "&lt;b&gt;{</textarea>", `value=" 7 "`, " checked")
		c.expect(c.request(address, form("type", "shpi"), ivy...), "(422)", "shpi")
		c.expect(c.request(address, form("key", " "), ivy...), "(422)", "key")
		c.expect(c.request(address, form("messageType", "Order"), ivy...), "(400)", "message type")
		c.expect(c.request(address, form("key", "1"), i.header("sam", "submit")...), "another payload", `!id="start"`)
		c.expectEffects(1)

		c.expect(c.clickTwice(address, form(), ivy...), "Task started.", "<bdi>7</bdi>")
		if n := c.Log.Count("operation=start", "claim="+decoder.ClaimID("orders", "", "7"), `by="ivy (id-ivy)`); n != 1 {
			c.t.Errorf("%d audit lines, want 1", n)
		}
		c.expect(c.clickTwice(address, form(), ivy...), "already started")
		c.send("orders", payload) // the producer's message is a duplicate
		c.expectEffects(2)
	})
}

func TestStartForm_WarnsOfAKeyThatNoEventHas(t *testing.T) {
	withConsole(t, func(c *console) {
		const address = "/sources/start?source=approvals"
		services.StartWorker(c.Fixture, "events", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.Format, cfg.Handlers = "approvals", "cloudevents", []*handler.Handler{c.shipping()}
		})
		time.Sleep(time.Second)
		page := c.request(address, nil)
		c.expect(c.clickTwice(address, fill(page, "start", "type", "ship", "key", "7")), "Task started.", "source or topic")
		time.Sleep(time.Minute)
		c.expect(c.clickTwice(address, fill(c.request(address, nil), "start", "type", "ship", "key", "7")), "already started; it is FAILED")
	})
}
