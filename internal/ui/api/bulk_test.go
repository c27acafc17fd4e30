package api_test

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks/deadletter"
)

func deadLettered(env *apitest.Env, id, reason, description string) {
	env.T.Helper()
	env.CreateRunning(id, 1)
	env.DeliverFailure(id, reason)
	env.DeadLetter(id, 1, reason)
	d := &env.DLQ.Messages[len(env.DLQ.Messages)-1]
	d.Description, d.EnqueuedAt = description, time.Now()
	time.Sleep(time.Second)
}

// wantBulk runs a bulk action to its last page. want has the expected numbers of dead letters that were done, were
// skipped, failed, and remain in the queue.
func wantBulk(env *apitest.Env, action string, first wire.BulkRequest, want [4]int) {
	env.T.Helper()
	var got [4]int
	for req := &first; req != nil; {
		body, err := json.Marshal(req)
		if err != nil {
			env.T.Fatal(err)
		}
		r := apitest.Decode[wire.BulkResponse](env.T, env.Do(http.MethodPost, "/v1/dead-letters/"+action, string(body)), http.StatusOK)
		got, req = [4]int{got[0] + r.Done, got[1] + r.Skipped, got[2] + r.Failed, len(env.DLQ.Messages)}, r.Next
	}
	if got != want {
		env.T.Errorf("%s %+v: done, skipped, failed, left = %v, want %v", action, first.Filter, got, want)
	}
}

// lockedQueue is a queue whose messages another receiver has locked.
type lockedQueue struct{ *apitest.DeadLetterQueue }

func (lockedQueue) Remove(_ context.Context, refs []delivery.Ref) ([]delivery.Ref, error) {
	return refs, message.ErrTransient
}

// A bulk replay runs only the executions whose replay verdict is safe (deadletter/O6).
func TestBulk_ReplaysOnlyWhatIsSafe(t *testing.T) {
	type filter = wire.Filter
	type request = wire.BulkRequest
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		start := time.Now()
		for i := range 3 {
			deadLettered(env, fmt.Sprint("a", i), message.DownstreamRejected, fmt.Sprintf("400 Bad Request: order 10%d has no email", i))
		}
		deadLettered(env, "b", message.DownstreamRejected, "402 Payment Required")
		deadLettered(env, "dismissed", message.DownstreamRejected, "402 Payment Required")
		deadLettered(env, "unknown", message.OutcomeUnknown, "")
		env.CreateRunning("running", 1)
		env.DeadLetter("running", 1, "TTLExpiredException")
		env.DLQ.Messages = append(env.DLQ.Messages, delivery.Dead{Sequence: 8, Body: []byte("\xff"), Reason: message.OutcomeUnknown})
		env.Post("/v1/executions/dismissed/discard", `{"reason":"test order"}`, 200, `"discarded":true`)

		groups := apitest.Decode[deadletter.Summary](t, env.Do(http.MethodGet, "/v1/dead-letters/groups", ""), http.StatusOK)
		if g := groups.Groups[0]; len(groups.Groups) != 5 || groups.Total != 8 || g.Count != 3 || g.Filter.Cause != "400 Bad Request: order # has no email" {
			t.Fatalf("%+v", groups)
		}
		if page := apitest.Decode[wire.DeadLetterPage](t, env.Do(http.MethodGet, "/v1/dead-letters?type=t&verdict=outcome+unknown&limit=1", ""), http.StatusOK); page.DeadLetters[0].ExecutionID != "unknown" {
			t.Errorf("%+v", page)
		}
		wantBulk(env, "replay", request{DryRun: true, Filter: filter{}}, [4]int{4, 4, 0, 8})
		wantBulk(env, "discard", request{DryRun: true, Filter: filter{Since: start.Add(time.Second), Until: start.Add(3 * time.Second)}}, [4]int{2, 0, 0, 8})
		wantBulk(env, "discard", request{Reason: "x", Filter: filter{Sequences: []int64{}}}, [4]int{0, 0, 0, 8})
		wantBulk(env, "replay", request{Reason: "x", Filter: wire.Filter(groups.Groups[0].Filter), Limit: 2}, [4]int{3, 0, 0, 5})
		wantBulk(env, "replay", request{Reason: "x", Filter: filter{}}, [4]int{1, 4, 0, 4})
		env.DeadLetters = lockedQueue{&env.DLQ}
		wantBulk(env, "discard", request{Reason: "x", Filter: filter{Unreadable: true}}, [4]int{0, 0, 1, 4})
		env.DeadLetters = &env.DLQ
		wantBulk(env, "discard", request{Reason: "given up", Filter: filter{}}, [4]int{2, 2, 0, 2})
		wantBulk(env, "discard", request{Reason: "given up", Filter: filter{Verdict: deadletter.OutcomeUnknown}}, [4]int{1, 0, 0, 1})
		if v := env.View("unknown"); v.Status != execution.Failed || v.History[2].Detail != "given up" || v.History[2].By != "anonymous" || len(env.Sent()) != 4 {
			t.Errorf("%d tasks sent, %+v", len(env.Sent()), v)
		}
		env.Post("/v1/dead-letters/discard", `{"reason":"x"}`, 400, "filter is required")
		env.Post("/v1/dead-letters/discard", `{"filter":{}}`, 400, "reason is required")
		env.Post("/v1/dead-letters/replay", `{"reason":"x","filter":{"verdict":"ok"}}`, 400, "unknown verdict")
		env.Post("/v1/executions/running/discard", `{"reason":"x"}`, 409, "not FAILED")
		env.Post("/v1/executions/none/discard", `{"reason":"x"}`, 404, "")
		env.Post("/v1/executions/unknown/discard", `{}`, 400, "reason is required")
	})
}

// A bulk replay includes a task that failed with HandlerChanged only if the filter selects that explicitly
// (deadletter/O6).
func TestBulk_ReplaysAChangedHandlerOnlyIfSelected(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, id := range []string{"a", "b", "c"} {
			deadLettered(env, id, message.HandlerChanged, "")
			env.PutClaim(id, func(c *claim.Claim) { apitest.Failed(c); c.Failure.Reason = message.HandlerChanged })
		}
		replay := func(f wire.Filter, dryRun bool, want [4]int) {
			t.Helper()
			wantBulk(env, "replay", wire.BulkRequest{Reason: "x", Filter: f, DryRun: dryRun}, want)
		}
		replay(wire.Filter{Type: "t"}, false, [4]int{0, 3, 0, 3})
		replay(wire.Filter{Verdict: deadletter.HandlerChanged}, true, [4]int{3, 0, 0, 3})
		replay(wire.Filter{Sequences: []int64{env.DLQ.Messages[0].Sequence}}, false, [4]int{1, 0, 0, 2})
		replay(wire.Filter{Reason: message.HandlerChanged}, false, [4]int{2, 0, 0, 0})
		if len(env.Sent()) != 3 {
			t.Errorf("%d tasks sent, want 3", len(env.Sent()))
		}
	})
}

func TestGroups_MergeCausesThatContainTaskData(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for i := range 250 {
			env.DLQ.Messages = append(env.DLQ.Messages, delivery.Dead{Sequence: int64(i + 1), Description: fmt.Sprintf("no customer %c", 'a'+i%26)})
		}
		groups := apitest.Decode[deadletter.Summary](t, env.Do(http.MethodGet, "/v1/dead-letters/groups", ""), http.StatusOK).Groups
		if len(groups) != 1 || groups[0].Count != 250 {
			t.Fatalf("%+v", groups)
		}
		wantBulk(env, "discard", wire.BulkRequest{Reason: "x", Filter: wire.Filter(groups[0].Filter)}, [4]int{250, 0, 0, 0})
	})
}

// The dead letters of replayed and discarded runs are removed even if the orchestrator has restarted
// (orchestrator/E7).
func TestClear_RemovesLeftoversAfterRestart(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		deadLettered(env, "replayed", message.DownstreamRejected, "")
		deadLettered(env, "discarded", message.TooOld, "")
		deadLettered(env, "open", message.DownstreamRejected, "")
		env.Post("/v1/executions/replayed/replay", `{"reason":"x"}`, 200, "")
		env.Post("/v1/executions/discarded/discard", `{"reason":"x"}`, 200, "")
		env.Orchestrator = &orchestrator.Orchestrator{
			Store: env.Store, Claims: env.Claims, DeadLetters: &env.DLQ, Log: env.Log, ReconcileAge: time.Hour, ReconcilePeriod: time.Hour,
		}
		env.ReconcileFor(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := env.Clear(ctx); err != nil || len(env.DLQ.Messages) != 1 || env.DLQ.Messages[0].CorrelationID != "open" {
			t.Errorf("%d dead letters are left, %v", len(env.DLQ.Messages), err)
		}
	})
}

func TestBulk_DiscardsUnknownOutcomesOnlyIfSelected(t *testing.T) {
	type filter = wire.Filter
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		deadLettered(env, "unknown", message.OutcomeUnknown, "")
		for _, verdict := range []deadletter.Verdict{deadletter.OutcomeUnknown, deadletter.HorizonExpired} {
			for _, f := range []filter{{}, {Type: "t"}, {Until: time.Now()}} {
				wantBulk(env, "discard", wire.BulkRequest{Reason: "x", Filter: f}, [4]int{0, 1, 0, 1})
			}
			for _, f := range []filter{{Verdict: verdict}, {Reason: message.OutcomeUnknown}, {Sequences: []int64{1}}} {
				wantBulk(env, "discard", wire.BulkRequest{DryRun: true, Filter: f}, [4]int{1, 0, 0, 1})
			}
			time.Sleep(execution.TaskLifetime)
		}
	})
}

func TestBulk_RejectsTheIDOfAnotherMessage(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		list := func() []wire.DeadLetter {
			return apitest.Decode[wire.DeadLetterPage](t, env.Do(http.MethodGet, "/v1/dead-letters", ""), http.StatusOK).DeadLetters
		}
		deadLettered(env, "a", message.DownstreamRejected, "")
		noted := list()[0].ID
		env.DLQ.Replace(nil)
		deadLettered(env, "b", message.DownstreamRejected, "")
		deadLettered(env, "c", message.OutcomeUnknown, "")
		for _, action := range []string{"replay", "discard"} {
			env.Post("/v1/dead-letters/"+action, fmt.Sprintf(`{"reason":"r","filter":{"ids":["2","%s"]}}`, noted), 409, "another message")
			env.Post("/v1/dead-letters/"+action, `{"reason":"r","filter":{"ids":["1-xyz"]}}`, 400, "1-xyz")
			env.Post("/v1/dead-letters/"+action, `{"reason":"r","filter":{"ids":[]}}`, 200, `"done":0`)
		}
		both := []string{list()[0].ID, "2"}
		wantBulk(env, "discard", wire.BulkRequest{Reason: "r", Filter: wire.Filter{IDs: both}}, [4]int{2, 0, 0, 0})
	})
}

func TestBulk_EndsAfterTheLastNamedDeadLetter(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, id := range []string{"a", "b", "c"} {
			deadLettered(env, id, message.DownstreamRejected, "")
		}
		for ids, continues := range map[string]bool{`"1"`: false, `"1","2"`: true} {
			w := env.Do(http.MethodPost, "/v1/dead-letters/replay", `{"dryRun":true,"limit":1,"filter":{"ids":[`+ids+`]}}`)
			if page := apitest.Decode[wire.BulkResponse](t, w, http.StatusOK); page.Done != 1 || (page.Next != nil) != continues {
				t.Errorf("ids %s: %+v", ids, page)
			}
		}
	})
}

// stalledQueue is a dead-letter queue in which removing a message takes longer than the API request lasts.
type stalledQueue struct{ *apitest.DeadLetterQueue }

func (stalledQueue) Remove(ctx context.Context, refs []delivery.Ref) ([]delivery.Ref, error) {
	<-ctx.Done()
	return refs, ctx.Err()
}

func TestClear_SparesAMessageThatHasAnInheritedNumber(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		deadLettered(env, "a", message.DownstreamRejected, "")
		deadLettered(env, "b", message.DownstreamRejected, "")
		env.DeadLetters = stalledQueue{&env.DLQ}
		env.Post("/v1/dead-letters/discard", `{"reason":"r","filter":{}}`, 200, "in the background")
		env.DeadLetters, env.DLQ.Messages[0].MessageID = &env.DLQ, "another"
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := env.Clear(ctx); err != nil || len(env.DLQ.Messages) != 1 || env.DLQ.Messages[0].MessageID != "another" {
			t.Errorf("left %+v, %v", env.DLQ.Messages, err)
		}
	})
}

func TestBulk_WarnsOfAnInvalidPayload(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		deadLettered(env, "a", message.InvalidPayload, "")
		if w := env.Post("/v1/dead-letters/replay", `{"reason":"x","filter":{}}`, 200, `"result":"done"`); !strings.Contains(w.Body.String(), "fails again") {
			t.Errorf("no warning that the replay fails again: %s", w.Body)
		}
	})
}

// An empty filter value is rejected, so that it cannot widen a bulk action (deadletter/O6).
func TestBulk_RejectsEmptyFilterValue(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		deadLettered(env, "a", message.DownstreamRejected, "no")
		for _, name := range []string{"type", "reason", "cause", "verdict", "since", "until", "unreadable", "sequences"} {
			for _, action := range []string{"replay", "discard"} {
				for _, value := range []string{`""`, `null`} {
					env.Post("/v1/dead-letters/"+action, fmt.Sprintf(`{"reason":"r","filter":{%q: %s}}`, name, value), 400, "is empty")
				}
			}
			for _, path := range []string{"/v1/dead-letters", "/v1/dead-letters/groups"} {
				if w := env.Do(http.MethodGet, path+"?"+name+"=", ""); w.Code != http.StatusBadRequest {
					t.Errorf("GET %s?%s=: %d", path, name, w.Code)
				}
			}
		}
		env.Post("/v1/dead-letters/discard", `{"reason":"r","filter":{"Type":"t"}}`, 400, "case-sensitive")
		env.Post("/v1/dead-letters/discard", `{"reason":"r","filter":{"sequences":[]}}`, 200, `"done":0`)
		env.Post("/v1/dead-letters/discard", `{"reason":"r","filter":{"unreadable":false}}`, 200, `"done":1`)
	})
}

func TestBulk_DiscardsASafeTaskInDoubtOnlyIfNamed(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		deadLettered(env, "a", message.DownstreamRejected, "")
		env.PutClaim("a", func(c *claim.Claim) {
			apitest.Failed(c)
			c.Plan.Idempotent, c.Failure.Outcome = true, journal.EffectUnknown
		})
		wantBulk(env, "replay", wire.BulkRequest{DryRun: true, Filter: wire.Filter{}}, [4]int{1, 0, 0, 1})
		for _, f := range []wire.Filter{{}, {Verdict: deadletter.Safe}} {
			wantBulk(env, "discard", wire.BulkRequest{Reason: "x", Filter: f}, [4]int{0, 1, 0, 1})
		}
		wantBulk(env, "discard", wire.BulkRequest{Reason: "x", Filter: wire.Filter{Reason: message.DownstreamRejected}}, [4]int{1, 0, 0, 0})
	})
}

func TestBulk_ReachesTheEndButNotLaterFailures(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		const n = 10_050
		brokerNow := time.Now().Add(-time.Hour) // the clock of Service Bus is an hour behind
		for i := range n {
			env.DLQ.Messages = append(env.DLQ.Messages, delivery.Dead{Sequence: int64(i + 1), EnqueuedAt: brokerNow, Reason: fmt.Sprint(i >= n-3)})
		}
		if groups := apitest.Decode[deadletter.Summary](t, env.Do(http.MethodGet, "/v1/dead-letters/groups", ""), http.StatusOK); groups.Total != n || groups.Truncated {
			t.Errorf("%+v", groups)
		}
		first := apitest.Decode[wire.BulkResponse](t, env.Do(http.MethodPost, "/v1/dead-letters/discard", `{"reason":"x","filter":{"reason":"true"}}`), http.StatusOK)
		if first.Total != 3 || first.Next == nil {
			t.Fatalf("%+v", first)
		}
		env.DLQ.Messages = append(env.DLQ.Messages, delivery.Dead{Sequence: n + 1, EnqueuedAt: brokerNow.Add(time.Second), Reason: "true"})
		wantBulk(env, "discard", *first.Next, [4]int{3, 0, 0, n - 2})
	})
}
