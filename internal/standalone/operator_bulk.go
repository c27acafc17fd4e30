package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"oneeffect/internal/claim"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"
)

// Action selects the dead letters of a replay, resolve or discard.
type Action struct {
	Selection
	DryRun bool
	// IfVersion, if set, is the Message.Version that the operator saw. It requires IDs.
	IfVersion string
	// Report, if set, receives each result in order. Calls are never concurrent.
	Report func(Result, deadletter.Progress)
}

// Result is what an action did with one dead letter.
type Result struct {
	deadletter.Message
	Outcome   deadletter.Outcome
	Err       error    // nil if it is Done
	Excluded  bool     // it was skipped because it must be selected explicitly, which is no failure
	Remaining []string // the steps that run after a resolve
}

// ErrChanged reports that Action.IfVersion does not match.
var ErrChanged = errors.New("its claim has changed since it was read, so nothing was changed: read the dead letter again")

// excludedError is why an action on all dead letters leaves one out.
type excludedError string

func (e excludedError) Error() string { return string(e) }

// unsendableError is the cause and the fix for a dead letter that cannot be sent, although others can.
type unsendableError struct{ error }

func (e unsendableError) Unwrap() error { return e.error }

// RemovalError lists dead letters that are, or may be, still in their queue after the action was applied to them.
type RemovalError struct {
	IDs []string
	Err error
}

// someOf lists the first of many IDs.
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

// removalBatch is how many dead letters are removed together, at least.
const removalBatch = 1000

// bulkRun is one action in progress. It holds a page of messages and the IDs of
// those that await their removal.
type bulkRun struct {
	Action
	o          *Operator
	plan       func(*Result) (apply func() error, err error) // as in deadletter.Bulk
	oneRun     bool                                          // a claim id must not select several runs
	onlyRemove bool                                          // the removal is the action

	progress   deadletter.Progress
	unreported []*Result
	done       map[delivery.Ref]string // IDs: applied and not yet removed
	kept       int                     // messages ahead that stay, and that each removal has to lock
	notRemoved RemovalError
}

// run stops at the first failure that is not caused by the dead letter itself.
func (b *bulkRun) run(ctx context.Context) (deadletter.Progress, error) {
	r, err := b.o.read(ctx, b.Selection)
	if err != nil {
		return b.progress, err
	}
	defer r.warn()
	b.done = map[delivery.Ref]string{}
	if len(b.IDs) > 0 {
		err = b.runNamed(ctx, r)
	} else {
		err = b.runAll(ctx, r)
	}
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("interrupted after %d of %d dead letters: %w", b.progress.Handled(), b.progress.Total, ctx.Err())
	}
	if b.notRemoved.Err != nil {
		err = errors.Join(err, b.notRemoved)
	}
	return b.progress, err
}

// runNamed reads every claim first, so that a wrong ID changes nothing.
func (b *bulkRun) runNamed(ctx context.Context, r *reader) error {
	named, err := r.named(ctx)
	if err != nil {
		return err
	}
	for _, m := range named {
		if b.oneRun && r.claims[m.ClaimID] && m.OfAnotherRun() {
			return SelectionError{ID: m.ClaimID, AnotherRun: true}
		}
		if b.IfVersion != "" && b.IfVersion != m.Version() {
			return ErrChanged
		}
	}
	b.progress.Total = len(named)
	for _, q := range r.queues {
		err := b.apply(ctx, slices.DeleteFunc(slices.Clone(named), func(m deadletter.Message) bool { return m.Entity != q.entity }))
		if b.remove(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

// runAll measures every queue first, so that it leaves the tasks that fail again meanwhile.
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
		b.progress.Total += extents[i].Count
	}
	for i, q := range r.queues {
		if extents[i].Count == 0 {
			continue
		}
		b.kept = 0
		err := r.scan(ctx, q, r.From, extents[i].Last, 0, func(page []delivery.Dead, others int) error {
			page = slices.DeleteFunc(page, func(d delivery.Dead) bool { return !extents[i].Covers(d) })
			selected, err := r.judge(ctx, q, page)
			if err != nil {
				return err
			}
			b.progress.Total -= len(page) - len(selected)
			b.kept += others + len(page) - len(selected)
			if err = b.apply(ctx, selected); err == nil && b.removalDue(q) {
				b.remove(ctx, q)
			}
			return err
		})
		if b.remove(ctx, q); err != nil {
			return err
		}
	}
	b.progress.Total = b.progress.Handled() // another tool may have removed some
	return nil
}

// removalDue waits until a removal deletes at least as many messages as it merely locks, which
// keeps the whole cost linear. In an error queue a lock counts as a delivery, so others are
// locked only once, at the end.
func (b *bulkRun) removalDue(q entityQueue) bool {
	return len(b.done) >= max(removalBatch, b.kept) && (b.kept == 0 && b.From == 0 || !q.Forwarded())
}

// apply handles dead letters one at a time, so that replays keep their order.
func (b *bulkRun) apply(ctx context.Context, messages []deadletter.Message) error {
	results := make([]*Result, len(messages))
	for i, m := range messages {
		results[i] = &Result{Message: m}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := deadletter.Bulk[*Result]{DryRun: b.DryRun, Plan: b.plan, After: func(r deadletter.Result[*Result]) error {
		_, unsendable := errors.AsType[unsendableError](r.Err)
		_, claimChanged := errors.AsType[claim.ResolveError](r.Err)
		if r.Outcome == deadletter.Failed && !unsendable && !claimChanged {
			return fmt.Errorf("stopped at dead letter %s: %w", r.Item.ID, r.Err)
		}
		r.Item.Outcome, r.Item.Err = r.Outcome, r.Err
		_, r.Item.Excluded = errors.AsType[excludedError](r.Err)
		if r.Outcome != deadletter.Done {
			b.kept++
		} else if !b.DryRun {
			b.done[r.Item.Ref()] = r.Item.ID
		}
		// A discard waits for its removal, unless that would hold too many messages.
		if b.unreported = append(b.unreported, r.Item); !b.onlyRemove || b.DryRun || len(b.unreported) > removalBatch+deadletter.MaxPage {
			b.report()
		}
		return ctx.Err()
	}}.Run(results)
	return err
}

// remove deletes the dead letters that are done. It also does after an interrupt, so that
// repeating the action does not apply it to them again.
func (b *bulkRun) remove(ctx context.Context, q entityQueue) {
	defer b.report()
	if len(b.done) == 0 {
		return
	}
	left, err := b.o.remove(context.WithoutCancel(ctx), q, slices.Collect(maps.Keys(b.done)))
	b.notRemoved.Err = cmp.Or(b.notRemoved.Err, err)
	for _, ref := range left {
		b.notRemoved.IDs = append(b.notRemoved.IDs, b.done[ref])
	}
	clear(b.done)
	outcome := "it was not removed"
	if errors.Is(err, delivery.ErrRemovalUnconfirmed) {
		outcome = "it may not have been removed"
	}
	for _, r := range b.unreported {
		if slices.Contains(left, r.Ref()) {
			r.Outcome, r.Err = deadletter.Failed, fmt.Errorf("%s: %w", outcome, err)
		}
	}
}

func (b *bulkRun) report() {
	for _, r := range b.unreported {
		if b.progress.Add(r.Outcome); b.Report != nil {
			b.Report(*r, b.progress)
		}
	}
	b.unreported = nil
}
