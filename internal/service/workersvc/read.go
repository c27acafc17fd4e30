package workersvc

import (
	"context"
	"errors"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/service/process"
)

// actionRead is the action of withOperator that must not connect to Service Bus.
const actionRead = "read"

var errReadExecution = errors.New("this worker runs the orchestrator's tasks: read them with package client, or set Format to read an existing queue")

// Task is a claim, and the holder of the exclusive key that it waits for.
type Task struct {
	claim.Stored
	Holder *operator.Holder // nil unless the task waits for another
}

func readTask(ctx context.Context, op *operator.Operator, setup registry.Setup, to operator.Address) (t Task, err error) {
	t.Stored, err = op.ReadKey(ctx, setup, to)
	if err == nil && t.Claim.Excluded() {
		t.Holder, err = op.HolderOf(ctx, &t.Claim)
	}
	return t, err
}

// Read returns a task of the worker's existing queue.
func (s *Service) Read(ctx context.Context, to operator.Address) (Task, error) {
	if s.consumer == nil {
		return Task{}, errReadExecution
	}
	return readTask(ctx, s.cfg.operator(s.conns), s.setup(), to)
}

// Read is like Service.Read, for a process that runs no worker.
func Read(ctx context.Context, cfg Config, deps process.Deps, to operator.Address) (task Task, err error) {
	if !cfg.Enabled() {
		return task, errReadExecution
	}
	err = cfg.withOperator(ctx, deps, actionRead, func(op *operator.Operator, setup registry.Setup) (err error) {
		task, err = readTask(ctx, op, setup, to)
		return err
	})
	return task, err
}

// awaitTask waits until a task has ended, and passes each new version of it to seen.
func awaitTask(ctx context.Context, op *operator.Operator, setup registry.Setup, to operator.Address, seen func(Task)) error {
	return op.AwaitKey(ctx, setup, to, func(stored claim.Stored) {
		t := Task{Stored: stored}
		if stored.Claim.Excluded() {
			t.Holder, _ = op.HolderOf(ctx, &t.Claim) // the claim's own description names a holder too
		}
		seen(t)
	})
}

// Await waits until a task of the worker's existing queue has ended.
func (s *Service) Await(ctx context.Context, to operator.Address, seen func(Task)) error {
	if s.consumer == nil {
		return errReadExecution
	}
	return awaitTask(ctx, s.cfg.operator(s.conns), s.setup(), to, seen)
}

// Await is like Service.Await, for a process that runs no worker.
func Await(ctx context.Context, cfg Config, deps process.Deps, to operator.Address, seen func(Task)) error {
	if !cfg.Enabled() {
		return errReadExecution
	}
	return cfg.withConnections(ctx, deps, func(conns process.Connections) error {
		return operator.Poll(ctx, func() (done bool, err error) { // an outage also fails the read of the registrations
			err = cfg.withRegistered(ctx, conns, actionRead, func(op *operator.Operator, setup registry.Setup) error {
				done = true
				return awaitTask(ctx, op, setup, to, seen)
			})
			return done, err
		})
	})
}
