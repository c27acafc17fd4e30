package worker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/journal"
)

// A gate decides whether a delivery may run now, and frees what it has taken for it afterwards.
//
// To add one, declare a type that embeds *attempt, list it in attempt.gates, and put its fields into gateState.
type gate interface {
	// admit precedes the claim, so a delivery that it postpones is no attempt. later is that delivery's settlement.
	// It must admit a message that is past its notAfter: only the claim shows whether that task has completed.
	admit(ctx context.Context) (later delivery.Settlement, admitted bool)
	// request adds what the claim must record for the gate to req, with which the claim is about to be acquired.
	request(ctx context.Context, req *claim.Request)
	// start follows the write that acquires the claim. It returns proceed, or a decision that is recorded instead of a
	// run. It is repeated if a signal resumes the workflow within the attempt.
	start(ctx context.Context) journal.Decision
	// bars precedes a step's call, poll or children. It returns why the step must wait for the next attempt, or "".
	bars(step string) string
	// leave follows the attempt's last write, whose result is state or err, and returns the state to settle. It is also
	// called if the gate has taken nothing, and with a zero state if any gate has postponed the delivery.
	leave(ctx context.Context, state claim.State, err error) claim.State
	// expire frees what the gate retains between the deliveries of c's task, whose message is about to be dead-lettered for
	// its expiry. After an error, the message is retried instead.
	expire(ctx context.Context, c *claim.Claim) error
}

// gates returns the gates in the order of their calls, except that start and leave go backwards. So a task has its permit
// when it takes its exclusive key, and has none while it waits for that key.
func (a *attempt) gates() []gate { return []gate{exclusion{a}, admission{a}} }

// gateState is what the gates know about one attempt.
type gateState struct {
	turn exclusive.Turn

	permit         Permit        // may be nil
	refusedFor     time.Duration // how long a request waits if permit is nil; zero until Admission is asked
	permitReturned bool
	deferred       bool // admission has held back a request
}

// passGates reports whether every gate admits the delivery. If not, it also returns the message's settlement.
func (a *attempt) passGates(ctx context.Context) (later delivery.Settlement, admitted bool) {
	for _, g := range a.gates() {
		later, admitted = g.admit(ctx)
		if !admitted {
			a.leaveGates(ctx, claim.State{}, nil)
			break
		}
	}
	return later, admitted
}

// barredByGate returns why a gate makes the step wait for the next attempt, or "".
func (a *attempt) barredByGate(step string) (why string) {
	for _, g := range a.gates() {
		why = cmp.Or(why, g.bars(step))
	}
	return why
}

func (a *attempt) leaveGates(ctx context.Context, state claim.State, err error) claim.State {
	for _, g := range slices.Backward(a.gates()) {
		state = g.leave(ctx, state, err)
	}
	return state
}
