package consolesvc_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/servicebus"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// carrier is a non-idempotent handler that fails until a test sets the field fixed. A payload that contains "lost" has
// an unknown outcome, as if the response were lost. Any other payload is rejected.
type carrier struct {
	fixed   atomic.Bool
	effects atomic.Int32
}

func (c *carrier) shipping() *handler.Handler {
	return &handler.Handler{Type: "ship", Steps: []handler.Step{{Call: c.ship}}}
}

func (c *carrier) ship(_ context.Context, call handler.Call) handler.Outcome {
	switch {
	case c.fixed.Load():
		c.effects.Add(1)
		return handler.Outcome{Kind: handler.Applied}
	case bytes.Contains(call.Payload, []byte("lost")):
		return handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "no response"}}
	}
	return handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: "no such address"}}
}

// console is a test fixture: the dashboard for all registered sources, and a worker that runs the fake handler
// carrier on the queue "orders".
type console struct {
	*fixture.Fixture
	carrier
	t      *testing.T
	conns  process.Connections
	pages  http.Handler
	queues *consolesvc.Queues

	stopWorker func()
}

func withConsole(t *testing.T, test func(*console)) {
	t.Helper()
	var entities embedded.Entities
	entities.Lock = time.Minute
	entities.AddQueue("orders", false)
	entities.AddQueue("retry", false)
	entities.AddQueue("approvals", false)
	entities.AddQueue("sessions", false)
	entities.Queues[len(entities.Queues)-1].RequiresSession = true
	entities.AddSubscription("shop", "stock")
	fixture.Run(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: entities.Config}}, func(t *testing.T, f *fixture.Fixture) {
		c := &console{Fixture: f, t: t, conns: services.Open(f, "console")}
		c.startWorker()
		queues := &consolesvc.Queues{Connections: c.conns, Registered: true, Name: "ada", StoreLimit: time.Minute, ReplayDelay: time.Minute, Log: f.Log.Logger(slog.LevelInfo)}
		server, err := queues.Dashboard()
		f.Must(err)
		f.Go(server.Run)
		c.pages, c.queues = server.Handler(), queues
		test(c)
	})
}

func (c *console) startWorker() {
	_, c.stopWorker = services.StartWorker(c.Fixture, "worker", func(cfg *workersvc.Config, _ *process.Deps) {
		cfg.Queue, cfg.Format, cfg.Key, cfg.Type = "orders", "json", ".body.id", "ship"
		cfg.Handlers = []*handler.Handler{c.shipping()}
	})
}

// send sends messages and waits until a worker has handled them.
func (c *console) send(entity string, bodies ...string) {
	sender, err := c.conns.ServiceBus.Sender(entity)
	c.Must(err)
	for _, body := range bodies {
		c.Must(sender.Send(c.t.Context(), message.Message{ID: rand.Text(), Body: []byte(body)}))
	}
	time.Sleep(10 * time.Second)
}

// request sends a GET, or a POST if form is set. It returns the page's HTML, or the target of a redirect.
func (c *console) request(address string, form url.Values, header ...string) string {
	r, w := httptest.NewRequest(http.MethodGet, address, strings.NewReader(form.Encode())), httptest.NewRecorder()
	if form != nil {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	c.pages.ServeHTTP(w, r)
	return w.Header().Get("Location") + w.Body.String()
}

// expect checks that the page contains each text. A text with the prefix "!" must be absent instead.
func (c *console) expect(page string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if absent, negated := strings.CutPrefix(text, "!"); strings.Contains(page, absent) == negated {
			c.t.Errorf("want %q in %.6000s", text, page)
		}
	}
}

var hiddenField = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`)

// fill returns the values to submit for the form in the element with the given id: its hidden fields, a reason,
// and the extra fields.
func fill(page, id string, fields ...string) url.Values {
	_, page, _ = strings.Cut(page, ` id="`+id+`"`)
	page, _, _ = strings.Cut(page, "</form>")
	form := url.Values{"reason": {"incident 12"}}
	for _, field := range hiddenField.FindAllStringSubmatch(page, -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	return form
}

func (c *console) expectEffects(want int32) {
	c.t.Helper()
	if time.Sleep(time.Minute); c.effects.Load() != want {
		c.t.Errorf("%d effects, want %d", c.effects.Load(), want)
	}
}

func TestConsole_PausesAWorkerOnAnExistingQueue(t *testing.T) {
	withConsole(t, func(c *console) {
		c.fixed.Store(true)
		time.Sleep(time.Second) // wait for the worker to register
		c.expect(c.request("/sources/pause", url.Values{"type": {"ship"}}), "reason is required")
		c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}})
		c.request("/sources/pause", url.Values{"type": {"shpi"}, "reason": {"typo"}, "early": {"yes"}})
		time.Sleep(10 * time.Second)
		c.send("orders", `{"id":1}`)
		c.expectEffects(0)
		c.expect(c.request("/sources", nil), "ship is paused</strong> by ada", "typo <em>No registered worker", "!outage <em>")
		c.request("/sources/resume", url.Values{"type": {"ship"}})
		time.Sleep(5 * time.Minute)
		c.expectEffects(1)
		c.expect(c.request("/find?key=1+", nil), "COMPLETED", "no dead letter")
	})
}

func TestConsole_AssertionNeedsTheClaimThatWasSeen(t *testing.T) {
	withConsole(t, func(c *console) {
		const message, replay = "/message?source=orders&id=1", "/message/replay?source=orders&id=1"
		c.send("orders", `{"id":"lost"}`, `{"id":"lost"}`)
		page := c.request(message, nil)
		for _, page := range []string{page, c.request("/find?key=lost", nil)} {
			c.expect(page, "What happened", `<svg class="diagram"`, "may or may not", "Look for this", "<button>It is there<", "<button disabled>It is not there<",
				"!assertNothingApplied", `!id="replay"`, `!id="repair"`)
		}
		c.expect(page, "Repair is not available")
		c.expect(c.request(replay, fill(page, "discard")), "needs the assertion", "!--assert")
		c.expect(c.request(replay, fill(c.request(message, nil), "discard", "assertNothingApplied", "yes")), "(409)", "still take effect")
		time.Sleep(time.Minute)
		duplicate := fill(c.request("/message?source=orders&id=2", nil), "discard")
		asserted := fill(c.request(message, nil), "assert")
		c.expect(c.request(replay, asserted, "Sec-Fetch-Site", "cross-site"), "cross-origin")
		c.fixed.Store(true)
		var clicks sync.WaitGroup
		for range 2 {
			clicks.Go(func() { c.expect(c.request(replay, asserted), "did=replay") })
		}
		clicks.Wait()
		c.expectEffects(1)
		c.expect(c.request("/message/discard?source=orders&id=2", duplicate), "the task has changed", "already done", `!id="replay"`)
	})
}

func TestConsole_WarnsOfADuplicateOfADiscardedTask(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		c.request("/message/discard?source=orders&id=1", fill(c.request("/message?source=orders&id=1", nil), "discard"))
		c.send("orders", `{"id":1}`)
		for _, page := range []string{"/message?source=orders&id=2", "/find?key=1"} {
			c.expect(c.request(page, nil), "cancel the task", "another key", `id="replay"`)
		}
		c.expect(c.request("/dead-letters/replay", url.Values{"source": {"orders"}, "filter": {"{}"}}), "0 to replay, 1 skipped")
	})
}

func TestConsole_ShowsNoMessageWithoutReadRole(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1,"iban":"DE89"}`)
		c.expect(c.request("/message/discard?source=orders&id=1", url.Values{"version": {"1"}}), "reason is required", "DE89")
		pages, operator := c.pages, api.Principal{Name: "ada", Roles: []api.Role{api.Operate}}
		c.pages = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			pages.ServeHTTP(w, r.WithContext(api.WithPrincipal(r.Context(), operator)))
		})
		for _, action := range []string{"replay", "repair", "resolve", "discard"} {
			c.expect(c.request("/message/"+action+"?source=orders&id=1", url.Values{"version": {"1"}, "resultRef": {"r"}}), "reason is required", "!DE89")
		}
	})
}

func TestConsole_BindsItsFormsToTheMessage(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		page := c.request("/message?source=orders&id=1", nil)
		id := regexp.MustCompile(`/message/discard\?id=(1-[0-9a-f]{4})&`).FindStringSubmatch(page)[1]
		c.expect(c.request("/dead-letters?source=orders", nil), "/message?id="+id)
		c.expect(c.request("/dead-letters/replay", url.Values{"source": {"orders"}, "filter": {"{}"}}), `name="ids" value="`+id+`"`)
		other := "1-0000"
		if id == other {
			other = "1-0001"
		}
		c.expect(c.request("/message/discard?source=orders&id="+other, fill(page, "discard")), "(409)", "is another message")
		c.expect(c.request("/dead-letters?source=orders", nil), "1 in total")
	})
}

func TestConsole_DoesNotVouchForAnUnreadableRetry(t *testing.T) {
	withConsole(t, func(c *console) {
		sender, err := c.conns.ServiceBus.Sender("orders")
		c.Must(err)
		c.Must(sender.Send(c.t.Context(), message.Message{ID: "copy/7", Body: []byte("not JSON")}))
		c.send("orders", "not JSON")
		c.expect(c.request("/message?source=orders&id=1", nil), "may or may not")
		c.expect(c.request("/message?source=orders&id=2", nil), ">Nothing.<")
	})
}

func TestConsole_ConcurrentActionsEmptyTheQueue(t *testing.T) {
	withConsole(t, func(c *console) {
		var bodies []string
		for i := range 120 {
			bodies = append(bodies, fmt.Sprintf(`{"id":%d}`, i), "not JSON")
		}
		c.send("orders", bodies...)
		c.expect(c.request("/dead-letters?source=orders", nil), "240 in total", `rel="next"`)
		replay := c.request("/dead-letters/replay", url.Values{"source": {"orders"}, "filter": {"{}"}})
		c.expect(replay, "120 to replay, 120 skipped", "Replay the inert ones", "!--verdict")
		discard := c.request("/dead-letters/discard", url.Values{"source": {"orders"}, "filter": {`{"reason":"InvalidMessage"}`}})
		c.send("orders", `{"id":"after the preview"}`)
		c.fixed.Store(true)
		var tabs sync.WaitGroup
		for action, preview := range map[string]string{"replay": replay, "discard": discard} {
			tabs.Go(func() {
				c.expect(c.request("/dead-letters/"+action, fill(preview, "confirm", "confirm", "yes")), "120 "+action+"ed, 0 skipped, 0 failed.</p>")
			})
		}
		tabs.Wait()
		c.expectEffects(120)
		c.expect(c.request("/dead-letters?source=orders", nil), "1 in total", "after the preview")
		c.expect(c.Log.String(), "discard", "incident 12")
	})
}

// A compensated task and an unreadable message both have the verdict "inert". The unreadable message is worth replaying
// after a fix to the worker. The compensated task cannot run again, so the console must not offer that.
func TestConsole_OffersNoReplayOfACompensatedTask(t *testing.T) {
	withConsole(t, func(c *console) {
		const list, button, inert = "/dead-letters?source=orders", "Replay…", "Replay the inert ones"
		preview := func(filter string) string {
			return c.request("/dead-letters/replay", url.Values{"source": {"orders"}, "filter": {filter}})
		}
		c.send("orders", `{"id":1}`)
		c.expect(c.request(list, nil), button)
		record := c.conns.Cosmos.Claims().Record(decoder.ClaimID("orders", "", "1"))
		stored, err := record.Read(c.Context())
		c.Must(err)
		stored.Claim.Failure.Outcome = journal.EffectCompensated
		_, err = record.Replace(c.Context(), stored.Claim, stored.ETag)
		c.Must(err)
		c.expect(c.request(list, nil), ">inert</span>", "Discard…", "!"+button)
		c.expect(c.request(list+"&verdict=inert", nil), "Discard…", "!"+button)
		c.expect(preview("{}"), "0 to replay, 1 skipped", "!"+inert)

		c.send("orders", "not JSON")
		c.expect(c.request(list, nil), "!"+button)
		for label, page := range map[string]string{inert: preview("{}"), afterFix: c.request(list, nil)} {
			offers := regexp.MustCompile(`value="([^"]*)">`+label).FindAllStringSubmatch(page, -1)
			if len(offers) != 1 {
				c.t.Fatalf("%d buttons %q, want one for the unreadable message", len(offers), label)
			}
			c.expect(preview(html.UnescapeString(offers[0][1])), "1 to replay, 0 skipped")
		}
	})
}

func TestConsole_AsksToCheckTheCompensationOfAResolvedStep(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		record := c.conns.Cosmos.Claims().Record(decoder.ClaimID("orders", "", "1"))
		stored, err := record.Read(c.Context())
		c.Must(err)
		stored.Claim.Failure.Outcome, stored.Claim.Plan, stored.Claim.Resolutions = journal.EffectCompensated, journal.NoStep(), []journal.Resolution{{Step: "reserve"}}
		stored.Claim.Workflow = &journal.Workflow{Undoing: "declined", UndoFinished: true, Entries: []journal.Entry{
			{Name: "reserve", Ref: "res-1"}, {Name: "release", Kind: journal.KindUndo, Undoes: 1},
		}}
		_, err = record.Replace(c.Context(), stored.Claim, stored.ETag)
		c.Must(err)

		const step = "(result reference res-1"
		c.expect(c.request("/message?source=orders&id=1", nil), step, "check in the downstream", "!Nothing remains")
		preview := c.request("/dead-letters/discard", url.Values{"source": {"orders"}, "filter": {`{"reason":"` + stored.Claim.Failure.Reason + `"}`}})
		c.expect(preview, "value for 1 of the 1 to discard", step, "!may have succeeded")
	})
}

const afterFix = "Replay after a worker fix…"

func TestConsole_OffersNoPlainReplayOfUnreadableMessagesOnSeveralPages(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", slices.Repeat([]string{"not JSON"}, 60)...)
		c.expect(c.request("/dead-letters?source=orders&reason=InvalidMessage", nil), `rel="next"`, afterFix, "!Replay…")
	})
}

func TestConsole_PreviewCountsUnknownOutcomesThatItSkips(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`, `{"id":"lost-1"}`, `{"id":"lost-2"}`)
		preview := func(action, filter string) string {
			return c.request("/dead-letters/"+action, url.Values{"source": {"orders"}, "filter": {filter}})
		}
		c.expect(preview("replay", "{}"), "may have succeeded", "2 of the 2 skipped", "!of the 1 to replay")
		c.expect(preview("discard", `{"reason":"OutcomeUnknown"}`), "may have succeeded", "2 of the 2 to discard", "!of the 0 skipped")
	})
}

func TestConsole_PreviewMarksASafeReplayOfAnUnknownOutcome(t *testing.T) {
	withConsole(t, func(c *console) {
		services.StartWorker(c.Fixture, "keyed", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.Format, cfg.Key, cfg.Type = "approvals", "json", ".body.id", "charge"
			// The call is idempotent, so a replay after a lost response is safe.
			step := handler.Step{Idempotent: true, KeyWindow: 24 * time.Hour, Route: handler.Route{Form: handler.Bare}, Call: new(carrier).ship}
			cfg.Handlers = []*handler.Handler{{Type: "charge", Steps: []handler.Step{step}, Retry: handler.RetryPolicy{Attempts: 1}}}
		})
		c.send("approvals", `{"id":"lost"}`)
		c.expect(c.request("/dead-letters/replay", url.Values{"source": {"approvals"}, "filter": {"{}"}}), "for 1 of the 1 to replay.", ">safe, ", "may have succeeded<")
	})
}

func TestConsole_FoldsBreakersBelowTheSearch(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute) // wait for the worker to register
		var reports []typestate.Report
		for _, step := range []string{"pack", "label", "post"} {
			reports = append(reports, typestate.Report{Worker: "worker", Type: "ship", Step: step, State: typestate.Open, ExpiresAt: time.Now().Add(time.Minute)})
		}
		c.Must(c.conns.Cosmos.Types().Report(c.Context(), "worker", reports))
		above, below, _ := strings.Cut(c.request("/sources", nil), `id="find"`)
		c.expect(above, "!circuit breaker")
		c.expect(below, `<details class="warning" id="breakers"><summary>`, "holds back <strong>ship</strong></summary>", "ship, step label: circuit breaker open")
		c.expect(c.request("/dead-letters?source=orders", nil), "ship, step label: circuit breaker open")
	})
}

func TestConsole_ShowsEveryBodyAsText(t *testing.T) {
	withConsole(t, func(c *console) {
		large := "<b>" + strings.Repeat("é", 40_000)
		c.send("orders", "\x00\xff<b>", large, "")
		c.expect(c.request("/message?source=orders&id=1", nil), "00 ff 3c 62 3e", "binary", "!<b>", `!id="repair"`, `id="replay"`)
		c.expect(c.request("/message?source=orders&id=2", nil), "80003 bytes; only the start", "!<b>", "!\uFFFD")
		if got := c.request("/message/body?source=orders&id=2", nil); got != large {
			c.t.Errorf("the download has %d bytes, want %d", len(got), len(large))
		}
		c.fixed.Store(true)
		c.expect(c.request("/message/repair?source=orders&id=3", fill(c.request("/message?source=orders&id=3", nil), "repair", "body", "{\r\n\"id\":3}")), "did=repair")
		c.expectEffects(1)
		for _, address := range []string{"/message?source=orders&id=3", "/message?source=orders", "/dead-letters?source=typo", "/overview", "/v1/executions"} {
			c.expect(c.request(address, nil), "(404)")
		}
	})
}

func TestConsole_FollowsTheRegistrationOfAProjection(t *testing.T) {
	withConsole(t, func(c *console) {
		const source = "source=shop/subscriptions/stock"
		start := func(retryQueue string, apply receipt.Effect) (stop func()) {
			_, stop = services.StartWorker(c.Fixture, "stock", func(cfg *workersvc.Config, _ *process.Deps) {
				cfg.Topic, cfg.Subscription, cfg.RetryQueue, cfg.Key = "shop", "stock", retryQueue, ".body.id"
				cfg.Projections = []decoder.Projection{{Container: "stock", PartitionKeyPath: "/sku", CreateContainer: true, Event: func(jsontext.Value) (receipt.Event, error) {
					return receipt.Event{Entity: "sku-1", Version: 1, Effect: apply}, nil
				}}}
			})
			time.Sleep(5 * time.Second)
			return stop
		}
		stop := start("", func(jsontext.Value) (jsontext.Value, error) {
			return nil, &receipt.Rejection{Reason: message.ProjectionFailed, Err: errors.New("a bug")}
		})
		c.send("shop", `{"id":"e1"}`)
		c.expect(c.request("/sources", nil), "shop/subscriptions/stock", ">projection<")
		c.expect(c.request("/message?id=1&"+source, nil), "cannot run again yet", "with -retry-queue", `!id="replay"`, `id="discard"`)
		stop()
		start("retry", receipt.Replace([]byte("{}")))
		c.expect(c.request("/find?key=e1", nil), "ProjectionFailed")
		c.expect(c.request("/message/replay?id=1&"+source, fill(c.request("/message?id=1&"+source, nil), "replay")), "did=replay")
		time.Sleep(10 * time.Second)
		c.expect(c.request("/find?key=e1", nil), "<dt>Receipt<", "sku-1", "no dead letter")
	})
}

func TestConsole_ServesAGivenSourceWithoutAClaimsContainer(t *testing.T) {
	fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t), NoDatabase: true}, func(t *testing.T, f *fixture.Fixture) {
		queues := &consolesvc.Queues{Connections: services.Open(f, "console"), Given: []consolesvc.Given{{Source: decoder.Source{Queue: "tasks"}}}, Log: f.Log.Logger(slog.LevelWarn)}
		server, err := queues.Dashboard()
		f.Must(err)
		c := &console{t: t, pages: server.Handler()}
		c.expect(c.request("/sources", nil), "Paused types are not shown", `"Dead letters">0<`)
		c.expect(c.request("/dead-letters?source=tasks", nil), "No dead letters.")
		c.expect(f.Log.String(), "only the flags describe")
	})
}

func TestFind_NamesWhatItHasNotSearched(t *testing.T) {
	withConsole(t, func(c *console) {
		c.expect(c.request("/find?key=an-execution", nil), "does not search an orchestrator", "taskctl find")
	})
}
