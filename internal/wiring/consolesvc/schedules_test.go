package consolesvc_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

// startScheduled starts a worker on the queue "approvals" that ships every five minutes. Virtual time starts on 1 January 2000.
func (c *console) startScheduled() (stop func()) {
	_, stop = services.StartWorker(c.Fixture, "scheduled", func(cfg *workersvc.Config, _ *process.Deps) {
		h := c.shipping()
		h.Schedule = &message.Schedule{Cron: "*/5 * * * *", Zone: "Europe/Berlin", Missed: message.MissedLatest}
		cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.Handlers = "approvals", "json", ".body.id", "ship", []*handler.Handler{h}
	})
	return stop
}

func TestSchedulesPage_ShowsTimesAndWarnings(t *testing.T) {
	withConsole(t, func(c *console) {
		const page, route = "/sources/schedules?source=approvals", "GET s/schedules?source=approvals"
		call := c.routes()
		stop := c.startScheduled()
		time.Sleep(6 * time.Minute)
		c.expect(c.request("/sources/schedules?source=orders", nil), "WithSchedule")
		c.expect(call(200, "GET s/schedules?source=orders", ""), `"schedules":[]`)
		call(400, "GET s/schedules", "")
		shown := c.request(page, nil)
		c.expect(shown, "*/5 * * * *", "Europe/Berlin", ">FAILED<", "2000-01-01 00:10:00", "!>late<")
		c.expect(c.follow(shown, "ship@2000-01-01T00:05:00Z"), "DownstreamRejected")

		stop()
		time.Sleep(15 * time.Minute)
		c.expect(c.request(page, nil), ">late<", `3, since <time datetime="2000-01-01T00:10:00Z"`, "o live worker", "!Run now")
		c.expect(call(200, route, ""), `"missed":3`, `"late":true`, `"reason":"no-worker"`, `"status":"FAILED"`)

		reader := c.host("retry").header("al", "read")
		c.expect(c.request("/sources/schedules?source=retry", nil, reader...), "is registered", "!WithSchedule")
		call(503, "GET s/schedules?source=retry", "", reader...)
	})
}

func TestSchedulesPage_RunsOnlyASkippedTime(t *testing.T) {
	withConsole(t, func(c *console) {
		const page, address = "/sources/schedules?source=approvals", "/sources/schedules/start?source=approvals"
		const skipped = "ship@2000-01-01T00:10:00Z"
		c.fixed.Store(true)
		stop := c.startScheduled()
		time.Sleep(6 * time.Minute)
		stop()
		time.Sleep(15 * time.Minute)
		c.expect(c.request(address, url.Values{"key": {skipped}}), "(409)") // it is only missed so far
		c.startScheduled()
		c.expectEffects(2)

		i := c.host("approvals")
		ivy := i.header("ivy", "read submit")
		c.expect(c.request(page, nil, i.header("bo", "read operate")...), "2000-01-01 00:10:00", "2000-01-01 00:15:00", "!Run now")
		for _, key := range []string{"ship@2000-01-01T00:05:00Z", "ship@2000-01-01T00:11:00Z", "ship@2000-01-01T00:25:00Z", "ship@1999-12-31T00:00:00Z", "7"} {
			c.expect(c.request(address, url.Values{"key": {key}}, ivy...), "(409)", "Run now")
		}
		_, list, _ := strings.Cut(c.request(page, nil, ivy...), `class="skipped"`)
		form := fill(` id="first"`+list, "first")
		c.expect(c.request(address, form, append(ivy, "Sec-Fetch-Site", "cross-site")...), "cross-origin")
		c.expect(c.clickTwice(address, form, ivy...), "Task started.", "<bdi>"+skipped+"</bdi>")
		form.Set("nonce", "of another tab")
		c.expect(c.request(address, form, ivy...), "(409)", "!"+skipped, "ship@2000-01-01T00:15:00Z")
		c.expectEffects(3)
		if n := c.Log.Count("operation=start", `by="ivy (id-ivy)`); n != 1 {
			c.t.Errorf("%d audit lines, want 1", n)
		}
	})
}

func TestSchedules_ReportTheTimesThatAPauseHasSkipped(t *testing.T) {
	withConsole(t, func(c *console) {
		const page, overview = "/sources/schedules?source=approvals", "/sources/overview?source=approvals"
		c.fixed.Store(true)
		c.startScheduled()
		time.Sleep(time.Minute)
		c.expect(c.request(overview, nil), allClear, `!id="skipped"`)
		pause := func(d time.Duration) {
			c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}})
			time.Sleep(d)
			before, _, _ := strings.Cut(c.request(page, nil), "taskctl resume")
			c.expect(c.follow(before, "Resume on the overview"), `action="/sources/resume"`)
			c.request("/sources/resume", url.Values{"type": {"ship"}})
			time.Sleep(2 * time.Minute)
		}
		pause(25 * time.Minute)
		shown := c.request(overview, nil)
		c.expect(shown, allClear, `id="skipped"`)
		c.expect(c.request(linkAfter(shown, `id="skipped"`), nil), "Run now: ship@2000-01-01T00:05:00Z", `!class="unlisted"`)
		c.expect(c.routes()(200, "GET s/overview?source=approvals", ""), `"attention":"none"`, `"skippedSchedules":[{"type":"ship"`, `"skipped":4`)
		pause(38 * time.Minute)
		c.expect(c.request(page, nil), `class="unlisted"`, "11 in all")
	})
}

func TestConsole_RepeatsAScheduledTimeOnlyWithAgain(t *testing.T) {
	withConsole(t, func(c *console) {
		const address, route, payload = "/sources/start?source=approvals", "POST /start?source=approvals&messageType=ship&key=api", `{"due":"2000-01-01T00:05:00Z"}`
		c.fixed.Store(true)
		c.startScheduled()
		time.Sleep(6 * time.Minute)
		call := c.routes()
		c.expect(call(422, route, `{"type":"ship","payload":`+payload+`}`), "ship@2000-01-01T00:05:00Z", "again")
		form := fill(c.request(address, nil), "start", "type", "ship", "key", "form", "messageType", "ship", "payload", payload)
		rejected := c.request(address, form)
		c.expect(rejected, "(422)", `name="again"`)
		c.expectEffects(1)

		call(202, route, `{"type":"ship","again":true,"payload":`+payload+`}`)
		c.request(address, fill(rejected, "start", "type", "ship", "key", "form", "messageType", "ship", "payload", payload, "again", "yes"))
		c.expectEffects(3)
	})
}
