package api_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/test/fixture/apitest"
)

// burstViews imitates a burst of changes by repeating every change feed entry 25 times. A test's 210 executions then
// appear as 5,250 changes. That exceeds historyLimit, so the API reloads its in-memory index instead of catching up.
type burstViews struct {
	catalog.Views
	failQueries atomic.Bool
	queries     atomic.Int64
}

func (v *burstViews) Changed(ctx context.Context, since time.Time, after string, limit int) ([]execution.Summary, string, bool, error) {
	page, next, end, err := v.Views.Changed(ctx, since, after, limit)
	return slices.Repeat(page, 25), next, end && len(page) == 0, err
}

func (v *burstViews) Older(ctx context.Context, below time.Time, f execution.Filter, after string, limit int) ([]execution.Summary, string, error) {
	if v.queries.Add(1); v.failQueries.Load() {
		return nil, "", message.ErrUnknown
	}
	return v.Views.Older(ctx, below, f, after, limit)
}

// schedule submits n tasks that are due in a day, and lets a minute pass.
func schedule(env *apitest.Env, prefix, taskType string, n int) {
	for i := range n {
		env.Post("/v1/executions", fmt.Sprintf(`{"executionId":"%s%03d","type":%q,"runAt":%q}`, prefix, i, taskType, time.Now().Add(24*time.Hour).Format(time.RFC3339)), http.StatusCreated, "")
	}
	time.Sleep(time.Minute)
}

func wantBody(env *apitest.Env, path string, status int, want string) {
	env.T.Helper()
	if w := env.Do(http.MethodGet, path, ""); w.Code != status || !strings.Contains(w.Body.String(), want) {
		env.T.Errorf("%s: %d %.400s, want %d with %q", path, w.Code, w.Body, status, want)
	}
}

// A burst of submissions makes the server reload its in-memory index of executions, which drops the older ones. GET
// /v1/types must still list their task types, with each type's warnings (catalog/O3).
func TestReload_KeepsTypesAndTheirWarnings(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Views = &burstViews{Views: env.Views}
		env.CreatePrint("finished")
		env.FailPrint("finished", message.DownstreamRejected)
		defer follow(env)()
		time.Sleep(time.Minute)
		schedule(env, "crowd", "t", 210) // more than one page of a query
		schedule(env, "rare", "u", 1)
		env.CreateRunning("a", 1)
		env.PutClaim("a", func(c *claim.Claim) {
			c.Released, c.Waiting = true, &claim.Waiting{Reason: claim.WaitNoHandler, Fence: c.Fence}
		})
		time.Sleep(10 * time.Minute)
		schedule(env, "burst", "v", 210)
		wantBody(env, "/v1/overview", http.StatusOK, `"truncated":true`)
		wantBody(env, "/v1/overview", http.StatusOK, `"oldestWaiting":{"executionId":"a"`)
		restarted := apitest.New(t, env.Fixture)
		restarted.Views = &burstViews{Views: restarted.Views}
		defer follow(restarted)()
		for replica, want := range map[*apitest.Env]string{env: "letter.print:0 t:1 u:0 v:0", restarted: "t:1 u:0 v:0"} {
			var got []string
			for _, v := range apitest.Decode[map[string][]wire.TaskType](t, replica.Do(http.MethodGet, "/v1/types", ""), http.StatusOK)["types"] {
				got = append(got, fmt.Sprint(v.Type, ":", len(v.Warnings)))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("types and their warnings: %q, want %q", got, want)
			}
		}
		if w := env.Post("/v1/types/letter.print/pause", `{"reason":"r","early":true}`, http.StatusOK, ""); strings.Contains(w.Body.String(), "spelling") {
			t.Error(w.Body)
		}
	})
}

// If queries fail while the server reloads its in-memory index of executions, it repeats them later and completes the
// index (catalog/O3).
func TestReload_IsCompletedAfterItsQueriesFailed(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		views := &burstViews{Views: env.Views}
		env.Views = views
		defer follow(env)()
		time.Sleep(time.Minute)
		schedule(env, "burst", "t", 210)
		views.failQueries.Store(true)
		wantBody(env, "/v1/executions", http.StatusOK, "incomplete")
		wantBody(env, "/v1/types", http.StatusOK, "may be missing")
		time.Sleep(time.Minute)
		views.queries.Store(0)
		if time.Sleep(10 * time.Minute); views.queries.Load() > 0 {
			t.Errorf("%d queries without a reader", views.queries.Load())
		}
		views.failQueries.Store(false)
		if w := env.Do(http.MethodGet, "/v1/executions?limit=1", ""); !strings.Contains(w.Body.String(), "burst209") || strings.Contains(w.Body.String(), "warning") {
			t.Errorf("after the fault: %s", w.Body)
		}
	})
}

// While the change feed fails, the overview and the lists of executions, types and workers warn that they are
// stale (catalog/O3).
func TestFollow_FailingFeedMarksEveryListAsStale(t *testing.T) {
	for _, fault := range []control.Rule{{Do: "answer", Status: http.StatusServiceUnavailable}, {Do: "delay", Delay: control.Duration(time.Minute)}} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			paths := []string{"/v1/executions", "/v1/executions?status=FAILED", "/v1/overview", "/v1/types", "/v1/workers"}
			env.Create("a")
			defer follow(env)()
			for _, path := range paths {
				if w := env.Do(http.MethodGet, path, ""); strings.Contains(w.Body.String(), "warning") {
					t.Errorf("%s before the fault: %s", path, w.Body)
				}
			}
			fault.Match.Operation = "change-feed"
			env.ArmExecutions(fault)
			time.Sleep(20 * time.Second)
			for _, path := range paths {
				wantBody(env, path, http.StatusOK, "stale")
			}
		})
	}
}

func TestPause_WarnsIfTheIndexIsMissingFromItsExpiries(t *testing.T) {
	withFailingCatchUp(t, func(_ *testing.T, env *apitest.Env, _ *failingFeed) {
		schedule(env, "crowd", "t", 210)
		env.Post("/v1/types/t/pause", `{"reason":"r","early":true}`, http.StatusOK, "waiting tasks")
	})
}
