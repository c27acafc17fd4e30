package orchestrator

import (
	"fmt"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/queue/deadletter"
)

// decideRepair decides on a replay that replaces the payload (a repair). The worker checks the claim again when
// it stores the new payload (claim/C20).
func (o *Orchestrator) decideRepair(r deadletter.Record, by execution.Operator, req ReplayOptions) (execution.Change, execution.Decision, error) {
	e := *r.Execution
	request, err := o.checkRepaired(e, req.Payload)
	if err != nil {
		return execution.Change{}, 0, err
	}
	switch {
	case len(e.Children) > 0, message.SameSpelling(e.Payload, req.Payload):
		// Treat both cases as a plain replay. decideReplay rejects an execution that has children. If the execution
		// already has this payload, the request may repeat an earlier repair, which decideReplay recognises.
		return decideReplay(r, by, req)
	case e.Status != execution.Failed:
		return execution.Change{}, execution.Refusal, fmt.Errorf("it is %s with another payload, not FAILED", e.Status)
	case r.Claim != nil && e.HadRequest(request, "") && r.Claim.Matches(e.Type, req.Payload) && !r.Claim.Matches(e.Type, e.Payload):
		// The operator is going back to an earlier payload. Allow that: no worker has stored the last repair, so the
		// claim still has the earlier payload.
	case req.AssertNothingApplied:
		return execution.Change{}, execution.Refusal, deadletter.ErrAssertedRepair
	default:
		if err := r.Repairable(); err != nil {
			return execution.Change{}, execution.Refusal, fmt.Errorf("its payload cannot be replaced: %w", err)
		}
	}
	change, decision, err := decideReplay(r, by, req)
	if decision == execution.Transition {
		if r.Signalled() && !req.ForgetSignals {
			return execution.Change{}, execution.Refusal, deadletter.ErrForgetsSignals
		}
		change.Repair(e, req.Payload, request)
	}
	return change, decision, err
}

// checkRepaired validates a payload as a submission does, and returns its fingerprint.
func (o *Orchestrator) checkRepaired(e execution.Execution, payload jsontext.Value) (string, error) {
	request, err := claim.Fingerprint(e.Type, payload)
	if err != nil {
		return "", Rejection{InvalidTask, err.Error()}
	}
	e.Payload, e.Repairs = payload, []execution.Repair{{}}
	return request, sendable(e, runEntry(e.ExecutionID, e.Run+1), o.MaxMessage)
}

// signalsFrom returns the first run whose signals the workflow may consume. Signals sent before an operator replaced
// the payload (a repair) are withheld, even if no worker has stored the repair yet. If e is FAILED and can be repaired,
// the result is the run that a repair would start. c may be nil.
func signalsFrom(e execution.Execution, c *claim.Claim) int {
	switch {
	case c != nil && c.Repairable() != nil:
		return c.SignalsFrom
	case e.Status == execution.Failed:
		return e.Run + 1
	case len(e.Repairs) > 0:
		return e.Repairs[len(e.Repairs)-1].Run
	}
	return 0
}

// WithheldSignals returns the names of the signals that must be sent again if a repair replaces, or has replaced,
// e's payload. The workflow does not get the old ones, because an approval of one payload must not approve another.
func WithheldSignals(e execution.Execution, c *claim.Claim) (names []string) {
	if c == nil {
		return nil
	}
	from := signalsFrom(e, c)
	for _, s := range c.Signals {
		sentAgain := func(later journal.Signal) bool { return later.Name == s.Name && later.Run >= from }
		if !slices.Contains(names, s.Name) && !slices.ContainsFunc(c.Signals, sentAgain) {
			names = append(names, s.Name)
		}
	}
	return names
}
