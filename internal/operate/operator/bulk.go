package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/queue/deadletter"
)

// Action selects the dead letters of a replay, resolve or discard.
type Action struct {
	Selection
	DryRun bool
	// OnePayload makes a replay with a new key reject a task for which Filter matches different payloads. Without it,
	// the replay runs the payload that failed, and skips the others.
	OnePayload bool
	// IfVersion, if set, is the Message.Version that the operator last saw. The action fails with ErrChanged if the
	// version has changed since. It requires that dead letters are selected by ID.
	IfVersion string
	// Confirmed, if set, makes a discard skip a dead letter whose effect is partial or unknown, unless it accepts its ID.
	Confirmed func(id string) bool
	// Report, if set, receives each result in order. Calls are never concurrent.
	Report func(Result, deadletter.Progress)
}

func (a Action) scope() deadletter.Scope {
	return deadletter.Scope{Named: len(a.IDs) > 0, Filter: a.Filter}
}

// Result is what an action did with one dead letter.
type Result struct {
	deadletter.Message
	Outcome   deadletter.Outcome
	Err       error    // nil if Outcome is Done
	Excluded  bool     // skipped, because the operator must select it explicitly, such as by its ID; not a failure
	Remaining []string // the steps that run after a resolve
}

// ErrChanged reports that a dead letter's claim has changed since the operator read it (see Action.IfVersion).
var ErrChanged = errors.New("its claim has changed since it was read, so nothing was changed")

// unsendableError explains why one dead letter cannot be sent. A bulk action continues with the others.
type unsendableError struct{ error }

func (e unsendableError) Unwrap() error { return e.error }

// RemovalError lists dead letters that are, or may be, still in their queue after the action was applied to them.
type RemovalError struct {
	IDs []string
	Err error
}

// someOf joins the first ten IDs, and adds the number of the remaining ones.
func someOf(ids []string) string {
	const shown = 10
	text := strings.Join(ids[:min(len(ids), shown)], ", ")
	if len(ids) > shown {
		text += fmt.Sprintf(" and %d more", len(ids)-shown)
	}
	return text
}

func (e RemovalError) Error() string {
	ids := someOf(e.IDs)
	if errors.Is(e.Err, delivery.ErrRemovalUnconfirmed) {
		return fmt.Sprintf("dead letters %s may not have been removed: %v", ids, e.Err)
	}
	return fmt.Sprintf("dead letters %s were not removed: %v", ids, e.Err)
}

func (e RemovalError) Unwrap() error { return e.Err }

// bulkRun applies an operator's Action to many dead letters. It passes them to a deadletter.Bulk a page at a time.
type bulkRun struct {
	Action
	o    *Operator
	bulk deadletter.Bulk[*Result] // its Plan and Discard must be set before run is called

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
	b.bulk.DryRun, b.bulk.Fatal, b.bulk.Report, b.bulk.Ref = b.DryRun, stopsAction, b.report, (*Result).Ref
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
			return ErrChanged
		}
	}
	b.bulk.Total = len(named)
	for _, q := range r.queues {
		var own []*Result
		for _, m := range named {
			if m.Entity == q.entity {
				own = append(own, &Result{Message: m})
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
func (b *bulkRun) within(ctx context.Context, r *reader, q entityQueue, extent deadletter.Extent) iter.Seq2[*Result, error] {
	return func(yield func(*Result, error) bool) {
		err := r.scan(ctx, q, r.From, extent.Last, 0, func(page []delivery.Dead, others int) error {
			page = slices.DeleteFunc(page, func(d delivery.Dead) bool { return !extent.Covers(d) })
			selected, err := r.judge(ctx, q, page)
			if err != nil {
				return err
			}
			b.bulk.Total -= len(page) - len(selected)
			b.ahead += others + len(page) - len(selected)
			for _, m := range selected {
				if b.ahead++; !yield(&Result{Message: m}, nil) {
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
func (b *bulkRun) apply(ctx context.Context, q entityQueue, messages iter.Seq2[*Result, error]) error {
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

func stopsAction(r deadletter.Result[*Result]) error {
	_, unsendable := errors.AsType[unsendableError](r.Err)
	_, claimChanged := errors.AsType[claim.ResolveError](r.Err)
	if r.Outcome == deadletter.Failed && !unsendable && !claimChanged {
		return fmt.Errorf("stopped at dead letter %s: %w", r.Item.ID, r.Err)
	}
	return nil
}

func (b *bulkRun) report(r deadletter.Result[*Result], p deadletter.Progress) error {
	result := *r.Item
	result.Outcome, result.Err = r.Outcome, r.Err
	_, result.Excluded = errors.AsType[deadletter.ExcludedError](r.Err)
	if errors.Is(r.Err, delivery.ErrRemovalUnconfirmed) {
		result.Err = fmt.Errorf("it may not have been removed: %w", r.Err)
	} else if r.Remains {
		result.Err = fmt.Errorf("it was not removed: %w", r.Err)
	}
	if b.Report != nil {
		b.Report(result, p)
	}
	return nil
}
