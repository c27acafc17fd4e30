package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// Resolve implements tasks.Source. It records that the failed step of a dead letter was applied, starts the remaining
// steps, and removes the dead letter.
func (o *Source) Resolve(ctx context.Context, a tasks.Action, request claim.ResolveRequest) (deadletter.Progress, error) {
	request.By, request.Reason, request.Now = cmp.Or(request.By, o.Actor), cmp.Or(request.Reason, a.Reason), time.Now().UTC()
	if id, err := o.childToResolve(ctx, a.Selection); err != nil {
		return deadletter.Progress{}, err
	} else if id != "" {
		return o.resolveChild(ctx, a, id, request)
	}
	if err := o.selectNamed(ctx, &a.Selection, pick{}); err != nil {
		if id := o.restoredToResolve(ctx, a.Selection); id != "" && tasks.KindOf(err) == tasks.NotFound {
			return o.resolveChild(ctx, a, id, request)
		}
		return deadletter.Progress{}, err
	}
	b := bulkRun{Action: a, o: o, name: "resolve"}
	b.bulk.Plan = func(r *item) (func() error, error) {
		next, err := r.PlanResolve(request)
		if err != nil {
			return nil, err
		}
		announce := next.Status == claim.StatusCompleted && o.Announce
		if next.Status != claim.StatusCompleted && o.Target() == "" {
			return nil, errors.New("steps remain, and the message cannot be sent to the topic, where other subscribers would receive it: " + UseRetryQueue)
		}
		if announce && o.Target() == "" {
			o.warn("no completion event is published, because that needs a retry queue")
			announce = false
		}
		if announce || next.Status != claim.StatusCompleted {
			if err := o.checkTarget(); err != nil {
				return nil, err
			}
			o.warnOfTarget()
		}
		r.remaining = next.Unfinished()
		return func() error {
			m, err := r.Resolve(ctx, o.Claims, o.Timeout, request)
			if err == nil && announce {
				return o.announce(ctx, r.Message, request.Reason)
			}
			if m == nil {
				return err
			}
			if err = o.sendRun(ctx, r.Message, *m); err != nil {
				o.warn("the step is resolved, but the remaining steps have not started: repeat the command")
			}
			return err
		}, nil
	}
	return b.run(ctx)
}

// announce makes a worker publish the completion event of a resolved dead letter.
func (o *Source) announce(ctx context.Context, m deadletter.Message, reason string) error {
	err := o.send(ctx, m.Resubmission(reason))
	if errors.Is(err, delivery.ErrTooLarge) {
		o.warn("no completion event is published for %s, because it is too large to send to the worker again", m.ID)
		return nil
	}
	return err
}

// Discard implements tasks.Source. It stops no task: see Cancel. A dead letter whose downstream
// call may have succeeded is removed only if the operator has selected it explicitly.
func (o *Source) Discard(ctx context.Context, a tasks.Action) (deadletter.Progress, error) {
	if err := o.selectNamed(ctx, &a.Selection, pick{all: true, onePayload: true}); err != nil {
		return deadletter.Progress{}, err
	}
	b := bulkRun{Action: a, o: o, name: "discard", bulk: deadletter.Bulk[*item]{Discard: true}}
	b.bulk.Plan = func(r *item) (func() error, error) {
		if err := r.CheckDiscard(scopeOf(a)); err != nil {
			return nil, err
		}
		if a.Unconfirmed(r.ID, r.Effect()) {
			return nil, deadletter.ExcludedError(tasks.ErrUnconfirmed.Error())
		}
		return func() error {
			if !r.CarriesTask() {
				return nil
			}
			err := o.RecordDiscard(ctx, r.Claim)
			if err != nil {
				o.warn("the task of dead letter %s will be listed as overdue: %v", r.ID, err)
			}
			return nil
		}, nil
	}
	return b.run(ctx)
}

// sendRun sends the message that runs a dead letter's task again, and then records that in the claim. If only the
// record fails, it warns and returns nil, because the task will run.
func (o *Source) sendRun(ctx context.Context, letter deadletter.Message, m delivery.Dead) error {
	if err := o.send(ctx, m); err != nil {
		return err
	}
	// Finish the record even after Ctrl-C.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.Timeout)
	defer cancel()
	if err := letter.RecordQueuedRun(ctx, o.Claims, o.Timeout, m); err != nil {
		o.warn("the task of %s is queued and will run, but taskctl find may not show that: %v", letter.ID, err)
	}
	return nil
}

func (o *Source) send(ctx context.Context, m delivery.Dead) error {
	return o.sendError(o.Bus.Resubmit(ctx, o.Target(), m))
}

// predictSend returns the error that sending m would cause because of the message itself, such as its size.
func (o *Source) predictSend(ctx context.Context, m delivery.Dead) error {
	if err, own := errors.AsType[unsendableError](o.sendError(o.Bus.CheckResubmit(ctx, o.Target(), m))); own {
		return err
	}
	return nil
}

func (o *Source) sendError(err error) error {
	failed := QueueError{Entity: o.Target(), Send: true, Err: err}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, delivery.ErrTooLarge):
		return unsendableError{fmt.Errorf("with the properties of a replay, %w: raise the limit of queue %q (Premium tier), or cancel its task and do its work by hand", delivery.ErrTooLarge, o.Target())}
	case errors.Is(err, delivery.ErrUndecodable):
		return unsendableError{fmt.Errorf("%w: discard it, then correct its producer and send it again from there", delivery.ErrUndecodable)}
	case errors.Is(err, delivery.ErrNotAllowed):
		return unsendableError{fmt.Errorf("%w: check that the queue requires sessions only if the message has one", failed)}
	}
	return failed
}
