package consolesvc_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/consolesvc"
)

// putLost stores the claim of a task whose retry message does not exist.
func (c *console) putLost(consumer, key string) {
	id := decoder.ClaimID(consumer, "", key)
	_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), claim.Claim{
		ID: id, Status: claim.StatusInProgress, TaskType: "ship", Run: 1, Fence: 1, TTL: 86400, Version: 1,
		Released: true, NotBefore: time.Now(), Origin: &claim.Origin{Consumer: consumer, Key: key},
	})
	c.Must(err)
}

// TestSources_ShowsCountsOrWhyTheyAreUnknown checks that a count that cannot be read is never shown as 0 (consolesvc/Q1).
func TestSources_ShowsCountsOrWhyTheyAreUnknown(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`, `{"id":2}`)
		c.putLost("orders", "7")
		c.Hub.Jump(time.Hour)
		c.expect(c.request("/sources", nil), `"Backlog">0<`, `"Dead letters">2<`, `"Overdue tasks">1<`, "!unknown")

		c.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "admin-read"}, Do: "answer", Status: http.StatusUnauthorized})
		time.Sleep(10 * time.Second)
		c.expect(c.request("/sources", nil), `"Backlog">unknown<`, "Manage", `"Dead letters">2<`, `"Overdue tasks">1<`)

		c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "query", Client: "console"}, Do: "answer", Status: http.StatusForbidden})
		time.Sleep(10 * time.Second)
		c.expect(c.request("/sources", nil), `"Overdue tasks">unknown<`, "403", `"Dead letters">2<`)
		c.expect(c.request("/sources/tasks?source=orders", nil), "(502)", "!No tasks")
	})
}

func TestSources_CountsTheBacklog(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute) // wait for the worker to register
		c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Entity: "claims"}, Do: "hold"})
		c.send("orders", `{"id":1}`, `{"id":2}`, `{"id":3}`)
		c.expect(c.request("/sources", nil), `"Backlog">3<`, `"Dead letters">0<`)
	})
}

// TestSources_ViewersShareOneLimitedReading checks that all viewers share one reading of the counts, whose cost has a
// limit (consolesvc/Q2).
func TestSources_ViewersShareOneLimitedReading(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", slices.Repeat([]string{"unreadable"}, 1001)...)
		queries := func(viewers int) (n int) {
			from := c.Hub.Last()
			var all sync.WaitGroup
			for range viewers {
				all.Go(func() { c.request("/sources", nil) })
			}
			all.Wait()
			for _, e := range c.Hub.Events(from) {
				if e.Operation == "query" && e.Client == "console" {
					n++
				}
			}
			return n
		}
		one := queries(1)
		if again := queries(1); one == 0 || again != 0 {
			t.Errorf("%d queries for the first page, and %d for the next", one, again)
		}
		time.Sleep(10 * time.Second)
		c.expect(c.request("/sources", nil), `"Dead letters">at least 1000<`)
		c.request("/sources/resume", url.Values{"type": {"ship"}})
		if got := queries(5); got != one {
			t.Errorf("%d queries for five viewers after an action, want %d", got, one)
		}
	})
}

// An open first page queries no more often with many sources, and a source's own page stays as current as with few.
func TestSources_ReloadsCostNoMoreWithManySources(t *testing.T) {
	queries := func(sources int, path string) (n int) {
		withConsole(t, func(c *console) {
			for i := range sources - 1 { // the queries do not need these queues to exist
				c.queues.Given = append(c.queues.Given, consolesvc.Given{Source: decoder.Source{Queue: fmt.Sprint("q", i)}})
			}
			time.Sleep(time.Minute)
			c.request("/sources", nil)
			time.Sleep(10 * time.Second)
			from := c.Hub.Last()
			for range 8 {
				c.request(path, nil)
				time.Sleep(10 * time.Second)
			}
			for _, e := range c.Hub.Events(from) {
				if e.Operation == "query" && e.Client == "console" {
					n++
				}
			}
		})
		return n
	}
	for _, path := range []string{"/sources", "/sources/overview?source=orders"} {
		if few, many := queries(10, path), queries(40, path); few == 0 || many < few*3/4 || many > few*3/2 {
			t.Errorf("%s: %d queries with 10 sources, and %d with 40", path, few, many)
		}
	}
}

func TestSource_ShowsWhatNeedsAPersonFirst(t *testing.T) {
	withConsole(t, func(c *console) {
		c.awaitApproval()
		c.send("approvals", "unreadable")
		c.putLost("approvals", "lost")
		c.Hub.Jump(20 * time.Minute)
		page := c.request("/dead-letters?source=approvals", nil)
		if overdue, letters, waiting := strings.Index(page, `id="overdue"`), strings.Index(page, `id="letters"`), strings.Index(page, `id="waiting"`); overdue < 0 || letters < overdue || waiting < letters {
			t.Errorf("overdue tasks at %d, dead letters at %d, waits at %d in %s", overdue, letters, waiting, page)
		}
		c.expect(page, ">RUNNING<", "!IN_PROGRESS")
		c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}})
		c.expect(c.request("/dead-letters?source=orders", nil), "ship is paused")
		c.expect(c.request("/dead-letters?source=approvals", nil), "!is paused")
	})
}

func TestSource_ListsRecentTasksByStatus(t *testing.T) {
	withConsole(t, func(c *console) {
		const tasks = "/sources/tasks?source=orders&status="
		c.send("orders", `{"id":"<b>&"}`)
		c.fixed.Store(true)
		for i := range 51 {
			c.send("orders", fmt.Sprintf(`{"id":"o%d"}`, i))
		}
		c.expect(c.follow(c.request("/dead-letters?source=orders", nil), "Tasks"), `href="/sources/tasks?source=orders&amp;status=CANCELLED"`)
		c.expect(c.request(tasks, nil), ">o50<", ">o1<", "!>o0<", `rel="next"`)
		c.expect(c.request(tasks+"FAILED", nil), `href="/find?key=%3cb%3e%26">&lt;b&gt;&amp;<`, "DownstreamRejected", "!>o50<", `!rel="next"`)
		c.expect(c.request(tasks+"RUNNING", nil), "No tasks")
		c.expect(c.request(tasks+"DONE", nil), "DONE", "not a status")
		c.expect(c.request("/sources/tasks?source=typo", nil), "(404)")

		c.Cosmos.SurchargeQueries(1)
		for i := range 1300 {
			c.putLost("another", fmt.Sprint(i))
		}
		c.expect(c.request(tasks+"all", nil), ">o50<", `!id="partial"`)
		c.dropIndexes()
		c.expect(c.request(tasks+"all", nil), `id="partial"`, "!No tasks")
	})
}

// dropIndexes removes the included paths of the claims container.
func (c *console) dropIndexes() {
	claims, err := c.CosmosSDK("test").NewContainer("oneeffect", "claims")
	c.Must(err)
	read, err := claims.Read(c.Context(), nil)
	c.Must(err)
	read.ContainerProperties.IndexingPolicy.IncludedPaths = nil
	_, err = claims.Replace(c.Context(), *read.ContainerProperties, nil)
	c.Must(err)
}
