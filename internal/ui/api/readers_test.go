package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/test/fixture/apitest"
)

// The API stops reading the change feed while it is idle. The next request waits until the in-memory index of
// executions has caught up (catalog/O3).
func TestReaders_FirstRequestAfterAQuietTimeIsCurrent(t *testing.T) {
	for path, want := range map[string]string{
		"/v1/executions?status=COMPLETED": `"executionId":"early"`,
		"/v1/executions?status=RUNNING":   `"executionId":"late0"`,
		"/v1/overview?period=2h":          `"COMPLETED":1`,
		"/v1/types":                       `"type":"u"`,
	} {
		apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
			writer, reader := c.Replica(), c.Replica()
			etag := writer.Create("early")
			follow(reader)
			c.AddLatency()
			time.Sleep(time.Minute)
			writer.Deliver(apitest.Completion("early", etag, "sha256:1"), 1)
			writer.Post("/v1/executions", `{"type":"u"}`, http.StatusCreated, "")
			c.Seed(writer, "late", 1)
			c.Must(c.Cosmos.Split("oneeffect", "executions", 2))
			if _, requests := c.Cost(func() { time.Sleep(time.Hour) }); requests > 0 {
				t.Errorf("%d requests without a reader", requests)
			}
			if w := reader.Do(http.MethodGet, path, ""); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: %d %s, want %s", path, w.Code, w.Body, want)
			}
		})
	}
}

// The change feed is suspended some time after the last request, even if executions keep changing (catalog/O3).
func TestReaders_FeedStopsAfterTheLastRequestDespiteChanges(t *testing.T) {
	for path, follows := range map[string]time.Duration{"/v1/executions": 30 * time.Second, "/v1/overview": 10 * time.Minute} {
		apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
			env := c.Replica()
			follow(env)
			env.Do(http.MethodGet, path, "")
			var last time.Duration
			for elapsed := time.Duration(0); elapsed < follows+time.Minute; elapsed += 3 * time.Second {
				c.Seed(env, fmt.Sprint("e", int(elapsed.Seconds()), "-"), 1)
				if _, requests := c.Cost(func() { time.Sleep(3 * time.Second) }); requests > 0 {
					last = elapsed
				}
			}
			if (last - follows).Abs() > 3*time.Second {
				t.Errorf("%s: the feed was read for %v, want %v", path, last, follows)
			}
		})
	}
}

// Catching up has a limited cost, however long the change feed was suspended (catalog/O3).
func TestReaders_CatchUpCostDoesNotGrowWithTheQuietTime(t *testing.T) {
	apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
		env, feed := c.Replica(), &steadyFeed{interval: 10 * time.Millisecond}
		env.Views = feed
		follow(env)
		time.Sleep(time.Hour)
		synctest.Wait()
		feed.served = 0
		p := getPage(env, "/v1/executions")
		synctest.Wait()
		if age := time.Since(p.Executions[0].CreatedAt); feed.served > 12_500 || age > time.Second {
			t.Errorf("read %d of 360,000 changes, and the newest row is %v old", feed.served, age)
		}
	})
}

// slowFeed takes a while for each page.
type slowFeed struct {
	catalog.Views
	delay time.Duration
}

func (f *slowFeed) Changed(ctx context.Context, since time.Time, after string, limit int) ([]execution.Summary, string, bool, error) {
	if after != "" {
		time.Sleep(f.delay)
	}
	return f.Views.Changed(ctx, since, after, limit)
}

// While the in-memory index of executions is slow to catch up with the change feed, the API returns 503 instead of
// outdated rows (catalog/O3).
func TestReaders_SlowCatchUpShowsNoOldRows(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Views = &slowFeed{env.Views, 15 * time.Second}
		defer follow(env)()
		time.Sleep(time.Hour)
		env.Create("a")
		for _, path := range []string{"/v1/executions", "/v1/overview"} {
			if w := env.Do(http.MethodGet, path, ""); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
				t.Errorf("%s during a catch-up: %d %s", path, w.Code, w.Body)
			}
		}
		time.Sleep(time.Minute)
		if got := ids(getPage(env, "/v1/executions")); got != "a" {
			t.Errorf("after the catch-up: %q", got)
		}
	})
}

// The index still catches up after a failed read of the change feed (catalog/O3).
func TestReaders_CatchUpOutlastsAFailedRead(t *testing.T) {
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusBadRequest} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			defer follow(env)()
			time.Sleep(time.Hour)
			env.Create("a")
			env.ArmExecutions(control.Rule{Match: control.Match{Operation: "change-feed"}, Do: "answer", Status: status, Times: 2})
			if got := ids(getPage(env, "/v1/executions")); got != "a" {
				t.Errorf("after status %d: %q", status, got)
			}
		})
	}
}

// A replica that is shutting down cannot catch up, so it returns 503 instead of outdated rows (catalog/O3).
func TestReaders_DrainingReplicaShowsNoOldRows(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		stop := follow(env)
		time.Sleep(time.Hour)
		env.Create("a")
		stop()
		if w := env.Do(http.MethodGet, "/v1/executions", ""); w.Code != http.StatusServiceUnavailable {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}

// failingFeed fails while err is set, and counts the reads that fail.
type failingFeed struct {
	catalog.Views
	err    atomic.Pointer[error]
	failed atomic.Int64
}

func (f *failingFeed) Changed(ctx context.Context, since time.Time, after string, limit int) ([]execution.Summary, string, bool, error) {
	if err := f.err.Load(); err != nil {
		f.failed.Add(1)
		return nil, "", false, *err
	}
	return f.Views.Changed(ctx, since, after, limit)
}

// withFailingCatchUp runs a test in which the execution "a" of type t was created while the change feed was
// suspended, and every read of the feed now fails.
func withFailingCatchUp(t *testing.T, test func(t *testing.T, env *apitest.Env, feed *failingFeed)) {
	t.Helper()
	for _, err := range []error{message.ErrUnknown, message.ErrRefused} { // ErrRefused also discards the position in the feed
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			feed := &failingFeed{Views: env.Views}
			env.Views = feed
			defer follow(env)()
			time.Sleep(time.Hour)
			env.Create("a")
			feed.err.Store(&err)
			test(t, env, feed)
		})
	}
}

// While the index cannot catch up, responses report the cause instead of outdated rows (catalog/O3).
func TestReaders_FailingCatchUpShowsNoOldRows(t *testing.T) {
	withFailingCatchUp(t, func(t *testing.T, env *apitest.Env, _ *failingFeed) {
		const cause = "change feed"
		expect := func(path string, status int, want string) {
			t.Helper()
			if w := env.Do(http.MethodGet, path, ""); w.Code != status || !strings.Contains(w.Body.String(), want) || strings.Contains(w.Body.String(), "spelling") {
				t.Errorf("%s: %d %s, want %d with %q", path, w.Code, w.Body, status, want)
			}
		}
		for _, path := range []string{"/v1/executions", "/v1/executions?q=a", "/v1/overview", "/v1/types"} {
			expect(path, http.StatusServiceUnavailable, cause)
		}
		expect("/v1/workers", http.StatusOK, cause)
		expect("/v1/executions?key=k", http.StatusOK, `"executions":[]`)

		// Fail the only task of type t, so that the query for running tasks no longer finds the type. Only the
		// in-memory index could list it now, and the index is outdated. Pausing the type must still succeed.
		env.DeliverFailure("a", "Rejected")
		env.Post("/v1/types/t/pause", `{"reason":"outage","early":true}`, http.StatusOK, cause)
		expect("/v1/types", http.StatusOK, cause)
		env.Post("/v1/types/t/resume", "", http.StatusOK, `"paused":false`)
	})
}

// If the index fails to catch up with the change feed, the read is retried without a backoff, but only while
// clients request the list (catalog/O3).
func TestReaders_FailingCatchUpIsRetriedEveryPeriodForReadersOnly(t *testing.T) {
	withFailingCatchUp(t, func(t *testing.T, env *apitest.Env, feed *failingFeed) {
		started := time.Now()
		for time.Since(started) < 2*time.Minute {
			env.Do(http.MethodGet, "/v1/executions", "")
			time.Sleep(env.FollowPeriod / 4)
		}
		if got, periods := feed.failed.Load(), int64(time.Since(started)/env.FollowPeriod); got < periods-1 || got > periods+1 {
			t.Errorf("%d reads in %d periods", got, periods)
		}
		time.Sleep(time.Minute)
		feed.failed.Store(0)
		if time.Sleep(time.Hour); feed.failed.Load() > 0 {
			t.Errorf("%d reads without a reader", feed.failed.Load())
		}
		env.Do(http.MethodGet, "/v1/executions", "")
		env.Create("b")
		feed.err.Store(nil)
		time.Sleep(env.FollowPeriod + time.Millisecond)
		if got := ids(getPage(env, "/v1/executions?limit=1")); got != "b" {
			t.Errorf("one period after the recovery: %q", got)
		}
	})
}

// A request at startup waits until the index has been loaded (catalog/O3).
func TestReaders_WaitForTheFirstLoad(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("early")
		env.ArmExecutions(control.Rule{Match: control.Match{Operation: "change-feed"}, Do: "delay", Delay: control.Duration(3 * time.Second), Times: 1})
		defer env.Fixture.Go(env.Follow)()
		time.Sleep(time.Second)
		if w := env.Do(http.MethodGet, "/v1/types", ""); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"type":`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}

// The server can accept a request before the index has begun to load. That request waits too (catalog/O3).
func TestReaders_WaitBeforeTheLoadHasBegun(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("early")
		defer env.Fixture.Go(func(ctx context.Context) error {
			time.Sleep(time.Second)
			return env.Follow(ctx)
		})()
		if got := ids(getPage(env, "/v1/executions")); got != "early" {
			t.Errorf("the list has %q", got)
		}
	})
}
