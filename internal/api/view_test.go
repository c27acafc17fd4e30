package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

func retrying(c *claim.Claim) {
	c.Released, c.NotBefore, c.CleanFence = true, time.Now().Add(time.Hour), c.Fence
	c.Attempts = []claim.Attempt{{Fence: c.Fence, End: claim.EndReleased, Calls: []claim.CallRecord{{Status: 503, Error: "503 Service Unavailable", Excerpt: "<b>down"}}}}
}

func TestView_ExplainsWaitingAndEffect(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		for id, test := range map[string]struct {
			claim func(*claim.Claim)
			want  string // the reason for waiting, then the effect before and after a cancel
		}{
			"queued":   {nil, "queued none none"},
			"calling":  {held, " unknown unknown"},
			"retrying": {retrying, "retrying none none"},
			"timeout":  {released, "retrying unknown unknown"},
			"step":     {func(c *claim.Claim) { retrying(c); c.Steps = claim.Steps{"a": {Ref: "/a"}} }, "retrying partial partial"},
			"done":     {completed, " applied applied"},
			"unhandled": {func(c *claim.Claim) {
				c.Fence, c.Released, c.Waiting = 0, true, &claim.Waiting{Reason: claim.WaitNoHandler}
			}, "no-handler none none"},
		} {
			b.runs(t, id, 1)
			b.claims(t, id, test.claim)
			before, reason := b.view(id), ""
			if before.Waiting != nil {
				reason = before.Waiting.Reason
			}
			b.post("/v1/executions/"+id+"/cancel", "", 200, "", "If-Match", "*")
			if got := reason + " " + before.Effect + " " + b.view(id).Effect; got != test.want {
				t.Errorf("%s: %q, want %q", id, got, test.want)
			}
		}
		if v := b.view("step"); v.LastError.Excerpt != "<b>down" || v.Steps["a"].Ref != "/a" || len(v.Attempts) != 1 || len(b.view("queued").Attempts) > 0 {
			t.Errorf("%+v", v)
		}
	})
}

func TestView_ReturnsExactResultValueAndWarning(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		const value = `{"Id":1234567890123456789,"total":10.50}`
		event := completion("82f3", b.create(t, "82f3"), "sha256:one")
		event.Completed.Warning = "/id found nothing"
		b.deliver(t, event, 1)
		time.AfterFunc(50*time.Millisecond, func() { // as at a lagging replica
			b.claims(t, "82f3", func(c *claim.Claim) { completed(c); c.Result.Value, c.Warning = []byte(value), "/id found nothing" })
		})
		if v := b.view("82f3"); string(v.Result.Value) != value || fmt.Sprint(v.Warnings) != "[/id found nothing]" {
			t.Errorf("result %s, warnings %q", v.Result.Value, v.Warnings)
		}
	})
}

func TestCancel_FailsUntilEveryClaimIsMarked(t *testing.T) { // E8
	inBubble(t, func(t *testing.T, b *bench) {
		ids := b.several(t, 3)
		b.claims(t, ids[0], completed)
		b.claims(t, ids[1], retrying)
		if _, err := b.hub.Arm(control.Rule{Name: "busy", Match: control.Match{Service: "cosmos", Entity: "claims", Key: ids[1]}, Do: "answer", Status: 429}); err != nil {
			t.Fatal(err)
		}
		b.post("/v1/executions/82f3/cancel", "", 503, "repeat the cancel", "If-Match", "*")
		if err := b.hub.Disarm("busy"); err != nil {
			t.Fatal(err)
		}
		b.relayFor(t, 2*time.Minute) // finishes it without a second request
		if got := fmt.Sprintln(b.claim(t, ids[1]).Status, b.claim(t, ids[2]).Status, b.view("82f3").Effect, len(b.unsent(t))); got != "CANCELLED CANCELLED partial 0\n" {
			t.Errorf("claims, effect and outbox: %s", got)
		}
	})
}

func TestReplay_FollowsTheClaim(t *testing.T) { // E7 O4
	inBubble(t, func(t *testing.T, b *bench) {
		fail := func(id string, change func(*claim.Claim)) {
			b.runs(t, id, 1)
			b.claims(t, id, func(c *claim.Claim) { failed(c); change(c) })
			b.fails(t, id, message.AttemptsExhausted)
		}
		wantVerdict := func(id string, verdict orchestrator.Verdict, newKey bool) {
			t.Helper()
			if r := b.view(id).Replay; r.Verdict != verdict || r.NewKeyAllowed != newKey {
				t.Errorf("%s: %+v, want %s", id, r, verdict)
			}
		}
		fail("rejected", held)
		fail("doubt", func(c *claim.Claim) { c.Failure.Outcome = claim.EffectUnknown })
		fail("long", func(c *claim.Claim) {
			c.Failure.Reason, c.Failure.Outcome, c.CallSeconds = claim.OutcomeUnknown, claim.EffectUnknown, 720
		})
		fail("stored", func(c *claim.Claim) { c.Failure.StoredRejection = true })

		wantVerdict("stored", orchestrator.RejectionStored, true)
		b.failSends(message.ErrTransient) // the relay must find newKey in the stored execution
		b.post("/v1/executions/stored/replay", `{"reason":"x","newKey":true}`, 200, "under a new key")
		b.failSends(nil)
		b.relayFor(t, 2*time.Minute)
		if task, err := message.ParseTask(b.sent[0].Body); err != nil || !task.NewKey {
			t.Errorf("%+v, %v", task, err)
		}
		wantVerdict("doubt", orchestrator.Safe, false)
		time.Sleep(b.ReplaySettle)
		b.post("/v1/executions/doubt/replay", `{"reason":"x","newKey":true,"assertNothingApplied":true}`, 409, "could repeat its effect")

		const asserted = `{"reason":"x","assertNothingApplied":true}`
		b.post("/v1/executions/long/replay", asserted, 409, "may still take effect")
		time.Sleep(time.Until(b.view("long").Replay.NotBefore) + time.Second)
		b.post("/v1/executions/long/replay", asserted, 200, "")

		time.Sleep(48 * time.Hour)
		wantVerdict("rejected", orchestrator.Safe, true)
		wantVerdict("doubt", orchestrator.OutcomeUnknown, false)
		b.post("/v1/executions/doubt/replay", `{"reason":"x"}`, 409, "may have succeeded")
	})
}

func TestWait(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		b.MaxWaiters = 1
		other := &bench{Orchestrator: &orchestrator.Orchestrator{Store: b.Store, Log: b.Log}}
		for _, test := range []struct {
			id        string
			meanwhile func()
			status    execution.Status
			took      time.Duration
		}{
			{"here", func() { b.fails(t, "here", "x") }, execution.Failed, 5 * time.Second},
			{"elsewhere", func() { other.fails(t, "elsewhere", "x") }, execution.Failed, 5500 * time.Millisecond},
			{"timeout", func() {
				for id, status := range map[string]int{"timeout?wait=1s": 503, "here?wait=1": 200, "none?wait=1s": 404, "here?wait=2m": 400} {
					if w := b.ask(http.MethodGet, "/v1/executions/"+id, ""); w.Code != status {
						t.Errorf("%s at the waiter limit: %d, want %d", id, w.Code, status)
					}
				}
			}, execution.Running, 30 * time.Second},
			{"shutdown", b.ReleaseWaiters, execution.Running, 5 * time.Second},
		} {
			b.create(t, test.id)
			start := time.Now()
			time.AfterFunc(5*time.Second, test.meanwhile)
			if v := b.view(test.id + "?wait=30s"); v.Status != test.status || time.Since(start) != test.took {
				t.Errorf("%s: %s after %v, want %s after %v", test.id, v.Status, time.Since(start), test.status, test.took)
			}
		}
	})
}

func TestHandle_EventWithoutExecutionSettlesAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		if s := b.deliver(t, completion("none", "", "sha256:one"), 1); s.Reason != orchestrator.UnknownExecution {
			t.Errorf("%+v", s)
		}
		b.create(t, "82f3")
		b.arm(t, control.Rule{Match: control.Match{Operation: "read"}, Do: "answer", Status: http.StatusNotFound, Times: 1})
		if s := b.deliver(t, completion("82f3", "", "sha256:one"), 1); s.Action != delivery.Complete {
			t.Errorf("after a stale read: %+v", s)
		}
	})
}

func TestOverviewAndListDetails(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		b.runs(t, "old", 1)
		time.Sleep(3 * time.Hour) // older than the index
		for _, id := range []string{"done", "failed", "retrying"} {
			b.runs(t, id, 1)
		}
		time.Sleep(5 * time.Minute)
		b.deliver(t, completion("done", "", "sha256:one"), 1)
		b.fails(t, "failed", "x")
		b.claims(t, "retrying", retrying)
		defer b.follow()()
		v := read[api.Overview](t, b.ask(http.MethodGet, "/v1/overview?period=2h", ""), http.StatusOK)
		last := len(v.Buckets) - 1
		got := fmt.Sprintln(v.Types, v.Truncated, v.BucketSeconds, v.Buckets[last-5].Created, v.Buckets[last].Completed, v.Buckets[last].Failed, v.OldestWaiting.ExecutionID)
		if want := "[{t map[CANCELLED:0 COMPLETED:1 FAILED:1 RUNNING:1]}] true 60 3 1 1 old\n"; got != want {
			t.Errorf("got  %swant %s", got, want)
		}
		for range 2 {
			list := b.ask(http.MethodGet, "/v1/executions?details=true", "").Body.String()
			for _, want := range []string{`"durationMs":300000`, `"attempts":1,"waiting":{"reason":"retrying"`, `"lastError":"503 Service Unavailable"`} {
				if !strings.Contains(list, want) {
					t.Errorf("%s lacks %s", list, want)
				}
			}
			// The second list must come from the cache.
			if _, err := b.hub.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "answer", Status: 403}); err != nil {
				t.Fatal(err)
			}
		}
	})
}
