package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/test/fixture/apitest"
)

// listAll reads every page of the execution list. It returns the number of executions on the sorted pages, which come
// from the in-memory index, and the total number.
func listAll(env *apitest.Env) (sorted, all int) {
	for next := "/v1/executions?limit=200"; next != ""; {
		p := getPage(env, next)
		if all += len(p.Executions); p.Order == "newest first" {
			sorted += len(p.Executions)
		}
		next = p.Next
	}
	return sorted, all
}

// The list has every execution despite constant writes and a partition split (catalog/O3).
func TestFollow_ListsUnderLoadAndAcrossASplit(t *testing.T) {
	for _, test := range []struct{ partitions, split int }{{50, 2}, {1, 9}} {
		apitest.RunCluster(t, test.partitions, func(t *testing.T, c *apitest.Cluster) {
			writer, reader := c.Replica(), c.Replica()
			c.AddLatency()
			const total = 1000 // executions, created at 100 per second
			c.Go(func(context.Context) error {
				for i := range total {
					c.Seed(writer, fmt.Sprint(i, "-"), 1)
					time.Sleep(5 * time.Millisecond)
				}
				return nil
			})
			wantFresh := func() {
				t.Helper()
				if p := getPage(reader, "/v1/executions"); time.Since(p.AsOf) > 2*time.Second || time.Since(p.Executions[0].CreatedAt) > 2*time.Second {
					t.Errorf("%+v: the list is %v old", test, time.Since(p.AsOf))
				}
			}
			time.Sleep(time.Second)
			c.Go(reader.Follow)
			time.Sleep(3 * time.Second)
			wantFresh()
			c.Must(c.Cosmos.Split("oneeffect", "executions", test.split))
			time.Sleep(4 * time.Second)
			wantFresh()
			time.Sleep(5 * time.Second)
			if sorted, all := listAll(reader); sorted != total || all != total {
				t.Errorf("%+v: %d sorted of %d listed, want %d", test, sorted, all, total)
			}
		})
	}
}

// The change feed is not read while no client lists or watches executions (catalog/O3).
func TestFollow_RestsUntilThereIsAReader(t *testing.T) {
	apitest.RunCluster(t, 50, func(t *testing.T, c *apitest.Cluster) {
		env := c.Replica()
		var watched atomic.Bool
		var changes atomic.Int64
		env.Watched, env.Changed = watched.Load, func(page []execution.Summary) { changes.Add(int64(len(page))) }
		c.Go(env.Follow)
		time.Sleep(time.Minute)
		if _, requests := c.Cost(func() { time.Sleep(128 * time.Second) }); requests > 0 {
			t.Errorf("%d requests in 128 idle seconds", requests)
		}
		c.Seed(env, "listed", 1)
		if got := ids(getPage(env, "/v1/executions")); got != "listed0" {
			t.Errorf("the first list after idling has %q", got)
		}
		time.Sleep(45 * time.Second)
		watched.Store(true)
		c.Seed(env, "watched", 1)
		if time.Sleep(2 * time.Second); changes.Load() != 2 {
			t.Errorf("a subscriber got %d of 2 changes", changes.Load())
		}
	})
}

// steadyFeed is a fake change feed that has one execution per interval, however far back it is read.
type steadyFeed struct {
	millionFeed
	interval time.Duration
	idle     time.Duration // the time since the newest execution
	position time.Time
	served   int
}

func (f *steadyFeed) Changed(_ context.Context, since time.Time, after string, limit int) (page []execution.Summary, next string, end bool, err error) {
	if after == "" {
		f.position = since
	}
	for ; len(page) < limit && time.Since(f.position) > f.idle; f.position = f.position.Add(f.interval) {
		page = append(page, execution.Summary{Summary: wire.Summary{ExecutionID: fmt.Sprint(f.position.UnixNano()), Type: "t", Status: execution.Running, Run: 1, CreatedAt: f.position}})
	}
	f.served += len(page)
	return page, "next", len(page) < limit, nil
}

func TestFollow_StartupCostDoesNotGrowWithHistory(t *testing.T) {
	for _, feed := range []*steadyFeed{{interval: time.Second}, {interval: 10 * time.Millisecond}, {interval: time.Millisecond, idle: time.Hour}} {
		apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
			env := c.Replica()
			env.Views = feed
			follow(env)()
			if feed.served < 1000 || feed.served > 7000 {
				t.Errorf("one execution every %v: startup read %d", feed.interval, feed.served)
			}
		})
	}
}

// The list shows the newest executions even after a burst that is too large to read from the change feed (catalog/O3).
func TestFollow_ListsTheNewestAfterABurst(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make test-long runs it")
	}
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		const seconds, perSecond = 9, 700
		writer := c.Replica()
		for second := range seconds {
			c.Seed(writer, fmt.Sprint(second, "-"), perSecond)
			time.Sleep(time.Second)
		}
		c.Seed(writer, "last", 1)
		for _, idle := range []time.Duration{time.Second, 10 * time.Minute} {
			time.Sleep(idle)
			reader := c.Replica()
			stop := follow(reader)
			if got := ids(getPage(reader, "/v1/executions?limit=2")); got != "last0 8-99" {
				t.Errorf("%v after the burst, the first page has %q", idle, got)
			}
			if sorted, all := listAll(reader); sorted != perSecond+1 || all != seconds*perSecond+1 {
				t.Errorf("%v after the burst, %d of %d are sorted", idle, sorted, all)
			}
			stop()
		}
	})
}

func TestList_FiltersByTypeAndTimeUseTheIndex(t *testing.T) {
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		env := c.Replica()
		c.Seed(env, "e", 200)
		for below, filter := range map[time.Time]execution.Filter{time.Now().Add(time.Hour): {Types: []string{"u", "v"}}, time.Now().Add(-time.Hour): {}} {
			if units, _ := c.Cost(func() { _, _, err := env.Views.Older(t.Context(), below, filter, "", 50); c.Must(err) }); units > 3 {
				t.Errorf("%+v: an empty page costs %.0f RU", filter, units)
			}
		}
	})
}

// Server.Changed receives only new changes, not the history that the server loads into memory at startup (catalog/O3).
func TestFollow_ReportsOnlyChangesAfterLoading(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		var mu sync.Mutex
		var reported []string
		env.Changed = func(page []execution.Summary) {
			mu.Lock()
			defer mu.Unlock()
			for _, s := range page {
				reported = append(reported, s.ExecutionID+" "+string(s.Status))
			}
		}
		env.Create("before")
		defer follow(env)()
		time.Sleep(3 * time.Second)
		env.Create("after")
		time.Sleep(3 * time.Second)
		env.Deliver(apitest.Completion("before", "", "sha256:1"), 1)
		time.Sleep(3 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if got, want := strings.Join(reported, ", "), "after RUNNING, before COMPLETED"; got != want {
			t.Errorf("reported %q, want %q", got, want)
		}
	})
}

// A reload of the index skips part of the change feed, so subscribers never receive those changes. They must be
// notified of every reload, so that they refresh (catalog/O3).
func TestFollow_ReportsEveryReload(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		reported := make(chan []execution.Summary, 100)
		env.Changed = func(page []execution.Summary) { reported <- page }
		reloads := func() (n int) {
			for len(reported) > 0 {
				if page := <-reported; len(page) == 0 {
					n++
				}
			}
			return n
		}
		env.Create("before")
		defer follow(env)()
		time.Sleep(3 * time.Second)
		if n := reloads(); n != 1 {
			t.Errorf("%d reloads reported at startup, want 1", n)
		}
		env.ArmExecutions(control.Rule{Match: control.Match{Operation: "change-feed"}, Do: "answer", Status: http.StatusBadRequest, Times: 1})
		env.Create("meanwhile")
		time.Sleep(5 * time.Second)
		if n := reloads(); n != 1 {
			t.Errorf("%d reloads reported after the feed position was rejected, want 1", n)
		}
		time.Sleep(time.Minute)
		if n := reloads(); n != 0 {
			t.Errorf("%d further reloads reported, want 0", n)
		}
	})
}
