package consolesvc_test

import (
	"crypto/rand"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/ui/api"
)

// formAddress returns where the form in the element with the given id is posted.
func (c *console) formAddress(page, id string) string {
	c.t.Helper()
	found := regexp.MustCompile(`(?s) id="` + id + `".*?action="([^"]*)"`).FindStringSubmatch(page)
	if found == nil {
		c.t.Fatalf("no form %q in %.6000s", id, page)
	}
	return html.UnescapeString(found[1])
}

func TestCancelForm_StopsTheTaskAndReportsItsEffect(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`, `{"id":"lost"}`)
		for from, effect := range map[string]string{"/message?source=orders&id=1": "applied: Nothing.", "/find?key=lost": "applied: A call may or may not"} {
			page := c.request(from, nil)
			address, form := c.formAddress(page, "cancel"), fill(page, "cancel")
			c.expect(c.request(address, form, "Sec-Fetch-Site", "cross-site"), "cross-origin")
			c.expect(c.request(from, nil), `id="cancel"`)
			c.expect(c.request(c.request(address, form), nil), "Task cancelled.", effect, "CANCELLED", "By ada: incident 12", "no dead letter", "!<form class=\"act\"")
		}
		c.fixed.Store(true)
		c.send("orders", `{"id":1}`, `{"id":"lost"}`)
		c.expectEffects(0)
	})
}

func TestCancelForm_ReportsThatTheTaskHasCompleted(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		page := c.request("/find?key=1", nil)
		c.fixed.Store(true)
		c.request(c.formAddress(page, "replay"), fill(page, "replay"))
		c.expectEffects(1)
		c.expect(c.request(c.formAddress(page, "cancel"), fill(page, "cancel")), "cannot cancel", "The task completed")
		c.expect(c.request("/find?key=1&cancelled="+decoder.ClaimID("orders", "", "1"), nil), "!Task cancelled")
		c.expect(c.request("/find/cancel?source=orders&claim="+decoder.ClaimID("orders", "", "2"), url.Values{}), "cannot cancel", "no claim")
	})
}

func TestCancelForm_FollowsTheRoles(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1,"iban":"DE89"}`)
		address := c.formAddress(c.request("/find?key=1", nil), "cancel")
		pages, role := c.pages, api.Read
		c.pages = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if needed := api.Needs(r); needed != role {
				c.t.Errorf("%s %s needs the role %s, want %s", r.Method, r.URL, needed, role)
			}
			pages.ServeHTTP(w, r.WithContext(api.WithPrincipal(r.Context(), api.Principal{Name: "bo", Roles: []api.Role{role}})))
		})
		c.expect(c.request("/find?key=1", nil), "cancel the task", `!id="cancel"`)
		c.expect(c.request("/find?key=2", nil), "cancel the task", "!/find/cancel")
		role = api.Operate
		c.expect(c.request(address+"/", url.Values{}), `role="alert"`, "!DE89")
	})
}

func TestDiscardForm_SaysThatTheTaskCanStillRun(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`, "not JSON")
		for id, want := range map[string]string{"1": "only a cancel", "2": "!only a cancel"} {
			page := c.request("/message?source=orders&id="+id, nil)
			c.expect(c.request(c.request(c.formAddress(page, "discard"), fill(page, "discard")), nil), "Dead letter discarded.", want)
		}
		c.expect(c.request("/find?key=1", nil), "can still run", `id="cancel"`, `!id="replay"`)
	})
}

func TestWakeForm_StoresNoSecondSignal(t *testing.T) {
	withConsole(t, func(c *console) {
		page, address := c.awaitApproval()
		refusal := c.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Client: "console"}, Do: "answer", Condition: "amqp:unauthorized-access"})
		c.expect(c.request(address, fill(page, "signal", "name", "approval", "value", `{"approved":true}`)), "signal is stored")
		c.Disarm(refusal)
		time.Sleep(2 * time.Minute)
		page = c.request("/find?key=a%26b", nil)
		c.expect(page, `!id="signal"`)
		done := c.request(c.formAddress(page, "wake"), fill(page, "wake"))
		time.Sleep(10 * time.Second)
		c.expect(c.request(done, nil), "was woken", "The task completed")
		stored, err := c.conns.Cosmos.Claims().Record(decoder.ClaimID("approvals", "", "a&b")).Read(c.Context())
		if err != nil || len(stored.Claim.Signals) != 1 {
			c.t.Errorf("signals %+v, %v", stored.Claim.Signals, err)
		}
	})
}

func TestTaskPage_ResumesAPausedType(t *testing.T) {
	withConsole(t, func(c *console) {
		page, address := c.awaitApproval()
		c.request("/sources/pause", url.Values{"type": {"approve"}, "reason": {"outage"}})
		time.Sleep(10 * time.Second)
		c.request(address, fill(page, "signal", "name", "approval", "value", `{"approved":true}`))
		time.Sleep(3 * time.Minute)
		page = c.request("/find?key=a%26b", nil)
		c.expect(page, "its type is paused", `!id="wake"`, `!id="signal"`)
		c.request(c.formAddress(page, "resume"), fill(page, "resume"))
		time.Sleep(6 * time.Minute)
		c.expect(c.request("/find?key=a%26b", nil), "The task completed")
	})
}

func TestTaskPage_RunsACorrectionFromItsOwnPage(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		c.send("orders", `{"id":1,"n":2}`)
		link := regexp.MustCompile(`corrects the task: [^<]*<a href="([^"]*)"`).FindStringSubmatch(c.request("/find?key=1", nil))
		if link == nil {
			c.t.Fatal("the task's page has no link to the correction")
		}
		page := c.request(html.UnescapeString(link[1]), nil)
		c.fixed.Store(true)
		c.expect(c.request(c.formAddress(page, "replay"), fill(page, "replay")), "did=replay")
		c.expectEffects(1)
	})
}

// sendOrder sends a message with the key 1.
func (c *console) sendOrder(m azservicebus.Message) {
	sender, err := c.ServiceBusSDK("shop").NewSender("orders", nil)
	c.Must(err)
	m.MessageID, m.Body = new(rand.Text()), []byte(`{"id":1}`)
	c.Must(sender.SendMessage(c.Context(), &m, nil))
	time.Sleep(10 * time.Second)
}

func TestEarlyCancelForm_StopsAMessageThatIsWaiting(t *testing.T) {
	withConsole(t, func(c *console) {
		c.fixed.Store(true)
		time.Sleep(time.Second) // wait for the worker to register
		c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}})
		time.Sleep(10 * time.Second)
		c.sendOrder(azservicebus.Message{Subject: new("OrderPlaced")})
		const id = "waiting0-cancel"
		page := c.request("/find?key=1", nil)
		c.expect(page, "may still be waiting", "paused by ada: outage")
		address, form := c.formAddress(page, id), fill(page, id, "messageType", "OrderPlaced")
		c.expect(c.request(address, form, "Sec-Fetch-Site", "cross-site"), "cross-origin")
		c.expect(c.request(address, fill(page, id)), "cannot cancel", "message type", `id="`+id+`" open`)
		c.expect(c.request(c.request(address, fill(page, id, "messageType", "OrderPlacd")), nil), "Task cancelled.", "had no claim")
		c.expect(c.request(c.request(address, form), nil), "Task cancelled.")
		c.request("/sources/resume", url.Values{"type": {"ship"}})
		time.Sleep(5 * time.Minute)
		c.expectEffects(0)
	})
}

func TestTaskPage_OmitsOtherPausesAndTheEarlyCancel(t *testing.T) {
	withConsole(t, func(c *console) {
		c.awaitApproval()
		c.fixed.Store(true)
		c.sendOrder(azservicebus.Message{Subject: new("OrderQuoted")})
		c.request("/sources/pause", url.Values{"type": {"approve"}, "reason": {"audit"}})
		c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}})
		c.expect(c.request("/find?key=1", nil), "The task completed", "!audit", "!outage", "!early=yes")
		c.expect(c.request("/find?key=2", nil), "audit", "outage", "early=yes")
	})
}

func TestEarlyCancelForm_StopsAMessageWithoutAType(t *testing.T) {
	withConsole(t, func(c *console) {
		c.fixed.Store(true)
		time.Sleep(10 * time.Second)
		c.stopWorker()
		c.sendOrder(azservicebus.Message{})
		const id = "waiting0-cancel"
		page := c.request("/find?key=1", nil)
		c.expect(page, "cannot be checked", `name="untyped"`)
		address := c.formAddress(page, id)
		c.expect(c.request(address, fill(page, id, "messageType", `""`)), "without quotes")
		c.expect(c.request(address, fill(page, id, "messageType", "ship", "untyped", "yes")), "without quotes")
		c.expect(c.request(c.request(address, fill(page, id, "untyped", "yes")), nil), "Task cancelled.")
		c.startWorker()
		c.expectEffects(0)
	})
}

func TestCancelForm_WarnsOfTheOtherTypes(t *testing.T) {
	withConsole(t, func(c *console) {
		c.sendOrder(azservicebus.Message{Subject: new("Invoice")})
		c.Must(c.conns.Cosmos.Finder().AddScopes(c.Context(), []registry.Scope{{Consumer: "orders", Type: "Ship"}}))
		page := c.request("/find?key=1", nil)
		c.expect(page, "only the message type “Invoice”", "!Ship")
		c.expect(c.request(c.request(c.formAddress(page, "cancel"), fill(page, "cancel")), nil), "Task cancelled.", "Ship", "--early", "!early=yes")
	})
}

func TestEarlyCancelForm_StopsTheTaskOfAnExpiredMessage(t *testing.T) {
	t.Run("with a type", func(t *testing.T) { cancelExpired(t, new("OrderPlaced")) })
	t.Run("without a type", func(t *testing.T) { cancelExpired(t, nil) })
}

func cancelExpired(t *testing.T, subject *string) {
	withConsole(t, func(c *console) {
		c.fixed.Store(true)
		time.Sleep(10 * time.Second)
		c.stopWorker() // so that Service Bus dead-letters the message, and no claim is created
		c.sendOrder(azservicebus.Message{Subject: subject, TimeToLive: new(time.Minute)})
		time.Sleep(2 * time.Minute)
		c.startWorker()
		time.Sleep(time.Minute)
		found := c.request("/find?key=1", nil)
		link := regexp.MustCompile(`href="(/message[^"]*)"`).FindStringSubmatch(found)
		if link == nil {
			t.Fatalf("no dead letter in %s", found)
		}
		page := c.request(html.UnescapeString(link[1]), nil)
		c.expect(page, "TTLExpiredException", "387 days: cancel", "taskctl mark-done --queue orders", "as after a resend", "!may or may not")
		c.expect(c.request(c.request(c.formAddress(page, "cancel"), fill(page, "cancel")), nil), "Task cancelled.", "!with this key</h2>")
		c.sendOrder(azservicebus.Message{Subject: subject})
		c.expectEffects(0)
	})
}
