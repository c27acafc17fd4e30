package overview

import (
	"context"
	"sync"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks/queues"
)

// The values of patience in Board.Read.
const (
	Quick   = time.Second     // how long after a reading has started a page still waits for it
	Patient = 2 * readTimeout // how long a caller waits that will not reload
)

const (
	// maxCounting limits the concurrent readings of each figure. More would only divide the same throttling credits.
	maxCounting = 2

	// A count is shared for ttlFactor times as long as its reading has exceeded Quick, within these limits. So
	// open pages rarely repeat searches that have much to read.
	ttlFactor                = 30
	minCountTTL, maxCountTTL = 5 * time.Second, 5 * time.Minute
)

// costlyTTLs replace minCountTTL for the figures that may read many claims, however quickly.
var costlyTTLs = map[figure]time.Duration{
	figureCauses: 15 * time.Second, figureBlockedKeys: 15 * time.Second, figureParked: 15 * time.Second, figureEndings: time.Minute,
}

// Board holds the latest reading of each source's figures for all viewers (consolesvc/Q2), and the alarms about workers.
type Board struct {
	sources queues.Directory
	workers func(context.Context) (registry.Report, error)
	banner  banner

	mu       sync.Mutex
	readings map[countKey]*reading
	slots    [figures]chan struct{} // has a token for each running reading
	stopped  context.Context        //nolint:containedctx // the lifetime of the board
	stop     context.CancelFunc
	running  sync.WaitGroup
}

type countKey struct {
	source string
	figure figure
}

type datedCount struct {
	count
	at, expires time.Time
}

// reading reads one figure in the background.
type reading struct {
	started  time.Time
	previous datedCount
	finished chan struct{}
	result   datedCount // valid once finished is closed
	outdated bool       // an operator has acted since it started; guarded by Board.mu
}

// New returns a Board, which must be closed. sources may be nil if only Alarms is used, and workers may be nil.
func New(sources queues.Directory, workers func(context.Context) (registry.Report, error)) *Board {
	b := &Board{sources: sources, workers: workers, readings: map[countKey]*reading{}}
	b.stopped, b.stop = context.WithCancel(context.Background())
	for f := range b.slots {
		b.slots[f] = make(chan struct{}, maxCounting)
	}
	return b
}

// Close cancels the readings that are under way, and waits for them.
func (b *Board) Close() {
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.running.Wait()
}

// Invalidate makes the next viewer read every figure again, except the totals (consolesvc/Q6).
func (b *Board) Invalidate() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, r := range b.readings {
		r.outdated = key.figure != figureEndings
	}
}

// sharedReading returns the latest reading of a figure. If that is outdated, it starts another.
func (b *Board) sharedReading(source *queues.Source, f figure) *reading {
	b.mu.Lock()
	defer b.mu.Unlock()
	key, previous := countKey{source.Name(), f}, datedCount{count: count{More: true, Pending: true}}
	if last := b.readings[key]; last != nil {
		if !isClosed(last.finished) || !last.outdated && time.Now().Before(last.result.expires) {
			return last
		}
		previous = last.result
	}
	r := &reading{started: time.Now(), previous: previous, finished: make(chan struct{})}
	b.readings[key] = r
	if b.stopped.Err() != nil {
		return r
	}
	b.running.Go(func() {
		defer close(r.finished)
		b.slots[f] <- struct{}{}
		defer func() { <-b.slots[f] }()
		start := time.Now()
		c := b.readCount(b.stopped, source, f)
		ttl := min(max(ttlFactor*(time.Since(start)-Quick), minCountTTL, costlyTTLs[f]), maxCountTTL)
		r.result = datedCount{c, start, time.Now().Add(ttl)}
	})
	return r
}

// await waits until the reading has finished, or has taken as long as patience.
func (r *reading) await(ctx context.Context, patience time.Duration) {
	select {
	case <-r.finished:
	case <-time.After(patience - time.Since(r.started)):
	case <-ctx.Done():
	}
}

// latest returns the reading's result if it has finished, and otherwise the previous one.
func (r *reading) latest() (_ datedCount, finished bool) {
	if isClosed(r.finished) {
		return r.result, true
	}
	return r.previous, false
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
