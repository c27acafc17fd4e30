package orchestrator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"oneeffect/internal/claim"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// innocent are the reasons that say nothing about an execution.
var innocent = []string{message.IdempotencyKeyReused, message.InvalidMessage, message.TooOld}

// errLaterRun: a replica does not know the run yet, or nobody does, as after a restore of
// the store. Whichever it is, those behind it do not wait, and the next sweep checks it again.
var errLaterRun = errors.New("the dead letter belongs to a run that has not started")

// lookAtDeadLetter takes a dead letter for a hint (E4). One that nobody can read is
// none of ours, whatever execution it names: that one is looked at as if it were
// old, and not failed for it.
func (r *reconciler) lookAtDeadLetter(ctx context.Context, d delivery.Dead) error {
	task, err := message.ParseTask(d.Body)
	readable := err == nil
	if !readable {
		if message.CheckExecutionID(d.CorrelationID) != nil {
			return nil
		}
		task.ExecutionID = d.CorrelationID
	}
	stands, err := r.Store.LoadState(ctx, task.ExecutionID)
	switch {
	case errors.Is(err, message.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	r.clearing.addIfObsolete(task, stands.Execution)
	if slices.Contains(innocent, d.Reason) {
		return nil
	}
	switch e := stands.Execution; {
	case e.Status == execution.Failed:
		return r.recover(ctx, e.ExecutionID)
	case e.Status != execution.Running:
		return nil
	case !readable:
		_, err = r.look(ctx, stands, "")
		return err
	case task.Run < e.Run:
		return nil
	case task.Run > e.Run:
		return fmt.Errorf("load %s: %w: run %d, but the execution is at run %d", e.ExecutionID, errLaterRun, task.Run, e.Run)
	}
	if !deadletter.IsTaskOf(task, stands.Execution.Request, stands.Execution.Digits) {
		return nil // another payload under its id, which a worker would have refused (C7)
	}
	_, err = r.look(ctx, stands, deadletter.ReasonOf(d))
	return err
}

// lookAtOldOne checks an execution that has been running for long (E5).
func (r *reconciler) lookAtOldOne(ctx context.Context, id string) error {
	stands, err := r.Store.LoadState(ctx, id)
	switch {
	case errors.Is(err, message.ErrNotFound):
		return nil
	case err != nil:
		return err
	case stands.Execution.Status != execution.Running:
		return nil
	case !stands.Execution.RunAt.IsZero() && stands.At.Before(stands.Execution.RunAt.Add(r.ReconcileAge)):
		_, err := r.cancelWithWhole(ctx, stands.Execution)
		return err // its age counts from runAt
	case len(stands.Execution.Tasks) > 0:
		return r.rejoin(ctx, stands)
	}
	found, err := r.look(ctx, stands, "")
	if err != nil || found == claim.FoundCompleted || found == claim.FoundFailed {
		return err
	}
	if cancelled, err := r.cancelWithWhole(ctx, stands.Execution); err != nil || cancelled {
		return err
	}
	if found != claim.FoundAbandoned {
		return nil
	}
	return r.redispatch(ctx, stands)
}

// cancelWithWhole goes on with the cancel of an orchestration where it was cut off: a
// part of it that still runs is cancelled too (E8).
func (r *reconciler) cancelWithWhole(ctx context.Context, part execution.Execution) (cancelled bool, err error) {
	if part.Orchestration == "" {
		return false, nil
	}
	whole, err := r.Store.LoadState(ctx, part.Orchestration)
	if errors.Is(err, message.ErrNotFound) {
		return false, nil // not at this replica, or older than the store keeps
	}
	if err != nil || whole.Execution.Status != execution.Cancelled {
		return false, err
	}
	return true, r.cancelPart(ctx, whole.Execution, part.ExecutionID, whole.Execution.CancelledBy())
}

// recover completes a failed execution if its claim is completed, and finishes an
// interrupted resolve.
func (r *reconciler) recover(ctx context.Context, id string) error {
	c, err := r.Claims.Read(ctx, id)
	if c != nil && c.AwaitsRun() != nil {
		return r.finishResolve(ctx, c)
	}
	if err != nil || c != nil && c.Status != claim.StatusCompleted {
		return err
	}
	if c == nil {
		return r.rejoinFailed(ctx, id)
	}
	count(ctx, r.Counters.reconciled, attribute.String("oneeffect.hint", "failed"), attribute.String("oneeffect.found", claim.FoundCompleted.String()))
	return r.end(ctx, completedBy(*c), execution.Stored{})
}

// look examines the claim of a running execution, and ends the execution if the
// claim has ended, or ends by that.
func (r *reconciler) look(ctx context.Context, stands execution.Stored, deadLetter string) (claim.Finding, error) {
	e := stands.Execution
	if stands.At.IsZero() {
		return 0, fmt.Errorf("load %s: %w: the Cosmos DB response has no Date header, which is needed to check notAfter: configure proxies to forward it", e.ExecutionID, message.ErrRefused)
	}
	ctx = withTraceparent(ctx, e.TraceParent) // how it ends belongs to its story
	known := look(e)
	known.DeadLetter, known.Now = deadLetter, stands.At
	found, c, err := r.Claims.Examine(ctx, known)
	if err != nil {
		return 0, err
	}
	hint := "age"
	if deadLetter != "" {
		hint = "dead letter"
	}
	count(ctx, r.Counters.reconciled, attribute.String("oneeffect.hint", hint), attribute.String("oneeffect.found", found.String()))
	switch found {
	case claim.FoundCompleted:
		return found, r.end(ctx, completedBy(c), stands)
	case claim.FoundFailed:
		return found, r.end(ctx, failedBy(c), stands)
	}
	return found, nil
}

// end applies what a claim says as if its event had arrived.
func (r *reconciler) end(ctx context.Context, event message.Event, stands execution.Stored) error {
	decision, err := r.transition(ctx, event, stands)
	if err != nil {
		return err
	}
	level := slog.LevelInfo
	if decision == execution.Contradiction {
		level = slog.LevelError // somebody must look: a promise of the claims is broken
	}
	r.Log.LogAttrs(ctx, level, "reconciled", slog.String("task", event.ExecutionID()), slog.String("event", event.Type()), slog.String("decision", decision.String()))
	return r.joinEnded(ctx, event.ExecutionID())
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

// redispatch sends the task of an execution again that nobody works on, if it is
// time. It is counted first: of several processes one counts, and that one sends. A
// crash between the two costs the wait until the next time.
func (r *reconciler) redispatch(ctx context.Context, stands execution.Stored) error {
	e := stands.Execution
	// A deferred task waits in the queue without a claim, and a resend would double it. The
	// deadline limits how long a type that always defers can hide a task that was lost.
	states, err := r.typeStates()
	if err != nil || states.Defers(e.Type) && stands.At.Before(states.Pause(e.Type).Deadline(e.Deadline, stands.At)) {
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
	next, due := execution.Again(e, before, counted.Age, r.ReconcileAge)
	if !due {
		return nil
	}
	withPayload, err := r.Store.Load(ctx, e.ExecutionID)
	if err != nil {
		return err
	}
	e.Payload = withPayload.Execution.Payload
	err = r.Store.Redispatch(ctx, next, counted.ETag)
	if errors.Is(err, message.ErrExists) || errors.Is(err, message.ErrConflict) {
		return nil // another process counts it, and sends
	}
	if err != nil {
		return err
	}
	task := e.Task(e.Run, stands.ETag)
	task.Resent = true
	m, err := task.Message(message.CopyMessageID(e.ExecutionID, rand.Text()), time.Now())
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(withTraceparent(ctx, e.TraceParent), r.SendTimeout)
	defer cancel()
	if err := r.sendTask(bounded, e, m); err != nil {
		return fmt.Errorf("send task %s: %w", m.ID, err)
	}
	count(ctx, r.Counters.redispatched)
	r.Log.LogAttrs(bounded, slog.LevelInfo, "task resent", slog.String("task", e.ExecutionID), slog.Int("run", e.Run), slog.Int("times", next.Count))
	return nil
}
