package orchestrator

import (
	"context"
	"errors"
	"slices"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// The reconciler checks a workflow once when it starts a long wait, and then skips it until the wait ends (E11).
// If many workflows start to wait together, a sweep (one check of every due execution) takes long. A sweep lists the
// executions with paged queries, called passes. Two rules limit the harm of a long sweep:
//
//   - Executions that become due during a long sweep are listed in separate passes. All passes alternate
//     page by page, so the backlog does not delay those executions.
//   - Replicas list executions in the same order. A replica that catches up with another one abandons
//     its pass, so that only one of them spends request units on it.

const (
	maxPasses = 32 // no new pass (paged query) starts while this many are unfinished
	// passOverlap makes a pass start its time range this long before pass.since. It could otherwise miss an execution,
	// because Cosmos DB's timestamps have only whole seconds.
	passOverlap = 5 * time.Second
)

// errCheckedElsewhere reports that another replica has just checked a listed execution, and set its IdleUntil.
var errCheckedElsewhere = errors.New("another replica has checked the execution")

// A pass is one paged query for the executions that are due for a check. The zero value lists all of them.
type pass struct {
	only execution.NewlyDue
	// since limits the pass to executions that became due after this time. The query takes a duration instead, so
	// passes.next computes only.Within from it before the first page.
	since  time.Time
	cursor execution.Cursor
}

func (p pass) full() bool { return p.only.By == 0 }

// passes tracks the reconciler's paged queries (passes) for the executions that are due for a check.
type passes struct {
	open      []pass    // the unfinished passes, which take turns to read a page; open[0] is next
	startedAt time.Time // when the newest pass started
	yielded   bool      // since startedAt, a pass was abandoned because another replica was doing the same checks

	// backlog is the time spent checking executions since startedAt, minus the time spent querying for them. New passes
	// start when it reaches half a ReconcilePeriod. Subtracting the query time keeps slow queries, as with a missing
	// index, from starting more passes, whose queries would leave no time for checks.
	backlog time.Duration
}

// start adds a pass (paged query) over all due executions, unless one is open. If an earlier pass is unfinished, in
// this replica or another, start also puts shorter passes at the front of the list. They list only the executions that
// have become due since the previous call of start. Those executions then need not wait for the long pass.
func (p *passes) start() {
	if p.yielded || len(p.open) > 0 {
		for _, by := range []execution.DueBy{execution.DueByRunAt, execution.DueByWait, execution.DueByAge} {
			p.open = slices.Insert(p.open, 0, pass{only: execution.NewlyDue{By: by}, since: p.startedAt})
		}
	}
	if !slices.ContainsFunc(p.open, pass.full) {
		p.open = append(p.open, pass{})
	}
	p.startedAt, p.yielded, p.backlog = time.Now(), false, 0
}

// next removes the first open pass from the list and returns it, so that the caller can read its next page.
func (p *passes) next(period time.Duration) (next pass) {
	if len(p.open) == 0 || p.backlog >= period/2 && len(p.open) < maxPasses {
		p.start()
	}
	next, p.open = p.open[0], p.open[1:]
	if !next.full() && next.cursor == "" {
		next.only.Within = time.Since(next.since) + passOverlap
	}
	return next
}

// sweepOld checks one page of the executions that have been running for longer than ReconcileAge
// (orchestrator/E5).
func (r *reconciler) sweepOld(ctx context.Context) (more bool, err error) {
	p, start := r.due.next(r.ReconcilePeriod), time.Now()
	ids, next, err := r.Store.Due(ctx, r.ReconcileAge, p.only, p.cursor)
	if err == nil {
		err = message.Pause(ctx, r.debt())
	}
	if err != nil {
		r.due.open = nil // start again, because the error may be an expired cursor
		return false, err
	}
	listed := time.Now()
	r.forgetWorkers(ctx)
	var failures sweepFailures
	available := true
	for _, id := range ids {
		err := paced(ctx, r, r.checkOld, id)
		if errors.Is(err, errCheckedElsewhere) {
			r.due.yielded, next = true, ""
			break
		}
		if available = failures.add(id, err); !available {
			break
		}
	}
	r.due.backlog += time.Since(listed) - listed.Sub(start)
	if p.cursor = next; next != "" {
		r.due.open = append(r.due.open, p)
	}
	return available && len(r.due.open) > 0, failures.err()
}

// forgetWorkers drops the cached task type states and list of workers. The next check that needs
// one of them reads it again.
func (r *reconciler) forgetWorkers(ctx context.Context) {
	r.typeStates = readOnce(func() (typestate.States, error) {
		if r.TypeStates == nil {
			return typestate.States{}, nil
		}
		return r.TypeStates(ctx)
	})
	r.fleet = readOnce(func() (fleet registry.Fleet, err error) {
		if r.Fleet == nil {
			return fleet, nil
		}
		return r.Fleet(ctx)
	})
}

// justMadeIdle reports whether another replica seems to have just checked the execution and set its IdleUntil. A future
// IdleUntil is not enough evidence, because a stale query result can list an execution that became idle earlier. So the
// execution must also have been written within the last half ReconcilePeriod.
func (r *reconciler) justMadeIdle(s execution.Stored) bool {
	return s.IdleUntil.After(s.At) && s.At.Sub(s.WrittenAt) <= r.ReconcilePeriod/2
}
