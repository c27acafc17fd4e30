package consolesvc_test

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

const (
	ordersOverview = "/sources/overview?source=orders"
	overviewRoute  = "GET s/overview?source=orders"

	allClear, needsPerson, unchecked = `id="attention" class="none"`, `id="attention" class="needed"`, `id="attention" class="unknown"`
)

// putEnded stores the claim of a task that has ended.
func (c *console) putEnded(consumer, key, taskType string, status claim.Status) {
	id := decoder.ClaimID(consumer, "", key)
	_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), claim.Claim{
		ID: id, Status: status, TaskType: taskType, Run: 1, Fence: 1, TTL: 7 * 86400, Keep: 30 * 86400, Version: 1, Origin: &claim.Origin{Consumer: consumer, Key: key},
	})
	c.Must(err)
}

// linkAfter returns the first link that follows the texts.
func linkAfter(page string, texts ...string) string {
	for _, text := range append(texts, `href="`) {
		_, page, _ = strings.Cut(page, text)
	}
	address, _, _ := strings.Cut(page, `"`)
	return html.UnescapeString(address)
}

func TestOverview_IsTheFirstPageOfAnOnlySource(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute) // wait for the worker to register
		c.expect(c.request("/", nil), "<title>orders ·", allClear, `!id="sources"`)
		c.expect(c.request("/sources/overview?source=typo", nil), "(404)")
		c.expect(c.request(ordersOverview+"&period=1y", nil), "(400)", "1h or 24h")
		c.awaitApproval()
		c.expect(c.request("/", nil), `id="sources"`, `href="/sources/overview?source=approvals"`)
		c.expect(c.request("/sources/overview?source=approvals", nil), allClear, `#waiting">Waiting for a signal: 1<`)
	})
}

// countedLink matches a link to tasks whose text is, or starts with, their number. That of a bar is in its label.
var countedLink = regexp.MustCompile(`href="(/sources/tasks\?since=[^"]+)"(?:[^>]*: |[^>]*>(?:<strong>|peak )?)(\d+)`)

func TestOverview_EveryNumberLinksToItsTasks(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute) // wait for the worker to register
		c.stopWorker()
		now := c.Hub.Now().Add(26 * time.Hour).Truncate(time.Second)
		for i, age := range []time.Duration{25 * time.Hour, 23 * time.Hour, time.Hour + time.Second, time.Hour, 61 * time.Second, time.Minute, time.Second, 0} {
			c.Hub.Jump(now.Add(-age).Sub(c.Hub.Now()))
			c.putEnded("orders", fmt.Sprint("shipped", i), "ship", claim.StatusCompleted)
			c.putEnded("orders", fmt.Sprint("billed", i), "bill", []claim.Status{claim.StatusCompleted, claim.StatusFailed}[i%2])
			c.putEnded("orders", fmt.Sprint("cancelled", i), "ship", claim.StatusCancelled)
			c.putEnded("another", fmt.Sprint("foreign", i), "ship", claim.StatusCompleted)
		}
		call := c.routes()
		c.expect(call(200, overviewRoute, ""), `"truncated":false,"completed":6,"failed":2,`, `{"type":"bill","completed":2,"failed":2}`)
		c.expect(call(200, overviewRoute+"&period=24h", ""), `"truncated":false,"completed":9,"failed":3,`)
		for _, period := range []string{"1h", "24h"} {
			links := countedLink.FindAllStringSubmatch(c.request(ordersOverview+"&period="+period, nil), -1)
			if len(links) < 14 {
				t.Errorf("%s: %d numbers have a link", period, len(links))
			}
			for _, link := range links {
				list := c.request(html.UnescapeString(link[1]), nil)
				if got := strings.Count(list, `<th scope="row">`); strconv.Itoa(got) != link[2] {
					t.Errorf("%s lists %d tasks, want %s", link[1], got, link[2])
				}
			}
		}
		c.expect(c.request(ordersOverview+"&period=24h", nil), "per&nbsp;24\u00a0min")
		call(400, overviewRoute+"&period=7d", "")
		call(400, "GET s/overview", "")
		call(403, "GET s/overview?source=typo", "")
	})
}

func TestOverview_CoversAShorterPeriodWithinItsCost(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute) // wait for the worker to register
		c.stopWorker()
		for i := range 600 {
			c.putEnded("orders", fmt.Sprint(i), "ship", claim.StatusCompleted)
			c.putEnded("another", fmt.Sprint(i), "ship", claim.StatusCompleted)
			time.Sleep(time.Second)
		}
		c.Cosmos.SurchargeQueries(1)
		check := func() {
			t.Helper()
			var cost delivery.RequestUnits
			found, err := c.conns.Cosmos.Finder().Endings(delivery.WithRequestUnits(c.Context(), &cost), "orders", time.Hour)
			if seconds, units := int(found.To.Sub(found.From).Seconds()), cost.Take(); err != nil || units > 500 || seconds == 0 || seconds >= 600 || len(found.Tasks) != seconds {
				t.Errorf("%d tasks in %d seconds for %.0f RU: %v", len(found.Tasks), seconds, units, err)
			}
		}
		check()
		c.expect(c.request(ordersOverview, nil), `id="shorter"`)
		c.dropIndexes()
		check()
	})
}

// TestOverview_CountsTheTotalsOnceAMinute checks that neither another period nor an action repeats the count (consolesvc/Q6).
func TestOverview_CountsTheTotalsOnceAMinute(t *testing.T) {
	withConsole(t, func(c *console) {
		c.fixed.Store(true)
		c.send("orders", `{"id":1}`)
		c.expect(c.request(ordersOverview, nil), `<strong>1</strong> <span class="status completed"`)
		c.send("orders", `{"id":2}`)
		c.expect(c.request("/sources/resume", url.Values{"type": {"ship"}, "source": {"orders"}}), ordersOverview)
		time.Sleep(49 * time.Second)
		c.expect(c.request(ordersOverview+"&period=24h", nil), `<strong>1</strong> <span class="status completed"`, "59s before")
		time.Sleep(time.Second)
		c.expect(c.request(ordersOverview, nil), `<strong>2</strong> <span class="status completed"`)
	})
}

func TestOverview_ShowsWhatNeedsAPersonUntilItIsMended(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`, `{"id":2}`, `{"id":"lost"}`)
		c.putLost("orders", "7")
		c.Hub.Jump(time.Hour)
		time.Sleep(time.Minute)
		page := c.request(ordersOverview, nil)
		c.expect(page, needsPerson, "3 dead letters", "2 × DownstreamRejected", "no such address", "1 overdue task")
		c.expect(c.routes()(200, overviewRoute, ""), `"attention":"needed"`, `"deadLetters":{"count":3,"incomplete":false`, `"key":"7"`)
		c.expect(c.request(linkAfter(page, `id="causes"`, "<li>"), nil), "2 in total")
		c.expect(c.request(linkAfter(page, `id="overdue"`, "<li>"), nil), "is overdue")

		for _, key := range []string{"1", "2", "lost", "7"} { // as a program or taskctl would, without a form
			c.routes()(200, "POST /cancel?source=orders&key="+key, "")
		}
		time.Sleep(15 * time.Second)
		c.expect(c.request(ordersOverview, nil), allClear)
		c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}})
		c.expect(c.request(ordersOverview, nil), needsPerson, "ship is paused")
	})
}

func TestOverview_ShowsALateSchedule(t *testing.T) {
	withConsole(t, func(c *console) {
		_, stop := services.StartWorker(c.Fixture, "clock", func(cfg *workersvc.Config, _ *process.Deps) {
			tick := c.shipping()
			tick.Schedule = &message.Schedule{Cron: "0 * * * *", Zone: "UTC", Missed: message.MissedAll}
			cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.Handlers = "approvals", "json", ".body.id", "ship", []*handler.Handler{tick}
		})
		time.Sleep(time.Minute)
		c.expect(c.request("/sources/overview?source=approvals", nil), allClear)
		stop()
		c.Hub.Jump(2 * time.Hour)
		time.Sleep(time.Minute)
		page := c.request("/sources/overview?source=approvals", nil)
		c.expect(page, needsPerson, "1 late schedule", "2 missed")
		c.expect(linkAfter(page, `id="late"`), "/sources/schedules?source=approvals")
		c.expect(c.routes()(200, "GET s/overview?source=approvals", ""), `"lateSchedules":{"count":1`, `"reason":"no-worker"`)
	})
}

func TestOverview_ListsTasksThatWaitForAHandler(t *testing.T) {
	withConsole(t, func(c *console) {
		const overview = "/sources/overview?source=approvals"
		deploy := func(step string) (stop func()) {
			order := &handler.Handler{Type: "order", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
				for _, name := range []string{step, "pack"} {
					ask(handler.Request{Kind: handler.AskSleep, Step: handler.Step{Name: name}, Wait: 30 * time.Second})
				}
				return handler.Outcome{Kind: handler.Applied}, nil
			}}
			_, stop = services.StartWorker(c.Fixture, step, func(cfg *workersvc.Config, _ *process.Deps) {
				cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.Handlers = "approvals", "json", ".body.id", "order", []*handler.Handler{order}
			})
			return stop
		}
		stop := deploy("settle")
		c.send("approvals", `{"id":"a&b"}`)
		stop()
		stop = deploy("renamed")
		time.Sleep(20 * time.Minute) // the delay between its attempts reaches its limit
		page := c.request(overview, nil)
		c.expect(page, needsPerson, "1 task waits for a handler", "handler-changed: ", "renamed")
		c.expect(c.routes()(200, "GET s/overview?source=approvals", ""), `"attention":"needed"`, `"waitingForHandler":{"count":1,"incomplete":false`, `"detail":"handler-changed: `)
		c.expect(c.request(ordersOverview, nil), allClear)

		stop()
		deploy("settle")
		task := linkAfter(page, `id="parked"`, "<li>")
		c.expect(c.request(task, nil), "The last worker that received it", "Next attempt at", "by itself", "within 5 minutes", "!No running worker")
		time.Sleep(5*time.Minute + time.Second)
		c.expect(c.request(overview, nil), allClear)
		time.Sleep(time.Minute)
		c.expect(c.request(task, nil), "The task completed")
	})
}

func TestOverview_LimitsTheTasksThatWaitForAHandler(t *testing.T) {
	withConsole(t, func(c *console) {
		put := func(key string, fence int64) {
			id := decoder.ClaimID("orders", "", key)
			_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), claim.Claim{
				ID: id, Status: claim.StatusInProgress, TaskType: "pack", Run: 1, Fence: fence, TTL: 86400, Version: 1, Released: true,
				Origin: &claim.Origin{Consumer: "orders", Key: key}, Waiting: &claim.Waiting{Reason: claim.WaitNoHandler, Description: "deploy one", Fence: 1},
			})
			c.Must(err)
		}
		put("taken since", 2)
		time.Sleep(time.Minute)
		c.expect(c.request(ordersOverview, nil), allClear)
		for i := range 150 {
			put(fmt.Sprint(i), 1)
		}
		time.Sleep(time.Minute)
		c.expect(c.request(ordersOverview, nil), needsPerson, `id="parked"><h3>150 `, "no-handler: deploy one")
	})
}

// TestOverview_IncompleteSearchIsNoAllClear checks that only complete searches report that nothing needs a person (consolesvc/Q5).
func TestOverview_IncompleteSearchIsNoAllClear(t *testing.T) {
	queries := control.Match{Service: "cosmos", Operation: "query", Client: "console"}
	t.Run("failed", func(t *testing.T) {
		withConsole(t, func(c *console) {
			time.Sleep(time.Minute)
			c.Arm(control.Rule{Match: queries, Do: "answer", Status: http.StatusForbidden})
			c.expect(c.request(ordersOverview, nil), unchecked, "overdue tasks is incomplete", "tasks that wait for a handler; failing task types", "cannot be counted", "403", `!id="completed"`)
			c.expect(c.routes()(200, overviewRoute, ""), `"attention":"unknown"`, `"totalsProblem"`, `!"totals"`)
		})
	})
	t.Run("unfinished", func(t *testing.T) {
		withConsole(t, func(c *console) {
			time.Sleep(time.Minute)
			c.Arm(control.Rule{Match: queries, Do: "delay", Delay: control.Duration(500 * time.Millisecond)})
			c.expect(c.request(ordersOverview, nil), unchecked, "has not finished", `data-refresh="2000"`)
			c.expect(c.routes()(200, overviewRoute, ""), `"attention":"none"`, `"totals"`)
			c.expect(c.request(ordersOverview, nil), allClear)
			time.Sleep(7 * time.Minute)
			c.expect(c.request(ordersOverview, nil), unchecked, "out of date")
		})
	})
	t.Run("at its limit", func(t *testing.T) {
		withConsole(t, func(c *console) {
			for i := range 300 {
				c.putEnded("orders", fmt.Sprint(i), "ship", claim.StatusCompleted)
			}
			c.dropIndexes()
			c.Cosmos.SurchargeQueries(10)
			c.Hub.Jump(time.Hour)
			time.Sleep(time.Minute)
			c.expect(c.request(ordersOverview, nil), unchecked, "reached its limit")
		})
	})
}
