package orchestrator

import (
	"context"
	"errors"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// Extended returns e with the notAfter of its claim c, if that is later than e's own. A workflow's waits move the
// claim's notAfter forward. c may be nil.
func Extended(e execution.Execution, c *claim.Claim) execution.Execution {
	e.NotAfter = c.LastsUntil(e.NotAfter)
	return e
}

// DeadlinesOf returns the time limits that a worker applies to an execution. It takes the handlers' own deadlines
// from fleet, and the pauses of task types from states.
func (o *Orchestrator) DeadlinesOf(e execution.Execution, fleet registry.Fleet, states typestate.States) claim.Deadlines {
	deadlines := claim.Deadlines{Deadline: e.Deadline, NotAfter: e.NotAfter, QueuedAt: e.StartOf(e.Run), Length: fleet.Deadline(o.Queue, e.Type)}
	if pause := states.Pause(e.Type); e.Status == execution.Running || pause.At.Before(e.EndedAt) && !pause.Paused {
		deadlines.Pause = pause
	}
	return deadlines
}

// extendWorkflow retains an execution for as long as its workflow lasts. It also makes the reconciler skip the
// execution until the workflow's timer is overdue or a signal arrives (orchestrator/E11). The write changes the
// execution's ETag. The longer retention still applies after the workflow has finished. It exceeds the usual retention
// by up to the length of the wait plus 21 days.
func (r *reconciler) extendWorkflow(ctx context.Context, current execution.Stored, c *claim.Claim) error {
	x := execution.Extension{NotAfter: c.NotAfter}
	if until := c.SuspendedUntil(); until.After(current.At) {
		x.IdleUntil = until.Add(r.ReconcileAge)
	}
	// The first time that the workflow is found waiting or in a later round, write even if x changes nothing. The write
	// sets Extended, which records that the workflow had a claim. A later check can then detect a lost claim.
	return r.extend(ctx, current, x, !current.Extended && (c.Workflow.Wait != nil || c.Round() > 1))
}

// maxParentIdle limits how long the reconciler skips a parent whose children sleep. If a child finishes but the update
// of its parent fails, the reconciler may take this long to notice.
const maxParentIdle = 6 * time.Hour

// extendParent makes sure that a parent execution is retained as long as each of the given children. While all
// running children are in a long wait, it also makes the reconciler skip the parent (orchestrator/E11).
func (r *reconciler) extendParent(ctx context.Context, parent execution.Stored, children []execution.Stored) error {
	x, running := execution.Extension{IdleUntil: parent.At.Add(maxParentIdle)}, false
	for _, child := range children {
		if child.Extended {
			x.NotAfter = message.Latest(x.NotAfter, child.Execution.NotAfter)
		}
		if child.Execution.Status != execution.Running {
			continue
		}
		if running = true; child.IdleUntil.Before(x.IdleUntil) {
			x.IdleUntil = child.IdleUntil
		}
	}
	if !running || parent.Execution.Status != execution.Running {
		return nil
	}
	return r.extend(ctx, parent, x, false)
}

func (r *reconciler) extend(ctx context.Context, current execution.Stored, wanted execution.Extension, always bool) error {
	x, write := execution.Extend(current.Execution, wanted, current.At)
	if !write && !always {
		return nil
	}
	id := current.Execution.ExecutionID
	if err := r.Store.Extend(ctx, id, x, current.ETag); !errors.Is(err, message.ErrConflict) {
		return err
	}
	if changed, err := r.Store.LoadState(ctx, id); err == nil && r.justMadeIdle(changed) {
		return errCheckedElsewhere
	}
	return nil // the execution has changed since it was read; leave it to the reconciler's next check
}
