package orchestrator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// unrelatedReasons are the dead-letter reasons that concern only the message. The reconciler does not fail the
// execution that such a message names.
var unrelatedReasons = []string{message.IdempotencyKeyReused, message.InvalidMessage, message.TooOld}

// errLaterRun reports a dead letter whose run the execution has not reached, because a
// replica lags or the database was restored. The sweep continues, and the next one checks
// the dead letter again.
var errLaterRun = errors.New("the dead letter belongs to a run that has not started")

// checkDeadLetter checks the execution that a dead letter names (E4). If the body is not a valid task, the
// CorrelationID names the execution. Such a dead letter prompts a check of the claim, but is no reason to fail the
// execution.
func (r *reconciler) checkDeadLetter(ctx context.Context, d delivery.Dead) error {
	task, err := message.ParseTask(d.Body)
	readable := err == nil
	if !readable {
		if message.CheckExecutionID(d.CorrelationID) != nil {
			return nil
		}
		task.ExecutionID = d.CorrelationID
	}
	current, err := r.Store.LoadState(ctx, task.ExecutionID)
	if err != nil {
		return ignoreNotFound(err)
	}
	r.clearing.addIfObsolete(task, current.Execution)
	if slices.Contains(unrelatedReasons, d.Reason) {
		return nil
	}
	switch e := current.Execution; {
	case e.Status == execution.Failed:
		return r.checkFailed(ctx, e.ExecutionID)
	case e.Status != execution.Running:
		return nil
	case !readable:
		_, _, err = r.checkClaim(ctx, current, "")
		return err
	case task.Run < e.Run:
		return nil
	case task.Run > e.Run:
		return fmt.Errorf("load %s: %w: run %d, but the execution is at run %d", e.ExecutionID, errLaterRun, task.Run, e.Run)
	}
	if !deadletter.IsTaskOf(task, current.Execution) {
		// The dead letter has this execution's ID but another payload. A worker would reject it (claim/C7), so it must
		// not fail the execution.
		return nil
	}
	_, _, err = r.checkClaim(ctx, current, deadletter.ReasonOf(d))
	return err
}

// checkOld checks an execution that has been running for ReconcileAge (E5).
func (r *reconciler) checkOld(ctx context.Context, id string) error {
	current, err := r.Store.LoadState(ctx, id)
	switch {
	case err != nil:
		return ignoreNotFound(err)
	case current.Execution.Status != execution.Running:
		return nil
	case r.justMadeIdle(current):
		return errCheckedElsewhere
	case len(current.Execution.Children) > 0:
		return r.checkParent(ctx, current)
	}
	found, c, err := r.checkClaim(ctx, current, "")
	if err != nil || found == claim.FoundCompleted || found == claim.FoundFailed {
		return err
	}
	if cancelled, err := r.finishParentCancel(ctx, current.Execution); err != nil || cancelled {
		return err
	}
	if c.Workflow != nil {
		err = r.extendWorkflow(ctx, current, &c)
	}
	if found != claim.FoundAbandoned || current.At.Before(c.SuspendedUntil().Add(r.ReconcileAge)) {
		// Resend only a task that no worker is running. Also allow ReconcileAge after the end of a workflow's wait,
		// because its message is probably still queued.
		return err
	}
	current.Execution = Extended(current.Execution, &c)
	return errors.Join(err, r.redispatch(ctx, current, &c))
}

// finishParentCancel cancels a running child if its parent's cancel was interrupted (E8).
func (r *reconciler) finishParentCancel(ctx context.Context, child execution.Execution) (cancelled bool, err error) {
	parent, err := r.parentOf(ctx, child)
	if parent.Status != execution.Cancelled {
		return false, err
	}
	return true, r.cancelChild(ctx, parent, child.ExecutionID, parent.CancelledBy())
}

// checkFailed completes a failed execution if its claim is completed, and finishes an
// interrupted resolve.
func (r *reconciler) checkFailed(ctx context.Context, id string) error {
	c, err := r.Claims.Read(ctx, id)
	if c != nil && c.AwaitsRun() != nil {
		return r.finishResolve(ctx, c)
	}
	if err != nil || c != nil && c.Status != claim.StatusCompleted {
		return err
	}
	if c != nil {
		r.Counters.reconcile(ctx, "failed", claim.FoundCompleted)
		return r.finish(ctx, completedBy(*c), execution.Stored{})
	}
	// There is no claim, so this may be the parent of a fan-out. Check whether its failed children have since
	// completed.
	parent, err := r.Store.LoadState(ctx, id)
	if err != nil || len(parent.Execution.Children) == 0 || parent.Execution.Status != execution.Failed {
		return ignoreNotFound(err)
	}
	return r.checkParent(ctx, parent)
}

// checkParent repairs a fan-out. It starts the children that never started, records the children's results that
// the parent lacks, and finishes the parent if all its children have finished.
func (r *reconciler) checkParent(ctx context.Context, parent execution.Stored) error {
	id := parent.Execution.ExecutionID
	withPayloads := readOnce(func() (execution.Stored, error) { return r.Store.Load(ctx, id) })
	errs := []error{r.conclude(ctx, parent)}
	var children []execution.Stored
	for _, recorded := range parent.Execution.Children {
		if recorded.Status == execution.Completed || ctx.Err() != nil {
			continue
		}
		stored, err := r.Store.LoadState(ctx, recorded.ExecutionID)
		children = append(children, stored)
		switch child := stored.Execution; {
		case errors.Is(err, message.ErrNotFound) && !recorded.Unreported():
			continue // the parent has heard from this child, so it existed and has expired: do not start it again
		case errors.Is(err, message.ErrNotFound):
			if stored, err = withPayloads(); err == nil {
				err = r.startChild(ctx, stored.Execution, execution.ChildEntry(id, recorded.ExecutionID))
			}
		case err == nil && (child.Status != recorded.Status || child.Run != recorded.Run):
			err = r.joinChild(ctx, child)
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil || ctx.Err() != nil {
		return err
	}
	return r.extendParent(ctx, parent, children)
}

// checkClaim examines the claim of a running execution with claim.Examine, which may mark the claim FAILED. If the
// claim is then COMPLETED or FAILED, checkClaim finishes the execution with that result. The failure of an earlier run
// does not count. deadLetter is the reason of the dead letter that prompted the check, or "".
func (r *reconciler) checkClaim(ctx context.Context, current execution.Stored, deadLetter string) (claim.Finding, claim.Claim, error) {
	e := current.Execution
	if current.At.IsZero() {
		return 0, claim.Claim{}, fmt.Errorf("load %s: %w: the Cosmos DB response has no Date header, which is needed to check notAfter: configure proxies to forward it", e.ExecutionID, message.ErrRefused)
	}
	ctx = observe.WithTraceparent(ctx, e.TraceParent) // the outcome belongs to the execution's trace
	facts := claimFacts(e)
	facts.DeadLetter, facts.Now = deadLetter, current.At
	facts.Suspended = current.Extended
	found, c, err := r.Claims.Examine(ctx, facts)
	if err != nil {
		return 0, c, err
	}
	hint := "age"
	if deadLetter != "" {
		hint = "dead letter"
	}
	r.Counters.reconcile(ctx, hint, found)
	switch found {
	case claim.FoundCompleted:
		return found, c, r.finish(ctx, completedBy(c), current)
	case claim.FoundFailed:
		return found, c, r.finish(ctx, failedBy(c), current)
	}
	return found, c, nil
}

// finish updates an execution with the result in its claim, as if the worker's event for that result had arrived.
func (r *reconciler) finish(ctx context.Context, event message.Event, current execution.Stored) error {
	decision, err := r.transition(ctx, event, current)
	if err != nil {
		return err
	}
	level := slog.LevelInfo
	if decision == execution.Contradiction {
		level = slog.LevelError // a completed claim's result must never change (claim/C2)
	}
	r.Log.LogAttrs(ctx, level, "reconciled", slog.String("task", event.ExecutionID()), slog.String("type", current.Execution.Type), slog.String("event", event.Type()), slog.String("decision", decision.String()))
	return r.joinStored(ctx, event.ExecutionID())
}

func completedBy(c claim.Claim) message.Event {
	return message.Event{Completed: &message.Completed{
		ExecutionID: c.ID, Run: c.Run, Fence: c.Fence, ResultRef: c.Result.Ref, ResultDigest: c.Result.Digest,
	}}
}

func failedBy(c claim.Claim) message.Event {
	return message.Event{Failed: &message.Failed{
		ExecutionID: c.ID, Run: c.Run, Fence: c.Fence,
		Reason: c.Failure.Reason, Description: c.Failure.Description, Outcome: c.Failure.Outcome,
	}}
}

// deferred reports whether workers may be postponing the task, for example because of a rate limit or an outage. Its
// message would then still be queued, and a resend would duplicate it. After the task's deadline the result is false.
// Otherwise a lost task would never be resent while workers keep postponing other tasks of its type.
func (r *reconciler) deferred(current execution.Stored, c *claim.Claim) (bool, error) {
	states, err := r.typeStates()
	var tenant string
	if c != nil && c.Run == current.Execution.Run { // a repair may give the next run another tenant
		tenant = c.TenantTag
	}
	if err != nil || !states.DefersTenant(current.Execution.Type, tenant) {
		return false, err
	}
	fleet, err := r.fleet()
	deadline := r.DeadlinesOf(current.Execution, fleet, states).DeadlineFor(claim.WaitRetrying, c, current.At)
	return current.At.Before(deadline), err
}

// redispatch resends a task that no worker is running, if a resend is due. It stores the new count of resends before it
// sends, so that only one of several replicas sends. A crash in between delays the task until the next resend.
//
// After a database restore, the claim may be in a later run than the execution. The task then has the claim's run.
func (r *reconciler) redispatch(ctx context.Context, current execution.Stored, c *claim.Claim) error {
	e := current.Execution
	if waits, err := r.deferred(current, c); err != nil || waits {
		return err
	}
	var before *execution.Redispatch
	counted, err := r.Store.Redispatched(ctx, e.ExecutionID)
	switch {
	case err == nil:
		before = &counted.Redispatch
	case !errors.Is(err, message.ErrNotFound):
		return err
	}
	next, due := execution.NextRedispatch(e, before, counted.Age, r.ReconcileAge)
	if !due {
		return nil
	}
	if err := r.pace(ctx, 1); err != nil {
		return err
	}
	withPayload, err := r.Store.Load(ctx, e.ExecutionID)
	if err != nil {
		return err
	}
	if withPayload.Execution.Run != e.Run {
		return nil // the run changed between the two reads, and the payload may have changed with it
	}
	e.Payload = withPayload.Execution.Payload
	err = r.Store.Redispatch(ctx, next, counted.ETag)
	if errors.Is(err, message.ErrExists) || errors.Is(err, message.ErrConflict) {
		return nil // another orchestrator recorded this resend first, and will send the task
	}
	if err != nil {
		return err
	}
	task := e.Task(max(e.Run, c.Run), current.ETag)
	task.Resent = true
	m, err := task.Message(message.CopyMessageID(e.ExecutionID, rand.Text()), time.Now())
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(observe.WithTraceparent(ctx, e.TraceParent), r.SendTimeout)
	defer cancel()
	if err := r.sendTask(bounded, e, m); err != nil {
		return fmt.Errorf("send task %s: %w", m.ID, err)
	}
	observe.Count(ctx, r.Counters.redispatched)
	r.Log.LogAttrs(bounded, slog.LevelInfo, "task resent", slog.String("task", e.ExecutionID), slog.String("type", e.Type), slog.Int("run", e.Run), slog.Int("times", next.Count))
	return nil
}

func ignoreNotFound(err error) error {
	if errors.Is(err, message.ErrNotFound) {
		return nil
	}
	return err
}
