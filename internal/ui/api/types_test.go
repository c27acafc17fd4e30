package api_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/test/fixture/apitest"
)

func TestTypes_PauseWarnsBeforeLimitsExpire(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.MessageTTL = 14 * 24 * time.Hour
		env.FollowPeriod = time.Minute // an idle server wakes once per period, and the test lasts 20 days
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.Released)
		defer follow(env)()
		env.Post("/v1/types/t/pause", `{}`, 400, "reason is required")
		env.Post("/v1/types/a+b/resume", ``, 400, "task type contains")
		env.Post("/v1/types/t/pause", `{"reason":"maintenance","early":true}`, 200, `"paused":true,"by":"anonymous","reason":"maintenance"`)
		if w := env.View("82f3").Waiting; w.Reason != tasks.WaitPaused {
			t.Errorf("%+v", w)
		}
		for i, want := range []string{"idempotency key", "the message", "notAfter"} {
			time.Sleep([]time.Duration{0, 13*24 + 1, 7 * 24}[i] * time.Hour)
			v := apitest.Decode[map[string][]wire.TaskType](t, env.Do(http.MethodGet, "/v1/types", ""), http.StatusOK)["types"][0]
			if len(v.Warnings) != i+1 || !strings.Contains(v.Warnings[i], want) || !v.Expiries[i].At.After(time.Now()) {
				t.Errorf("%+v, want a warning about %s before it expires", v, want)
			}
		}
		var log strings.Builder
		env.Log = slog.New(slog.NewTextHandler(&log, nil))
		ctx, cancel := context.WithTimeout(t.Context(), env.ReconcilePeriod+time.Second)
		defer cancel()
		if err := env.WatchPauses(ctx); err != nil || strings.Count(log.String(), " type=t detail=") != 3 {
			t.Errorf("%v: %s", err, &log)
		}
		env.Post("/v1/types/t/resume", "", 200, `"paused":false`)
		if w := env.View("82f3").Waiting; w.Reason != "retrying" {
			t.Errorf("%+v", w)
		}
	})
}

func TestTypes_PauseDoesNotWarnOfTheKeyOfAPolledOperation(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		defer follow(env)()
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", func(c *claim.Claim) {
			c.Released, c.Pending.Accepted = true, &journal.Operation{Operation: "https://a.example/1"}
		})
		env.Post("/v1/types/t/pause", `{"reason":"maintenance","early":true}`, 200, `"paused":true`)
		if v := apitest.Decode[map[string][]wire.TaskType](t, env.Do(http.MethodGet, "/v1/types", ""), http.StatusOK)["types"][0]; len(v.Warnings) > 0 {
			t.Error(v.Warnings)
		}
	})
}

func TestTypes_ShowOpenBreakers(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.Create("held")
		defer follow(env)()
		env.Fixture.Must(env.Fixture.OpenCosmos("worker").Registrar(registry.Setup{Queue: message.Tasks}, "w", "v1").Renew(t.Context()))
		report := typestate.Report{Worker: "w", Type: "t", State: typestate.Open, Cause: message.FailureConnection, ExpiresAt: time.Now().Add(time.Hour)}
		if err := env.Types.(*cosmos.TypeStore).Report(t.Context(), "w", []typestate.Report{report}); err != nil {
			t.Fatal(err)
		}
		got := env.View("held").Waiting.Reason
		for _, v := range apitest.Decode[map[string][]wire.TaskType](t, env.Do(http.MethodGet, "/v1/types", ""), http.StatusOK)["types"] {
			got += fmt.Sprintf(", %s %d", v.Type, len(v.Breakers))
		}
		if got != "breaker-open, letter.print 0, t 1" {
			t.Error(got)
		}
		time.Sleep(registry.LiveFor + 2*time.Second)
		if list := env.Do(http.MethodGet, "/v1/types", "").Body.String(); strings.Contains(list, `"open"`) || env.View("held").Waiting.Reason != tasks.WaitQueued {
			t.Errorf("after the worker is lost: %s, %+v", list, env.View("held").Waiting)
		}
	})
}

func TestTypes_BreakerOfAnotherSourceHoldsNoExecutionBack(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("queued")
		env.Fixture.Must(env.Fixture.OpenCosmos("worker").Registrar(registry.Setup{Queue: "orders"}, "w", "v1").Renew(t.Context()))
		report := typestate.Report{Worker: "w", Source: "orders", Type: "t", State: typestate.Open, ExpiresAt: time.Now().Add(time.Hour)}
		if err := env.Types.(*cosmos.TypeStore).Report(t.Context(), "w", []typestate.Report{report}); err != nil {
			t.Fatal(err)
		}
		if got := env.View("queued").Waiting; got.Reason != "queued" || strings.Contains(got.Description, "held back") {
			t.Error(got)
		}
	})
}

func TestTypes_PauseRejectsATypeThatNoWorkerHasRegistered(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Fixture.Must(env.Fixture.OpenCosmos("worker").Registrar(registry.Setup{Queue: "tasks", Types: []string{"letter.print"}}, "w", "v1").Renew(t.Context()))
		env.Post("/v1/types/Letter.print/pause", `{"reason":"r"}`, 409, `"set":"early"`)
		if list := env.Do(http.MethodGet, "/v1/types", "").Body.String(); strings.Contains(list, "Letter.print") {
			t.Errorf("the rejected pause is listed: %s", list)
		}
		env.Post("/v1/types/letter.print/pause", `{"reason":"r"}`, 200, `"paused":true`)
		env.Fleet = func(context.Context) (registry.Fleet, error) { return registry.Fleet{}, context.DeadlineExceeded }
		env.Post("/v1/types/Letter.print/pause", `{"reason":"r"}`, 200, `"paused":true`)
	})
}

func TestTypes_PauseWarnsOfAnUnknownType(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		defer follow(env)()
		env.CreateRunning("82f3", 1)
		env.Post("/v1/types/typo/pause", `{"reason":"r","early":true}`, 200, "spelling")
		if list := env.Do(http.MethodGet, "/v1/types", "").Body.String(); !strings.Contains(list, "spelling") {
			t.Errorf("the list has no warning: %s", list)
		}
		env.Post("/v1/types/typo/resume", "", 200, `"paused":false`)
		if list := env.Do(http.MethodGet, "/v1/types", "").Body.String(); strings.Contains(list, "typo") {
			t.Errorf("the resumed type is still listed: %s", list)
		}
		if w := env.Post("/v1/types/t/pause", `{"reason":"r","early":true}`, 200, "does not extend"); strings.Contains(w.Body.String(), "spelling") {
			t.Errorf("a known type gets the warning: %s", w.Body)
		}
	})
}

func TestTypes_PauseKnowsTheTypesOfExistingQueues(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		defer follow(env)()
		setup := registry.Setup{Queue: "orders", Format: "json", Types: []string{"ship"}}
		env.Fleet = func(context.Context) (registry.Fleet, error) {
			return registry.Record{}.With(registry.Entry{Setup: setup, Worker: registry.Worker{LastSeen: time.Now()}}).Fleet(time.Now()), nil
		}
		env.Post("/v1/types/shipp/pause", `{"reason":"r","early":true}`, 200, "spelling")
		if w := env.Post("/v1/types/ship/pause", `{"reason":"r"}`, 200, `"paused":true`); strings.Contains(w.Body.String(), "spelling") {
			t.Errorf("a registered type gets the warning: %s", w.Body)
		}
	})
}

func TestTypes_WarnOfStalledTasks(t *testing.T) {
	for reason, want := range map[string]string{
		claim.WaitRetrying:  `"a".*retrying.*no token`,
		claim.WaitNoHandler: `"a".*no-handler.*no token`,
		claim.WaitPolling:   "^$",
	} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			env.CreateRunning("a", 1)
			env.PutClaim("a", func(c *claim.Claim) {
				c.Released, c.Waiting = true, &claim.Waiting{Reason: reason, Fence: c.Fence}
				c.Attempts = []claim.Attempt{{Fence: c.Fence, Calls: []claim.CallRecord{{Error: "no token"}}}}
			})
			defer follow(env)()
			v := apitest.Decode[map[string][]wire.TaskType](t, env.Do(http.MethodGet, "/v1/types", ""), http.StatusOK)["types"][0]
			if got := strings.Join(v.Warnings, "; "); len(v.Warnings) > 1 || !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s: warnings %q, want %q", reason, got, want)
			}
		})
	}
}

func TestPause_CountsAWorkflowsLimitsFromItsLastWait(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", apitest.AwaitsApproval)
		time.Sleep(25 * 24 * time.Hour)
		notAfter := env.Claim("82f3").NotAfter
		if w := env.Post("/v1/types/t/pause", `{"reason":"r","early":true}`, 200, notAfter.Format(time.RFC3339)); strings.Contains(w.Body.String(), "reaches its notAfter") {
			t.Errorf("the warning is 26 days early: %s", w.Body)
		}
		if v := env.View("82f3"); !v.NotAfter.Equal(notAfter) {
			t.Errorf("the view has the notAfter %v, want %v", v.NotAfter, notAfter)
		}
	})
}

func TestTypes_NewRunIsNotYetHeldBack(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreatePrint("82f3")
		env.FailPrint("82f3", message.DownstreamRejected)
		report := typestate.Report{Worker: "w", Type: "letter.print", State: typestate.Deferring, ExpiresAt: time.Now().Add(time.Hour)}
		if err := env.Types.(*cosmos.TypeStore).Report(t.Context(), "w", []typestate.Report{report}); err != nil {
			t.Fatal(err)
		}
		env.Post("/v1/executions/82f3/replay", `{"reason":"r"}`, 200, "RUNNING")
		for _, want := range []bool{false, true} {
			if got := env.View("82f3").Waiting; got.Reason != tasks.WaitQueued || strings.Contains(got.Description, "held back") != want {
				t.Errorf("%+v, want held back: %t", got, want)
			}
			time.Sleep(time.Minute)
		}
	})
}
