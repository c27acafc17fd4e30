package api_test

import (
	"flag"
	"fmt"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/test/fixture/apitest"
)

var backlogSize = flag.Int("backlog", 1500, "waiting executions in TestOverview_CountsTheWholeBacklog")

func getOverview(env *apitest.Env, period string) catalog.Overview {
	env.T.Helper()
	return apitest.Decode[catalog.Overview](env.T, env.Do(http.MethodGet, "/v1/overview?period="+period, ""), http.StatusOK)
}

func TestOverview_CountsTheWholeBacklog(t *testing.T) {
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		const failed = 50
		writer, waiting := c.Replica(), *backlogSize
		for i := range failed {
			writer.Create(fmt.Sprint("failed", i))
			writer.DeliverFailure(fmt.Sprint("failed", i), "x")
		}
		c.Seed(writer, "waiting", waiting)
		time.Sleep(30 * time.Hour) // now the executions are too old for the in-memory index
		env := c.Replica()
		defer follow(env)()
		want := func(when string, running, failed int) {
			t.Helper()
			v := getOverview(env, "48h")
			for ; !v.Backlog.Complete; v = getOverview(env, "48h") {
				time.Sleep(time.Second)
			}
			for _, counts := range []catalog.Counts{v.Counts, v.Types[0].Counts, v.Backlog.Counts, v.Backlog.Types[0].Counts} {
				if counts[execution.Running] != running || counts[execution.Failed] != failed {
					t.Errorf("%s: %v, want %d running and %d failed", when, counts, running, failed)
				}
			}
		}
		start := time.Now()
		units, requests := c.Cost(func() { want("after a restart", waiting, failed) })
		t.Logf("first view: %d requests, %.0f RU, %v", requests, units, time.Since(start))
		if units, _ = c.Cost(func() { want("second view", waiting, failed) }); units > 20 {
			t.Errorf("the second view costs %.0f RU", units)
		}
		t.Logf("second view: %.0f RU", units)
		if v := getOverview(env, "1h"); v.Counts[execution.Running] != 0 || v.Backlog.Counts[execution.Running] != waiting {
			t.Errorf("last hour: %v, backlog %v", v.Counts, v.Backlog.Counts)
		}

		writer.Deliver(apitest.Completion("waiting0", "", "sha256:1"), 1)
		writer.Deliver(apitest.Completion("waiting1", "", "sha256:1"), 1)
		writer.DeliverFailure("waiting2", "x")
		writer.Create("new")
		time.Sleep(2 * time.Second)
		want("after changes on another replica", waiting-2, failed+1)
	})
}

func TestOverview_BacklogIsIncompleteUntilCounted(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("finishes")
		env.Create("waits")
		time.Sleep(3 * time.Hour)
		defer follow(env)()
		outage := env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "executions", Operation: "query"}, Do: "answer", Status: 403})
		env.Do(http.MethodGet, "/v1/overview", "")
		env.Fixture.Disarm(outage)
		if b := getOverview(env, "1h").Backlog; b.Complete {
			t.Errorf("before the retry: %+v", b)
		}
		env.Deliver(apitest.Completion("finishes", "", "sha256:1"), 1)
		time.Sleep(11 * time.Second)
		if b := getOverview(env, "1h").Backlog; !b.Complete || b.Counts[execution.Running] != 1 {
			t.Errorf("after the retry: %+v", b)
		}
	})
}
