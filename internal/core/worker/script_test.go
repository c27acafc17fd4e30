package worker

import (
	"context"
	"encoding/json/jsontext"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Outcomes for scripted handlers.
var (
	succeeded = handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/c/1"}, Report: handler.Report{Status: 201}}
	rejected  = handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Status: 400, Description: "400"}}
	throttled = handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, Report: handler.Report{Status: 429}}
	timedOut  = handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, Report: handler.Report{Description: "timeout"}}
	accepted  = handler.Outcome{Kind: handler.Accepted, Operation: handler.Operation{Ref: "/operations/1"}, Report: handler.Report{Status: 202}}
	pending   = handler.Outcome{Kind: handler.Accepted}
	// When a script reaches this outcome, worker-1 is disconnected from Cosmos DB during the call, as in a crash.
	crashed = handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "crash"}}
)

// script sets the outcomes of the next calls. The last one repeats.
func (b *env) script(outcomes ...handler.Outcome) {
	b.respond = func(context.Context, handler.Call) handler.Outcome { return b.next(&outcomes) }
}

func (b *env) next(outcomes *[]handler.Outcome) handler.Outcome {
	o := (*outcomes)[0]
	if len(*outcomes) > 1 {
		*outcomes = (*outcomes)[1:]
	}
	if o.Description == crashed.Description {
		b.hub.Isolate("worker-1")
	}
	return o
}

// query is the scripted Poll or Lookup of a step.
func (b *env) query(_ context.Context, c handler.Call) handler.Outcome {
	b.queries = append(b.queries, c)
	return b.next(&b.replies)
}

func taskOfRun(run int) message.Task {
	return message.Task{
		ExecutionID: "82f3", Run: run, Type: "t", Payload: jsontext.Value(`{}`),
		Deadline: time.Now().Add(time.Hour), NotAfter: time.Now().Add(21 * 24 * time.Hour),
	}
}

// drain delivers a task and its retries until no retry remains. If the worker crashes, drain starts a new one.
func (b *env) drain(task message.Task) (s delivery.Settlement) {
	b.t.Helper()
	for range 500 {
		if b.hub.Isolated("worker-1") {
			handlers := b.Handlers
			b.Worker = b.another("worker-2")
			b.Handlers = handlers
		}
		if s = b.deliverRetry(b.t.Context(), task, s); s.Action != delivery.ScheduleRetry {
			return s
		}
		time.Sleep(s.Delay)
	}
	b.t.Fatal("the task is retried without end")
	return s
}

// wantEnd delivers a task until it finishes, and checks how it ended. reason is the expected dead-letter reason, or "".
func (b *env) wantEnd(task message.Task, reason, effect string, calls int) claim.Claim {
	b.t.Helper()
	s := b.drain(task)
	c := b.stored()
	if s.Reason != reason || c.Effect() != effect || len(b.calls) != calls {
		b.t.Errorf("%s %q (%s), effect %s after calls %q; want %q, effect %s after %d calls", s.Action, s.Reason, s.Description, c.Effect(), b.callList(), reason, effect, calls)
	}
	return c
}

func (b *env) wantWaiting(reason string) {
	b.t.Helper()
	c := b.stored()
	if why := c.WaitingFor(); why == nil || why.Reason != reason {
		b.t.Errorf("waiting for %+v, want %s", why, reason)
	}
}

func (b *env) cancel(run int) {
	b.t.Helper()
	orchestrator := &claim.Manager{Store: b.Claims.Store, Process: "orchestrator", Timeout: storeTimeout, Policy: b.Claims.Policy}
	if _, err := orchestrator.Cancel(b.t.Context(), claim.Execution{ID: "82f3", Run: run, Now: time.Now()}); err != nil {
		b.t.Error(err)
	}
}

// edit changes the stored claim directly.
func (b *env) edit(change func(*claim.Claim)) {
	b.t.Helper()
	record := b.Claims.Store.Record("82f3")
	s, err := record.Read(b.t.Context())
	if err == nil {
		change(&s.Claim)
		_, err = record.Replace(b.t.Context(), s.Claim, s.ETag)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

type outcomes = []handler.Outcome
