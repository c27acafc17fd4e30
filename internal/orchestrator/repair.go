package orchestrator

import (
	"encoding/json/jsontext"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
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
		if err := r.Decide().Repairable(); err != nil {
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
		return "", tasks.InvalidTask.Of(err)
	}
	e.Payload, e.Repairs = payload, []execution.Repair{{}}
	return request, sendable(e, runEntry(e.ExecutionID, e.Run+1), o.MaxMessage)
}
