package api_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture/apitest"
)

type page struct {
	Executions []execution.Summary `json:"executions"`
	Order      string              `json:"order"`
	AsOf       time.Time           `json:"asOf"`
	Next       string              `json:"next"`
}

// follow loads the API's execution list, and updates it from the change feed until stop is called.
func follow(env *apitest.Env) (stop func()) {
	stop = env.Fixture.Go(env.Follow)
	time.Sleep(100 * time.Millisecond)
	return stop
}

func getPage(env *apitest.Env, path string) page {
	env.T.Helper()
	return apitest.Decode[page](env.T, env.Do(http.MethodGet, path, ""), http.StatusOK)
}

func ids(p page) string {
	var list []string
	for _, s := range p.Executions {
		list = append(list, s.ExecutionID)
	}
	return strings.Join(list, " ")
}

// The list shows executions newest first, each with its current status (catalog/O3).
func TestList_NewestFirstWithCurrentStatus(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		if w := env.Do(http.MethodGet, "/v1/executions", ""); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
			t.Errorf("before the index is loaded: %d %s", w.Code, w.Body)
		}
		env.Create("old")
		defer follow(env)()
		time.Sleep(time.Second)
		for _, id := range []string{"a", "b", "c"} {
			env.Create(id)
			time.Sleep(time.Second)
		}
		env.Deliver(apitest.Completion("b", "", "sha256:1"), 1)
		time.Sleep(2 * time.Second)
		all := getPage(env, "/v1/executions")
		if ids(all) != "c b a old" || all.Order != "newest first" || all.Executions[1].Status != execution.Completed || all.Executions[0].ETag != env.Load("c").ETag {
			t.Errorf("%+v", all)
		}
		for query, want := range map[string]string{
			"?status=COMPLETED": "b", "?status=RUNNING&status=COMPLETED": "c b a old", "?type=t": "c b a old", "?type=u": "", "?status=FAILED": "", "?limit=2": "c b",
		} {
			if got := ids(getPage(env, "/v1/executions"+query)); got != want {
				t.Errorf("%s: %q, want %q", query, got, want)
			}
		}
		first := env.Do(http.MethodGet, "/v1/executions", "")
		etag := first.Header().Get("ETag")
		time.Sleep(time.Minute)
		if w := env.Do(http.MethodGet, "/v1/executions", "", "If-None-Match", `"x", `+etag); w.Code != http.StatusNotModified || w.Body.Len() > 0 {
			t.Errorf("unchanged list: %d %s", w.Code, w.Body)
		}
		env.Create("d")
		time.Sleep(2 * time.Second)
		if w := env.Do(http.MethodGet, "/v1/executions", "", "If-None-Match", etag); w.Code != http.StatusOK {
			t.Errorf("after a new execution: %d", w.Code)
		}
	})
}

func TestList_PagesCoverEveryExecution(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		var want []string
		for i := range 9 {
			id := fmt.Sprintf("old-%d", i)
			env.Create(id)
			want = append(want, id)
			time.Sleep(300 * time.Millisecond)
		}
		time.Sleep(2 * env.FollowWindow)
		defer follow(env)()
		for i := range 5 {
			id := fmt.Sprintf("new-%d", i)
			env.Create(id)
			want = append(want, id)
			time.Sleep(300 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		var got []string
		orders := map[string]bool{}
		for next := "/v1/executions?limit=2&status=RUNNING&type=t"; next != ""; {
			p := getPage(env, next)
			orders[p.Order] = true
			for _, s := range p.Executions {
				got = append(got, s.ExecutionID)
			}
			if p.Next != "" && !strings.Contains(env.Do(http.MethodGet, next, "").Header().Get("Link"), "<"+p.Next+`>; rel="next"`) {
				t.Errorf("%s has no link to %s", next, p.Next)
			}
			next = p.Next
		}
		if !slices.Equal(got[:5], []string{"new-4", "new-3", "new-2", "new-1", "new-0"}) || !orders["none"] {
			t.Errorf("%v, orders %v", got, orders)
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("listed %v, want %v", got, want)
		}
	})
}

func TestList_SurvivesCosmosOutage(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		defer follow(env)()
		getPage(env, "/v1/executions") // so that the feed is being followed when it fails
		rule, err := env.Fixture.Hub.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "change-feed"}, Do: "answer", Status: http.StatusServiceUnavailable})
		if err != nil {
			t.Fatal(err)
		}
		env.Create("a")
		time.Sleep(10 * time.Minute)
		if p := getPage(env, "/v1/executions"); ids(p) != "" || time.Since(p.AsOf) < 9*time.Minute {
			t.Errorf("%+v: want the stale list with its age", p)
		}
		env.Fixture.Disarm(rule)
		time.Sleep(time.Minute)
		if got := ids(getPage(env, "/v1/executions")); got != "a" {
			t.Errorf("%q", got)
		}
	})
}

func TestList_RejectsInvalidParameters(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		defer follow(env)()
		next, err := url.Parse(getPage(env, "/v1/executions").Next)
		if err != nil {
			t.Fatal(err)
		}
		for query, want := range map[string]string{
			"status=DONE": "unknown status", "limit=0": "from 1 to 200", "limit=201": "from 1 to 200", "limit=x": "from 1 to 200", "limit=1&limit=2": "one number",
			"type=a+b": "task type contains", "sort=age": `unknown parameter "sort"`, "status=%zz": "invalid query string", "after=x": "continuation token", "after=e30": "continuation token",
			"after=" + next.Query().Get("after") + "&status=FAILED": "different filters", strings.Repeat("type=t&", 21): "at most 20",
			"after=eyJiIjoiMjAyNi0wMS0wMVQwMDowMDowMFoiLCJxIjoibm9uc2Vuc2UiLCJmIjoiMSJ9": "different filters",
		} {
			w := env.Do(http.MethodGet, "/v1/executions?"+query, "")
			if p := problemOf(t, w); w.Code != http.StatusBadRequest || !strings.Contains(p.Detail, want) {
				t.Errorf("%s: %d %q, want 400 about %q", query, w.Code, p.Detail, want)
			}
		}
	})
}

// millionFeed is a change feed of a million executions, out of creation order.
type millionFeed struct {
	catalog.Views
	at, ends int
	read     chan struct{} // closed when the end of the feed has been read twice
}

func (m *millionFeed) Changed(_ context.Context, _ time.Time, after string, limit int) ([]execution.Summary, string, bool, error) {
	if after == "" {
		return nil, "live", true, nil // the initial load is empty: the executions arrive after startup
	}
	var page []execution.Summary
	for ; len(page) < limit && m.at < 1_000_000; m.at++ {
		page = append(page, execution.Summary{Summary: wire.Summary{
			ExecutionID: fmt.Sprintf("e-%d", m.at*7919%1_000_000), Type: "t", Status: execution.Completed, Run: 1,
			CreatedAt: time.Now().Add(time.Duration(m.at*7919%1_000_000-1_000_000) * time.Millisecond),
		}})
	}
	if len(page) == 0 {
		if m.ends++; m.ends == 2 && m.read != nil {
			close(m.read)
		}
	}
	return page, after, len(page) == 0, nil
}

func (m *millionFeed) Older(context.Context, time.Time, execution.Filter, string, int) ([]execution.Summary, string, error) {
	return nil, "", nil
}

func (m *millionFeed) Outbox(context.Context, string) ([]execution.Entry, error) { return nil, nil }

// This test runs in virtual time, so it checks only the index's contents. BenchmarkNewest measures its speed.
func TestIndex_RetainsOnlyTheNewest(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make test-long runs it")
	}
	synctest.Test(t, func(t *testing.T) {
		o := api.New(&orchestrator.Orchestrator{Log: slog.New(slog.DiscardHandler)}, api.Options{Options: catalog.Options{Views: &millionFeed{}, FollowPeriod: time.Second, FollowWindow: time.Hour}})
		o.Changed = func([]execution.Summary) {} // with a subscriber, the server never suspends the change feed
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- o.Follow(ctx) }()
		synctest.Wait()
		time.Sleep(o.FollowPeriod + time.Millisecond)
		seen := 0
		for next := "/v1/executions?limit=200"; next != ""; {
			w := httptest.NewRecorder()
			o.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, next, nil))
			p := apitest.Decode[page](t, w, http.StatusOK)
			for _, s := range p.Executions {
				if want := fmt.Sprintf("e-%d", 999_999-seen); s.ExecutionID != want {
					t.Fatalf("the %dth newest is %s, want %s", seen, s.ExecutionID, want)
				}
				seen++
			}
			next = p.Next
		}
		// A full index drops all executions of its oldest second together, so it may hold fewer than its limit.
		if seen > 10_000 || seen < 9_000 {
			t.Errorf("%d are indexed, want nearly 10,000", seen)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func BenchmarkNewest(b *testing.B) {
	views := &millionFeed{read: make(chan struct{})}
	o := api.New(&orchestrator.Orchestrator{Log: slog.New(slog.DiscardHandler)}, api.Options{Options: catalog.Options{Views: views, FollowPeriod: time.Millisecond, FollowWindow: time.Hour}})
	o.Changed = func([]execution.Summary) {} // with a subscriber, the server never suspends the change feed
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() { ended <- o.Follow(ctx) }()
	<-views.read
	cancel() // stop Follow now that it has loaded the executions, so that the benchmark does not measure it
	if err := <-ended; err != nil {
		b.Error(err)
	}
	handler := o.Handler()
	get := func() int {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/executions", nil))
		return w.Code
	}
	for b.Loop() {
		if get() != http.StatusOK {
			b.Fatal("not listed")
		}
	}
}

// The parameter q searches the text of the newest executions (catalog/O3).
func TestList_SearchesText(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for i := range 12 {
			env.Create(fmt.Sprintf("e%02d", i))
		}
		defer follow(env)()
		for query, want := range map[string]string{"q=e0": "e09 e08 e07 e06 e05 e04 e03 e02 e01 e00", "q=e1&status=RUNNING": "e11 e10", "q=nothing": "", "q=e1&status=FAILED": ""} {
			if p := getPage(env, "/v1/executions?"+query); ids(p) != want || p.Next != "" {
				t.Errorf("%s: %q, next %q; want %q", query, ids(p), p.Next, want)
			}
		}
		first := getPage(env, "/v1/executions?q=e0&limit=6")
		if second := getPage(env, first.Next); ids(first) != "e09 e08 e07 e06 e05 e04" || ids(second) != "e03 e02 e01 e00" {
			t.Errorf("%q, then %q", ids(first), ids(second))
		}
		for _, query := range []string{"q=" + strings.Repeat("x", 257), "q=a&q=b", "q=%ff"} {
			if w := env.Do(http.MethodGet, "/v1/executions?"+query, ""); problemOf(t, w).Type != "urn:oneeffect:problem:"+string(api.InvalidRequest) {
				t.Errorf("%s: %d", query, w.Code)
			}
		}
		if w := env.Do(http.MethodGet, strings.Replace(first.Next, "q=e0", "q=e1", 1), ""); w.Code != http.StatusBadRequest {
			t.Errorf("continuation of another search: %d", w.Code)
		}
	})
}
