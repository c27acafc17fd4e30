package catalog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

const (
	followPage    = 500
	followBackoff = 30 * time.Second // the longest wait after failures

	// Limits on how much of the change feed is read to load the in-memory index of executions, or to catch up after
	// reading was suspended.
	historyEnough  = 1000 // ever longer periods of the feed are loaded until one has this many executions
	historyLimit   = 5000 // a period with more executions than this is abandoned, and the previous, shorter one is used
	historyTimeout = 3 * time.Second
)

// Follow keeps the in-memory index of the newest executions, and the counts of RUNNING and FAILED ones, up to date
// until ctx is cancelled. Once the index is loaded, Follow reads the change feed only while clients use the index. If
// those reads start to fail, Follow keeps retrying, and clients still get the index, with a warning that it is stale.
func (cat *Catalog) Follow(ctx context.Context) error {
	cat.readers.start()
	var counting sync.WaitGroup
	defer counting.Wait()
	counting.Go(func() { cat.countBacklog(ctx) })
	retry := backoff.Policy{Min: cat.FollowPeriod, Max: followBackoff, Early: 0.25}
	var f follower
	for failures := 0; ; {
		err := cat.advance(ctx, &f)
		if ctx.Err() != nil {
			return nil
		}
		cat.readers.swept(err)
		wait := cat.FollowPeriod
		if err != nil {
			if failures++; failures == 1 {
				cat.Orchestrator.Log.LogAttrs(ctx, slog.LevelWarn, "change feed read failed; the execution list is stale", slog.Any("err", err))
			}
			// Back off, unless the index is catching up after reading was suspended. In that case clients get no list
			// at all until a read succeeds.
			if !f.behind {
				wait = retry.Delay(failures)
			}
		} else if failures > 0 {
			cat.Orchestrator.Log.LogAttrs(ctx, slog.LevelInfo, "change feed read recovered", slog.Int("failures", failures))
			failures = 0
		}
		if message.Pause(ctx, wait) == nil && (err == nil || f.behind) && cat.awaitReader(ctx, f.unchanged >= idleAfter) {
			f.behind = true
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// follower is the state that Catalog.Follow retains between reads of the change feed.
type follower struct {
	feed      *feedReader // nil: the index must be loaded
	behind    bool        // the feed was suspended, and has not been read to the present since
	read      int         // changes read since the feed was last read to its end
	unchanged int         // consecutive reads of the feed that found no change
	retryAt   time.Time   // the earliest time to continue loading older executions
}

// advance updates the in-memory index of executions from the change feed, up to the present. If reading was suspended
// because no client used the index, it reads at most historyLimit changes, and reloads the index if there are more.
func (cat *Catalog) advance(ctx context.Context, f *follower) error {
	if f.feed != nil {
		complete, err := f.feed.sweep(ctx, cat.Views, func(page []execution.Summary) bool {
			cat.applyChanges(page)
			f.read += len(page)
			return !f.behind || f.read <= historyLimit
		})
		if complete {
			cat.index.caughtUp(time.Now().UTC())
			if f.unchanged++; f.read > 0 {
				f.unchanged = 0
			}
			f.behind, f.read = false, 0
			cat.resumeBackfill(ctx, f)
			return nil
		}
		if err != nil && !errors.Is(err, message.ErrRefused) {
			f.unchanged = 0
			return err
		}
		// Either Cosmos DB rejected the read, so the feed position may be invalid, or there are too many changes to
		// catch up with. Drop the position, so that the index is loaded again.
		if *f = (follower{behind: f.behind}); err != nil {
			return err
		}
	}
	var err error
	if f.feed, err = cat.loadIndex(ctx); err == nil {
		f.behind = false
	}
	return err
}

// resumeBackfill continues to load older executions into the in-memory index, after the queries for them failed or
// timed out.
func (cat *Catalog) resumeBackfill(ctx context.Context, f *follower) {
	if !cat.index.partial || time.Now().Before(f.retryAt) { // no lock: only this goroutine writes the index
		return
	}
	since := time.Now().Add(-minSkew)
	if cat.backfill(ctx, &cat.index) {
		// The queries may have returned an outdated status. Reread the feed from just before them, to correct it.
		f.feed = &feedReader{since: since}
		cat.reportReload()
	}
	f.retryAt = time.Now().Add(backfillRetry)
}

func (cat *Catalog) reportReload() {
	// Clear the cache of executions that are too old for the in-memory index, because a reload may change how far back
	// the index reaches.
	cat.olderRows.set("", 0, nil)
	if cat.Changed != nil {
		cat.Changed(nil)
	}
}

// feedReader is a position in the change feed.
type feedReader struct {
	since time.Time
	after string
}

// sweep reads the change feed of every partition up to the present. It stops early if the callback returns
// false.
func (f *feedReader) sweep(ctx context.Context, views Views, visit func([]execution.Summary) bool) (complete bool, err error) {
	for {
		page, next, end, err := views.Changed(ctx, f.since, f.after, followPage)
		if err != nil {
			return false, fmt.Errorf("read the change feed: %w", err)
		}
		f.after = next
		if !visit(page) || end {
			return end, nil
		}
	}
}

func (cat *Catalog) applyChanges(page []execution.Summary) {
	if len(page) == 0 {
		return
	}
	cat.index.apply(page)
	cat.backlog.apply(page)
	// Tell the orchestrator which executions have finished. It may not know yet, because another replica may have
	// handled their completion events.
	for _, s := range page {
		if s.Status != execution.Running {
			cat.Orchestrator.Finished(s.ExecutionID)
		}
	}
	if cat.Changed != nil {
		cat.Changed(page)
	}
}

// loadIndex fills the in-memory index of executions, at a cost that does not depend on the amount of history. The
// change feed can only be read forwards, so loadIndex reads it several times, each time from further back, up to
// FollowWindow. It keeps the longest period that stayed within historyLimit and historyTimeout.
func (cat *Catalog) loadIndex(ctx context.Context) (*feedReader, error) {
	best, err := cat.loadWindow(ctx, 0)
	if err != nil {
		return nil, err
	}
	recent := best.feed.since
	history, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	for window := time.Duration(0); window < cat.FollowWindow && best.read < historyEnough; {
		window = min(max(5*window, 30*time.Second), cat.FollowWindow)
		longer, err := cat.loadWindow(history, window)
		if err != nil || longer == nil {
			break // keep the shorter window; a list request can still get older executions by a query
		}
		best = longer
	}
	if history.Err() != nil {
		best.index.partial = len(best.index.entries) < MaxListPage
	} else if cat.backfill(ctx, &best.index) {
		best.feed = &feedReader{since: recent} // rewind the feed, in case backfill's queries returned an outdated status
	}
	cat.index.replace(&best.index, cat.FollowWindow)
	cat.backlog.invalidate()
	cat.reportReload()
	return best.feed, nil
}

type loadedWindow struct {
	index index
	feed  *feedReader
	read  int
}

// loadWindow builds an index of the executions that are no older than the given window. It returns nil if there
// are more than historyLimit. A window of zero has no such limit, because there is no shorter window to fall
// back to.
func (cat *Catalog) loadWindow(ctx context.Context, window time.Duration) (*loadedWindow, error) {
	floor := time.Now().Add(-window)
	skew := min(max(window/4, minSkew), 5*time.Minute)
	w := &loadedWindow{feed: &feedReader{since: floor.Add(-skew)}}
	w.index.floor = floor.UTC().Truncate(time.Second)
	complete, err := w.feed.sweep(ctx, cat.Views, func(page []execution.Summary) bool {
		w.index.apply(page)
		w.read += len(page)
		return window == 0 || w.read <= historyLimit
	})
	if !complete {
		return nil, err
	}
	return w, nil
}

const (
	backfillTimeout = 1500 * time.Millisecond
	backfillRetry   = 5 * time.Second
	// An execution's createdAt and the change feed use different clocks. So that no execution is missed, the feed is
	// read from at least minSkew before the time that is needed.
	minSkew = 5 * time.Second
)

// backfill queries Cosmos DB for older executions and adds them to an in-memory index, until the index can fill
// a list page. It reports whether it added any. This is needed after a burst, which can leave too many changes
// to read from the change feed.
//
// The Cosmos DB gateway cannot sort across partitions, so backfill queries one period of creation times after another,
// newest first. It halves a period that has too many executions. After an error or a timeout, the index is marked
// partial, but still has every execution that was created since the time x.floor.
func (cat *Catalog) backfill(ctx context.Context, x *index) (added bool) {
	ctx, cancel := context.WithTimeout(ctx, backfillTimeout)
	defer cancel()
	oldest := time.Now().Add(-cat.FollowWindow)
	var err error
	defer func() { x.setPartial(err != nil) }()
	crowded := false // a period with too many executions has been found
	for step := max(time.Since(x.floor), 30*time.Second); len(x.entries) < MaxListPage && x.floor.After(oldest); {
		step = max(min(step, x.floor.Sub(oldest)).Truncate(time.Second), time.Second)
		since, limit := x.floor.Add(-step), followPage
		if step == time.Second {
			// x.floor must be a whole second, so this period cannot be split further. Accept as many of its executions
			// as fit in the index.
			limit = maxIndexed - len(x.entries)
		}
		var found []execution.Summary
		found, err = cat.createdBefore(ctx, x.floor, execution.Filter{Since: since}, limit)
		switch {
		case err != nil, len(found) > limit && step == time.Second:
			return added
		case len(found) > limit:
			crowded = true
		default:
			added = added || len(found) > 0
			x.extend(since, found)
		}
		if crowded {
			step = (step + time.Second) / 2
		} else {
			step *= 2
		}
	}
	return added
}

// createdBefore queries matching executions, and stops once it has more than limit.
func (cat *Catalog) createdBefore(ctx context.Context, below time.Time, f execution.Filter, limit int) (found []execution.Summary, err error) {
	for after := ""; ; {
		var page []execution.Summary
		if page, after, err = cat.Views.Older(ctx, below, f, after, limit+1-len(found)); err != nil {
			return nil, err
		}
		if found = append(found, page...); after == "" || len(found) > limit {
			return found, nil
		}
	}
}
