package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/fixture/apitest"
)

func retrying(c *claim.Claim) {
	c.Released, c.NotBefore, c.Pending.Unrecorded = true, time.Now().Add(time.Hour), 0
	c.Attempts = []claim.Attempt{{Fence: c.Fence, End: claim.EndReleased, Calls: []claim.CallRecord{{Status: 503, Error: "503 Service Unavailable", Excerpt: "<b>down"}}}}
}

func TestView_ExplainsWaitingAndEffect(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for id, test := range map[string]struct {
			claim func(*claim.Claim)
			want  string // three values: why the task waits (may be empty), its effect, and its effect after a cancel
		}{
			"queued":   {nil, "queued none none"},
			"calling":  {apitest.Held, " unknown unknown"},
			"retrying": {retrying, "retrying none none"},
			"timeout":  {apitest.Released, "retrying unknown unknown"},
			"step":     {func(c *claim.Claim) { retrying(c); c.Steps = journal.Steps{"a": {Ref: "/a"}} }, "retrying partial partial"},
			"done":     {apitest.Completed, " applied applied"},
			"unhandled": {func(c *claim.Claim) {
				c.Fence, c.Pending.Unrecorded, c.Released, c.Waiting = 0, 0, true, &claim.Waiting{Reason: claim.WaitNoHandler}
			}, "no-handler none none"},
		} {
			env.CreateRunning(id, 1)
			env.PutClaim(id, test.claim)
			before, reason := env.View(id), ""
			if before.Waiting != nil {
				reason = before.Waiting.Reason
			}
			env.Post("/v1/executions/"+id+"/cancel", "", 200, "", "If-Match", "*")
			if got := reason + " " + before.Effect + " " + env.View(id).Effect; got != test.want {
				t.Errorf("%s: %q, want %q", id, got, test.want)
			}
		}
		if v := env.View("step"); v.LastError.Excerpt != "<b>down" || v.Steps["a"].Ref != "/a" || len(v.Attempts) != 1 || len(env.View("queued").Attempts) > 0 {
			t.Errorf("%+v", v)
		}
	})
}

func TestView_FailureShowsTheEffectOfALaterRun(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.DeliverFailure("82f3", message.DownstreamRejected)
		env.PutClaim("82f3", func(c *claim.Claim) { c.Run, c.Pending.CallStarted = 2, true })
		if v := env.View("82f3"); v.Effect != "unknown" || v.Failure.Outcome != "unknown" {
			t.Errorf("the effect is %s and the failure's outcome %s, want both unknown", v.Effect, v.Failure.Outcome)
		}
	})
}

func TestView_ReturnsExactResultValueAndWarning(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const value = `{"Id":1234567890123456789,"total":10.50}`
		event := apitest.Completion("82f3", env.Create("82f3"), "sha256:one")
		event.Completed.Warning = "/id found nothing"
		env.Deliver(event, 1)
		time.AfterFunc(50*time.Millisecond, func() { // the result appears late, as on a lagging replica
			env.PutClaim("82f3", func(c *claim.Claim) {
				apitest.Completed(c)
				c.Result.Value, c.Warning = []byte(value), "/id found nothing"
			})
		})
		if v := env.View("82f3"); string(v.Result.Value) != value || fmt.Sprint(v.Warnings) != "[/id found nothing]" {
			t.Errorf("result %s, warnings %q", v.Result.Value, v.Warnings)
		}
	})
}

// The cancel of a fan-out succeeds only once it has been written to the claim of every child (orchestrator/E8).
func TestCancel_FailsUntilEveryClaimIsMarked(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		ids := env.CreateFanOut(3)
		env.PutClaim(ids[0], apitest.Completed)
		env.PutClaim(ids[1], retrying)
		env.Fixture.Arm(control.Rule{Name: "busy", Match: control.Match{Service: "cosmos", Entity: "claims", Key: ids[1]}, Do: "answer", Status: 429})
		env.Post("/v1/executions/82f3/cancel", "", 503, "repeat the cancel", "If-Match", "*")
		env.Fixture.Disarm("busy")
		env.RelayFor(2 * time.Minute) // the relay finishes the cancel without a second request
		if got := fmt.Sprintln(env.Claim(ids[1]).Status, env.Claim(ids[2]).Status, env.View("82f3").Effect, len(env.Outbox())); got != "CANCELLED CANCELLED partial 0\n" {
			t.Errorf("claims, effect and outbox: %s", got)
		}
	})
}

// The stored claim decides both the replay verdict and whether a replay is accepted (orchestrator/E7,
// deadletter/O4).
func TestReplay_FollowsTheClaim(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		fail := func(id string, change func(*claim.Claim)) {
			env.CreateRunning(id, 1)
			env.PutClaim(id, func(c *claim.Claim) { apitest.Failed(c); change(c) })
			env.DeliverFailure(id, message.AttemptsExhausted)
		}
		wantVerdict := func(id string, verdict deadletter.Verdict, newKey bool) {
			t.Helper()
			if r := env.View(id).Replay; r.Verdict != verdict || r.NewKeyAllowed != newKey {
				t.Errorf("%s: %+v, want %s", id, r, verdict)
			}
		}
		fail("rejected", apitest.Held)
		fail("doubt", func(c *claim.Claim) { c.Failure.Outcome = journal.EffectUnknown })
		fail("long", func(c *claim.Claim) {
			c.Failure.Reason, c.Failure.Outcome, c.CallSeconds = message.OutcomeUnknown, journal.EffectUnknown, 720
		})
		fail("stored", func(c *claim.Claim) { c.Failure.StoredRejection = true })

		wantVerdict("stored", deadletter.RejectionStored, true)
		env.FailSends(message.ErrTransient) // leaves the send to the outbox relay, which must read newKey from the stored execution
		env.Post("/v1/executions/stored/replay", `{"reason":"x","newKey":true}`, 200, "under a new key")
		env.FailSends(nil)
		env.RelayFor(2 * time.Minute)
		if task, err := message.ParseTask(env.Sent()[0].Body); err != nil || !task.NewKey {
			t.Errorf("%+v, %v", task, err)
		}
		wantVerdict("doubt", deadletter.Safe, false)
		time.Sleep(env.ReplaySettle)
		env.Post("/v1/executions/doubt/replay", `{"reason":"x","newKey":true,"assertNothingApplied":true}`, 409, "could repeat")

		const asserted = `{"reason":"x","assertNothingApplied":true}`
		env.Post("/v1/executions/long/replay", asserted, 409, "may still take effect")
		time.Sleep(time.Until(env.View("long").Replay.NotBefore) + time.Second)
		env.Post("/v1/executions/long/replay", asserted, 200, "")

		time.Sleep(48 * time.Hour)
		wantVerdict("rejected", deadletter.Safe, true)
		wantVerdict("doubt", deadletter.OutcomeUnknown, false)
		env.Post("/v1/executions/doubt/replay", `{"reason":"x"}`, 409, "may have succeeded")
	})
}

func TestLongPoll_ReturnsOnFinishTimeoutOrShutdown(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.MaxWaiters = 1
		other := apitest.New(t, env.Fixture)
		for _, test := range []struct {
			id        string
			meanwhile func()
			status    execution.Status
			took      time.Duration
		}{
			{"here", func() { env.DeliverFailure("here", "x") }, execution.Failed, 5 * time.Second},
			{"elsewhere", func() { other.DeliverFailure("elsewhere", "x") }, execution.Failed, 5500 * time.Millisecond},
			{"timeout", func() {
				for id, status := range map[string]int{"timeout?wait=1s": 503, "here?wait=1": 200, "none?wait=1s": 404, "here?wait=2m": 400} {
					if w := env.Do(http.MethodGet, "/v1/executions/"+id, ""); w.Code != status {
						t.Errorf("%s at the waiter limit: %d, want %d", id, w.Code, status)
					}
				}
			}, execution.Running, 30 * time.Second},
			{"shutdown", env.ReleaseWaiters, execution.Running, 5 * time.Second},
		} {
			env.Create(test.id)
			start := time.Now()
			time.AfterFunc(5*time.Second, test.meanwhile)
			if v := env.View(test.id + "?wait=30s"); v.Status != test.status || time.Since(start) != test.took {
				t.Errorf("%s: %s after %v, want %s after %v", test.id, v.Status, time.Since(start), test.status, test.took)
			}
		}
	})
}

func TestOverview_CountsAndCachedListDetails(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("old", 1)
		time.Sleep(3 * time.Hour) // now the execution is too old for the in-memory index
		for _, id := range []string{"done", "failed", "retrying"} {
			env.CreateRunning(id, 1)
		}
		time.Sleep(5 * time.Minute)
		env.Deliver(apitest.Completion("done", "", "sha256:one"), 1)
		env.DeliverFailure("failed", "x")
		env.PutClaim("retrying", retrying)
		defer follow(env)()
		v := apitest.Decode[catalog.Overview](t, env.Do(http.MethodGet, "/v1/overview?period=2h", ""), http.StatusOK)
		last := len(v.Buckets) - 1
		got := fmt.Sprintln(v.Types, v.Truncated, v.BucketSeconds, v.Buckets[last-5].Created, v.Buckets[last].Completed, v.Buckets[last].Failed, v.OldestWaiting.ExecutionID)
		if want := "[{t map[CANCELLED:0 COMPLETED:1 FAILED:1 RUNNING:1]}] true 60 3 1 1 old\n"; got != want {
			t.Errorf("got  %swant %s", got, want)
		}
		for range 2 {
			list := env.Do(http.MethodGet, "/v1/executions?details=true", "").Body.String()
			for _, want := range []string{`"durationMs":300000`, `"attempts":1,"waiting":{"reason":"retrying"`, `"lastError":"503 Service Unavailable"`} {
				if !strings.Contains(list, want) {
					t.Errorf("%s lacks %s", list, want)
				}
			}
			// The second list must come from the cache.
			env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "answer", Status: 403})
		}
	})
}

// Until a cancel has reached the claim, a call is still possible, so the effect is not reported as none
// (claim/C13).
func TestCancel_EffectIsNotNoneWhileTheTaskCanStillRun(t *testing.T) {
	for name, create := range map[string]func(*apitest.Env) (claimID string){
		"task":    func(env *apitest.Env) string { env.CreateRunning("82f3", 1); return "82f3" },
		"fan-out": func(env *apitest.Env) string { return env.CreateFanOut(1)[0] },
	} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			id := create(env)
			env.PutClaim(id, retrying)
			env.Fixture.Arm(control.Rule{Name: "down", Match: control.Match{Service: "cosmos", Entity: "claims", Key: id, Operation: "replace"}, Do: "answer", Status: 503})
			env.Post("/v1/executions/82f3/cancel", "", 503, "repeat the cancel", "If-Match", "*")
			if v := env.View("82f3"); v.Status != "CANCELLED" || v.Effect != journal.EffectUnknown {
				t.Errorf("%s: %s with the effect %s before the claim is cancelled", name, v.Status, v.Effect)
			}
			env.Fixture.Disarm("down")
			env.RelayFor(2 * time.Minute)
			if v := env.View("82f3"); v.Effect != journal.EffectNone {
				t.Errorf("%s: the effect is %s afterwards", name, v.Effect)
			}
		})
	}
}
