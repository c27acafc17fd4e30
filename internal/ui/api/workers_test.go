package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/test/fixture/apitest"
)

func TestWorkers_NameTheTypesThatWaitWithoutAWorker(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Fixture.Go(env.Follow)
		expect := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			var got []string
			for _, alarm := range apitest.Decode[registry.Report](t, env.Do(http.MethodGet, "/v1/workers", ""), http.StatusOK).Unserved {
				got = append(got, alarm.Type)
			}
			if fmt.Sprint(got) != want {
				t.Errorf("%v, want %s", got, want)
			}
		}
		env.CreatePrint("letter")
		env.Post("/v1/executions", `{"type":"later","payload":{},"runAt":"`+time.Now().Add(24*time.Hour).Format(time.RFC3339)+`"}`, http.StatusCreated, "")
		env.Post("/v1/executions", `{"type":"paused","payload":{}}`, http.StatusCreated, "")
		env.Post("/v1/types/paused/pause", `{"reason":"maintenance","early":true}`, http.StatusOK, "")
		expect(time.Minute, "[]")
		expect(time.Minute, "[letter.print]")

		setup := registry.Setup{
			Service: registry.ServiceWorker, Queue: "tasks", Format: registry.FormatTask, Types: []string{"letter.print"},
			Requires: map[string]int{"letter.print": 3}, Projections: []registry.Projection{{Container: "balances"}},
		}
		worker := env.Fixture.OpenCosmos("worker").Registrar(setup, "worker", "v1")
		env.Fixture.Must(worker.Renew(t.Context()))
		expect(5*time.Second, "[]")
		env.Fixture.Must(worker.Stop(t.Context()))
		expect(2*time.Minute, "[letter.print]")

		env.DeliverFailure("letter", "Rejected")
		expect(time.Hour, "[]")
		env.Post("/v1/executions/letter/replay", `{"reason":"fixed","assertNothingApplied":true}`, http.StatusOK, "")
		expect(time.Minute, "[]") // not listed yet: the wait for a worker counts from the replay, not the submission
		expect(time.Minute, "[letter.print]")
	})
}

func TestWaiting_AdvisesADeploymentOnlyWhileNoLiveWorkerHasTheHandler(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const advice = "no handler here: deploy one"
		env.CreateRunning("a", 1)
		env.PutClaim("a", func(c *claim.Claim) {
			c.Fence, c.Pending.Unrecorded, c.Released, c.Waiting = 0, 0, true, &claim.Waiting{Reason: claim.WaitNoHandler, Description: advice}
		})
		before := env.View("a")
		setup := registry.Setup{Service: registry.ServiceWorker, Queue: "tasks", Format: registry.FormatTask, Types: []string{before.Type}}
		env.Fixture.Must(env.Fixture.OpenCosmos("worker").Registrar(setup, "worker", "v1").Renew(t.Context()))
		time.Sleep(15 * time.Second)
		if after := env.View("a").Waiting.Description; before.Waiting.Description != advice || !strings.Contains(after, "live worker") || strings.Contains(after, "deploy") {
			t.Errorf("without a worker: %q; with one: %q", before.Waiting.Description, after)
		}
	})
}
