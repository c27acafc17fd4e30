package worker

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// steps declares the handler's steps. Those whose names begin with "-" are non-idempotent.
func (b *env) steps(names ...string) {
	var steps []handler.Step
	for _, name := range names {
		steps = append(steps, b.step(name))
	}
	*b.handler = handler.Handler{Type: "t", Steps: steps, Retry: retryPolicy}
	b.respond = func(_ context.Context, c handler.Call) handler.Outcome {
		return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/" + c.Step}}
	}
}

// callList lists the calls by step and key.
func (b *env) callList() []string {
	var all []string
	for _, c := range b.calls {
		all = append(all, c.Step+" "+c.Key)
	}
	return all
}

func (b *env) wantCalls(want ...string) {
	b.t.Helper()
	if got := b.callList(); !slices.Equal(got, want) {
		b.t.Errorf("called %q, want %q", got, want)
	}
}

// writes counts the writes of claims that Cosmos DB has applied.
func (b *env) writes(after uint64) int {
	n := 0
	for _, e := range b.hub.Events(after) {
		if e.Kind == "request" && e.Entity == "claims" && e.Operation != "read" && e.Status < 300 {
			n++
		}
	}
	return n
}

// The steps run in order, each with its own idempotency key (worker/W2) and with the results of the earlier steps.
func TestSteps_RunInOrderWithOwnKeys(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("customer", "account", "mail")
		from := b.hub.Last()
		if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete {
			t.Fatalf("%s %s", s.Action, s.Description)
		}
		b.wantCalls("customer 82f3/customer", "account 82f3/account", "mail 82f3/mail")
		if got := b.writes(from); got != 4 {
			t.Errorf("%d writes for 3 steps, the budget is one and one for each", got)
		}
		wantBefore := map[string]message.StepResult{"customer": {Ref: "/customer"}, "account": {Ref: "/account"}}
		if got := b.calls[2].Results; !reflect.DeepEqual(got, wantBefore) {
			t.Errorf("the last step received %v of those before it, want %v", got, wantBefore)
		}
		current := b.stored()
		if !reflect.DeepEqual(current.Steps, journal.Steps(wantBefore)) || current.Result.Ref != "/mail" {
			t.Errorf("the claim has steps %v and result %+v", current.Steps, current.Result)
		}
	})
}

// A failed idempotent step is retried with the same key, within its key window (worker/W2), whether or not its failure
// is counted (claim/C8). The finished steps are not called again.
func TestSteps_FinishedStepIsNotRepeated(t *testing.T) {
	for name, first := range map[string]handler.Outcome{
		"unknown":     {Kind: handler.Unknown, Retry: handler.Counted},
		"not applied": {Kind: handler.NotApplied, Retry: handler.Free},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps("customer", "account")
				succeed := b.respond
				b.respond = func(ctx context.Context, c handler.Call) handler.Outcome {
					if c.Step == "account" && len(b.calls) == 2 {
						return first
					}
					return succeed(ctx, c)
				}
				s := b.deliver(t.Context(), 1)
				if s.Action != delivery.ScheduleRetry {
					t.Fatalf("%s %s, want it retried later", s.Action, s.Reason)
				}
				time.Sleep(s.Delay)
				if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete {
					t.Errorf("%s %s", s.Action, s.Reason)
				}
				b.wantCalls("customer 82f3/customer", "account 82f3/account", "account 82f3/account")
			})
		})
	}
}

// The worker dies in a step, and another takes over when the lease has expired.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
// Invariant worker/W2: an idempotent call is made only within its key window, and under a valid lease.
// Invariant claim/C3: every attempt has a larger fence than the one before it.
func TestSteps_TakeoverResumesAtPendingStep(t *testing.T) {
	for _, test := range []struct {
		steps  []string
		dies   string // the step in which the worker dies
		end    delivery.Action
		reason string
		made   []string
	}{
		{[]string{"customer", "account"}, "customer", delivery.Complete, "", []string{"customer 82f3/customer", "customer 82f3/customer", "account 82f3/account"}},
		{[]string{"customer", "account"}, "account", delivery.Complete, "", []string{"customer 82f3/customer", "account 82f3/account", "account 82f3/account"}},
		{[]string{"customer", "-letter", "mail"}, "customer", delivery.Complete, "", []string{"customer 82f3/customer", "customer 82f3/customer", "letter ", "mail 82f3/mail"}},
		{[]string{"customer", "-letter", "mail"}, "letter", delivery.DeadLetter, message.OutcomeUnknown, []string{"customer 82f3/customer", "letter "}},
		{[]string{"customer", "-letter", "mail"}, "mail", delivery.Complete, "", []string{"customer 82f3/customer", "letter ", "mail 82f3/mail", "mail 82f3/mail"}},
	} {
		t.Run(fmt.Sprintf("%v dies in %s", test.steps, test.dies), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps(test.steps...)
				succeed := b.respond
				b.respond = func(ctx context.Context, c handler.Call) handler.Outcome {
					if c.Step == test.dies && !b.hub.Isolated("worker-1") {
						b.hub.Isolate("worker-1") // the emulators now drop every request of worker-1
						<-ctx.Done()
						return handler.Outcome{Kind: handler.Unknown}
					}
					return succeed(ctx, c)
				}
				b.deliver(t.Context(), 1)
				b.Worker = b.another("worker-2")
				time.Sleep(10 * time.Minute)
				s := b.deliver(t.Context(), 2)
				if s.Action != test.end || s.Reason != test.reason {
					t.Errorf("%s %s %s, want %s %s", s.Action, s.Reason, s.Description, test.end, test.reason)
				}
				b.wantCalls(test.made...)
			})
		})
	}
}

// callStarted is set only around the non-idempotent step.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestSteps_CallStartedOnlyForNonIdempotentStep(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("customer", "-letter", "mail")
		succeed := b.respond
		started := map[string]bool{}
		b.respond = func(ctx context.Context, c handler.Call) handler.Outcome {
			started[c.Step] = b.stored().Pending.CallStarted
			return succeed(ctx, c)
		}
		from := b.hub.Last()
		if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete {
			t.Fatalf("%s %s", s.Action, s.Reason)
		}
		if want := map[string]bool{"customer": false, "letter": true, "mail": false}; !reflect.DeepEqual(started, want) {
			t.Errorf("callStarted %v, want %v", started, want)
		}
		if got := b.writes(from); got != 5 {
			t.Errorf("%d writes for 3 steps with a non-idempotent one, the budget is 5", got)
		}
		if current := b.stored(); current.Plan.Idempotent || current.Plan.NonIdempotent != "letter" {
			t.Errorf("the claim has idempotent %t, non-idempotent step %q", current.Plan.Idempotent, current.Plan.NonIdempotent)
		}
	})
}

// A failure is stored in the claim and dead-lettered (worker/D1). It records the effect of all the task's steps
// together: none, partial or unknown. The non-idempotent step's failure is final even if its handler asks for a retry
// (worker/W1).
func TestSteps_FinalFailureReportsTheEffect(t *testing.T) {
	for _, test := range []struct {
		fails   string
		outcome handler.Outcome
		reason  string
		effect  string
	}{
		{"customer", handler.Outcome{Kind: handler.NotApplied}, message.DownstreamRejected, journal.EffectNone},
		{"letter", handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}, message.OutcomeUnknown, journal.EffectUnknown},
		{"letter", handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free}, message.DownstreamRejected, journal.EffectPartial},
		{"mail", handler.Outcome{Kind: handler.NotApplied}, message.DownstreamRejected, journal.EffectPartial},
	} {
		t.Run(fmt.Sprintf("%s %s", test.fails, test.outcome.Kind), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps("customer", "-letter", "mail")
				succeed := b.respond
				b.respond = func(ctx context.Context, c handler.Call) handler.Outcome {
					if c.Step == test.fails {
						return test.outcome
					}
					return succeed(ctx, c)
				}
				s := b.deliver(t.Context(), 1)
				if s.Action != delivery.DeadLetter || s.Reason != test.reason {
					t.Errorf("%s %s, want it dead-lettered as %s", s.Action, s.Reason, test.reason)
				}
				if f := b.stored().Failure; f == nil || f.Outcome != test.effect {
					t.Errorf("the claim has %+v, want outcome %s", f, test.effect)
				}
			})
		})
	}
}

// Whether or not its result was stored, a non-idempotent step is not called again.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
// Invariant claim/C9: after a write with an unknown outcome, the holder reads the claim back before it continues.
func TestSteps_LostWriteResponseCausesNoSecondCall(t *testing.T) {
	kept := control.Match{Operation: "replace", Body: map[string]any{"/steps/letter/resultRef": "/letter", "/status": "IN_PROGRESS"}}
	for _, fault := range []control.Rule{
		{When: "before", Do: "drop", Times: 1},
		{When: "after", Do: "drop", Times: 1},
		{When: "before", Do: "answer", Status: 503, Times: 2},
		{When: "after", Do: "answer", Status: 408, Times: 1},
	} {
		t.Run(fmt.Sprintf("%s %s %d", fault.When, fault.Do, fault.Status), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps("-letter", "mail")
				fault.Match = kept
				b.arm(fault)
				if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete {
					t.Errorf("%s %s", s.Action, s.Description)
				}
				b.wantCalls("letter ", "mail 82f3/mail")
			})
		})
	}
}

// Every write of a non-idempotent step's result is lost, so reading the claim back (claim/C9) never finds the result.
// The step must not be called again (worker/W1), so the task fails as OutcomeUnknown.
func TestSteps_UnsavedNonIdempotentResultFailsTask(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.steps("-letter", "mail")
		b.arm(control.Rule{Match: control.Match{Operation: "replace", Body: map[string]any{"/steps/letter/resultRef": "/letter"}}, Do: "drop"})
		s := b.deliver(t.Context(), 1)
		for count := 2; s.Action == delivery.ScheduleRetry && count < 9; count++ {
			time.Sleep(s.Delay)
			s = b.deliver(t.Context(), count)
		}
		if s.Action != delivery.DeadLetter || s.Reason != message.OutcomeUnknown {
			t.Errorf("%s %s, want it dead-lettered as %s", s.Action, s.Reason, message.OutcomeUnknown)
		}
		b.wantCalls("letter ")
	})
}

// A finished step is not repeated if a new version of the handler removes the steps after it, or moves it to the
// end.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestSteps_FinishedStepIsNotRepeatedAfterReordering(t *testing.T) {
	for _, now := range [][]string{{"-letter"}, {"mail", "-letter"}} {
		t.Run(fmt.Sprint(now), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.steps("-letter", "mail")
				succeed := b.respond
				b.respond = func(ctx context.Context, c handler.Call) handler.Outcome {
					if c.Step == "mail" {
						return throttled
					}
					return succeed(ctx, c)
				}
				b.deliver(t.Context(), 1)
				b.Worker = b.another("worker-2")
				b.steps(now...)
				time.Sleep(10 * time.Minute)
				if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete || b.stored().Result.Ref != "/letter" {
					t.Errorf("%s %s, want it completed with the letter that is printed", s.Action, s.Reason)
				}
				letters := 0
				for _, c := range b.calls {
					if c.Step == "letter" {
						letters++
					}
				}
				if letters != 1 {
					t.Errorf("%d letters printed: %q", letters, b.callList())
				}
			})
		})
	}
}

// A step's result is passed to later steps only within its limit. A step with a larger result still counts as finished.
// Invariant claim/C2: a completed claim is never acquired again, and its result never changes.
func TestSteps_ValueReachesLaterSteps(t *testing.T) {
	for size, kept := range map[int]bool{journal.MaxValue: true, journal.MaxValue + 1: true, message.MaxStepResult: true, message.MaxStepResult + 1: false} {
		withEnv(t, func(t *testing.T, b *env) {
			b.steps("customer", "account")
			value := jsontext.Value(`"` + strings.Repeat("x", size-2) + `"`)
			b.respond = func(_ context.Context, c handler.Call) handler.Outcome {
				return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/" + c.Step, Value: value}}
			}
			if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete {
				t.Fatalf("%s %s", s.Action, s.Description)
			}
			published := b.calls[1].Results["customer"]
			if !kept {
				value = nil
			}
			stored := b.stored().Steps["customer"]
			if inClaim := size <= journal.MaxValue; inClaim != (len(stored.Value) == size) || inClaim == (stored.Large.Bytes == size) || kept != (published.Large.Problem == "") {
				t.Errorf("of %d bytes the claim has %d, and %+v", size, len(stored.Value), stored.Large)
			}
			if published.Ref != "/customer" || string(published.Value) != string(value) {
				t.Errorf("of %d bytes the next step received %d, and %q", size, len(published.Value), published.Ref)
			}
		})
	}
}

// The handler declares no steps here. The test chooses each step from the previous step's result.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
// Invariant worker/W2: an idempotent call is made only within its key window, and under a valid lease.
func TestRunStep_NeedsNoListOfSteps(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.Handlers["t"] = &handler.Handler{Type: "t"}
		d := b.delivery(taskOfRun(1), 1)
		task, err := b.Decode(t.Context(), d)
		a := b.newAttempt(t.Context(), d, task)
		if state, acquireErr := a.acquire(t.Context()); err != nil || acquireErr != nil || state.Kind != claim.Acquired {
			t.Fatalf("%s: %v, %v", state.Kind, err, acquireErr)
		}
		var calls []string
		call := func(_ context.Context, c handler.Call) handler.Outcome {
			calls = append(calls, fmt.Sprint(c.Step, " key=", c.Key, " started=", b.stored().Pending.CallStarted))
			return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: c.Step + "x"}}
		}
		decision := journal.Decision{Result: handler.Result{Ref: "x"}}
		for i := range 3 {
			step := handler.Step{Name: decision.Result.Ref, Idempotent: i == 1, Timeout: time.Second, Call: call}
			decision = a.runStep(t.Context(), step, position{last: i == 2, keyWindow: journal.KeyWindow{Length: time.Hour}})
		}
		state, err := a.record(t.Context(), decision)
		want := []string{"x key= started=true", "xx key=82f3/xx started=false", "xxx key= started=true"}
		if c := b.stored(); err != nil || state.Kind != claim.Completed || !slices.Equal(calls, want) || len(c.Steps) != 2 || c.Result.Ref != "xxxx" {
			t.Errorf("%s, %v after %q, with steps %v and result %+v; want completed after %q", state.Kind, err, calls, c.Steps, c.Result, want)
		}
	})
}
