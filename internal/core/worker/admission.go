package worker

import (
	"context"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// Admission decides whether a worker may start a task now. It is called before the claim is acquired, so
// postponing a task does not count as an attempt, and does not start the downstream's key window.
type Admission interface {
	// Admit returns a permit, or nil and the settlement that postpones the delivery. It is
	// not called for a task that has no handler or is past its notAfter.
	Admit(ctx context.Context, t message.Task, d delivery.Delivery, progress Progress) (Permit, delivery.Settlement)
}

// Permit paces the calls and polls of one admitted delivery, and receives their outcomes. A delivery may make any
// number of calls, including none. Lookups bypass the Permit. It is used by one goroutine.
type Permit interface {
	// Pause returns the record of an operator's last pause or resume of the task's type. A pause postpones the task's
	// deadline.
	Pause() typestate.Pause
	// TenantTag returns the typestate.TenantTag of the task's tenant, or "" if its type has no tenants.
	TenantTag() string
	// SetDeadline tells the permit the task's deadline according to its claim, which may be later than the message's.
	SetDeadline(deadline time.Time)
	// Before is called before each call or poll, and may block briefly to pace it. If it returns a positive wait, the
	// worker skips the request and releases the claim for that long. This does not count towards the retry limit.
	Before(ctx context.Context, step handler.Step) (wait time.Duration)
	// Start is called just before each request that Before has allowed, unless its step is Unmetered. It may block briefly.
	// If it returns false, the request is skipped, which does not count towards the retry limit.
	Start(ctx context.Context) bool
	// Trial reports whether the request that Before has allowed is the trial of an open circuit breaker.
	Trial() bool
	// Postpone adjusts s, the settlement that retries the delivery. It sets s.Yield if another worker can run the task
	// now. It may also set s.Wake, a channel that ends the wait early. Postpone may be called after Done.
	Postpone(ctx context.Context, s delivery.Settlement) delivery.Settlement
	// Observe receives the outcome of each call. If it returns true for a failed
	// idempotent call, the call is retried, and the failure does not count towards the retry limit.
	Observe(step handler.Step, o handler.Outcome) (free bool)
	// ObservePoll receives the outcome of each poll.
	ObservePoll(step handler.Step, o handler.Outcome)
	// Done is called exactly once, when the delivery makes no more calls.
	Done()
}

// admission is the gate of pauses, circuit breakers and limits, which asks Worker.Admission for the attempt's permit. It
// also postpones a task that this worker has no handler for.
type admission struct{ *attempt }

func (a admission) admit(ctx context.Context) (later delivery.Settlement, admitted bool) {
	expired := a.untilNotAfter() < 0
	if a.handler == nil {
		// Leave the task to a worker that has its handler. A message that the reconciler has resent (a.redundant) is
		// not passed on, because it is never retried. This worker goes on to read that task's claim, which may hold a
		// result whose completion event was lost.
		if !expired && !a.redundant() && a.Peers != nil {
			if having, live, _ := a.Peers(ctx, a.task.Type, time.Time{}); having > 0 {
				return a.handOn(ctx, hopLimit(live)), false
			}
		}
		// Unless it has expired, the task is admitted, only so that its claim records that no handler exists.
		if expired {
			return a.postponeUnknownType(ctx, nil), false
		}
		return later, true
	}
	if expired || a.Admission == nil {
		return later, true // even if the message is past its notAfter, the claim may allow a run; acquire decides
	}
	a.permit, later = a.askPermit(ctx, nil)
	a.refusedFor = max(later.Delay, time.Second)
	if a.permit != nil || a.expiredUnstarted(ctx) { // an expired message is dead-lettered now, not after the pause or outage
		return later, true
	}
	a.reportNotRun(ctx, slog.LevelDebug, a.task.Type, a.delivery, later, later.Description)
	return a.delivery.ByExpiry(a.beforeNotAfter(later)), false
}

// askPermit passes the task to Admission with the times that now apply. c is nil before the claim is acquired.
func (a admission) askPermit(ctx context.Context, c *claim.Claim) (Permit, delivery.Settlement) {
	t := a.task.Task
	t.Deadline, t.NotAfter = a.deadline(c), a.times.notAfter
	return a.Admission.Admit(ctx, t, a.delivery, a.attempt)
}

func (a admission) request(_ context.Context, req *claim.Request) {
	if a.permit != nil {
		req.TenantTag = a.permit.TenantTag()
	}
}

// start requests the permit if admit has not, because the message is past its notAfter. The task still runs if its claim
// has a later notAfter. That happens when a workflow that has waited for weeks is replayed.
func (a admission) start(ctx context.Context) journal.Decision {
	if a.Admission != nil && a.refusedFor == 0 {
		a.permit, _ = a.askPermit(ctx, new(a.lease.Claim()))
		// Without a permit, the task is retried after a second. The retry message carries the claim's later notAfter, so
		// admit decides the rest of the wait.
		a.refusedFor = time.Second
	}
	return proceed
}

// bars bars nothing, because a permit applies to each request (see heldBack), and not to a step's children.
func (admission) bars(string) string { return "" }

func (a admission) leave(_ context.Context, state claim.State, _ error) claim.State {
	a.returnPermit()
	return state
}

func (admission) expire(context.Context, *claim.Claim) error { return nil }

// briefWait is a threshold for heldBack. If an idempotent step has waited longer than this for the rate limit that all
// workers share, heldBack checks whether its task was cancelled meanwhile. That check costs a write to the claim.
const briefWait = 250 * time.Millisecond

// heldBack waits for the rate limit. It reports whether the step's call or poll must be skipped, for example because of
// a pause or an outage. If so, o is the outcome of the skipped request.
func (a *attempt) heldBack(ctx context.Context, step handler.Step) (o journal.Observation, held bool) {
	why := a.barredByGate(step.Name)
	if why == "" && a.makesWay() {
		why = "another task must run alone in this worker"
	}
	if why != "" {
		o = skipped(why)
		o.After = time.Second
		return o, true
	}
	wait, began := a.refusedFor, time.Now()
	if a.permit != nil {
		a.permit.SetDeadline(a.deadline(new(a.lease.Claim())))
		wait = a.permit.Before(ctx, step)
	}
	if wait > 0 {
		o = skipped("the task type is paused or rate-limited, or a downstream that the task needs is unavailable")
		o.After, a.deferred = wait, true
		return o, true
	}
	// The task may have been cancelled while it waited for the rate limit that all workers share. Only a write to the
	// claim reveals that, so renew the lease. A non-idempotent step needs no renewal, because it is about to write
	// callStarted.
	if step.Idempotent && a.handler.Limits.FleetRate.Calls > 0 && time.Since(began) > briefWait {
		if err := a.lease.Renew(ctx); err != nil {
			return skipped("the lease could not be renewed: " + err.Error()), true
		}
	}
	return o, false
}

// overRate makes the final rate-limit check, and returns why the request must be skipped, or "". Call it after the last
// write to the claim. A slow write after the check would delay the call, so that calls which the limit has spaced out
// could be sent together.
func (a *attempt) overRate(ctx context.Context, step handler.Step) string {
	if a.permit == nil || step.Unmetered || a.permit.Start(ctx) {
		return ""
	}
	return "the task type is at the fleet's rate limit, or was held back while it waited for that"
}

func (a *attempt) returnPermit() {
	if a.permit != nil && !a.permitReturned {
		a.permit.Done()
		a.permitReturned = true
	}
}
