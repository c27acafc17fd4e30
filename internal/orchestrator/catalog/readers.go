package catalog

import (
	"cmp"
	"context"
	"sync"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Every orchestrator replica is charged request units for each change that it reads. So it reads the change feed
// only while clients use the execution list or the overview.
const (
	// The change feed is still read for this long after a request. A client that polls therefore never waits for the
	// in-memory index to catch up. The overview gets a longer time, because catching up costs it more: if the index is
	// reloaded, the overview must recount all RUNNING and FAILED executions.
	followAfterList     = 30 * time.Second
	followAfterOverview = 10 * time.Minute

	idleAfter = 4 // stop reading the change feed early after this many poll periods without a change or a request
	// catchUpWait is how long requests wait for the in-memory index of executions to catch up, counted from when
	// reading the change feed resumes.
	catchUpWait = 10 * time.Second
)

// The errors that a request gets while the in-memory index of executions cannot be used.
var (
	errIndexLoading = tasks.Later.New("the execution list is still loading from Cosmos DB: retry the request")
	errIndexFailing = tasks.Later.New("the execution list is unavailable, because the orchestrator cannot read its change feed from Cosmos DB: retry the request, or check the orchestrator's log")
)

// readers tracks whether clients are using the in-memory index, and makes requests wait while the index catches up
// with the change feed.
type readers struct {
	mu          sync.Mutex
	last, until time.Time     // the time of the last request, and until when the feed should be read
	wake        chan struct{} // closed by the next request; nil unless the feed is suspended
	caughtUp    chan struct{} // closed when the in-memory index has caught up with the feed; nil unless it is behind
	resumed     time.Time
	failing     bool
}

// await keeps the change feed running for the given duration, and waits until the in-memory index has caught up.
// It waits for at most half of the time that ctx has left. It returns an error if the index is still behind.
func (r *readers) await(ctx context.Context, follow time.Duration) error {
	r.mu.Lock()
	r.last = time.Now()
	r.until = message.Latest(r.until, r.last.Add(follow))
	r.resumeLocked()
	caughtUp, wait := r.caughtUp, time.Until(r.resumed.Add(catchUpWait))
	r.mu.Unlock()
	if caughtUp == nil {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	select {
	case <-caughtUp:
	case <-ctx.Done():
	case <-time.After(wait):
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.caughtUp != caughtUp:
		return nil
	case r.failing:
		return errIndexFailing
	}
	return errIndexLoading
}

// start makes requests wait until the index has been loaded for the first time.
func (r *readers) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resumed = time.Now(); r.caughtUp == nil {
		r.caughtUp = make(chan struct{})
	}
}

// suspend marks the change feed as suspended, and returns a channel that the next request closes. If clients still
// need the feed, it returns nil instead. period is the time between polls of the feed. quiet is true if the feed has
// had no change for idleAfter*period.
func (r *readers) suspend(quiet bool, period time.Duration) (wake <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if idle := quiet && time.Since(r.last) > idleAfter*period; !idle && time.Now().Before(r.until) {
		return nil
	}
	if r.wake = make(chan struct{}); r.caughtUp == nil {
		r.caughtUp = make(chan struct{})
	}
	return r.wake
}

func (r *readers) resume() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.resumeLocked()
}

func (r *readers) resumeLocked() {
	if r.wake != nil {
		close(r.wake)
		r.wake, r.resumed, r.failing = nil, time.Now(), false
	}
}

// swept records the result of reading the change feed to its end. A success releases the requests that wait for
// the index.
func (r *readers) swept(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failing = err != nil; err == nil && r.caughtUp != nil {
		close(r.caughtUp)
		r.caughtUp = nil
	}
}

// awaitReader blocks the reading of the change feed until an API request or a subscriber of Catalog.Changed needs it. It
// reports whether it had to wait. quiet means that the feed has had no change recently.
func (cat *Catalog) awaitReader(ctx context.Context, quiet bool) (suspended bool) {
	if cat.hasSubscriber() {
		return false
	}
	wake := cat.readers.suspend(quiet, cat.FollowPeriod)
	if wake == nil {
		return false
	}
	defer cat.readers.resume()
	for !cat.hasSubscriber() {
		select {
		case <-wake:
			return true
		case <-ctx.Done():
			return true
		case <-time.After(cat.FollowPeriod):
		}
	}
	return true
}

func (cat *Catalog) hasSubscriber() bool {
	return cat.Changed != nil && (cat.Watched == nil || cat.Watched())
}

// recent returns the matching executions of the index, newest first. Until the index is loaded and has caught up,
// it returns only an error. If the index is stale or partial, it returns the executions together with an error.
func (cat *Catalog) recent(ctx context.Context, f execution.Filter) (page []execution.Summary, floor time.Time, err error) {
	if err = cat.readers.await(ctx, followAfterList); err != nil {
		return nil, floor, err
	}
	page, floor, asOf := cat.index.page(f, "", position{}, maxIndexed)
	if asOf.IsZero() {
		return nil, time.Time{}, errIndexLoading
	}
	return page, floor, cat.index.warning(cat.FollowPeriod)
}

// recentAndRunning returns all executions in the in-memory index of recent executions, followed by a sample of each
// task type's older running executions.
func (cat *Catalog) recentAndRunning(ctx context.Context) ([]execution.Summary, error) {
	all, floor, err := cat.recent(ctx, execution.Filter{})
	if floor.IsZero() {
		return nil, err
	}
	older, olderErr := cat.olderRunning(ctx, floor)
	return append(all, older...), cmp.Or(err, olderErr)
}
