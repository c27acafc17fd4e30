package api_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/test/fixture/apitest"
)

func TestView_ShowsTheDeadlineThatTheWorkerApplies(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		start := time.Now()
		env.CreateRunning("82f3", 1)
		expect := func(when string, want time.Duration) {
			t.Helper()
			time.Sleep(time.Minute) // longer than the caches last
			if got := env.View("82f3").Deadline.Sub(start); got != want {
				t.Errorf("%s, the deadline is after %v, want %v", when, got, want)
			}
		}
		expect("at first", 24*time.Hour)
		env.Fleet = func(context.Context) (registry.Fleet, error) { return fleetWithDeadline(time.Hour), nil }
		expect("with the handler's own", time.Hour)
		env.Post("/v1/types/t/pause", `{"reason":"r","early":true}`, http.StatusOK, "")
		expect("during a pause", time.Hour+3*time.Minute)
		env.Post("/v1/types/t/resume", "", http.StatusOK, "")
		expect("after it", time.Hour+3*time.Minute)
		env.DeliverFailure("82f3", message.DeadlinePassed)
		expect("after a failure", time.Hour+3*time.Minute)
		env.PutClaim("82f3", func(c *claim.Claim) { c.Deadline = start.Add(5 * time.Hour) })
		expect("after a late step", 5*time.Hour)
	})
}

func TestCreate_ShowsTheHandlersDeadlineWithoutReadingIt(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		var reads atomic.Int32
		env.Fleet = func(context.Context) (registry.Fleet, error) {
			reads.Add(1)
			return fleetWithDeadline(time.Hour), nil
		}
		defer env.Fixture.Go(env.WatchFleet)()
		time.Sleep(90 * time.Second)
		before, start := reads.Load(), time.Now()
		submit := func(status int) {
			t.Helper()
			v := apitest.Decode[tasks.Task](t, env.Do(http.MethodPost, "/v1/executions", `{"executionId":"82f3","type":"t","payload":{}}`), status)
			if got := v.Deadline.Sub(start); got != time.Hour {
				t.Errorf("with status %d, the deadline is after %v, want an hour", status, got)
			}
		}
		if submit(http.StatusCreated); reads.Load() != before {
			t.Error("a new task has cost a read of the registrations")
		}
		submit(http.StatusOK)
	})
}

func fleetWithDeadline(d time.Duration) registry.Fleet {
	setup := registry.Setup{Queue: message.Tasks, Types: []string{"t"}, Deadlines: map[string]float64{"t": d.Seconds()}}
	return registry.Record{}.With(registry.Entry{Setup: setup, Worker: registry.Worker{LastSeen: time.Now()}}).Fleet(time.Now())
}
