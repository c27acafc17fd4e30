package deadletter

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
)

// Outcome is what a bulk action did with one dead letter.
type Outcome string

// The outcomes of a bulk action for one dead letter.
const (
	Done    Outcome = "done"    // the action succeeded or, in a dry run, would be attempted
	Skipped Outcome = "skipped" // Plan returned an error, and nothing was changed
	Failed  Outcome = "failed"  // the planned change returned an error
)

// Result is the outcome of a bulk action for one dead letter.
type Result[T any] struct {
	Item    T
	Outcome Outcome
	Err     error // nil if Outcome is Done and Remains is false
	Remains bool  // removing the dead letter from its queue failed with Err
}

// Progress counts the results of a bulk action.
type Progress struct {
	Total                 int // the number of items to process; an upper bound until the action has finished
	Done, Skipped, Failed int
}

// Add counts one result.
func (p *Progress) Add(o Outcome) {
	switch o {
	case Done:
		p.Done++
	case Skipped:
		p.Skipped++
	case Failed:
		p.Failed++
	}
}

// Handled returns how many items the bulk action has processed, including those that were skipped or failed.
func (p Progress) Handled() int { return p.Done + p.Skipped + p.Failed }

// RemovalBatch is the most dead letters that a bulk discard collects before it removes them.
const RemovalBatch = 1000

// ErrRemovalContinues reports that the request's deadline passed before a dead letter was removed. The removal
// continues in the background.
var ErrRemovalContinues = errors.New("the message is deep in the queue, and is being removed in the background")

// Bulk replays, resolves or discards several dead letters or executions. For each item, it plans and applies the
// change, removes the dead letter and reports the result.
type Bulk[T any] struct {
	Progress // the counts so far; the caller sets Total
	DryRun   bool
	// Discard is set if the action is a discard. An item's result is then reported only after its dead letter's
	// removal, and is a failure if the removal fails.
	Discard bool

	// Plan returns the change to apply, or why the dead letter must stay. It must not
	// write, because a dry run calls it too.
	Plan func(T) (apply func() error, err error)
	// Fatal returns an error if an item failed for a reason that affects the remaining items too. Run then stops,
	// and does not report that item.
	Fatal func(Result[T]) error
	// Report receives each result in order. An error stops the action.
	Report func(Result[T], Progress) error

	// Ref identifies an item's dead letter. Leave it nil if applying an item also removes the dead letter. Otherwise
	// Bulk collects the dead letters of the items that are Done, and passes them to Remove in batches. A batch ends
	// when RemovalDue returns true for its size, or when the action finishes or stops.
	Ref        func(T) delivery.Ref
	Remove     func([]delivery.Ref) (left []delivery.Ref, err error)
	RemovalDue func(done int) bool

	done       []delivery.Ref // dead letters whose action has succeeded, and which are not yet removed
	unreported []Result[T]
}

// Run handles one item at a time, so that replays keep their order and an interrupt takes effect between items. With an
// error, it also returns the item at which it stopped.
func (b *Bulk[T]) Run(ctx context.Context, items iter.Seq2[T, error]) (at T, err error) {
	for at, err = range items {
		if err = cmp.Or(ctx.Err(), err); err == nil {
			err = b.step(at)
		}
		if err != nil {
			break
		}
	}
	return at, cmp.Or(err, b.flush())
}

// RunParallel handles all items, MaxParallel at a time. It then removes their dead letters in one call, and passes
// the results to Report.
func (b *Bulk[T]) RunParallel(items []T) error {
	results := make([]Result[T], len(items))
	_ = concurrency.ForEach(len(items), MaxParallel, func(i int) error { // each error is stored in its result
		results[i] = b.process(items[i])
		return nil
	})
	for _, r := range results {
		b.record(r)
	}
	return b.flush()
}

func (b *Bulk[T]) step(item T) error {
	r := b.process(item)
	if err := b.Fatal(r); err != nil {
		return err
	}
	if b.record(r); !b.Discard || b.DryRun || len(b.unreported) > RemovalBatch {
		if err := b.report(); err != nil {
			return err
		}
	}
	if len(b.done) > 0 && b.RemovalDue(len(b.done)) {
		return b.flush()
	}
	return nil
}

func (b *Bulk[T]) process(item T) Result[T] {
	apply, err := b.Plan(item)
	if err != nil {
		return Result[T]{Item: item, Outcome: Skipped, Err: err}
	}
	if !b.DryRun {
		if err := apply(); err != nil {
			return Result[T]{Item: item, Outcome: Failed, Err: err}
		}
	}
	return Result[T]{Item: item, Outcome: Done}
}

func (b *Bulk[T]) record(r Result[T]) {
	if b.unreported = append(b.unreported, r); r.Outcome == Done && !b.DryRun && b.Ref != nil {
		b.done = append(b.done, b.Ref(r.Item))
	}
}

// flush removes the dead letters for which the bulk action has succeeded. It then reports the results that were
// waiting for that removal.
func (b *Bulk[T]) flush() error {
	if len(b.done) == 0 {
		return b.report()
	}
	left, err := b.Remove(b.done)
	b.done = nil
	for i := range b.unreported {
		if r := &b.unreported[i]; len(left) > 0 && slices.Contains(left, b.Ref(r.Item)) {
			if r.Remains, r.Err = true, err; b.Discard && !errors.Is(err, ErrRemovalContinues) {
				r.Outcome = Failed
			}
		}
	}
	return b.report()
}

func (b *Bulk[T]) report() (err error) {
	for i := 0; err == nil && i < len(b.unreported); i++ {
		b.Add(b.unreported[i].Outcome)
		err = b.Report(b.unreported[i], b.Progress)
	}
	b.unreported = nil
	return err
}

// Each converts a slice to the iterator that Bulk.Run accepts.
func Each[T any](items []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for i := 0; i < len(items) && yield(items[i], nil); i++ {
		}
	}
}
