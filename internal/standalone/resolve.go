package standalone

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
func (l DeadLetter) PlanResolve(r claim.ResolveRequest) (claim.Claim, error) {
	switch {
	case l.Verdict == PayloadConflict:
		return claim.Claim{}, fmt.Errorf("%s: discard it", l.Why)
	case l.Verdict != AlreadyDone && !l.failed():
		return claim.Claim{}, errors.New("it has no FAILED claim to resolve: replay or discard it")
	}
	r.Run = l.Claim.Run
	next, _, err := claim.Resolve(*l.Claim, r, "", claim.Policy{})
	switch {
	case err != nil, l.Verdict == AlreadyDone:
		return next, err
	case next.Status == claim.StatusFailed && next.AwaitsRun() == nil:
		return next, fmt.Errorf("step %q is already resolved with this result, and a later run has failed: to resolve a later step, name it with --step", next.Repeats(r).Step)
	case r.Step == "" && !r.All && l.outdatedByResolve():
		return next, errors.New("its run is already resolved, and a later run has failed: name the step with --step")
	}
	return next, nil
}

// Announcement returns a message for a task whose claim is COMPLETED. A worker answers it
// with the completion event, and makes no call.
func (l DeadLetter) Announcement(reason string) delivery.Dead { return l.resubmission(reason) }

// outdatedByResolve reports whether the dead letter may describe a step before the one
// at which its claim has now failed.
func (l DeadLetter) outdatedByResolve() bool {
	n := len(l.Claim.Resolutions)
	return n > 0 && l.Claim.AwaitsRun() == nil && l.run() <= l.Claim.Resolutions[n-1].Run
}

// Resolve stores the result of the failed step in the claim, without a call. If steps
// remain, it returns the message that runs them. Send that before removing the dead
// letter: after an interruption, the same resolve or a replay then continues the task.
func (l DeadLetter) Resolve(ctx context.Context, claims claim.Store, timeout time.Duration, r claim.ResolveRequest) (*delivery.Dead, error) {
	planned, err := l.PlanResolve(r)
	if err != nil || l.Verdict == AlreadyDone {
		return nil, err
	}
	r.Run, r.Reason = l.Claim.Run, message.Line(r.Reason)
	if planned.Status == claim.StatusCompleted && r.Value == nil { // no history records the reason
		if r.Value, err = json.Marshal(map[string]string{"resolved": r.Reason}); err != nil {
			return nil, err
		}
	}
	if err := l.FailAbandoned(ctx, claims, timeout, r.By); err != nil {
		return nil, err
	}
	desk := &claim.Manager{Store: claims, Process: r.By, Timeout: timeout, Policy: l.terms()}
	c, err := desk.Resolve(ctx, l.ClaimID, r)
	if err != nil || c.Status == claim.StatusCompleted {
		return nil, err
	}
	resolved := c.Repeats(r)
	m := l.resubmission(r.Reason)
	setRun(m, resolved.Run+1, ReplayOptions{})
	m.OriginalEnqueuedAt = resolved.At // that write renewed the claim's retention
	return &m, nil
}
