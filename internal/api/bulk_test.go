package api_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

func (b *bench) deadLettered(id, reason, description string) {
	b.t.Helper()
	b.runs(b.t, id, 1)
	b.fails(b.t, id, reason)
	b.bury(b.t, id, 1, reason)
	d := &b.dead.all[len(b.dead.all)-1]
	d.Description, d.EnqueuedAt = description, time.Now()
	time.Sleep(time.Second)
}

// wantBulk runs a bulk action to its last page. want is done, skipped, failed and the
// number of dead letters left.
func (b *bench) wantBulk(action string, first orchestrator.BulkRequest, want [4]int) {
	b.t.Helper()
	var got [4]int
	for req := &first; req != nil; {
		body, err := json.Marshal(req)
		if err != nil {
			b.t.Fatal(err)
		}
		r := read[orchestrator.BulkResponse](b.t, b.ask(http.MethodPost, "/v1/dead-letters/"+action, string(body)), http.StatusOK)
		got, req = [4]int{got[0] + r.Done, got[1] + r.Skipped, got[2] + r.Failed, len(b.dead.all)}, r.Next
	}
	if got != want {
		b.t.Errorf("%s %+v: done, skipped, failed, left = %v, want %v", action, first.Filter, got, want)
	}
}

// lockedLetters is a queue whose messages another receiver has locked.
type lockedLetters struct{ *deadLetters }

func (lockedLetters) Discard(context.Context, func(delivery.Dead) bool, int) (int, error) {
	return 0, nil
}

func TestBulk_ReplaysOnlyWhatIsSafe(t *testing.T) { // O6
	type filter = orchestrator.LetterFilter
	type request = orchestrator.BulkRequest
	inBubble(t, func(t *testing.T, b *bench) {
		start := time.Now()
		for i := range 3 {
			b.deadLettered(fmt.Sprint("a", i), message.DownstreamRejected, fmt.Sprintf("400 Bad Request: order 10%d has no email", i))
		}
		b.deadLettered("b", message.DownstreamRejected, "402 Payment Required")
		b.deadLettered("dismissed", message.DownstreamRejected, "402 Payment Required")
		b.deadLettered("unknown", message.OutcomeUnknown, "")
		b.runs(t, "running", 1)
		b.bury(t, "running", 1, "TTLExpiredException")
		b.dead.all = append(b.dead.all, delivery.Dead{Sequence: 8, Body: []byte("\xff"), Reason: message.OutcomeUnknown})
		b.post("/v1/executions/dismissed/discard", `{"reason":"test order"}`, 200, `"discarded":true`)

		groups := read[orchestrator.LetterGroups](t, b.ask(http.MethodGet, "/v1/dead-letters/groups", ""), http.StatusOK)
		if g := groups.Groups[0]; len(groups.Groups) != 5 || groups.Total != 8 || g.Count != 3 || g.Filter.Cause != "400 Bad Request: order # has no email" {
			t.Fatalf("%+v", groups)
		}
		if page := read[api.LetterPage](t, b.ask(http.MethodGet, "/v1/dead-letters?type=t&verdict=outcome+unknown&limit=1", ""), http.StatusOK); page.DeadLetters[0].ExecutionID != "unknown" {
			t.Errorf("%+v", page)
		}
		b.wantBulk("replay", request{DryRun: true, Filter: &filter{}}, [4]int{4, 4, 0, 8})
		b.wantBulk("discard", request{DryRun: true, Filter: &filter{Since: start.Add(time.Second), Until: start.Add(3 * time.Second)}}, [4]int{2, 0, 0, 8})
		b.wantBulk("discard", request{Reason: "x", Filter: &filter{Sequences: []int64{}}}, [4]int{0, 0, 0, 8})
		b.wantBulk("replay", request{Reason: "x", Filter: &groups.Groups[0].Filter, Limit: 2}, [4]int{3, 0, 0, 5})
		b.wantBulk("replay", request{Reason: "x", Filter: &filter{}}, [4]int{1, 4, 0, 4})
		b.DeadLetters = lockedLetters{&b.dead}
		b.wantBulk("discard", request{Reason: "x", Filter: &filter{Unreadable: true}}, [4]int{0, 0, 1, 4})
		b.DeadLetters = &b.dead
		b.wantBulk("discard", request{Reason: "given up", Filter: &filter{}}, [4]int{2, 2, 0, 2})
		b.wantBulk("discard", request{Reason: "given up", Filter: &filter{Verdict: orchestrator.OutcomeUnknown}}, [4]int{1, 0, 0, 1})
		if v := b.view("unknown"); v.Status != execution.Failed || v.History[2].Detail != "given up" || v.History[2].By != "anonymous" || len(b.sent) != 4 {
			t.Errorf("%d tasks sent, %+v", len(b.sent), v)
		}
		b.post("/v1/dead-letters/discard", `{"reason":"x"}`, 400, "filter is required")
		b.post("/v1/dead-letters/discard", `{"filter":{}}`, 400, "reason is required")
		b.post("/v1/dead-letters/replay", `{"reason":"x","filter":{"verdict":"ok"}}`, 400, "unknown verdict")
		b.post("/v1/executions/running/discard", `{"reason":"x"}`, 409, "not FAILED")
		b.post("/v1/executions/none/discard", `{"reason":"x"}`, 404, "")
		b.post("/v1/executions/unknown/discard", `{}`, 400, "reason is required")
	})
}

func TestBulk_ReplaysAChangedHandlerOnlyIfSelected(t *testing.T) { // O6
	inBubble(t, func(t *testing.T, b *bench) {
		for _, id := range []string{"a", "b", "c"} {
			b.deadLettered(id, message.HandlerChanged, "")
			b.claims(t, id, func(c *claim.Claim) { failed(c); c.Failure.Reason = claim.HandlerChanged })
		}
		replay := func(f orchestrator.LetterFilter, dryRun bool, want [4]int) {
			t.Helper()
			b.wantBulk("replay", orchestrator.BulkRequest{Reason: "x", Filter: &f, DryRun: dryRun}, want)
		}
		replay(orchestrator.LetterFilter{Type: "t"}, false, [4]int{0, 3, 0, 3})
		replay(orchestrator.LetterFilter{Verdict: orchestrator.HandlerChanged}, true, [4]int{3, 0, 0, 3})
		replay(orchestrator.LetterFilter{Sequences: []int64{b.dead.all[0].Sequence}}, false, [4]int{1, 0, 0, 2})
		replay(orchestrator.LetterFilter{Reason: message.HandlerChanged}, false, [4]int{2, 0, 0, 0})
		if len(b.sent) != 3 {
			t.Errorf("%d tasks sent, want 3", len(b.sent))
		}
	})
}

func TestGroups_MergeCausesThatContainTaskData(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		for i := range 250 {
			b.dead.all = append(b.dead.all, delivery.Dead{Sequence: int64(i + 1), Description: fmt.Sprintf("no customer %c", 'a'+i%26)})
		}
		groups := read[orchestrator.LetterGroups](t, b.ask(http.MethodGet, "/v1/dead-letters/groups", ""), http.StatusOK).Groups
		if len(groups) != 1 || groups[0].Count != 250 {
			t.Fatalf("%+v", groups)
		}
		b.wantBulk("discard", orchestrator.BulkRequest{Reason: "x", Filter: &groups[0].Filter}, [4]int{250, 0, 0, 0})
	})
}

func TestClear_RemovesLeftoversAfterRestart(t *testing.T) { // E7
	inBubble(t, func(t *testing.T, b *bench) {
		b.deadLettered("replayed", message.DownstreamRejected, "")
		b.deadLettered("discarded", message.TooOld, "")
		b.deadLettered("open", message.DownstreamRejected, "")
		b.post("/v1/executions/replayed/replay", `{"reason":"x"}`, 200, "")
		b.post("/v1/executions/discarded/discard", `{"reason":"x"}`, 200, "")
		b.Orchestrator = &orchestrator.Orchestrator{
			Store: b.Store, Claims: b.Claims, DeadLetters: &b.dead, Log: b.Log, ReconcileAge: time.Hour, ReconcilePeriod: time.Hour,
		}
		b.reconcileFor(t, time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := b.Clear(ctx); err != nil || len(b.dead.all) != 1 || b.dead.all[0].CorrelationID != "open" {
			t.Errorf("%d dead letters are left, %v", len(b.dead.all), err)
		}
	})
}

func TestBulk_DiscardsUnknownOutcomesOnlyIfSelected(t *testing.T) {
	type filter = orchestrator.LetterFilter
	inBubble(t, func(t *testing.T, b *bench) {
		b.deadLettered("unknown", message.OutcomeUnknown, "")
		for _, verdict := range []orchestrator.Verdict{orchestrator.OutcomeUnknown, orchestrator.HorizonExpired} {
			for _, f := range []filter{{}, {Type: "t"}, {Until: time.Now()}} {
				b.wantBulk("discard", orchestrator.BulkRequest{Reason: "x", Filter: &f}, [4]int{0, 1, 0, 1})
			}
			for _, f := range []filter{{Verdict: verdict}, {Reason: message.OutcomeUnknown}, {Sequences: []int64{1}}} {
				b.wantBulk("discard", orchestrator.BulkRequest{DryRun: true, Filter: &f}, [4]int{1, 0, 0, 1})
			}
			time.Sleep(execution.NotAfterAfter)
		}
	})
}

func TestBulk_WarnsOfAnInvalidPayload(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		b.deadLettered("a", message.InvalidPayload, "")
		b.post("/v1/dead-letters/replay", `{"reason":"x","filter":{}}`, 200, `"result":"done","detail":"the payload is invalid`)
	})
}

func TestBulk_RejectsEmptyFilterValue(t *testing.T) { // O6
	inBubble(t, func(t *testing.T, b *bench) {
		b.deadLettered("a", message.DownstreamRejected, "no")
		for _, name := range []string{"type", "reason", "cause", "verdict", "since", "until", "unreadable", "sequences"} {
			for _, action := range []string{"replay", "discard"} {
				for _, value := range []string{`""`, `null`} {
					b.post("/v1/dead-letters/"+action, fmt.Sprintf(`{"reason":"r","filter":{%q: %s}}`, name, value), 400, "is empty")
				}
			}
			for _, path := range []string{"/v1/dead-letters", "/v1/dead-letters/groups"} {
				if w := b.ask(http.MethodGet, path+"?"+name+"=", ""); w.Code != http.StatusBadRequest {
					t.Errorf("GET %s?%s=: %d", path, name, w.Code)
				}
			}
		}
		b.post("/v1/dead-letters/discard", `{"reason":"r","filter":{"Type":"t"}}`, 400, "case-sensitive")
		b.post("/v1/dead-letters/discard", `{"reason":"r","filter":{"sequences":[]}}`, 200, `"done":0`)
		b.post("/v1/dead-letters/discard", `{"reason":"r","filter":{"unreadable":false}}`, 200, `"done":1`)
	})
}
