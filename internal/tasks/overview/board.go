package overview

import (
	"context"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
)

// The values of wait in Board.Read.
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
	// maxJudgedTTL is the limit for the searches whose issues need a person only after patience.
	maxJudgedTTL = 2 * time.Minute
	// A page of all sources accepts a reading for this long per source, up to maxJudgedTTL. So more sources do not
	// make it send more requests a second.
	ttlPerSource = time.Second
	// A survey that has read more than manyClaims is shared for at least a minute.
	manyClaims = 100
)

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
	stale       bool // another reading is under way, and this one proves nothing about the present
}

func (c datedCount) figure() Figure {
	return Figure{Count: c.N, Incomplete: c.More || c.stale, Problem: c.Note, AsOf: c.at.UTC()}
}

// reading reads one figure in the background.
type reading struct {
	started  time.Time
	previous datedCount
	finished chan struct{}
	result   datedCount // valid once finished is closed
	outdated bool       // an operator has acted since it started; guarded by Board.mu
}

// New returns a Board, which must be closed. sources may be nil if neither Read nor Counts is used, and workers may be nil.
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

// sharedReading returns the latest reading of a figure. If that is outdated, it starts another. For this caller, no
// reading expires before it is as old as minTTL.
func (b *Board) sharedReading(source *queues.Source, f figure, minTTL time.Duration) *reading {
	b.mu.Lock()
	defer b.mu.Unlock()
	key, previous := countKey{source.Name(), f}, datedCount{count: count{More: true, Pending: true}}
	if last := b.readings[key]; last != nil {
		if !isClosed(last.finished) {
			return last
		}
		previous = last.result
		previous.expires = message.Latest(previous.expires, previous.at.Add(minTTL))
		if !last.outdated && time.Now().Before(previous.expires) {
			return last
		}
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
		ttl := min(max(ttlFactor*(time.Since(start)-Quick), minCountTTL, searches[f].ttl), maxCountTTL)
		if len(c.survey.Claims) > manyClaims {
			ttl = max(ttl, time.Minute)
		}
		switch {
		case f == figureLost && len(c.lost.Claims) > 0: // so that a resend or cancel shows soon
			ttl = searches[figureCauses].ttl
		case f == figureActive, f == figureStates, f == figureStandstill, f == figureLost, f == figureStuckLines:
			ttl = min(ttl, maxJudgedTTL)
		}
		r.result = datedCount{count: c, at: start, expires: time.Now().Add(ttl)}
	})
	return r
}

func (b *Board) readCount(ctx context.Context, source *queues.Source, f figure) count {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if f == figureBacklog {
		n, err := b.sources.Backlog(ctx, source)
		return counted(n, false, err)
	}
	return searches[f].read(ctx, source)
}

// HasLost reports whether the latest search has found no message for the claim as it is now. It starts no search.
func (b *Board) HasLost(source *queues.Source, c *claim.Claim) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.readings[countKey{source.Name(), figureLost}]
	return r != nil && !r.outdated && isClosed(r.finished) && time.Since(r.result.at) < maxJudgedTTL &&
		slices.ContainsFunc(r.result.lost.Claims, func(o queues.Overdue) bool { return o.Claim.ID == c.ID && o.Claim.Fence == c.Fence })
}

// readings are those of one source.
type readings map[figure]*reading

// start starts to read those of the figures that are outdated.
func (b *Board) start(source *queues.Source, wanted []figure, minTTL time.Duration) readings {
	all := readings{}
	for _, f := range wanted {
		all[f] = b.sharedReading(source, f, minTTL)
	}
	return all
}

// judged returns the figures on which the conditions depend.
func judged() (all []figure) {
	for _, c := range Conditions {
		all = append(all, c.figure)
	}
	return all
}

// results has the latest result of each reading.
type results struct {
	counts   map[figure]datedCount
	counting bool // a reading is under way, and counts has its previous result
}

// await waits until each reading has finished, or has taken as long as wait.
func (all readings) await(ctx context.Context, wait time.Duration) results {
	for _, r := range all {
		select {
		case <-r.finished:
		case <-time.After(wait - time.Since(r.started)):
		case <-ctx.Done():
		}
	}
	found := results{counts: map[figure]datedCount{}}
	for f, r := range all {
		if isClosed(r.finished) {
			found.counts[f] = r.result
			continue
		}
		previous := r.previous
		previous.stale = time.Since(previous.expires) > time.Minute // as after a time without viewers
		found.counts[f], found.counting = previous, true
	}
	if lost, wanted := found.counts[figureLost]; wanted {
		lost.overdue = found.counts[figureOverdue].overdue // so that a task is reported once
		found.counts[figureLost] = lost
	}
	return found
}

func (r results) checks(source *queues.Source) (all Checks) {
	for _, c := range Conditions {
		all = append(all, c.check(source, r.counts[c.figure]))
	}
	return all.withoutSymptoms()
}

// Examine checks the conditions of a source once, for a caller without a Board. For the orchestrator's task queue, it
// checks only those that the workers' registrations and reports show.
func Examine(ctx context.Context, source *queues.Source, taskQueue bool) (all Checks) {
	b := New(nil, nil)
	defer b.Close()
	conditions := slices.DeleteFunc(slices.Clone(Conditions), func(c Condition) bool { return taskQueue && c.figure != figureStates })
	started := readings{}
	for _, c := range conditions {
		started[c.figure] = b.sharedReading(source, c.figure, 0)
	}
	found := started.await(ctx, Patient)
	for _, c := range conditions {
		all = append(all, c.check(source, found.counts[c.figure]))
	}
	return all.withoutSymptoms()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
