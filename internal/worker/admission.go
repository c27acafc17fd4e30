package worker

import (
	"context"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// Admission decides whether a worker may start a task now. It is asked before the
// claim is acquired, so a deferral costs no attempt and no key window.
type Admission interface {
	// Admit returns a permit, or nil and the settlement that defers the delivery. It is
	// not asked about a task that has no handler or is past its notAfter.
	Admit(ctx context.Context, t message.Task, d delivery.Delivery) (Permit, delivery.Settlement)
}

// Permit accompanies one admitted delivery, which may make any number of calls,
// including none. It is used by one goroutine. Lookups are not reported.
type Permit interface {
	// Deadline is the task's deadline, as a pause of its type has moved it.
	Deadline() time.Time
	// Before is asked before each call or poll, and may block briefly to pace it. A positive
	// wait skips the request and releases the claim for that long, at no cost in attempts.
	Before(ctx context.Context, step message.Step) (wait time.Duration)
	// Observe receives the outcome of each call. If it returns true for a failed
	// idempotent call, the call is retried at no cost in attempts.
	Observe(step message.Step, o message.Outcome) (free bool)
	// ObservePoll receives the outcome of each poll.
	ObservePoll(step message.Step, o message.Outcome)
	// Done is called exactly once, when the delivery makes no more calls.
	Done()
}
