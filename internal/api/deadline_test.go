package api_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/registry"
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
		env.Fleet = func(context.Context) (registry.Fleet, error) {
			setup := registry.Setup{Queue: message.Tasks, Types: []string{"t"}, Deadlines: map[string]float64{"t": 3600}}
			return registry.Record{}.With(registry.Entry{Setup: setup, Worker: registry.Worker{LastSeen: time.Now()}}).Fleet(time.Now()), nil
		}
		expect("with the handler's own", time.Hour)
		env.Post("/v1/types/t/pause", `{"reason":"r"}`, http.StatusOK, "")
		expect("during a pause", time.Hour+3*time.Minute)
		env.Post("/v1/types/t/resume", "", http.StatusOK, "")
		expect("after it", time.Hour+3*time.Minute)
		env.DeliverFailure("82f3", message.DeadlinePassed)
		expect("after a failure", time.Hour+3*time.Minute)
		env.PutClaim("82f3", func(c *claim.Claim) { c.Deadline = start.Add(5 * time.Hour) })
		expect("after a late step", 5*time.Hour)
	})
}
