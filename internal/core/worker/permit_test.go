package worker

import (
	"context"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// fakeGate is a fake Admission, and also the Permit that it grants. Under that Permit, a call that times out does not
// count towards the retry limit.
type fakeGate struct {
	closed  bool
	wait    time.Duration
	permits int
}

func (g *fakeGate) Admit(context.Context, message.Task, delivery.Delivery, Progress) (Permit, delivery.Settlement) {
	if g.closed {
		return nil, delivery.RetryAfter(time.Minute)
	}
	g.permits++
	return g, delivery.Settlement{}
}

func (g *fakeGate) Before(context.Context, handler.Step) time.Duration { return g.wait }
func (g *fakeGate) Done()                                              { g.permits-- }
func (g *fakeGate) Pause() typestate.Pause                             { return typestate.Pause{} }
func (g *fakeGate) SetDeadline(time.Time)                              {}
func (g *fakeGate) Start(context.Context) bool                         { return true }
func (g *fakeGate) TenantTag() string                                  { return "" }
func (g *fakeGate) Trial() bool                                        { return false }
func (g *fakeGate) ObservePoll(handler.Step, handler.Outcome)          {}
func (g *fakeGate) Observe(_ handler.Step, o handler.Outcome) bool {
	return o.Class == message.FailureTimeout
}

// Neither a wait that Admission imposes (worker/W3) nor a timeout that its Permit excuses counts towards the retry
// limit. A non-idempotent call that times out is still not repeated (worker/W1).
func TestPermit_SpendsNoAttemptAndNeverRepeatsANonIdempotentCall(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		gate, from := &fakeGate{closed: true, wait: 10 * time.Minute}, b.hub.Last()
		b.steps("a", "-b")
		b.Admission, b.handler.Retry.Attempts = gate, 1
		if s := b.deliver(t.Context(), 1); s.Delay != time.Minute || b.writes(from) > 0 {
			t.Errorf("deferred for %v after %d writes", s.Delay, b.writes(from))
		}
		gate.closed = false
		if s := b.deliver(t.Context(), 1); s.Delay != gate.wait || len(b.calls) > 0 {
			t.Errorf("released for %v after %d calls", s.Delay, len(b.calls))
		}
		gate.wait = 0
		b.respond = func(ctx context.Context, _ handler.Call) handler.Outcome {
			if len(b.calls) == 3 {
				return succeeded
			}
			<-ctx.Done()
			return timedOut
		}
		b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, 4)
		if gate.permits != 0 {
			t.Errorf("%d permits were not returned", gate.permits)
		}
	})
}

func (g *fakeGate) Postpone(_ context.Context, s delivery.Settlement) delivery.Settlement { return s }

// A message that is past its own notAfter can still run, because a workflow's wait extends the notAfter in the claim.
// Such a message must obey a pause, a circuit breaker or a limit like any other.
func TestPermit_IsRequiredForAMessagePastItsNotAfter(t *testing.T) {
	for gate, want := range map[*fakeGate]int{{closed: true}: 0, {wait: time.Minute}: 0, {}: 1} {
		withEnv(t, func(t *testing.T, b *env) {
			calls, applied := 0, handler.Outcome{Kind: handler.Applied}
			ship := handler.Step{Name: "ship", Timeout: time.Second, Call: func(context.Context, handler.Call) handler.Outcome {
				calls++
				return applied
			}}
			b.Handlers = map[string]*handler.Handler{}
			b.Handlers["flow"] = &handler.Handler{Type: "flow", Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
				ask(handler.Request{Kind: handler.AskSleep, Step: handler.Step{Name: "pause"}, Wait: 5 * time.Minute})
				ask(handler.Request{Kind: handler.AskStep, Step: ship})
				return applied, nil
			}}
			task := taskOfRun(1)
			task.Type, task.NotAfter = "flow", time.Now().Add(time.Minute)
			b.Handle(t.Context(), b.delivery(task, 1))
			time.Sleep(10 * time.Minute)
			b.Admission = gate
			s := b.Handle(t.Context(), b.delivery(task, 1))
			retried := s.Action == delivery.ScheduleRetry && s.NotAfter.After(time.Now())
			if calls != want || retried != (want == 0) || gate.permits != 0 {
				t.Errorf("%+v: %+v after %d calls", gate, s, calls)
			}
		})
	}
}
