package consolesvc_test

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

// putLabelled stores a task of the queue "orders" that belongs to an account.
func (c *console) putLabelled(key, account string, status claim.Status) {
	c.putWithLabels(key, status, map[string]string{"account": account})
}

func (c *console) putWithLabels(key string, status claim.Status, labels map[string]string) {
	id := decoder.ClaimID("orders", "", key)
	stored := claim.Claim{
		ID: id, Status: status, TaskType: "ship", Run: 1, Fence: 1, TTL: 30 * 86400, Keep: 30 * 86400, Version: 1, Released: true,
		Origin: &claim.Origin{Consumer: "orders", Key: key}, Labels: labels,
	}
	if status == claim.StatusFailed {
		stored.Failure = &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone}
	}
	_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), stored)
	c.Must(err)
}

// follow returns the page to which the first link with the given text leads, or "" if there is no such link.
func (c *console) follow(page, text string) string {
	for _, link := range regexp.MustCompile(`href="([^"]*)">([^<]*)</a>`).FindAllStringSubmatch(page, -1) {
		if html.UnescapeString(link[2]) == text {
			return c.request(html.UnescapeString(link[1]), nil)
		}
	}
	return ""
}

// expectPages checks that a page and its next pages together have the wanted number of matches, and none twice.
func (c *console) expectPages(page, pattern string, want int) {
	c.t.Helper()
	var found []string
	for ; page != ""; page = c.follow(page, "Next page") {
		found = append(found, regexp.MustCompile(pattern).FindAllString(page, -1)...)
	}
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(found)))); len(found) != want || distinct != want {
		c.t.Errorf("the pages have %d matches of %s, and %d distinct ones; want %d", len(found), pattern, distinct, want)
	}
}

func TestSearch_FindsTheTasksOfAnAccountAndDay(t *testing.T) {
	withConsole(t, func(c *console) {
		const odd = `<b>a&b=c+d #'`
		time.Sleep(time.Second)
		day := time.Now().UTC().Format(time.DateOnly)
		c.putLabelled("failed", "42", claim.StatusFailed)
		c.putLabelled("done", "42", claim.StatusCompleted)
		c.putLabelled("other", odd, claim.StatusFailed)
		c.Hub.Jump(24 * time.Hour)
		c.putLabelled("later", "42", claim.StatusFailed)
		search := func(query string) string { return c.request("/sources/tasks?"+query, nil) }

		c.expect(search(""), "in use: account", ">other<", ">later<")
		page := search("source=orders&name=Account&value=+42+&status=FAILED&type=&since=" + day + "&until=" + day)
		c.expect(page, ">failed<", day, "!>done<", "!>other<", "!>later<")
		c.expect(c.follow(page, "COMPLETED"), ">done<", "!>failed<")
		c.expect(c.follow(page, "Search all dates and statuses"), ">failed<", ">done<", ">later<", "!>other<")

		task := c.follow(page, "failed")
		c.expect(task, `<time datetime="`+day)
		c.expect(c.follow(task, "account=42"), ">done<", ">later<", "!>other<")
		c.expect(c.follow(c.request("/find?key=other", nil), "account="+odd), ">other<", "!>failed<", "!<b>")

		c.expect(search("name=customer&value=42"), `id="none"`, "-keep", "in use: account")
		c.expect(search("name=&value=42"), "(400)", "in use: account", `value="=42"`, `!id="none"`)
		c.expect(search("since=Tuesday"), "(400)", "since")
		c.expect(search("since=2000-01-02&until=2000-01-01"), "(400)", "swap")
	})
}

// searchFor submits the search box, and returns the page to which it leads.
func (c *console) searchFor(text string) string {
	got := c.call("GET /sources/tasks?q="+url.QueryEscape(text), "")
	if target := got.Header().Get("Location"); target != "" {
		return c.request(target, nil)
	}
	return got.Body.String()
}

func TestSearchBox_AcceptsAKeyAClaimIDAndLabels(t *testing.T) {
	withConsole(t, func(c *console) {
		const odd = `<img src=x onerror=alert(1)>`
		c.awaitApproval() // registers the source "approvals", which comes first
		c.putWithLabels("eu", claim.StatusCompleted, map[string]string{"account": "42", "region": "eu west"})
		c.putWithLabels("us", claim.StatusCompleted, map[string]string{"account": "42", "region": "us", "note": odd})
		c.send("orders", `{"id":"lost"}`, `{"id":"YWJj=="}`, `{"id":"region=us"}`, `{"id":"a/b=c"}`)

		for text, key := range map[string]string{"lost": "lost", " " + decoder.ClaimID("orders", "", "lost") + " ": "lost", "YWJj==": "YWJj==", "a/b=c": "a/b=c"} {
			c.expect(c.searchFor(text), "<bdi>"+key+"</bdi>", "with this key</h2>", "!early=yes")
		}
		c.expect(c.searchFor(decoder.ClaimID("orders", "", "none")), "not found")
		c.expect(c.searchFor(" Account = 42 "), ">eu<", ">us<", `!id="also-key"`)
		c.expect(c.searchFor("region=eu west account=42"), ">eu<", "!>us<")
		c.expect(c.searchFor("note="+odd), ">us<", "!>eu<", "!<img src=x")
		c.expect(c.searchFor("account=43"), `id="none"`, "!early=yes")
		c.expect(c.request("/sources/tasks?source=approvals&q=account=42", nil), `id="none"`, `id="elsewhere"`)

		both := c.searchFor("region=us")
		c.expect(both, ">us<")
		c.expect(c.follow(both, "Open that key"), "<bdi>region=us</bdi>")
		c.expect(c.request("/sources/tasks?source=orders&label=account=42&label=region=us", nil), ">us<", "!>eu<", `value="account=42 region=us"`)
		c.expect(c.request("/sources/tasks?source=orders&status=FAILED", nil), `class="alarm" data-label="Effect"><strong>unknown<`, `<td data-label="Effect">none<`)
	})
}

func TestSearch_NamesTheOtherSourcesWithAMatch(t *testing.T) {
	withConsole(t, func(c *console) {
		c.awaitApproval() // registers the source "approvals", which comes first
		c.putWithLabels("order", claim.StatusCompleted, map[string]string{"account": "4", "region": "eu"})
		id := decoder.ClaimID("approvals", "", "refund")
		_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), claim.Claim{
			ID: id, Status: claim.StatusCompleted, TaskType: "approve", Run: 1, Fence: 1, TTL: 86400, Version: 1,
			Origin: &claim.Origin{Consumer: "approvals", Key: "refund"}, Labels: map[string]string{"account": "4"},
		})
		c.Must(err)
		for _, page := range []string{c.searchFor("account=4"), c.request("/sources/tasks?source=approvals&label=account=4&type=approve", nil)} {
			c.expect(page, ">refund<", "!>order<", `id="elsewhere"`, `!id="unsearched"`)
			c.expect(c.request(linkAfter(page, `id="elsewhere"`), nil), ">order<")
		}
		c.expect(c.searchFor("region=eu"), ">order<", `!id="elsewhere"`, `!id="unsearched"`)

		ofOrders := map[string]any{"/parameters/*/value": "orders"}
		c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "query", Client: "console", Body: ofOrders}, Do: "answer", Status: http.StatusForbidden})
		c.expect(c.request("/sources/tasks?source=approvals&label=account=4", nil), ">refund<", `id="unsearched"`, `!id="elsewhere"`)
	})
}

func TestSearch_NamesAMissingIndex(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Second)
		c.dropIndexes()
		c.expect(c.request("/sources/tasks?label=account=42", nil), "(409)", "/labels/*", `!id="none"`)
		c.expect(c.routes()(409, "GET s?source=orders&label=account=42", ""), "/labels/*")
	})
}

func TestSearch_PagesHaveEveryTaskOnce(t *testing.T) {
	withConsole(t, func(c *console) {
		var newestFirst []string
		for i := range 120 {
			c.putLabelled(fmt.Sprint("task-", i), fmt.Sprint(i%12/11), claim.StatusCompleted)
			if i%12 == 11 {
				newestFirst = slices.Insert(newestFirst, 0, fmt.Sprint("task-", i))
				time.Sleep(time.Second)
			}
		}
		c.expectPages(c.request("/sources/tasks?label=account=0", nil), `>task-\d+<`, 110)

		call := c.routes()
		var keys []string
		for page := (tasks.Page{More: true}); page.More; {
			body := call(200, "GET s?source=orders&label=account=1&status=COMPLETED&type=ship&limit=3&after="+page.Next, "")
			page = tasks.Page{}
			c.Must(json.Unmarshal([]byte(body), &page))
			for _, task := range page.Tasks {
				keys = append(keys, task.Key)
			}
		}
		if !slices.Equal(keys, newestFirst) {
			t.Errorf("the route lists %q, want %q", keys, newestFirst)
		}
		soon := url.QueryEscape(time.Now().Add(time.Hour).Format(time.RFC3339))
		c.expect(call(200, "GET s?source=orders&label=account=1&until="+soon, ""), `"labels":{"account":"1"}`)
		for _, query := range []string{"status=FAILED", "type=bill", "since=" + soon, "until=1999-01-01T00:00:00Z", "label=account=1&label=region=eu"} {
			c.expect(call(200, "GET s?source=orders&"+query, ""), `"tasks":[]`, `"more":false`)
		}
		for _, query := range []string{"source=orders", "label=account", "label=A=1", "status=DONE", "since=Tuesday", "limit=0", "limit=201", "after=!", "after=&after=", "key=1"} {
			call(400, "GET s?source=orders&"+query, "")
		}
		call(400, "GET s", "")
	})
}

func TestSource_LinksToEveryWaitingTaskAndDeadLetter(t *testing.T) {
	withConsole(t, func(c *console) {
		wait := &handler.Handler{Type: "approve", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
			ask(handler.Request{Kind: handler.AskSignal, Step: handler.Step{Name: "approval", Expects: shape.Example{JSON: "true"}}, Wait: time.Hour})
			return handler.Outcome{Kind: handler.Applied}, nil
		}}
		services.StartWorker(c.Fixture, "approver", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.Handlers = "approvals", "json", ".body.id", "approve", []*handler.Handler{wait}
		})
		var bodies []string
		for i := range 51 {
			bodies = append(bodies, fmt.Sprintf(`{"id":"task-%d"}`, i))
		}
		c.send("approvals", bodies...)
		c.expectPages(c.follow(c.request("/dead-letters?source=approvals", nil), "List all that wait for a signal"), `>task-\d+<`, 51)

		for i := range 51 {
			c.send("orders", fmt.Sprintf(`{"id":"same","attempt":%d}`, i))
		}
		c.expectPages(c.follow(c.request("/find?key=same", nil), "List all dead letters with this key"), `>ID [-\w]+,`, 51)
	})
}

func TestTask_LinksToEveryChild(t *testing.T) {
	withConsole(t, func(c *console) {
		const children, namesakes = 60, 12 // each step has one child with the same name
		parent := &handler.Handler{Type: "batch", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
			for step := range namesakes {
				request := handler.Request{Kind: handler.AskChildren, Step: handler.Step{Name: fmt.Sprint("step-", step)}}
				for i := range children / namesakes {
					request.Children = append(request.Children, handler.Child{Name: fmt.Sprint("child-", i), Type: "ship", Payload: []byte("{}")})
				}
				ask(request)
			}
			return handler.Outcome{Kind: handler.Applied}, nil
		}}
		c.fixed.Store(true)
		services.StartWorker(c.Fixture, "parent", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.Format, cfg.Key, cfg.Type = "approvals", "json", ".body.id", "batch"
			cfg.Handlers = []*handler.Handler{parent, c.shipping()}
		})
		c.send("approvals", `{"id":"parent"}`)
		c.expectEffects(children)
		c.expectPages(c.follow(c.request("/find?key=parent", nil), "List all children"), `key=[-\w]+"><bdi>child-`, children)
		c.expectPages(c.request("/find?key=child-0", nil), `<bdi>[-\w]+/\d+/child-0</bdi> <span class="kind">`, namesakes)
	})
}
