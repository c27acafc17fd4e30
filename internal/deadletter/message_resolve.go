package deadletter

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"

	"github.com/go-json-experiment/json"
)

// PlanResolve returns the claim as a resolve would leave it, or why the dead letter cannot
// be resolved. Unless that claim is COMPLETED, steps remain.
func (m Message) PlanResolve(r claim.ResolveRequest) (claim.Claim, error) {
	switch {
	case m.Verdict == PayloadConflict:
		return claim.Claim{}, fmt.Errorf("%s: discard it", m.Why)
	case m.Verdict != AlreadyDone && !m.failed():
		return claim.Claim{}, errors.New("it has no FAILED claim to resolve: replay or discard it")
	}
	r.Run = m.Claim.Run
	next, _, err := claim.Resolve(*m.Claim, r, "", claim.Policy{})
	switch {
	case err != nil, m.Verdict == AlreadyDone:
		return next, err
	case next.Status == claim.StatusFailed && next.AwaitsRun() == nil:
		return next, fmt.Errorf("step %q is already resolved with this result, and a later run has failed: to resolve a later step, name it with --step", next.Repeats(r).Step)
	case r.Step == "" && !r.All && m.outdatedByResolve():
		return next, errors.New("its run is already resolved, and a later run has failed: name the step with --step")
	}
	return next, nil
}

// outdatedByResolve reports whether the dead letter may describe a step before the one
// at which its claim has now failed.
func (m Message) outdatedByResolve() bool {
	n := len(m.Claim.Resolutions)
	return n > 0 && m.Claim.AwaitsRun() == nil && m.Run <= m.Claim.Resolutions[n-1].Run
}

// Resolve stores the result of the failed step in the claim, without a call. If steps
// remain, it returns the message that runs them. Send that before removing the dead
// letter: after an interruption, the same resolve or a replay then continues the task.
func (m Message) Resolve(ctx context.Context, claims claim.Store, timeout time.Duration, r claim.ResolveRequest) (*delivery.Dead, error) {
	planned, err := m.PlanResolve(r)
	if err != nil || m.Verdict == AlreadyDone {
		return nil, err
	}
	r.Run, r.Reason = m.Claim.Run, message.Line(r.Reason)
	if planned.Status == claim.StatusCompleted && r.Value == nil { // no history records the reason
		if r.Value, err = json.Marshal(map[string]string{"resolved": r.Reason}); err != nil {
			return nil, err
		}
	}
	if err := m.FailAbandoned(ctx, claims, timeout, r.By); err != nil {
		return nil, err
	}
	manager := &claim.Manager{Store: claims, Process: r.By, Timeout: timeout, Policy: m.policy()}
	c, err := manager.Resolve(ctx, m.ClaimID, r)
	if err != nil || c.Status == claim.StatusCompleted {
		return nil, err
	}
	resolved := c.Repeats(r)
	out := m.Resubmission(r.Reason)
	setRun(out, resolved.Run+1, ReplayOptions{})
	out.OriginalEnqueuedAt = resolved.At // that write renewed the claim's retention
	return &out, nil
}
