package deadletter

import (
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// ReplayOptions are an operator's input to the replay of a Message.
type ReplayOptions struct {
	Reason      string
	Asserted    bool          // the operator confirms that nothing was applied
	IfNotFound  bool          // the worker calls only if the step's lookup finds nothing; excludes the other options
	NewKey      bool          // call with a new idempotency key
	Body        []byte        // if set, it replaces the whole body: see Repairable
	By          string        // the operator, for the history of a replay or repair
	ReplayDelay time.Duration // how long after a failure its last call may still take effect

	// SameDownstream states that the handler's new host or path reaches the system that got the call in doubt. It
	// excludes the other options.
	SameDownstream bool

	ForgetSignals bool // the operator accepts that the task starts over without the signals that it has received
	OutOfOrder    bool // the operator accepts that an ordered task runs after later ones with its key
}

// Replay returns the message to send for a replay, and changes nothing. The message requests a specific run
// number, based on the claim that was passed to Judge, so sending it more than once starts only one run.
func (m Message) Replay(o ReplayOptions) (delivery.Dead, error) {
	if err := m.CheckReplay(o); err != nil {
		return delivery.Dead{}, err
	}
	if !o.IfNotFound && m.Repairs(o) {
		out, err := m.repair(o)
		allowOutOfOrder(out, o)
		return out, err
	}
	out := m.Resubmission(o.Reason)
	switch {
	case m.RecreatesLetter():
		// Request the claim's current run. It has already failed, so the worker makes no call and dead-letters the
		// message again.
		setRun(out, m.Claim.Run, ReplayOptions{})
	case m.failed():
		setRun(out, m.Claim.Run+1, o)
	// The claim has not failed, but request a new run anyway, so that the assertion counts only once. If the new run
	// fails, this dead letter belongs to an earlier run, and accepts no further assertion (see OfAnotherRun).
	case o.Asserted && m.Claim != nil:
		setRun(out, max(m.Run, m.Claim.Run)+1, ReplayOptions{})
	case o.Asserted:
		setRun(out, m.Run+1, ReplayOptions{})
		if _, resumes := out.Properties[delivery.PropertyNotAfter]; resumes {
			// This property marks a message that continues a task, but the task's claim is gone. Clear the
			// property, so that the task starts from the beginning.
			out.Properties[delivery.PropertyNotAfter] = ""
		}
		if out.Text(delivery.PropertyWakeUp) != "" {
			out.Properties[delivery.PropertyWakeUp] = ""
		}
	}
	out.OriginalEnqueuedAt = m.since
	if o.Asserted {
		out.OriginalEnqueuedAt = time.Time{} // the 21 days until notAfter start again with the replay
		out.UnverifiedID = false
	}
	setAuthor(out, o)
	allowOutOfOrder(out, o)
	return out, nil
}

// JoinRun returns the message that replays m when another dead letter of the same task has already been replayed
// as the given run. The message joins that run, and never starts a new run, even if the given run has failed.
func (m Message) JoinRun(run int, o ReplayOptions) delivery.Dead {
	out := m.Resubmission(o.Reason)
	setRun(out, run, o)
	setAuthor(out, o)
	allowOutOfOrder(out, o)
	out.OriginalEnqueuedAt = m.since
	return out
}

// Resubmission returns a copy of the message with the operator's reason. If its claim is
// COMPLETED, a worker that receives it publishes the completion event and makes no call.
func (m Message) Resubmission(reason string) delivery.Dead {
	out := m.Dead
	out.Properties = map[string]any{}
	maps.Copy(out.Properties, m.Properties)
	for _, name := range delivery.RepairProperties {
		delete(out.Properties, name)
	}
	if out.Text(delivery.PropertyOutOfOrder) != "" { // it was for an earlier replay
		out.Properties[delivery.PropertyOutOfOrder] = ""
	}
	out.Properties[delivery.PropertyReplayReason] = message.Line(reason)
	if m.Claim != nil {
		out.Properties[delivery.PropertyReplay] = m.ClaimID + " " + rand.Text()[:8]
	}
	return out
}

func setRun(out delivery.Dead, run int, o ReplayOptions) {
	out.Properties[delivery.PropertyRun] = strconv.Itoa(run)
	out.Properties[delivery.PropertyAsserted] = strconv.FormatBool(o.Asserted)
	out.Properties[delivery.PropertyNewKey] = strconv.FormatBool(o.NewKey)
	delete(out.Properties, delivery.PropertyIfNotFound)
	delete(out.Properties, delivery.PropertySameDownstream)
	if o.SameDownstream {
		out.Properties[delivery.PropertySameDownstream] = strconv.Itoa(run)
	}
	if o.IfNotFound {
		out.Properties[delivery.PropertyIfNotFound] = strconv.Itoa(run)
	}
}

// setAuthor adds the record that the worker stores in Claim.Replays. Call it after setRun.
func setAuthor(out delivery.Dead, o ReplayOptions) {
	run, _ := strconv.Atoi(out.Text(delivery.PropertyRun))
	record, _ := json.Marshal(claim.Replayed{Run: max(run, 1), By: message.Line(o.By), Reason: message.Line(o.Reason)}) // Line returns valid UTF-8
	out.Properties[delivery.PropertyReplayed] = string(record)
}

// FailAbandoned marks the claim FAILED if its worker is gone and left a call with an unknown outcome. Call it
// before sending a replay, because ReplayOptions.Asserted applies only to a failed run.
func (m Message) FailAbandoned(ctx context.Context, claims claim.Store, timeout time.Duration, operator string) error {
	if m.abandoned == nil {
		return nil
	}
	manager := &claim.Manager{Store: claims, Process: operator, Timeout: timeout, Policy: m.policy()}
	_, c, err := manager.Examine(ctx, *m.abandoned)
	if err == nil && c.Fence != m.Claim.Fence {
		return claim.ResolveError("a worker has started the task in the meantime, so nothing was changed")
	}
	return err
}

// CanStillRun reports whether m's task can run although m is discarded, because a resend, a scheduled retry or a
// resubmitted copy would continue it. Only a cancel prevents that.
func (m Message) CanStillRun() bool {
	if m.Claim == nil {
		return !m.IsChild() && (m.Unclaimed.Handled || m.ClaimID != "" || m.Reason == message.UnknownTaskType)
	}
	return !m.Claim.Stopped() && (m.Claim.Workflow == nil || !m.Claim.Workflow.UndoFinished)
}

// CarriesTask reports whether discarding the message leaves an unfinished or failed task without one. That is so if no
// worker holds the claim, no retry is scheduled, and no later run is queued or has a dead letter of its own.
// A message whose payload a repair has replaced cannot continue the task.
func (m Message) CarriesTask() bool {
	if m.RunQueued() || m.Returned() || m.replaced() {
		return m.Returned()
	}
	if m.failed() && m.abandoned == nil && max(m.Run, m.FailedRun().Run) < m.Claim.Run {
		return false
	}
	return m.unheld && m.Verdict != PayloadConflict && m.Verdict != AlreadyDone
}

// PlanResolve returns the claim as a resolve would leave it, or why the dead letter cannot be resolved. If the
// returned claim is not COMPLETED, the task still has steps to run.
func (m Message) PlanResolve(r claim.ResolveRequest) (claim.Claim, error) {
	switch {
	case m.Cancelled():
		return claim.Claim{}, errCancelled
	case m.Verdict == PayloadConflict:
		return claim.Claim{}, errors.New("the task with its key has a different payload: discard it")
	case m.Verdict == Inert && m.replaced():
		return claim.Claim{}, errors.New(m.Why)
	case m.Verdict != AlreadyDone && !m.failed():
		return claim.Claim{}, errors.New("it has no FAILED claim to resolve")
	}
	r.Run = m.Claim.Run
	next, _, err := claim.Resolve(*m.Claim, r, "", claim.Policy{})
	switch {
	case err != nil, m.Verdict == AlreadyDone:
		return next, err
	case next.Status != claim.StatusCompleted && m.LostPlace():
		return next, errResolveOutOfOrder
	case next.Status == claim.StatusFailed && next.AwaitsRun() == nil:
		return next, wire.Fix{Set: wire.FieldStep}.For(fmt.Errorf("step %q is already resolved with this result, and a later run has failed: to resolve a later step, name it", next.Repeats(r).Step))
	// A workflow that calls Continue reuses its step names in each round. Reject a dead letter of another run, because
	// the operator may mean an earlier round's step with the same name.
	case m.Claim.Round() > 1 && m.OfAnotherRun():
		return next, errors.New(m.anotherRunAdvice())
	case r.Step == "" && !r.All && m.outdatedByResolve():
		return next, wire.Fix{Set: wire.FieldStep}.For(errors.New("its run is already resolved, and a later run has failed: name the step that you mean"))
	}
	return next, nil
}

// outdatedByResolve reports whether the dead letter may be about a step that an operator has already resolved,
// while the claim has since failed at a later step.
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
	if planned.Status == claim.StatusCompleted {
		if r, err = WithReasonAsResult(r); err != nil {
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
	// Count the 21 days until notAfter from the resolve. That is safe, because the resolve renewed the claim's TTL.
	out.OriginalEnqueuedAt = resolved.At
	return &out, nil
}

// WithReasonAsResult prepares a resolve that completes a task. An existing queue has no execution whose history could
// record the operator's reason. So the reason becomes the task's result, unless the operator has supplied a value.
func WithReasonAsResult(r claim.ResolveRequest) (_ claim.ResolveRequest, err error) {
	if r.WithoutNull().Value == nil {
		r.Value, err = json.Marshal(map[string]string{"resolved": message.Line(r.Reason)})
	}
	return r, err
}

// CheckIdle returns an error while the last call of the dead letter's task may still take effect.
func (m Message) CheckIdle(delay time.Duration) error {
	if m.Claim == nil {
		return nil
	}
	return m.Claim.CheckIdle(m.claimAge, delay)
}

// ResolveReason returns the operator's reason that Message.Resolve stored as the result of a task, or "".
func ResolveReason(c *claim.Claim) string {
	var value map[string]string
	if n := len(c.Attempts); n == 0 || c.Attempts[n-1].End != claim.EndResolved || c.Result == nil || json.Unmarshal(c.Result.Value, &value) != nil {
		return ""
	}
	return value["resolved"]
}
