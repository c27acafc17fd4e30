package consolesvc_test

import (
	"html"
	"net/http"
	"regexp"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

var signalAddress = regexp.MustCompile(`action="(/find/signal[^"]*)"`)

// awaitApproval starts a workflow on the queue "approvals". It returns the workflow's dashboard page, and the
// URL of the form that sends it a signal.
func (c *console) awaitApproval() (page, address string) {
	approve := &handler.Handler{Type: "approve", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
		ask(handler.Request{Kind: handler.AskSignal, Step: handler.Step{Name: "approval", Expects: shape.Example{JSON: `{"approved":false}`}}, Wait: 72 * time.Hour})
		return handler.Outcome{Kind: handler.Applied}, nil
	}}
	services.StartWorker(c.Fixture, "approver", func(cfg *workersvc.Config, _ *process.Deps) {
		cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.Handlers = "approvals", "json", ".body.id", "approve", []*handler.Handler{approve}
	})
	c.send("approvals", `{"id":"a&b"}`)
	page = c.request("/find?key=a%26b", nil)
	c.expect(page, "Waiting for the signal “approval”", html.EscapeString(`{"approved":false}`)+"</textarea>", `id="cancel"`)
	c.expect(page, "<h2>Payload</h2>", html.EscapeString(`"id": "a&b"`))
	return page, html.UnescapeString(signalAddress.FindStringSubmatch(page)[1])
}

func TestSignalForm_ChecksTheValueAndSignalsOnce(t *testing.T) {
	withConsole(t, func(c *console) {
		page, address := c.awaitApproval()
		const anyway, sent = `name="force"`, "/find?done=signal&key=a%26b"
		post := func(value string, fields ...string) string {
			return c.request(address, fill(page, "signal", append(fields, "name", "approval", "value", value)...))
		}
		c.expect(post(`{"approved":false}`), "still the example", "!"+anyway)
		c.expect(post(`{"approve":true}`), "expected fields", "approve&#34;:true}</textarea>", anyway)
		c.expect(post(`{"approved":"yes"}`), "wrong JSON type", anyway)
		c.expect(post(`{"approve":true}`, "force", "yes"), "/find?done=signal")
		time.Sleep(10 * time.Second)
		c.expect(post(`{"approve":true}`, "force", "yes"), "/find?done=signal")
		c.expect(post(`{"approved":true}`), "with another value")
		c.expect(c.request(sent, nil), "Signal sent.", "The task completed", `!id="signal"`)
		stored, err := c.conns.Cosmos.Claims().Record(decoder.ClaimID("approvals", "", "a&b")).Read(c.Context())
		if s := stored.Claim.Signals; err != nil || len(s) != 1 || s[0].By != "ada" {
			c.t.Errorf("signals %+v, %v", s, err)
		}
	})
}

func TestSignalForm_FollowsTheRoles(t *testing.T) {
	withConsole(t, func(c *console) {
		page, address := c.awaitApproval()
		pages, role := c.pages, api.Read
		c.pages = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if needed := api.Needs(r); needed != role {
				c.t.Errorf("%s %s needs the role %s, want %s", r.Method, r.URL, needed, role)
			}
			pages.ServeHTTP(w, r.WithContext(api.WithPrincipal(r.Context(), api.Principal{Name: "bo", Roles: []api.Role{role}})))
		})
		c.expect(c.request("/find?key=a%26b", nil), "Waiting for the signal", `!id="signal"`)
		role = api.Operate
		c.expect(c.request(address, fill(page, "signal", "name", "approval", "value", "{")), "not JSON", "!What happened")
	})
}

func TestSignalForm_ReportsAMistypedName(t *testing.T) {
	withConsole(t, func(c *console) {
		page, address := c.awaitApproval()
		next := c.request(address, fill(page, "signal", "name", "approve", "value", `{"approved":true}`))
		c.expect(c.request(next, nil), "follows a timeout", "not what the workflow", "Waiting for the signal “approval”")
	})
}

func TestSignalForm_PrecedesTheMessageAndOffersEverySignalOfARound(t *testing.T) {
	withConsole(t, func(c *console) {
		renew := &handler.Handler{Type: "renew", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
			signals := []handler.Signal{{Name: "skip"}, {Name: "cancel", Expects: shape.Example{JSON: `{"reason":""}`}}}
			if ask(handler.Request{Kind: handler.AskSignal, Step: handler.Step{Name: "month"}, Any: signals, Wait: 72 * time.Hour}).Signal == "skip" {
				ask(handler.Request{Kind: handler.AskContinue, Payload: []byte(`"<second>"`)})
			}
			return handler.Outcome{Kind: handler.Applied}, nil
		}}
		services.StartWorker(c.Fixture, "renewer", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.TypeFrom, cfg.Handlers = "approvals", "json", ".body.id", "renew", "none", []*handler.Handler{renew}
		})
		time.Sleep(time.Minute)
		post := func(form string, fields ...string) string {
			page := c.request("/find?key=7", nil)
			return c.request(html.UnescapeString(signalAddress.FindStringSubmatch(page)[1]), fill(page, form, fields...))
		}
		c.expect(post("early", "name", "skip", "value", "{"), "not JSON", `value="skip"`)
		c.expect(c.request(post("early", "name", "skip"), nil), "Signal stored.", "Waiting for its message", "not consumed")
		c.send("approvals", `{"id":"7"}`)
		time.Sleep(10 * time.Second)
		c.expect(c.request("/find?key=7", nil), "signal “skip” or “cancel”", "Round 2", "&lt;second&gt;", `id="signal-1"`)
		c.expect(c.request("/dead-letters?source=approvals", nil), "skip or cancel")
		c.expect(post("signal-1", "name", "cancel", "value", `{"why":"x"}`), "expected fields", `required value="skip"`)
		post("signal-1", "name", "cancel", "value", `{"reason":"x"}`)
		time.Sleep(10 * time.Second)
		c.expect(c.request("/find?key=7", nil), "The task completed", "signal cancel")
	})
}
