package orchestrator_test

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

const chargeFound = `{"reason":"found","resultRef":"ch_1"}`

// lostCharge is the claim of a task that failed in the first of two steps.
func lostCharge(c *claim.Claim) {
	c.Plan, c.Keyed, c.KeylessStep, c.CallStarted = claim.Plan{{Name: "charge"}, {Name: "ship"}}, false, "charge", true
	c.Status, c.Failure = claim.StatusFailed, &claim.Failure{Reason: message.OutcomeUnknown, Outcome: claim.EffectUnknown}
}

func (b *bench) failsWith(t *testing.T, changes ...func(*claim.Claim)) {
	b.create(t, "82f3")
	b.claims(t, "82f3", func(c *claim.Claim) {
		for _, change := range changes {
			change(c)
		}
	})
	b.fails(t, "82f3", message.OutcomeUnknown)
}

func (b *bench) wantContinued(t *testing.T, id string) {
	t.Helper()
	e, c, task := b.load(t, id).Execution, b.claim(t, id), b.tasks(t)[id]
	if e.Status != execution.Running || e.Run != 2 || task.Run != 2 || task.Asserted {
		t.Errorf("execution %s in run %d, task %+v: want run 2 to be sent", e.Status, e.Run, task)
	}
	if len(c.Steps) != 1 || c.Steps["charge"].Ref != "ch_1" || c.Effect() != claim.EffectPartial || c.Accepted != nil || c.Replay(time.Now()) != claim.ReplaySafe {
		t.Errorf("claim %+v: want only the charge", c)
	}
}

func TestResolve_InterruptedAfterTheClaimWrite(t *testing.T) { // E7 C15
	for name, finish := range map[string]func(*testing.T, *bench){
		"same request": func(_ *testing.T, b *bench) {
			b.post("/v1/executions/82f3/resolve", chargeFound, http.StatusOK, `"remainingSteps":["ship"]`)
		},
		"reconciler": func(t *testing.T, b *bench) { b.reconcileFor(t, time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *bench) {
				b.failsWith(t, lostCharge)
				b.arm(t, control.Rule{Name: "outage", Match: control.Match{Operation: "batch"}, Do: "answer", Status: http.StatusServiceUnavailable})
				b.post("/v1/executions/82f3/resolve", chargeFound, http.StatusServiceUnavailable, "")
				if err := b.hub.Disarm("outage"); err != nil {
					t.Fatal(err)
				}
				b.post("/v1/executions/82f3/resolve", `{"reason":"found","resultRef":"ch_2"}`, http.StatusConflict, "already resolved")
				finish(t, b)
				b.wantContinued(t, "82f3")
				if history := b.load(t, "82f3").Execution.History; history[len(history)-1].Detail != "found" {
					t.Errorf("the history lacks the reason: %+v", history)
				}
			})
		})
	}
}

func TestResolve_LostResponseOfEitherWrite(t *testing.T) { // E7 C15
	for _, operation := range []string{"replace", "batch"} {
		inBubble(t, func(t *testing.T, b *bench) {
			b.failsWith(t, lostCharge, func(c *claim.Claim) { c.Accepted = &claim.Accepted{Step: "charge"} })
			b.arm(t, control.Rule{Match: control.Match{Operation: operation}, When: "after", Do: "drop", Times: 1})
			b.post("/v1/executions/82f3/resolve", chargeFound, http.StatusOK, `"remainingSteps":["ship"]`)
			b.relayFor(t, 5*time.Minute)
			b.wantContinued(t, "82f3")
		})
	}
}

func TestResolve_AllOvertakenByAReplayIsReportedAndRecorded(t *testing.T) { // E7
	inBubble(t, func(t *testing.T, b *bench) {
		b.create(t, "82f3")
		b.claims(t, "82f3", func(c *claim.Claim) {
			c.Status, c.Failure = claim.StatusFailed, &claim.Failure{Reason: message.DownstreamRejected, Outcome: claim.EffectNone}
		})
		b.fails(t, "82f3", message.DownstreamRejected)
		etag := string(b.load(t, "82f3").ETag)
		b.arm(t, control.Rule{Name: "slow", Match: control.Match{Operation: "patch"}, Do: "hold", Times: 1})
		var resolving sync.WaitGroup
		resolving.Go(func() {
			b.post("/v1/executions/82f3/resolve", `{"reason":"by hand","resultRef":"r","all":true}`, http.StatusOK, `"COMPLETED"`, "If-Match", etag)
		})
		synctest.Wait()
		b.post("/v1/executions/82f3/replay", `{"reason":"again"}`, http.StatusOK, `"RUNNING"`)
		if err := b.hub.Release("slow", control.Release{Action: "go"}); err != nil {
			t.Fatal(err)
		}
		resolving.Wait()
		if history := b.load(t, "82f3").Execution.History; history[len(history)-1].Detail != "by hand" {
			t.Errorf("the history lacks the resolve: %+v", history)
		}
	})
}

func TestResolve_WrongValueIsNamedAndCanBeCorrected(t *testing.T) { // C15
	inBubble(t, func(t *testing.T, b *bench) {
		b.create(t, "82f3")
		b.claims(t, "82f3", func(c *claim.Claim) {
			c.Plan, c.Keyed = claim.Plan{{Name: "charge"}, {Name: "ship"}}, true
			c.Steps = claim.Steps{"charge": {Ref: "ch_1", Value: []byte(`"wrong"`)}}
			c.Resolutions = []claim.Resolution{{Step: "charge"}}
			c.Status, c.Failure = claim.StatusFailed, &claim.Failure{Reason: message.InvalidPayload, Outcome: claim.EffectPartial}
		})
		b.fails(t, "82f3", message.InvalidPayload)
		if body := b.ask(http.MethodGet, "/v1/executions/82f3", "").Body.String(); !strings.Contains(body, "resolve that step again by name") {
			t.Errorf("the execution does not name the fix: %s", body)
		}
		b.post("/v1/executions/82f3/resolve", `{"reason":"r","resultRef":"ch_1","step":"charge"}`, http.StatusConflict, "another result")
		b.post("/v1/executions/82f3/resolve", `{"reason":"r","resultRef":"ch_1","step":"charge","value":{"id":1}}`, http.StatusOK, `"remainingSteps":["ship"]`)
		b.wantContinued(t, "82f3")
		if value := b.claim(t, "82f3").Steps["charge"].Value; string(value) != `{"id":1}` {
			t.Errorf("the stored value is %s", value)
		}
	})
}

func TestResolve_ClaimWithoutAPlan(t *testing.T) { // C15
	for name, test := range map[string]struct {
		claim func(*claim.Claim)
		known bool
	}{
		"non-idempotent step was started": {func(*claim.Claim) {}, true},
		"idempotent":                      {func(c *claim.Claim) { c.Keyed, c.KeylessStep, c.CallStarted = true, "", false }, false},
		"no worker had it":                {func(c *claim.Claim) { c.KeylessStep, c.CallStarted, c.Starts = "", false, 0 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *bench) {
				b.failsWith(t, lostCharge, func(c *claim.Claim) { c.Plan = nil }, test.claim)
				body := chargeFound
				if !test.known {
					b.post("/v1/executions/82f3/resolve", body, http.StatusConflict, "does not list the handler's steps")
					body = `{"reason":"found","resultRef":"ch_1","step":"charge"}`
				}
				b.post("/v1/executions/82f3/resolve", body, http.StatusOK, "")
				b.wantContinued(t, "82f3")
			})
		})
	}
}

func TestResolve_RecordsTheStepIfNoRunCanStart(t *testing.T) { // E7 E8
	for why, prepare := range map[string]func(*testing.T, *bench) string{
		"past its notAfter": func(t *testing.T, b *bench) string {
			b.failsWith(t, lostCharge)
			time.Sleep(execution.NotAfterAfter + time.Hour)
			return "82f3"
		},
		"its parent was cancelled": func(t *testing.T, b *bench) string {
			id := b.several(t, 2)[0]
			b.claims(t, id, lostCharge)
			b.deliver(t, ending(b.tasks(t)[id], message.OutcomeUnknown), 1)
			b.cancel(t, "82f3")
			return id
		},
	} {
		t.Run(why, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *bench) {
				id := prepare(t, b)
				path := "/v1/executions/" + id + "/resolve"
				for range 2 {
					v := read[api.View](t, b.post(path, chargeFound, http.StatusOK, why), http.StatusOK)
					if v.Status != execution.Failed || v.Effect != claim.EffectPartial || !slices.Equal(v.RemainingSteps, []string{"ship"}) {
						t.Errorf("%s, effect %s, remaining %q", v.Status, v.Effect, v.RemainingSteps)
					}
					b.reconcileFor(t, time.Minute)
				}
				if e := b.load(t, id).Execution; e.Run != 1 || len(e.History) != 3 {
					t.Errorf("run %d, history %+v: want no new run, and one entry for the resolve", e.Run, e.History)
				}
				b.post(path, `{"reason":"shipped by hand","resultRef":"ch_1","all":true}`, http.StatusOK, `"status":"COMPLETED"`)
			})
		})
	}
}

func TestVerdict_BrokerDeadLetterOfAStartedCall(t *testing.T) { // O4
	for _, reason := range []string{"MaxDeliveryCountExceeded", "TTLExpiredException"} {
		inBubble(t, func(t *testing.T, b *bench) {
			b.runs(t, "82f3", 1)
			b.claims(t, "82f3", called)
			b.bury(t, "82f3", 1, reason)
			for _, status := range []execution.Status{execution.Running, execution.Failed} {
				page := read[api.LetterPage](t, b.ask(http.MethodGet, "/v1/dead-letters", ""), http.StatusOK)
				if l := page.DeadLetters[0]; l.Status != status || l.Verdict != orchestrator.OutcomeUnknown {
					t.Errorf("%s: %s with verdict %q, want %s and an unknown outcome", reason, l.Status, l.Verdict, status)
				}
				time.Sleep(2 * lease)
				b.reconcileFor(t, time.Minute)
			}
		})
	}
}

func TestVerdict_HandlerChanged(t *testing.T) { // O4 C11
	inBubble(t, func(t *testing.T, b *bench) {
		b.create(t, "82f3")
		b.claims(t, "82f3", func(c *claim.Claim) {
			c.Status, c.Failure = claim.StatusFailed, &claim.Failure{Reason: message.HandlerChanged, Outcome: claim.EffectUnknown}
		})
		b.fails(t, "82f3", message.HandlerChanged)
		if r := b.view("82f3").Replay; r.Verdict != orchestrator.HandlerChanged || r.NotBefore.IsZero() {
			t.Errorf("got %+v", r)
		}
		b.post("/v1/executions/82f3/replay", `{"reason":"rolled back"}`, http.StatusOK, `"run":2`)
	})
}
