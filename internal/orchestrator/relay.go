package orchestrator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/concurrency"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/observe"
)

// minBacklog is the number of entries in a round from which each is reserved before it is
// sent, so that replicas share a backlog. For fewer, an occasional duplicate is cheaper
// than the extra write.
const minBacklog = 4

// Relay publishes notifications, and sends what a crash or an outage left in the outbox,
// until ctx is cancelled. Each lane has its own loop (O8). One query per period finds the
// lanes that have entries.
func (o *Orchestrator) Relay(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { o.publishQueued(ctx) })
	var ages outboxAges
	var rounds [execution.Lanes]chan bool
	for lane := range execution.Lanes {
		rounds[lane] = make(chan bool, 1)
		loops.Go(func() { o.relayLane(ctx, lane, rounds[lane], &ages) })
	}
	tick := time.NewTicker(o.RelayPeriod)
	defer tick.Stop()
	for {
		entries, next, err := o.Store.Unsent(ctx, o.RelayAge, "")
		if err != nil && ctx.Err() == nil {
			o.Log.LogAttrs(ctx, slog.LevelWarn, "outbox relay failed", slog.Int("failed", 0), slog.Any("err", fmt.Errorf("read the outbox: %w", err)))
		}
		for lane := range execution.Lanes {
			select {
			case rounds[lane] <- next != "" || slices.ContainsFunc(entries, func(e execution.Entry) bool { return e.Lane() == lane }):
			default: // the lane is still busy
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// relayLane runs one round for each value from rounds, which is false if the lane is empty.
func (o *Orchestrator) relayLane(ctx context.Context, lane execution.Lane, rounds <-chan bool, ages *outboxAges) {
	var from execution.Cursor
	var failedAt time.Time
	for {
		round := relayRound{lane: lane}
		select {
		case hasEntries := <-rounds:
			if hasEntries {
				from = o.drainOutbox(ctx, from, &round)
			}
		case <-ctx.Done():
			return
		}
		if round.err != nil && ctx.Err() == nil {
			o.Log.LogAttrs(ctx, slog.LevelWarn, "outbox relay failed", slog.Int("failed", round.failed), slog.Any("err", round.err))
		}
		if round.failed > 0 {
			failedAt = time.Now()
		}
		// Reserved entries are hidden for RelayAge; that does not make the outbox empty.
		if round.oldest > 0 || time.Since(failedAt) >= o.RelayAge {
			ages.report(ctx, o.Counters, lane, round.oldest)
		}
	}
}

// drainOutbox sends page after page. It stops at a page on which every send fails and
// returns the cursor after it: an outage costs one page per round, and entries that can
// never be sent block no others.
func (o *Orchestrator) drainOutbox(ctx context.Context, from execution.Cursor, round *relayRound) execution.Cursor {
	for resumed := from != ""; ctx.Err() == nil; {
		entries, next, err := o.Store.UnsentIn(ctx, round.lane, o.RelayAge, from)
		if err != nil { // the cursor may have expired
			round.err = cmp.Or(round.err, fmt.Errorf("read the outbox: %w", err))
			return ""
		}
		sent, failed := round.sent, round.failed
		o.relayPage(ctx, entries, round)
		if round.sent == sent && round.failed > failed || next == "" && !resumed {
			return next
		}
		from, resumed = next, resumed && next != "" // a resumed round wraps around once
	}
	return from
}

func (o *Orchestrator) relayPage(ctx context.Context, entries []execution.Entry, round *relayRound) {
	load := map[string]func() (execution.Stored, error){} // the entries of a fan-out share one read
	for _, entry := range entries {
		load[entry.ExecutionID] = readOnce(func() (execution.Stored, error) { return o.Store.Load(ctx, entry.ExecutionID) })
	}
	rand.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] }) // replicas start on different entries
	round.read += len(entries)
	_ = concurrency.ForEach(len(entries), dispatchConcurrency, func(i int) error { // round collects the errors
		entry := entries[i]
		if round.read >= minBacklog {
			err := o.Store.Reserve(ctx, entry)
			if errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrNotFound) {
				return nil // another replica has it; any other failure risks only a duplicate
			}
		}
		if stored, err := load[entry.ExecutionID](); err != nil {
			round.add(0, fmt.Errorf("load %s: %w", entry.ExecutionID, err))
		} else {
			round.add(outboxAge(entry, stored), o.relayEntry(ctx, entry, stored))
		}
		return nil
	})
}

// relayEntry carries out one outbox entry. A task is sent with the execution's current ETag.
func (o *Orchestrator) relayEntry(ctx context.Context, entry execution.Entry, current execution.Stored) error {
	e := current.Execution
	ctx = observe.WithTraceparent(ctx, e.TraceParent)
	switch {
	case entry.Notice != nil:
		return o.relayNotice(ctx, e, entry)
	case entry.Signal != nil:
		return o.relaySignal(ctx, current, entry)
	case entry.Child != "":
		return o.startChild(ctx, e, entry)
	case e.Run < entry.Run: // the replica lags; the entry may be the only record of the task (E6)
		return fmt.Errorf("relay run %d of %s: %w: read a stale version at run %d", entry.Run, entry.ExecutionID, message.ErrTransient, e.Run)
	case e.Run > entry.Run || e.Status != execution.Running: // the run no longer needs its task
		return o.Store.DeleteEntry(ctx, entry)
	}
	return o.dispatch(ctx, e, entry, current.ETag)
}

// outboxAge is how long an entry has waited.
func outboxAge(entry execution.Entry, stored execution.Stored) time.Duration {
	if entry.Notice != nil {
		return stored.At.Sub(entry.Notice.EndedAt)
	}
	if entry.Signal != nil {
		return stored.At.Sub(entry.Signal.At)
	}
	for _, n := range stored.Execution.History {
		if n.Run == entry.Run { // the first note of a run started it
			return stored.At.Sub(n.At)
		}
	}
	return 0
}

// relayRound collects the results of one round.
type relayRound struct {
	lane execution.Lane
	read int // entries

	mu           sync.Mutex
	sent, failed int
	err          error         // the first one
	oldest       time.Duration // the longest that an entry has waited
}

func (r *relayRound) add(waited time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.oldest, r.err = max(r.oldest, waited), cmp.Or(r.err, err)
	if err != nil {
		r.failed++
	} else {
		r.sent++
	}
}

// outboxAges holds the longest wait in each lane.
type outboxAges struct {
	mu     sync.Mutex
	oldest [execution.Lanes]time.Duration
}

// report records the longest wait of all lanes.
func (a *outboxAges) report(ctx context.Context, counters Counters, lane execution.Lane, oldest time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.oldest[lane] = oldest; counters.outboxAge != nil {
		counters.outboxAge.Record(ctx, slices.Max(a.oldest[:]).Seconds())
	}
}
