package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

func scopeOf(a tasks.Action) deadletter.Scope {
	return deadletter.Scope{Named: len(a.IDs) > 0, Filter: a.Filter}
}

// item is a dead letter in a bulk action.
type item struct {
	deadletter.Message
	remaining []string // the steps that run after a resolve
}

// errChanged reports that a dead letter's claim has changed since the operator read it (see tasks.Action.IfVersion).
var errChanged = tasks.Changed.New("its claim has changed since it was read, so nothing was changed")

// unsendableError explains why one dead letter cannot be sent. A bulk action continues with the others.
type unsendableError struct{ error }

func (e unsendableError) Unwrap() error { return e.error }

// RemovalError lists dead letters that are, or may be, still in their queue after the action was applied to them.
type RemovalError struct {
	IDs []string
	Err error
}

func (e RemovalError) Error() string {
	ids := tasks.SomeOf(e.IDs)
	if errors.Is(e.Err, delivery.ErrRemovalUnconfirmed) {
		return fmt.Sprintf("dead letters %s may not have been removed: %v", ids, e.Err)
	}
	return fmt.Sprintf("dead letters %s were not removed: %v", ids, e.Err)
}

func (e RemovalError) Unwrap() error { return e.Err }

// bulkRun applies an operator's Action to many dead letters. It passes them to a deadletter.Bulk a page at a time.
type bulkRun struct {
	tasks.Action
	o    *Source
	name string                 // for the log
	bulk deadletter.Bulk[*item] // its Plan and Discard must be set before run is called

	// ahead counts the messages of the current queue that were read and are not yet being removed. A removal must lock
	// them all to reach a later message.
	ahead      int
	notRemoved RemovalError
}

// run applies the action to the selected dead letters. It stops at the first failure that is not specific to one
// dead letter.
func (b *bulkRun) run(ctx context.Context) (deadletter.Progress, error) {
	if err := b.o.Claims.CheckFormat(ctx); err != nil {
		return deadletter.Progress{}, err
	}
	r, err := b.o.read(ctx, b.Selection)
	if err != nil {
		return deadletter.Progress{}, err
	}
	defer r.warn()
	b.bulk.DryRun, b.bulk.Fatal, b.bulk.Ref = b.DryRun, stopsAction, (*item).Ref
	b.bulk.Report = func(r deadletter.Result[*item], p deadletter.Progress) error {
		b.report(ctx, r, p)
		return nil
	}
	if len(b.IDs) > 0 {
		err = b.runNamed(ctx, r)
	} else {
		err = b.runAll(ctx, r)
	}
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("interrupted after %d of %d dead letters: %w", b.bulk.Handled(), b.bulk.Total, ctx.Err())
	}
	if b.notRemoved.Err != nil {
		err = errors.Join(err, b.notRemoved)
	}
	return b.bulk.Progress, err
}

// runNamed applies the action to the dead letters in b.IDs. It reads them all first, so that a wrong ID
// changes nothing.
func (b *bulkRun) runNamed(ctx context.Context, r *reader) error {
	named, err := r.named(ctx)
	if err != nil {
		return err
	}
	for _, m := range named {
		if b.IfVersion != "" && b.IfVersion != m.Version() {
			return errChanged
		}
	}
	b.bulk.Total = len(named)
	for _, q := range r.queues {
		var own []*item
		for _, m := range named {
			if m.Entity == q.entity {
				own = append(own, &item{Message: m})
			}
		}
		if err := b.apply(ctx, q, deadletter.Each(own)); err != nil {
			return err
		}
	}
	return nil
}

// runAll applies the action to every matching dead letter. It first notes where each queue ends, so that a task
// that is replayed and fails again meanwhile is not processed a second time.
func (b *bulkRun) runAll(ctx context.Context, r *reader) error {
	extents := make([]deadletter.Extent, len(r.queues))
	for i, q := range r.queues {
		from, through := r.bounds(q)
		err := r.scan(ctx, q, from, through, r.Limit, func(candidates []delivery.Dead, _ int) error {
			for _, d := range candidates {
				extents[i].Add(d)
			}
			return nil
		})
		if err != nil {
			return err
		}
		b.bulk.Total += extents[i].Count
	}
	for i, q := range r.queues {
		if extents[i].Count == 0 {
			continue
		}
		if err := b.apply(ctx, q, b.within(ctx, r, q, extents[i])); err != nil {
			return err
		}
	}
	b.bulk.Total = b.bulk.Handled() // another tool may have removed some of the counted dead letters
	return nil
}

// errStopped ends a scan when the caller breaks out of its loop.
var errStopped = errors.New("stopped")

// within yields the selected dead letters in extent, the part of the queue that was counted at the start of the
// action.
func (b *bulkRun) within(ctx context.Context, r *reader, q entityQueue, extent deadletter.Extent) iter.Seq2[*item, error] {
	return func(yield func(*item, error) bool) {
		err := r.scan(ctx, q, r.From, extent.Last, 0, func(page []delivery.Dead, others int) error {
			page = slices.DeleteFunc(page, func(d delivery.Dead) bool { return !extent.Covers(d) })
			selected, err := r.judge(ctx, q, page)
			if err != nil {
				return err
			}
			b.bulk.Total -= len(page) - len(selected)
			b.ahead += others + len(page) - len(selected)
			for _, m := range selected {
				if b.ahead++; !yield(&item{Message: m}, nil) {
					return errStopped
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// apply runs the bulk action on the dead letters of one queue. It removes the processed ones even if ctx is
// cancelled, so that a repeated command does not process them again.
func (b *bulkRun) apply(ctx context.Context, q entityQueue, messages iter.Seq2[*item, error]) error {
	b.ahead = 0
	b.bulk.Remove = func(done []delivery.Ref) ([]delivery.Ref, error) {
		left, err := q.Remove(context.WithoutCancel(ctx), done)
		b.ahead, b.notRemoved.Err = b.ahead-len(done), cmp.Or(b.notRemoved.Err, err)
		for _, ref := range left {
			b.notRemoved.IDs = append(b.notRemoved.IDs, q.id(ref))
		}
		return left, err
	}
	// To delete a dead letter, a removal must also lock every message ahead of it, even those that stay in the queue.
	// So removal is put off until it would delete at least as many messages as stay, which keeps the total cost
	// linear. If dead letters are forwarded to an ordinary queue, each lock there raises a delivery count. In that
	// case, a removal that would lock other messages is put off until the end of the bulk action.
	b.bulk.RemovalDue = func(done int) bool {
		kept := b.ahead - done
		return len(b.IDs) == 0 && done >= max(deadletter.RemovalBatch, kept) && (kept == 0 && b.From == 0 || !q.Forwarded())
	}
	_, err := b.bulk.Run(ctx, messages)
	return cmp.Or(err, ctx.Err())
}

func stopsAction(r deadletter.Result[*item]) error {
	_, unsendable := errors.AsType[unsendableError](r.Err)
	_, claimChanged := errors.AsType[claim.ResolveError](r.Err)
	if r.Outcome == deadletter.Failed && !unsendable && !claimChanged {
		return fmt.Errorf("stopped at dead letter %s: %w", r.Item.ID, r.Err)
	}
	return nil
}

func (b *bulkRun) report(ctx context.Context, r deadletter.Result[*item], p deadletter.Progress) {
	m := r.Item.Message
	if r.Outcome == deadletter.Done && !b.DryRun { // also if it could not be removed; nothing else records a discard
		if u := m.Unclaimed; m.ClaimID == "" && u.Key != "" { // log the id that its claim would get
			m.ClaimID = decoder.ClaimID(b.o.ConsumerName(), u.MessageType, u.Key)
		}
		b.o.logAction(ctx, b.name, m.ID, m.ClaimID, m.Type(), 1, b.Reason)
	}
	if b.Report == nil {
		return
	}
	result := tasks.Result{Letter: LetterOf(r.Item.Message), Outcome: r.Outcome, Err: r.Err, NeedsCheck: m.MayHaveSucceeded(), Remaining: r.Item.remaining}
	_, result.Excluded = errors.AsType[deadletter.ExcludedError](r.Err)
	if errors.Is(r.Err, delivery.ErrRemovalUnconfirmed) {
		result.Err = fmt.Errorf("it may not have been removed: %w", r.Err)
	} else if r.Remains {
		result.Err = fmt.Errorf("it was not removed: %w", r.Err)
	}
	if m.Compensation.NeedsCheck() {
		result.Detail = m.Why
	}
	result.CanStillRun = b.bulk.Discard && m.CanStillRun()
	b.Report(result, p)
}
