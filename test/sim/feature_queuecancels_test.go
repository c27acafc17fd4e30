package sim

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// queueCancels names the feature that cancels tasks of an existing queue: before their message, at any time after it,
// during a call, and when they have failed. checkHalted checks that no call follows (claim/C32).
const queueCancels = "queue-cancels"

const (
	cancelsQueued  = "an operator cancels a task of an existing queue"
	cancelsEarly   = "a cancel precedes its message"
	cancelsHeld    = "a cancel waits for a holder"
	cancelsFailed  = "operator: cancels a failed task"
	cancelsInGo    = "Worker.Cancel succeeds"
	cancelsTooLate = "a cancel finds its task completed"
)

func init() {
	register(feature{
		name: queueCancels, chance: 0.5, requires: []string{existingQueue}, stage: stageSteps,
		counts: []string{cancelsQueued, cancelsEarly, cancelsHeld, cancelsFailed, cancelsInGo, cancelsTooLate},
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				if t.Fixed || !c.oneIn(3) {
					return
				}
				if c.oneIn(2) {
					c.add(step{At: t.At, Kind: cancelsHeld, Target: t.ID, N: c.IntN(2)})
					return
				}
				after := oneOf(c, -c.time(0, time.Minute), c.time(0, 10*second), c.time(0, 90*second), c.time(0, 5*time.Minute))
				at := max(t.At+after, 0)
				c.add(step{At: at, Kind: cancelsQueued, Target: t.ID, N: c.IntN(2)})
				c.add(step{At: max(at, t.At) + c.time(0, 2*time.Minute), Kind: submits, Target: t.ID})
			})
		},
		actions: map[string]func(*simulation, step){
			cancelsQueued: inBackground(func(s *simulation, st step) { s.cancelQueued(st.Target, st.N == 1) }),
			cancelsHeld:   inBackground((*simulation).cancelHeld),
		},
		attend: func(o *advisedOperator, r taskReport) bool {
			if r.status != "FAILED" || o.plan.Specs[r.id].Fixed || o.ctx.Err() != nil || o.random.IntN(8) > 0 {
				return false
			}
			o.actedOn(queueCancels, r.id)
			o.count(cancelsFailed)
			o.background.Go(func() { o.cancelQueued(r.id, false) })
			return false // the operator's next action races with the cancel
		},
	})
}

// cancelHeld cancels a task once a worker is seen to hold its claim.
func (s *simulation) cancelHeld(st step) {
	for ; s.ctx.Err() == nil; time.Sleep(second) {
		if c := s.h.claim(s.claimID(st.Target)); c != nil && c.doc.held() {
			s.cancelQueued(st.Target, st.N == 1)
			return
		}
	}
}

// cancelQueued cancels a task by its key, and repeats that until the result is known. If inGo is set, it uses
// Worker.Cancel where the simulation has a worker for that, and otherwise does what "taskctl cancel --early" does.
func (s *simulation) cancelQueued(task string, inGo bool) {
	cancel := s.cancelWithTaskctl
	if inGo && s.plan.has(workerSignals) {
		cancel = s.cancelInGo
	}
	s.insist("cancelling "+task, func() bool {
		ctx, stop := context.WithTimeout(context.Background(), consoleTimeout)
		defer stop()
		s.note(cancels, task, "requested", 0)
		switch err := cancel(ctx, task); {
		case errors.Is(err, claim.ErrCompleted), errors.Is(err, oneeffect.ErrTaskCompleted):
			s.note(cancels, task, err.Error(), http.StatusConflict)
			s.count(cancelsTooLate)
		// Without a handler for its type, a key that has no claim is taken for a typing error.
		case tasks.IsFinal(err) && s.h.claimOfTask(task) == "":
			s.note(cancels, task, err.Error(), http.StatusConflict)
		case err != nil:
			s.note(cancels, task, err.Error(), http.StatusServiceUnavailable)
			return false
		default:
			s.note(cancels, task, "", http.StatusOK)
			s.cancelSucceeded(task, time.Now())
			s.count(cancelsQueued)
		}
		return true
	})
}

func (s *simulation) cancelWithTaskctl(ctx context.Context, task string) error {
	op := s.taskOperator()
	fleet, err := s.db.Fleet(ctx)
	if err != nil {
		return err
	}
	op.Fleet = fleet
	setup, _ := op.WorkflowSetup()
	if len(setup.Types) == 0 {
		return errors.New("no worker has registered")
	}
	var to tasks.Ref
	to.MessageType, to.Key = s.addressOf(task)
	if stateOf[typeFrom](s).adopted.Load() && !slices.ContainsFunc(fleet.Of(op.From.Entity()), func(r registry.Registration) bool { return r.TypeFrom != "" }) {
		return errors.New("no worker with -type-from has registered, so the new message type names no task yet")
	}
	request := tasks.CancelRequest{Reason: "done by hand", Early: true, OnWait: func() { s.count(cancelsHeld) }}
	done, err := op.Cancel(ctx, to, request)
	if ids := tasks.ErrorOf(err).IDs; len(ids) > 0 && !errors.Is(err, claim.ErrCompleted) {
		done, err = op.Cancel(ctx, tasks.Ref{ID: ids[0]}, request) // as the error advises
	}
	if err == nil && done.Task.Stored.Claim.CancelledEarly() {
		s.count(cancelsEarly)
	}
	return err
}

func (s *simulation) cancelInGo(ctx context.Context, task string) error {
	worker := s.signaller(false)
	if worker == nil {
		return errors.New("the process is not running")
	}
	var ref oneeffect.Ref
	ref.MessageType, ref.Key = s.addressOf(task)
	s.actedOn(workerSignals, task)
	err := worker.Cancel(ctx, ref)
	if errors.Is(err, oneeffect.ErrCancelRejected) && !errors.Is(err, oneeffect.ErrTaskCompleted) {
		return s.cancelWithTaskctl(ctx, task)
	}
	if err == nil {
		s.count(cancelsInGo)
	}
	return err
}
