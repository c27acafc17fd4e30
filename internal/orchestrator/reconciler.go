package orchestrator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// ReconcileTimeout limits the time for reconciling one execution.
const ReconcileTimeout = time.Minute

// DefaultReconcileRU is the reconciler's default budget, in request units per second. It is a tenth of what a
// serverless Cosmos DB partition allows.
const DefaultReconcileRU = 500

const (
	deadLetterPage = 100       // dead letters requested at once
	recheckEvery   = 12        // a dead letter is checked again after this many sweeps (scans of its queue)
	maxRemembered  = 1_000_000 // how many checked dead letters are remembered; others are checked in every sweep
	maxOutages     = 3         // a sweep ends after this many consecutive checks without a response
)

// Reconcile finishes or resends the executions whose event or task was lost, until ctx is cancelled. It reads the
// claims of three groups of executions: those with a dead letter (E4), those that have run for a long time (E5), and
// FAILED ones (E4). Any number of processes may reconcile at once: every write is conditional, and a task that is
// sent twice runs once.
// A sweep is one scan of a group. The three sweeps alternate page by page, and together use at most ReconcileRU
// request units per second. A finished sweep starts again after ReconcilePeriod.
func (o *Orchestrator) Reconcile(ctx context.Context) error {
	r := &reconciler{Orchestrator: o, checked: map[int64]bool{}}
	ctx = delivery.WithRequestUnits(delivery.InBackground(ctx), &r.cost)
	type sweep struct {
		name string
		page func(context.Context) (more bool, err error)
		due  time.Time
	}
	sweeps := []*sweep{
		{name: "dead letters", page: r.sweepDeadLetters},
		{name: "old executions", page: r.sweepOld},
		{name: "failed executions", page: r.sweepFailed},
	}
	interval := backoff.Policy{Min: o.ReconcilePeriod, Max: o.ReconcilePeriod, Early: 1.0 / 8} // jitter keeps replicas from sweeping together
	for {
		period := interval.Delay(0)
		for _, s := range sweeps {
			if time.Now().Before(s.due) {
				continue
			}
			more, err := s.page(ctx)
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				r.Log.LogAttrs(ctx, slog.LevelWarn, "reconciler sweep failed", slog.String("part", s.name), slog.Any("err", err))
			}
			if !more {
				s.due = time.Now().Add(period)
			}
		}
		first := slices.MinFunc(sweeps, func(a, b *sweep) int { return a.due.Compare(b.due) })
		if message.Pause(ctx, max(time.Until(first.due), r.debt())) != nil {
			return nil
		}
	}
}

// reconciler holds the state of one call of Reconcile.
type reconciler struct {
	*Orchestrator
	cost   delivery.RequestUnits
	paidAt time.Time // when a budget of ReconcileRU per second will have paid for all request units spent so far

	nextDeadLetter   int64          // the sequence number from which to continue reading the dead-letter queue
	deadLetterSweeps int            // how many sweeps of the dead letters have finished
	checked          map[int64]bool // the dead letters that were already checked, by sequence number

	due        passes
	failed     execution.Cursor
	typeStates func() (typestate.States, error) // cached for one page of executions
	fleet      func() (registry.Fleet, error)   // cached for one page of executions
}

// debt returns how long the reconciler must wait to stay within its budget of request units. It may spend one
// second's budget in a burst.
func (r *reconciler) debt() time.Duration {
	if earliest := time.Now().Add(-time.Second); r.paidAt.Before(earliest) {
		r.paidAt = earliest
	}
	seconds := r.cost.Take() / float64(cmp.Or(r.ReconcileRU, DefaultReconcileRU))
	r.paidAt = r.paidAt.Add(time.Duration(seconds * float64(time.Second)))
	return time.Until(r.paidAt)
}

// paced waits until the reconciler is within its budget of request units, and then checks one item.
func paced[T any](ctx context.Context, r *reconciler, check func(context.Context, T) error, item T) error {
	if err := message.Pause(ctx, r.debt()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ReconcileTimeout)
	defer cancel()
	return check(ctx, item)
}

// sweepDeadLetters checks one page of the dead-letter queue. A message keeps its sequence number when it is
// dead-lettered, so a new dead letter can appear among those already checked. That is why every sweep starts again at
// the head of the queue.
func (r *reconciler) sweepDeadLetters(ctx context.Context) (more bool, err error) {
	page, err := r.DeadLetters.Browse(ctx, r.nextDeadLetter, deadLetterPage)
	if err != nil {
		return false, err
	}
	var failures sweepFailures
	for _, d := range page {
		r.nextDeadLetter = d.Sequence + 1
		if r.checked[d.Sequence] {
			continue
		}
		err := paced(ctx, r, r.checkDeadLetter, d)
		if !failures.add(d.MessageID, err) {
			return false, failures.err()
		}
		if err == nil && len(r.checked) < maxRemembered {
			r.checked[d.Sequence] = true
		}
	}
	if more = len(page) == deadLetterPage; !more {
		r.nextDeadLetter = 0
		if r.deadLetterSweeps++; r.deadLetterSweeps%recheckEvery == 0 {
			r.checked = map[int64]bool{}
		}
	}
	return more, failures.err()
}

// sweepFailed looks for FAILED executions whose claim is COMPLETED (orchestrator/E4). A lost event or an interrupted
// resolve causes that mismatch. Most executions stay FAILED and are listed again, so sweepFailed reads only one page
// per reconciler period. It skips executions whose claims have expired.
func (r *reconciler) sweepFailed(ctx context.Context) (more bool, err error) {
	ids, next, err := r.Store.Unchanged(ctx, execution.Failed, 0, 2*r.Claims.Retention, r.failed)
	r.failed = next
	if err != nil {
		return false, err
	}
	var failures sweepFailures
	for _, id := range ids {
		if !failures.add(id, paced(ctx, r, r.checkFailed, id)) {
			break
		}
	}
	return false, failures.err()
}

// sweepFailures summarises the errors that occur while the reconciler checks one page of items.
type sweepFailures struct {
	first          error
	count, outages int
}

// add records the result of checking one item, and reports whether the reconciler should check the next. It returns
// false after maxOutages errors in a row. An error that concerns only the item itself resets that count.
func (f *sweepFailures) add(id string, err error) bool {
	if err != nil {
		f.first = cmp.Or(f.first, fmt.Errorf("%s: %w", id, err))
		f.count++
	}
	if f.outages++; err == nil || errors.Is(err, message.ErrRefused) || errors.Is(err, errLaterRun) {
		f.outages = 0
	}
	return f.outages < maxOutages
}

func (f *sweepFailures) err() error {
	if f.first == nil {
		return nil
	}
	return fmt.Errorf("%d left for the next sweep; first error: %w", f.count, f.first)
}
