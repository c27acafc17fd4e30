package consolesvc_test

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// schedule sends messages that are due tomorrow.
func (c *console) schedule(queue string, bodies ...string) {
	sender, err := c.ServiceBusSDK("producer").NewSender(queue, nil)
	c.Must(err)
	var messages []*azservicebus.Message
	for _, body := range bodies {
		messages = append(messages, &azservicebus.Message{Body: []byte(body)})
	}
	for ; len(messages) > 0; messages = messages[min(len(messages), 100):] {
		_, err = sender.ScheduleMessages(c.Context(), messages[:min(len(messages), 100)], time.Now().Add(24*time.Hour), nil)
		c.Must(err)
		time.Sleep(time.Second)
	}
}

// deleteFirstTimer cancels the oldest scheduled message of a queue.
func (c *console) deleteFirstTimer(queue string) {
	timers, err := c.conns.ServiceBus.OpenTimers(queue)
	c.Must(err)
	defer timers.Close(c.Context())
	page, err := timers.Peek(c.Context(), 0)
	c.Must(err)
	c.Must(timers.Cancel(c.Context(), []int64{page[0].Sequence}))
}

func TestOverview_ReportsALostTimerBeforeItIsDue(t *testing.T) {
	withConsole(t, func(c *console) {
		c.deploy("sleeper", &handler.Handler{Type: "remind", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
			ask(handler.Request{Kind: handler.AskSleep, Step: handler.Step{Name: "a week"}, Wait: 7 * 24 * time.Hour})
			return handler.Outcome{Kind: handler.Applied}, nil
		}})
		c.send("approvals", `{"id":"first"}`)
		source, err := queues.Named(c.Context(), c.queues, "approvals")
		c.Must(err)
		start := func(wantSent bool) {
			t.Helper()
			if got, err := source.Start(c.Context(), queues.StartRequest{Ref: tasks.Ref{Key: "second"}, Type: "remind", Payload: []byte("1"), PeekLetters: true}); err != nil || got.Sent != wantSent {
				t.Errorf("start: %+v, %v", got, err)
			}
		}
		start(true)
		time.Sleep(13 * time.Minute)
		c.expectNeeds("approvals")
		c.deleteFirstTimer("approvals")
		time.Sleep(2*time.Minute + time.Second)
		c.expectNeeds("approvals", "lost-messages")
		page := c.request("/sources/overview?source=approvals", nil)
		c.expect(page, "&#34;first&#34;", "!&#34;second&#34;")
		c.expect(c.request(linkAfter(page, `id="needs-lost-messages"`), nil), "<bdi>first</bdi>", "seems to be lost")
		c.send("approvals", `{"id":"first"}`)
		time.Sleep(16 * time.Second)
		c.expectNeeds("approvals")

		start(false)
		c.deleteFirstTimer("approvals")
		start(true)
		time.Sleep(15 * time.Minute)
		c.expectNeeds("approvals")
	})
}

func TestOverview_ReportsALostRetryOrDeadLetterWithin15Minutes(t *testing.T) {
	for name, change := range map[string]func(*claim.Claim){
		"retry": func(c *claim.Claim) { c.NotBefore = time.Now().Add(5 * time.Minute) },
		"dead letter": func(c *claim.Claim) {
			c.Status, c.Failure, c.NotBefore = claim.StatusFailed, &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone}, time.Time{}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withConsole(t, func(c *console) {
				time.Sleep(time.Minute)
				c.put("1", "ship", claim.WaitRetrying, change)
				c.staysGreen("orders", 12*time.Minute)
				time.Sleep(2*time.Minute + 30*time.Second)
				c.expectNeeds("orders", "lost-messages")
				time.Sleep(10 * time.Minute)
				c.expectNeeds("orders", "overdue")
			})
		})
	}
}

func TestOverview_LateTaskAmongTooManyMessagesIsNoAllClear(t *testing.T) {
	withConsole(t, func(c *console) {
		c.schedule("orders", tasksNamed("later", 1000)...)
		c.put("1", "ship", claim.WaitSleeping, func(c *claim.Claim) { c.NotBefore = time.Now().Add(15 * time.Minute) })
		time.Sleep(13*time.Minute + 30*time.Second)
		c.expect(c.request(ordersOverview, nil), "!"+needsPerson)
		time.Sleep(30 * time.Second)
		c.expect(c.request(ordersOverview, nil), allClear, "over 1000")
		time.Sleep(14 * time.Minute)
		c.expect(c.routes()(200, overviewRoute, ""), `"attention":"unknown"`, "may be lost")
	})
}
