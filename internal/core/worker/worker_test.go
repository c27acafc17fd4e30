package worker

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// These unit tests cover cases that the simulation in test/sim cannot test in isolation.

// Each state of a claim has its settlement. A failure is dead-lettered only once it is published (worker/D1), and
// retries after an error end at notAfter (worker/W3).
func TestSettlement_CoversEveryState(t *testing.T) {
	failure := claim.Claim{Journal: journal.Journal{Failure: &journal.Failure{Reason: message.OutcomeUnknown, Description: "cut off"}}}
	for _, test := range []struct {
		state  claim.State
		err    error
		want   delivery.Action
		reason string
	}{
		{claim.State{Kind: claim.Completed}, nil, delivery.Complete, ""},
		{claim.State{Kind: claim.Cancelled}, nil, delivery.Complete, ""},
		{claim.State{Kind: claim.Busy, Wait: time.Minute}, nil, delivery.ScheduleRetry, ""},
		{claim.State{Kind: claim.Failed, Claim: failure}, nil, delivery.DeadLetter, message.OutcomeUnknown},
		{claim.State{Kind: claim.Rejected, Reason: message.TooOld}, nil, delivery.DeadLetter, message.TooOld},
		{claim.State{Kind: claim.Rejected, Reason: message.IdempotencyKeyReused}, nil, delivery.DeadLetter, message.IdempotencyKeyReused},
		// An error overrides the claim's state: if the result was not published, the message must be retried.
		{claim.State{Kind: claim.Completed}, errors.New("no topic"), delivery.ScheduleRetry, ""},
		{claim.State{Kind: claim.Failed, Claim: failure}, errors.New("no topic"), delivery.ScheduleRetry, ""},
		{claim.State{}, errors.New("no store"), delivery.ScheduleRetry, ""},
		// The zero State without an error yields no settlement action.
		{claim.State{}, nil, 0, ""},
	} {
		got := attemptWith(time.Hour).settlement(test.state, test.err)
		if got.Action != test.want || got.Reason != test.reason {
			t.Errorf("%v, %v: %v %q, want %v %q", test.state.Kind, test.err, got.Action, got.Reason, test.want, test.reason)
		}
		// Past notAfter, a retry after an error becomes a dead letter. The other cases keep their action.
		late := attemptWith(-time.Hour).settlement(test.state, test.err)
		if test.err != nil {
			if late.Action != delivery.DeadLetter || late.Reason != message.TooOld {
				t.Errorf("%v, %v past notAfter: %v %q, want it dead-lettered as %s", test.state.Kind, test.err, late.Action, late.Reason, message.TooOld)
			}
		} else if late != got {
			t.Errorf("%v past notAfter: %v, want %v", test.state.Kind, late, got)
		}
		if got.Action == delivery.DeadLetter && got.Description == "" {
			t.Errorf("%v %s: dead-lettered without a description", test.state.Kind, got.Reason)
		}
	}
}

func TestLog_EffectIsThatOfTheNewestCall(t *testing.T) {
	applied := claim.CallRecord{Step: "charge", Effect: handler.Applied.String()}
	completed := journal.Decision{Action: journal.Complete, Outcome: handler.Applied}
	for name, test := range map[string]struct {
		attempt *attempt
		want    string
	}{
		"calls, then sleeps":            {&attempt{flow: &flow{}, called: applied, decision: journal.Decision{Action: journal.Wait}}, "applied"},
		"calls, then skips a step":      {&attempt{called: applied, decision: journal.Decision{Outcome: handler.NotApplied}}, "applied"},
		"only sleeps":                   {&attempt{flow: &flow{}, decision: journal.Decision{Action: journal.Wait}}, ""},
		"wakes, then returns":           {&attempt{flow: &flow{}, decision: completed}, ""},
		"finds its effect with lookups": {&attempt{called: claim.CallRecord{Effect: handler.Unknown.String()}, decision: completed}, "applied"},
	} {
		if got := test.attempt.effect(); got != test.want {
			t.Errorf("%s: the effect is %q, want %q", name, got, test.want)
		}
	}
}

func TestLog_ExplainsRetry(t *testing.T) {
	refused := journal.Decision{Outcome: handler.NotApplied, Description: "POST: connection refused"}
	for name, test := range map[string]struct {
		outcome journal.Decision
		err     error
		want    string
	}{
		"applied":     {journal.Decision{Outcome: handler.Applied}, nil, `level=INFO msg=handled task=82f3 type=t run=1 delivery=2 fence=7 verdict=busy settlement="copy later" owner=worker-1 delay=1m0s taskEffect=none effect=applied waitingFor="the next attempt"`},
		"no call":     {journal.Decision{}, nil, `level=INFO msg=handled task=82f3 type=t run=1 delivery=2 fence=7 verdict=busy settlement="copy later" owner=worker-1 delay=1m0s waitingFor="the next attempt"`},
		"call failed": {refused, nil, `level=WARN msg=handled task=82f3 type=t run=1 delivery=2 fence=7 verdict=busy settlement="copy later" owner=worker-1 delay=1m0s taskEffect=none effect="not applied" waitingFor="the next attempt" call="POST: connection refused"`},
		"no store":    {journal.Decision{}, errors.New("no store"), `level=WARN msg=handled task=82f3 type=t run=1 delivery=2 fence=7 verdict=busy settlement="copy later" owner=worker-1 delay=1m0s err="no store"`},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			w := Worker{Log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
				if a.Key == slog.TimeKey || a.Key == "took" {
					return slog.Attr{}
				}
				return a
			}}))}
			a := &attempt{Worker: &w, decision: test.outcome, delivery: delivery.Delivery{Count: 2}, task: Task{Task: message.Task{ExecutionID: "82f3", Run: 1, Type: "t"}}}
			a.logDelivery(t.Context(), claim.State{Kind: claim.Busy, Claim: claim.Claim{Status: claim.StatusInProgress, Released: true, Fence: 7, Owner: "worker-1"}}, delivery.RetryAfter(time.Minute), test.err)
			if got := strings.TrimSpace(out.String()); got != test.want {
				t.Errorf("logged %s\nwant   %s", got, test.want)
			}
		})
	}
}

// Only a completed or failed claim has an event (worker/D1). The event names the claim's run, not the message's.
func TestEvent_OnlyForCompletedOrFailed(t *testing.T) {
	c := claim.Claim{ID: "82f3", Run: 3, Fence: 7, Result: &claim.Result{Ref: "/c/1", Digest: "sha256:00"}, Journal: journal.Journal{Pending: journal.Pending{Unrecorded: 7}, Failure: &journal.Failure{Reason: "r", Outcome: "none"}}}
	task := Task{Task: message.Task{Run: 2, ExecutionETag: `"e"`}}
	for kind, published := range map[claim.Kind]bool{claim.Completed: true, claim.Failed: true, claim.Busy: false, claim.Cancelled: false, claim.Rejected: false} {
		event, final := (&attempt{task: task}).event(claim.State{Kind: kind, Claim: c})
		if final != published {
			t.Errorf("%v: published %v, want %v", kind, final, published)
		}
		if final && (event.ExecutionID() != "82f3" || event.Run() != 3 || event.ExecutionETag() != `"e"`) {
			t.Errorf("%v: %+v: an event is about the claim's run, under the task's ticket", kind, event)
		}
		again, _ := (&attempt{task: task, fenced: 6}).event(claim.State{Kind: kind, Claim: c})
		if final && (event.Fenced() != 0 || again.Fenced() != 6) {
			t.Errorf("%v: fenced is %d, after a rejected write under fence 6 %d", kind, event.Fenced(), again.Fenced())
		}
	}
}

// attemptWith returns an attempt whose task has the given time until its notAfter.
func attemptWith(left time.Duration) *attempt {
	now := time.Now()
	return &attempt{delivery: delivery.Delivery{LockedAt: now, Received: now}, task: Task{Source: claim.TaskQueue}, times: times{notAfter: now.Add(left)}}
}
