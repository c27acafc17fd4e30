package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/core/workflow"
	"oneeffect/internal/message"
)

// compensation is a step that undoes an earlier step. undoes is the earlier step's position in the journal.
type compensation struct {
	step   handler.Step
	undoes int
}

// nothingToUndo is flow.applied after a step whose children have left no effect, or that has failed as a TryStep.
// Its compensations are skipped.
const nothingToUndo = -1

// register adds a compensation for the newest applied step.
func (f *flow) register(step handler.Step) journal.Decision {
	switch why := f.invalid(step); {
	case why != "":
		return f.stop("%s", why)
	// A step was rejected after the newest applied step. The compensation is probably meant for the rejected step, but
	// would be attached to the applied one.
	case f.rejected != "":
		return f.stop("compensation %q follows step %q, which was rejected: register a compensation directly after its step, and only if that returned no error", step.Name, f.rejected)
	case f.applied == nothingToUndo:
		f.names[step.Name] = true
		return proceed
	case f.applied == 0:
		return f.stop("compensation %q has no step to undo: register it after the step has succeeded", step.Name)
	case f.applied == f.atLeastOnce:
		return f.stop("compensation %q follows step %q, which is AtLeastOnce and may have had several effects: remove the compensation, or register it directly after the step that it undoes",
			step.Name, f.entries()[f.applied-1].Name)
	case f.applied == f.tried:
		return f.stop("compensation %q follows step %q, which is a TryStep and may have had no effect: remove the compensation, or register it directly after the step that it undoes",
			step.Name, f.entries()[f.applied-1].Name)
	case len(f.compensations) >= journal.MaxSteps:
		return f.stop("compensation %q exceeds the limit of %d: split the work into several tasks", step.Name, journal.MaxSteps)
	}
	f.names[step.Name], f.compensations = true, append(f.compensations, compensation{step, f.applied})
	return proceed
}

// complete handles a workflow function that has returned successfully. It returns the decision to complete the task
// with o, the function's result.
//
// The journal may show that the function went further in an earlier attempt, to another step, wait or compensation. Its
// code must then have changed. In that case, complete records the mismatch and returns a decision to wait (see
// awaitOtherCode).
func (f *flow) complete(o handler.Outcome) journal.Decision {
	if _, _, d := f.match("", journal.KindStep); d.Action != journal.Continue {
		return d
	}
	o = o.Storable(handler.Step{})
	f.lease.Stage(func(c *claim.Claim) {
		c.Idle()
		if o.Warning != "" {
			c.Warning = o.Warning
		}
	})
	return journal.Decision{Action: journal.Complete, Result: o.Result, Outcome: handler.Applied}
}

// fail runs the compensations of a workflow function that has returned an error, and then fails the task. A
// compensation may start only if the outcome of every earlier call is known (claim/C19). That holds here, because the
// workflow function cannot return while a step is pending.
func (f *flow) fail(ctx context.Context, err error) journal.Decision {
	failure := journal.Failure{Reason: message.WorkflowFailed, Description: err.Error()}
	rejection, rejected := errors.AsType[*handler.Rejection](err)
	final := &handler.Rejection{Description: message.Clip(err.Error(), journal.MaxSummary)}
	if rejected {
		final.Status, final.Detail = rejection.Status, rejection.Detail
		failure.Reason, failure.Description = message.DownstreamRejected, message.Line(handler.Report{Description: err.Error(), Detail: rejection.Detail}.Text())
	}
	f.undoing = "the workflow failed: " + err.Error()
	for _, c := range slices.Backward(f.compensations) {
		if _, _, d := f.entryOf(ctx, c.step, c.undoes); d.Action != journal.Continue {
			return d
		}
	}
	if _, _, d := f.match("", journal.KindUndo); d.Action != journal.Continue {
		return d
	}
	current := f.lease.Claim()
	w := current.Workflow
	if current.OnlyTried() && (current.Exclusion.Key != "" || current.Parent != nil) { // others wait for it (worker/W22)
		undoing := cmp.Or(w.Undoing, f.undoing)
		f.lease.Stage(func(c *claim.Claim) {
			c.Edit().Undoing = undoing
			c.EndFailed()
		})
		current = f.lease.Claim()
	} else if n := len(w.Entries); n > 0 && w.Entries[n-1].Rejection != nil && f.tried != n {
		failure.StoredRejection = w.Entries[n-1].Rejection.Stored
		f.retract()
	} else if children := current.NewestChildren().Rejected; children != nil {
		failure.StoredRejection = children.Stored
		f.lease.Stage(func(c *claim.Claim) { c.FailAfterChildren(c.Run) })
	} else {
		f.lease.Stage((*claim.Claim).EndFailed)
	}
	failure.Outcome = current.FinalEffect()
	return journal.Decision{Action: journal.Fail, Failure: failure, Rejection: final, Outcome: handler.NotApplied, Description: err.Error()}
}

// retract removes the newest step's journal entry and makes the step pending again, so that a replay repeats it. It is
// only for a step that had no effect: a rejected or read-only one.
func (f *flow) retract() {
	step, now := f.newest, f.delivery.BrokerNow()
	plan, window := journal.NextStep(step, 0), f.windowOf(step)
	f.lease.Stage(func(c *claim.Claim) {
		c.Retract()
		c.BeginStep(plan, window, step.Timeout, now)
	})
}

// stopped fails the run of a workflow function that has panicked, misused the workflow API or asked to stop.
func (f *flow) stopped(ctx context.Context, e workflow.Event) journal.Decision {
	if f.newest.Name != "" {
		e.Report.Description = fmt.Sprintf("after step %q, %s", f.newest.Name, e.Report.Description)
	}
	if e.Stack != "" {
		observe.Count(ctx, f.Counters.panics, attrType.String(f.task.Type))
		f.logStep(ctx, slog.LevelError, "handler panicked", f.newest.Name, slog.String("panic", e.Report.Description), slog.String("stack", e.Stack))
	}
	return f.StopWith(e.Reason, e.Report)
}

func (f *flow) stop(format string, args ...any) journal.Decision {
	return f.StopWith(message.WorkflowStopped, handler.Report{Description: fmt.Sprintf(format, args...)})
}

// StopWith fails the run without compensations. The journal stays, so that a replay continues
// the workflow once the cause is corrected.
func (a *attempt) StopWith(reason string, r handler.Report) journal.Decision {
	current := a.lease.Claim()
	effect := current.EffectIfNotApplied()
	if current.Unsettled() {
		effect = journal.EffectUnknown
	}
	return journal.Decision{
		Action: journal.Fail, Outcome: handler.NotApplied, Description: message.Line(r.Description),
		Failure: journal.Failure{Reason: reason, Description: message.Line(r.Text()), Outcome: effect, Lacks: r.Lacks},
	}
}
