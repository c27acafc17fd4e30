package consolesvc_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

type shownOverview struct {
	Attention  string
	Unfinished map[string]int
	Conditions []struct {
		ID    string
		Count int
	}
}

func (c *console) overviewOf(source string) (o shownOverview) {
	c.Must(json.Unmarshal([]byte(c.routes()(200, "GET s/overview?source="+source, "")), &o))
	return o
}

// expectNeeds checks that exactly the given conditions need a person.
func (c *console) expectNeeds(source string, want ...string) {
	c.t.Helper()
	o, attention := c.overviewOf(source), "needed"
	var got []string
	for _, check := range o.Conditions {
		if check.Count > 0 {
			got = append(got, check.ID)
		}
	}
	if want == nil {
		attention = "none"
	}
	if !slices.Equal(got, want) || o.Attention != attention {
		c.t.Errorf("%s at %s: %s with %q, want %q", source, time.Now().Format(time.TimeOnly), o.Attention, got, want)
	}
}

// staysGreen checks the overview twice a minute.
func (c *console) staysGreen(source string, d time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(30 * time.Second) {
		c.expectNeeds(source)
	}
}

// billing is an idempotent handler. While status is set, it fails with that for the payloads that contain "bad".
type billing struct{ status atomic.Int32 }

func (b *billing) handler() *handler.Handler {
	return &handler.Handler{Type: "bill", Steps: []handler.Step{{Idempotent: true, KeyWindow: 24 * time.Hour, Call: func(_ context.Context, call handler.Call) handler.Outcome {
		status := int(b.status.Load())
		if status == 0 || !bytes.Contains(call.Payload, []byte("bad")) {
			return handler.Outcome{Kind: handler.Applied}
		}
		o := handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, Report: handler.Report{Status: status, Class: httpcall.StatusClass(status), Description: fmt.Sprint("HTTP ", status)}}
		if status == http.StatusUnauthorized {
			o.Kind = handler.NotApplied
		}
		return o
	}}}}
}

// deploy starts a worker on the queue "approvals".
func (c *console) deploy(id string, h *handler.Handler) (stop func()) {
	_, stop = services.StartWorker(c.Fixture, id, func(cfg *workersvc.Config, _ *process.Deps) {
		cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.Handlers = "approvals", "json", ".body.id", h.Type, []*handler.Handler{h}
	})
	return stop
}

func tasksNamed(prefix string, n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprintf(`{"id":"%s-%d"}`, prefix, i))
	}
	return bodies
}

func TestOverview_ReportsATypeWhoseEveryCallFails(t *testing.T) {
	for _, status := range []int32{http.StatusInternalServerError, http.StatusServiceUnavailable} {
		withConsole(t, func(c *console) {
			var b billing
			b.status.Store(status)
			c.deploy("biller", b.handler())
			c.send("approvals", tasksNamed("bad", 6)...)
			c.staysGreen("approvals", 4*time.Minute)
			time.Sleep(7 * time.Minute)
			c.expectNeeds("approvals", "failing")
			c.expect(c.request("/sources/overview?source=approvals", nil), `id="needs-failing"`, fmt.Sprint("HTTP ", status))
			b.status.Store(0)
			time.Sleep(10 * time.Minute)
			c.expectNeeds("approvals")
		})
	}
}

func TestOverview_StaysGreenThroughAShortOutageAndADeployment(t *testing.T) {
	withConsole(t, func(c *console) {
		var b billing
		b.status.Store(http.StatusServiceUnavailable)
		h := b.handler()
		h.Schedule = &message.Schedule{Cron: "* * * * *", Zone: "UTC", Missed: message.MissedAll}
		stop := c.deploy("old", h)
		c.send("approvals", tasksNamed("bad", 8)...)
		c.staysGreen("approvals", 4*time.Minute)
		b.status.Store(0)
		c.staysGreen("approvals", 8*time.Minute)
		stop()
		c.send("approvals", `{"id":"meanwhile"}`)
		c.staysGreen("approvals", time.Minute)
		c.deploy("new", h)
		c.staysGreen("approvals", 2*time.Minute)
		c.expect(c.request("/sources/tasks?source=approvals&status=RUNNING&q=", nil), "!bad-", "!meanwhile")
	})
}

func TestOverview_ReportsOneTaskThatKeepsRetrying(t *testing.T) {
	withConsole(t, func(c *console) {
		var b billing
		b.status.Store(http.StatusInternalServerError)
		c.deploy("biller", b.handler())
		c.send("approvals", `{"id":"bad"}`)
		for i := range 10 {
			c.send("approvals", fmt.Sprintf(`{"id":%d}`, i))
			c.expectNeeds("approvals")
			time.Sleep(50 * time.Second)
		}
		c.send("approvals", `{"id":"last"}`)
		time.Sleep(3 * time.Minute)
		c.expectNeeds("approvals", "retrying")
		page := c.request("/sources/overview?source=approvals", nil)
		c.expect(c.request(linkAfter(page, `id="needs-retrying"`), nil), "<bdi>bad</bdi>", `id="retries"`)
	})
}

func TestOverview_ReportsATenantThatGetsOnly401(t *testing.T) {
	withConsole(t, func(c *console) {
		var b billing
		b.status.Store(http.StatusUnauthorized)
		h := b.handler()
		h.Tenants = &handler.Tenants{Concurrency: 2, Of: func(_ context.Context, c handler.Call) (string, error) { return string(c.Payload), nil }}
		c.deploy("biller", h)
		c.send("approvals", `{"id":"bad"}`, `{"id":"good"}`)
		time.Sleep(2 * time.Minute)
		c.expectNeeds("approvals", "outages")
		c.expect(c.request("/sources/overview?source=approvals", nil), "tenant", "401")
		b.status.Store(0)
		time.Sleep(5 * time.Minute)
		c.expectNeeds("approvals")
	})
}

func TestOverview_ReportsADiscardedTaskWhoseOutcomeIsUnknown(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":"lost"}`, `{"id":"rejected"}`)
		for _, key := range []string{"lost", "rejected"} {
			page := c.request("/find?key="+key, nil)
			c.request(c.formAddress(page, "discard"), fill(page, "discard", "halfDone", "yes"))
		}
		c.expectNeeds("orders", "unknown-outcomes")
		c.expect(c.routes()(200, overviewRoute, ""), `\"lost\"`, `!\"rejected\"`)
		c.routes()(200, "POST /cancel?source=orders&key=lost", "")
		time.Sleep(15 * time.Second)
		c.expectNeeds("orders")
	})
}

// put stores a claim of the queue "orders" whose next message is due tomorrow.
func (c *console) put(key, taskType, waiting string, change func(*claim.Claim)) (id string) {
	id = decoder.ClaimID("orders", "", key)
	stored := claim.Claim{
		ID: id, Status: claim.StatusInProgress, TaskType: taskType, Run: 1, Fence: 1, TTL: 7 * 86400, Keep: 30 * 86400, Version: 1, Origin: &claim.Origin{Consumer: "orders", Key: key},
		Released: true, NotBefore: time.Now().Add(24 * time.Hour), Waiting: &claim.Waiting{Reason: waiting, Fence: 1},
	}
	if change != nil {
		change(&stored)
	}
	_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), stored)
	c.Must(err)
	return id
}

func TestOverview_ReportsWhatHasNoDeadLetter(t *testing.T) {
	fail := func(reason, effect, parent string) func(*claim.Claim) {
		return func(c *claim.Claim) {
			if c.Status, c.Failure = claim.StatusFailed, (&journal.Failure{Reason: reason, Outcome: effect}); parent != "" {
				c.Parent = &claim.Parent{ID: parent}
			}
		}
	}
	for name, test := range map[string]struct {
		cause func(*console)
		want  []string
	}{
		"restored": {func(c *console) {
			c.put("1", "ship", claim.WaitSignal, fail(message.Restored, journal.EffectUnknown, ""))
		}, []string{"unknown-outcomes"}},
		"discarded child": {func(c *console) {
			c.put("child", "ship", claim.WaitDiscarded, fail(message.DownstreamRejected, journal.EffectNone, c.put("parent", "ship", claim.WaitChildren, nil)))
		}, []string{"unknown-outcomes"}},
		"discarded orphan": {func(c *console) {
			c.put("child", "ship", claim.WaitDiscarded, fail(message.DownstreamRejected, journal.EffectNone, "gone"))
		}, nil},
		"data past -keep": {func(c *console) {
			c.stopWorker()
			c.put("1", "ship", "", func(c *claim.Claim) {
				c.Status, c.Result, c.Keep, c.Waiting = claim.StatusCompleted, &claim.Result{}, 1, nil
			})
			time.Sleep(3 * time.Hour)
		}, []string{"expired-data"}},
		"many sleepers": {func(c *console) {
			for i := range 600 {
				c.put(fmt.Sprint(i), "ship", claim.WaitSleeping, nil)
			}
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withConsole(t, func(c *console) {
				time.Sleep(time.Minute)
				test.cause(c)
				c.expectNeeds("orders", test.want...)
			})
		})
	}
}

// register renews the registration of a worker that does not run.
func (c *console) register(setup registry.Setup, stalled string) {
	setup.Format, setup.Consumer = "json", setup.Queue
	worker := c.OpenCosmos("ghost").Registrar(setup, "ghost-"+setup.Queue, "v1")
	worker.SetStalled(stalled)
	c.Must(worker.Renew(c.Context()))
}

func TestOverview_ReportsTheStalledWorkerOfEachSource(t *testing.T) {
	withConsole(t, func(c *console) {
		for _, queue := range []string{"approvals", "orders"} {
			c.register(registry.Setup{Queue: queue}, "no role on "+queue)
		}
		c.register(registry.Setup{Queue: "retry"}, "")
		c.expectNeeds("approvals", "workers")
		c.expectNeeds("orders", "workers")
		c.expectNeeds("retry")
		page := c.request("/", nil)
		if needed, none := strings.Count(page, `state needed"`), strings.Count(page, `state none"`); needed != 2 || none != 1 {
			t.Errorf("%d sources need a person, and %d do not: %s", needed, none, page)
		}
	})
}

func TestOverview_ReportsStoredStartsThatAreNotSent(t *testing.T) {
	withConsole(t, func(c *console) {
		worker := c.OpenCosmos("w").Registrar(registry.Setup{Queue: "approvals", Consumer: "approvals", Format: "json"}, "w", "v1")
		report := func(age time.Duration, rows []registry.UnsentRows, want ...string) {
			t.Helper()
			worker.SetOutboxAge(age)
			worker.SetUnsentRows(rows)
			c.Must(worker.Renew(c.Context()))
			c.expectNeeds("approvals", want...)
		}
		report(time.Minute, []registry.UnsentRows{{Consumer: "approvals", GivenUp: 1}}, "outbox")
		report(13*time.Minute, nil, "outbox")
		report(4*time.Minute, nil)
		time.Sleep(5 * time.Minute)
		c.expectNeeds("approvals")
		time.Sleep(8 * time.Minute) // no worker reads the table
		c.expectNeeds("approvals", "outbox")
	})
}

func TestOverview_ReportsASessionQueueThatDoesNotMove(t *testing.T) {
	withConsole(t, func(c *console) {
		setup := registry.Setup{Queue: "sessions", Types: []string{"pack"}}
		c.register(setup, "")
		c.expectNeeds("sessions")
		sender, err := c.ServiceBusSDK("producer").NewSender("sessions", nil)
		c.Must(err)
		c.Must(sender.SendMessage(c.Context(), &azservicebus.Message{SessionID: new("a")}, nil))
		time.Sleep(time.Minute)
		c.register(setup, "")
		if got := c.overviewOf("sessions").Attention; got != "unknown" {
			t.Errorf("the attention is %s", got)
		}
	})
}

func TestOverview_FailedCheckForUnservedMessagesIsNoAllClear(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute)
		c.stopWorker()
		c.send("orders", `{"id":1}`)
		time.Sleep(30 * time.Minute)
		c.expectNeeds("orders", "unserved")
		c.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "peek", Entity: "orders"}, Do: "answer", Status: http.StatusUnauthorized})
		time.Sleep(10 * time.Second)
		c.expect(c.routes()(200, overviewRoute, ""), `"attention":"unknown"`, `"holds":{"count":0,"incomplete":true`)
	})
}

func TestOverview_ReportsALiveWorkerThatReceivesNothing(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("approvals", `{"id":1}`)
		c.register(registry.Setup{Queue: "approvals"}, "")
		c.expectNeeds("approvals")
		time.Sleep(13 * time.Minute)
		c.register(registry.Setup{Queue: "approvals"}, "")
		c.expectNeeds("approvals", "backlog")
	})
}

func TestOverview_ReportsARefusedWorkerUntilAnotherStarts(t *testing.T) {
	withConsole(t, func(c *console) {
		c.fixed.Store(true)
		c.send("orders", `{"id":1}`)
		c.stopWorker()
		source, err := queues.Named(c.Context(), c.queues, "orders")
		c.Must(err)
		changed := source.Fleet.Current("orders")[0].Setup
		changed.Key = ".messageId"
		if _, err := source.Join(c.Context(), queues.Deployment{Setup: changed}); err == nil {
			t.Fatal("the worker was accepted")
		}
		time.Sleep(time.Hour)
		c.expectNeeds("orders", "identity")
		c.expect(c.request(ordersOverview, nil), ".messageId", "taskctl accept")
		c.startWorker()
		time.Sleep(10 * time.Second)
		c.expectNeeds("orders")
	})
}

func TestOverview_ReportsAHeldScheduleBeforeItsFirstTime(t *testing.T) {
	withConsole(t, func(c *console) {
		for _, name := range []string{"bill", "invoice"} {
			h := new(billing).handler()
			h.Type, h.Schedule = name, &message.Schedule{Cron: "0 2 * * *", Zone: "Europe/Berlin", Missed: message.MissedAll}
			stop := c.deploy(name, h)
			if time.Sleep(time.Minute); name == "bill" {
				stop()
			}
		}
		c.expectNeeds("approvals", "schedules")
		c.expect(c.request("/sources/overview?source=approvals", nil), "1 held schedule", "--replaces bill")
		c.expect(c.request("/sources/schedules?source=approvals", nil), "01:00:00 UTC", "02:00 in Europe/Berlin")
	})
}

func TestOverview_LetsARolloutHandTasksOn(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Hour)
		c.register(registry.Setup{Queue: "orders", Key: ".body.id", Types: []string{"ship"}, Succeeding: map[string]string{"ship": "2"}}, "")
		c.put("1", "ship", claim.WaitHandlerChanged, nil)
		c.schedule("orders", `{"id":"1"}`)
		c.expectNeeds("orders")
		time.Sleep(13 * time.Minute)
		c.expectNeeds("orders", "handlers")
		c.register(registry.Setup{Queue: "orders", Key: ".body.id", Types: []string{"mail", "ship"}}, "") // an unrelated deployment
		time.Sleep(time.Minute)
		c.expectNeeds("orders", "handlers")
	})
}

// Each copy of such a message is young, and its task has no claim.
func TestOverview_ReportsMessagesThatWorkersOnlyPostpone(t *testing.T) {
	for name, cause := range map[string]func(*console, *handler.Handler){
		"no right to write": func(c *console, h *handler.Handler) {
			c.deploy("biller", h)
			time.Sleep(time.Minute)
			for _, operation := range []string{"create", "replace", "patch", "upsert", "batch"} {
				c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: operation, Client: "biller"}, Do: "answer", Status: http.StatusForbidden})
			}
		},
		"a mistyped limit": func(c *console, h *handler.Handler) {
			h.Limits.FleetRate = message.Rate{Calls: 1, Period: 24 * time.Hour}
			c.deploy("biller", h)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withConsole(t, func(c *console) {
				cause(c, new(billing).handler())
				c.send("approvals", tasksNamed("order", 3)...)
				time.Sleep(14 * time.Minute)
				c.expectNeeds("approvals", "backlog")
			})
		})
	}
}

var shareLink = regexp.MustCompile(`href="(/sources/tasks\?[^"]+)" aria-label="(\d+) ([A-Z]\w+) of (\w+)"`)

func TestOverview_CountsUnfinishedTasksAndLinksEachFigure(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute)
		for i, reason := range []string{claim.WaitExclusive, claim.WaitExclusive, claim.WaitRetrying, claim.WaitSleeping, claim.WaitChildren, claim.WaitQueued} {
			c.put(fmt.Sprint("ship", i), "ship", reason, nil)
			c.put(fmt.Sprint("pack", i), "pack", reason, nil)
		}
		c.put("busy", "pack", "", func(c *claim.Claim) { c.Released, c.Waiting = false, nil })
		c.put("failing", "pack", "", func(c *claim.Claim) {
			c.Waiting, c.Attempts = nil, []claim.Attempt{{At: time.Now(), End: claim.EndReleased, Calls: []claim.CallRecord{{Error: "no <boxes>"}}}}
		})
		c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"audit"}})
		time.Sleep(10 * time.Second)
		c.send("orders", tasksNamed("held", 3)...)

		want := map[string]int{"exclusive": 4, "paused": 2, "retrying": 2, "sleeping": 2, "children": 2, "queued": 1, "running": 1}
		if got := c.overviewOf("orders").Unfinished; !maps.Equal(got, want) {
			t.Errorf("unfinished is %v, want %v", got, want)
		}
		page := c.request(ordersOverview, nil)
		c.expect(page, "no &lt;boxes&gt;", `class="uncounted"`)
		var figures []string
		for _, link := range shareLink.FindAllStringSubmatch(page, -1) {
			figures = append(figures, link[4]+" "+link[3]+" "+link[2])
			if got := strings.Count(c.request(html.UnescapeString(link[1]), nil), `<th scope="row">`); strconv.Itoa(got) != link[2] {
				t.Errorf("%s lists %d tasks, want %s", link[1], got, link[2])
			}
		}
		if want := "pack Running 1,pack Retrying 2,pack Waiting 3,pack Held 2,ship Waiting 2,ship Held 4"; strings.Join(figures, ",") != want {
			t.Errorf("the figures are %q, want %s", figures, want)
		}
		c.routes()(400, "GET s?source=orders&waiting=typo", "")
	})
}

func TestWaits_ManyLoopsHideNoApproval(t *testing.T) {
	withConsole(t, func(c *console) {
		await := func(key, taskType, signal string) {
			c.put(key, taskType, claim.WaitSignal, func(c *claim.Claim) {
				c.Workflow = &journal.Workflow{Wait: &journal.Timer{Name: signal, Kind: journal.KindSignal, Until: c.NotBefore}}
			})
		}
		await("payout-7", "payout", "approval")
		time.Sleep(time.Hour)
		for i := range 400 {
			await(fmt.Sprint("loop", i), "monitor", "stop")
		}
		c.expect(c.request("/dead-letters?source=orders", nil), ">payout-7<", ">loop")
		page := c.request(ordersOverview, nil)
		c.expect(page, allClear, "<b>1 × payout</b>", "<b>at least ")
		c.expect(c.request(linkAfter(page, `id="signals"`), nil), ">payout-7<", "!>loop")
		c.expect(c.routes()(200, "GET s?source=orders&signal=approval", ""), "payout-7", "!loop")
	})
}

func TestPause_RejectsATypeThatNoWorkerHasRegistered(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute)
		form := url.Values{"type": {"Ship"}, "reason": {"audit"}}
		c.expect(c.request("/sources/pause", form), "(409)", "type is ship", "early")
		c.expect(c.request("/sources", nil), "!Ship is paused")
		form.Set("early", "yes")
		c.expect(c.request(c.request("/sources/pause", form), nil), "Ship is paused")
	})
}

func TestSearch_AcceptsAnUpperCaseIDAndCommasAndDropsFilters(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":"lost"}`)
		c.putWithLabels("eu", claim.StatusCancelled, map[string]string{"account": "42", "region": "eu", "note": "a,b=c"})
		c.expect(c.searchFor(strings.ToUpper(decoder.ClaimID("orders", "", "lost"))), "<bdi>lost</bdi>", "with this key</h2>")
		for _, text := range []string{"account=42,region=eu", "account=42, region=eu", "note=a,b=c"} {
			c.expect(c.searchFor(text), ">eu<", `data-label="Effect"`)
		}
		if form := fill(c.request("/sources/tasks?source=orders&status=FAILED&type=ship&since=2000-01-01", nil), "find"); len(form) != 2 || !form.Has("source") {
			t.Errorf("a new search sends %v", form)
		}
	})
}

func TestTaskPage_NamesWhoHasResolvedTheTask(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":"lost"}`)
		page := c.request("/find?key=lost", nil)
		c.request(c.formAddress(page, "resolve"), fill(page, "resolve", "resultRef", "parcel-9"))
		c.expect(c.request("/find?key=lost", nil), "COMPLETED", "Resolved at", "by ada: incident 12")
	})
}
