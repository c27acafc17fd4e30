package catalog

import (
	"context"
	"errors"
	"hash/maphash"
	"log/slog"
	"maps"
	"sync"
	"time"
	"unique"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// Limits on the work of counting the RUNNING and FAILED executions.
const (
	maxBacklog   = 400_000 // the most executions that are counted
	backlogPage  = 1000
	backlogBurst = 10_000 // RU that counting the executions may spend before it is limited to backlogRate
	backlogRate  = 200    // the RU per second that counting may use once backlogBurst is spent
	backlogRetry = 10 * time.Second
	backlogWait  = 2 * time.Second // how long a request waits for the first count
	backlogTTL   = 24 * time.Hour  // recount after this long, because the change feed does not report expired executions
)

var backlogStatuses = []execution.Status{execution.Running, execution.Failed}

// Backlog counts the RUNNING and FAILED executions of any age.
type Backlog struct {
	Counts Counts       `json:"counts"`
	Types  []TypeCounts `json:"types"`

	// Complete is false while the count is in progress, or if there are more than maxBacklog executions. The real
	// numbers may then be higher.
	Complete bool `json:"complete"`
}

// backlog tracks every RUNNING and FAILED execution in memory. The Cosmos DB gateway cannot count across
// partitions, so one indexed query lists them when the overview is first requested. From then on the change feed
// keeps them current, which costs no further request.
type backlog struct {
	wanted chan struct{} // a value on this channel starts a count

	mu       sync.Mutex
	current  *census // nil before the first count
	next     *census // a recount in progress
	outdated bool    // part of the change feed was skipped, so a recount is needed
}

// census is the result of one count of the RUNNING and FAILED executions, updated with the changes since that
// count started.
type census struct {
	entries  map[uint64]backlogEntry // by a hash of the ID
	started  time.Time
	done     chan struct{}
	finished bool
	overflow bool
}

type backlogEntry struct {
	taskType unique.Handle[string]
	created  uint32 // Unix seconds
	failed   bool
	// gone is set if the execution finished while the count was running. The entry stays, because the count's
	// query may still return the earlier status.
	gone bool
}

var backlogSeed = maphash.MakeSeed()

// put records an execution in the count. An existing entry is replaced only if overwrite is set. Updates from the
// change feed set it. Query results do not, because they may be older than the entry.
func (c *census) put(s *execution.Summary, overwrite bool) {
	id := maphash.String(backlogSeed, s.ExecutionID)
	_, known := c.entries[id]
	gone := s.Status != execution.Running && s.Status != execution.Failed
	switch {
	case known && !overwrite:
	case gone && c.finished:
		delete(c.entries, id)
	case !known && len(c.entries) >= maxBacklog:
		c.overflow = true
	default:
		c.entries[id] = backlogEntry{unique.Make(s.Type), uint32(s.CreatedAt.Unix()), s.Status == execution.Failed, gone}
	}
}

// apply records a page of the change feed.
func (b *backlog) apply(page []execution.Summary) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range []*census{b.current, b.next} {
		for i := 0; c != nil && i < len(page); i++ {
			c.put(&page[i], true)
		}
	}
}

// invalidate makes the next request count the RUNNING and FAILED executions again.
func (b *backlog) invalidate() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.outdated = b.current != nil
}

// refresh starts a new count of the RUNNING and FAILED executions if the last count is outdated. If no count has
// finished yet, it waits briefly for the result.
func (b *backlog) refresh(ctx context.Context) {
	b.mu.Lock()
	if b.next == nil && (b.current == nil || b.outdated || time.Since(b.current.started) > backlogTTL) {
		b.next = &census{entries: map[uint64]backlogEntry{}, started: time.Now(), done: make(chan struct{})}
		if b.current == nil || b.outdated {
			b.current, b.outdated = b.next, false
		}
		b.wanted <- struct{}{} // never blocks: b.next was nil, so the channel's buffer is empty
	}
	c := b.current
	b.mu.Unlock()
	select {
	case <-c.done:
	case <-ctx.Done():
	case <-time.After(time.Until(c.started.Add(backlogWait))):
	}
}

// totals returns how many executions are RUNNING and FAILED. It also adds those created in [since, below) to the given
// tally. The overview uses that for the part of its period that is too old for the in-memory index.
func (b *backlog) totals(since, below time.Time, period tally) Backlog {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := tally{}
	for _, e := range b.current.entries {
		if e.gone {
			continue
		}
		status := execution.Running
		if e.failed {
			status = execution.Failed
		}
		all.add(e.taskType.Value(), status)
		if created := int64(e.created); since.Unix() <= created && created < below.Unix() {
			period.add(e.taskType.Value(), status)
		}
	}
	result := Backlog{Complete: b.current.finished && !b.current.overflow && !b.outdated}
	result.Counts, result.Types = all.sums(backlogStatuses)
	return result
}

// countBacklog counts the RUNNING and FAILED executions whenever a request for the overview needs a new count,
// until ctx is cancelled.
func (cat *Catalog) countBacklog(ctx context.Context) {
	b := &cat.backlog
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.wanted:
		}
		filter := execution.Filter{Statuses: backlogStatuses}
		recent, floor, _ := cat.index.page(filter, "", position{}, maxIndexed)
		b.add(recent)
		if cat.countOlder(ctx, filter, floor) == nil {
			b.finish()
		}
	}
}

// countOlder queries the executions that are too old for the in-memory index, and adds them to the backlog. It
// retries until ctx is cancelled.
func (cat *Catalog) countOlder(ctx context.Context, filter execution.Filter, floor time.Time) error {
	var cost delivery.RequestUnits
	metered, credit, failing := delivery.WithRequestUnits(ctx, &cost), float64(backlogBurst), false
	for after := ""; ; {
		page, next, err := cat.Views.Older(metered, floor, filter, after, backlogPage)
		credit -= cost.Take()
		pause := time.Duration(max(-credit, 0) / backlogRate * float64(time.Second))
		credit = max(credit, 0)
		if err == nil {
			if full := cat.backlog.add(page); full || next == "" {
				return nil
			}
			after = next
		} else {
			if !failing && ctx.Err() == nil {
				cat.Orchestrator.Log.LogAttrs(ctx, slog.LevelWarn, "backlog count failed; the overview's totals are incomplete", slog.Any("err", err))
			}
			if errors.Is(err, message.ErrRefused) {
				after = "" // restart the query, because its continuation token may no longer be valid
			}
			pause += backlogRetry
		}
		if failing = err != nil; message.Pause(ctx, pause) != nil || ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// add adds a page of executions to the count in progress. It reports whether that count has exceeded its size limit.
func (b *backlog) add(page []execution.Summary) (full bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range page {
		b.next.put(&page[i], false)
	}
	return b.next.overflow
}

func (b *backlog) finish() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.current, b.next = b.next, nil
	maps.DeleteFunc(b.current.entries, func(_ uint64, e backlogEntry) bool { return e.gone })
	b.current.finished = true
	close(b.current.done)
}
