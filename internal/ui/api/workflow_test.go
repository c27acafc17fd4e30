package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks"
	"oneeffect/test/fixture/apitest"
)

func TestWaiting_WorkflowIsQueuedOnceItsWaitIsOver(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		want := func(id, reason, text string) {
			t.Helper()
			if w := env.View(id).Waiting; w == nil || w.Reason != reason || !strings.Contains(w.Description, text) {
				t.Errorf("%s: %+v, want %s and %q", id, w, reason, text)
			}
		}
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.AwaitsApproval)
		env.CreateRunning("sleeper", 1)
		env.PutClaim("sleeper", func(c *claim.Claim) {
			until := time.Now().Add(time.Minute)
			c.Plan, c.Workflow = journal.NoStep(), &journal.Workflow{}
			c.Suspend(journal.Timer{Name: "nap", Kind: journal.KindSleep, Until: until}, claim.Policy{}, time.Now())
			c.Release(journal.Pause{Suspended: true, Until: until, Description: `sleep "nap"`})
		})
		want("82f3", claim.WaitSignal, "")
		env.Post(approval, "true", http.StatusAccepted, "")
		want("82f3", tasks.WaitQueued, `signal "approval" has arrived`)
		time.Sleep(2 * time.Minute)
		want("sleeper", tasks.WaitQueued, `sleep "nap" is over`)
	})
}

func TestOverview_SkipsSuspendedWorkflows(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		defer follow(env)()
		created := 0
		want := func(workflows int, oldest string, unknown bool) {
			t.Helper()
			for ; created < workflows; created++ {
				id := fmt.Sprint("workflow-", created)
				env.CreateRunning(id, 1)
				env.PutClaim(id, apitest.AwaitsApproval)
			}
			time.Sleep(3 * time.Second)
			v := apitest.Decode[catalog.Overview](t, env.Do(http.MethodGet, "/v1/overview", ""), http.StatusOK)
			if (v.OldestWaiting == nil) != (oldest == "") || oldest != "" && v.OldestWaiting.ExecutionID != oldest || v.OldestWaitingUnknown != unknown {
				t.Errorf("with %d workflows: oldest %+v, unknown %t", workflows, v.OldestWaiting, v.OldestWaitingUnknown)
			}
		}
		want(2, "", false)
		env.Create("first")
		time.Sleep(time.Second)
		want(70, "first", false)
		env.Post("/v1/executions/first/cancel", `{"reason":"x"}`, http.StatusOK, "", "If-Match", "*")
		env.Create("second")
		want(70, "", true)
		// The reconciler marks the waiting workflows as idle. The overview then skips them without reading their
		// claims.
		env.ReconcileFor(env.ReconcileAge + 2*env.ReconcilePeriod)
		want(70, "second", false)
	})
}

func TestSignal_WakeUpContinuesTheExecutionsTrace(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		inTrace := func(id string) context.Context {
			return propagation.TraceContext{}.Extract(t.Context(), propagation.MapCarrier{"traceparent": "00-" + id + "-b7ad6b7169203331-01"})
		}
		submission, woken := strings.Repeat("a", 32), ""
		env.Ctx = inTrace(submission)
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.AwaitsApproval)
		env.Ctx, env.Send = inTrace(strings.Repeat("b", 32)), func(ctx context.Context, _ message.Message) error {
			woken = trace.SpanContextFromContext(ctx).TraceID().String()
			return nil
		}
		if env.Post(approval, "true", http.StatusAccepted, ""); woken != submission {
			t.Errorf("the wake-up was sent in trace %q", woken)
		}
	})
}
