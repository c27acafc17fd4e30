package catalog

import (
	"context"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/tasks"
)

const (
	overviewBuckets = 60
	olderRunningTTL = 10 * time.Second

	olderRunningQueries = 20 // the most queries that one call of olderRunning makes
)

// Overview is the response of GET /v1/overview. Its figures cover the executions created between From and To. If
// Truncated is set, From is later than the start of the requested period. The RUNNING and FAILED counts then still
// cover the whole requested period.
type Overview struct {
	From          time.Time           `json:"from"`
	To            time.Time           `json:"to"`
	AsOf          time.Time           `json:"asOf"`             // when the change feed was last read to its end
	Truncated     bool                `json:"truncated"`        // the in-memory index of executions covers only part of the requested period
	Warning       string              `json:"warning,omitzero"` // the index is stale or incomplete
	Counts        Counts              `json:"counts"`
	Types         []TypeCounts        `json:"types"`
	Backlog       Backlog             `json:"backlog"`
	BucketSeconds int                 `json:"bucketSeconds"`
	Buckets       []Bucket            `json:"buckets"`
	OldestWaiting *tasks.ExecutionRow `json:"oldestWaiting,omitzero"` // may be older than From

	// OldestWaitingUnknown is set if the search for OldestWaiting reached its limit, having found only workflows that
	// sleep or wait for a signal.
	OldestWaitingUnknown bool `json:"oldestWaitingUnknown,omitzero"`
}

// Counts are numbers of executions by status.
type Counts map[execution.Status]int

// TypeCounts holds the number of executions of one task type, by status.
type TypeCounts struct {
	Type   string `json:"type"`
	Counts Counts `json:"counts"`
}

// Bucket counts the executions that were created, or reached their current status, in one
// interval.
type Bucket struct {
	Start     time.Time `json:"start"`
	Created   int       `json:"created"`
	Completed int       `json:"completed"`
	Failed    int       `json:"failed"`
}

// tally counts executions by type.
type tally map[string]Counts

func (t tally) add(taskType string, status execution.Status) {
	if t[taskType] == nil {
		t[taskType] = Counts{}
	}
	t[taskType][status]++
}

// sums returns the counts over all task types, and the counts per type, sorted by type. Every Counts has an
// entry for each of the given statuses.
func (t tally) sums(statuses []execution.Status) (total Counts, types []TypeCounts) {
	total = Counts{}
	for _, status := range statuses {
		total[status] = 0
	}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		counts := Counts{}
		for _, status := range statuses {
			counts[status] = t[name][status]
			total[status] += counts[status]
		}
		types = append(types, TypeCounts{name, counts})
	}
	return total, types
}

// Overview returns the figures of a period, from the in-memory index and the counts of RUNNING and FAILED executions.
func (cat *Catalog) Overview(ctx context.Context, period time.Duration) (none Overview, err error) {
	if err := cat.readers.await(ctx, followAfterOverview); err != nil {
		return none, err
	}
	all, floor, asOf := cat.index.page(execution.Filter{}, "", position{}, maxIndexed)
	if asOf.IsZero() {
		return none, errIndexLoading
	}
	cat.backlog.refresh(ctx)
	now := time.Now().UTC()
	v := Overview{From: now.Add(-period), To: now, AsOf: asOf}
	if err := cat.index.warning(cat.FollowPeriod); err != nil {
		v.Warning = err.Error()
	}
	if floor.After(v.From) {
		v.From, v.Truncated = floor, true
	}
	counts := v.fillBuckets(all)
	v.Backlog = cat.backlog.totals(now.Add(-period), floor, counts)
	v.Counts, v.Types = counts.sums(execution.Statuses())
	v.OldestWaiting, v.OldestWaitingUnknown, err = cat.oldestWaiting(ctx, all, floor)
	return v, err
}

// fillBuckets distributes the executions over the overview's time buckets. It returns their counts by type and
// status.
func (v *Overview) fillBuckets(all []execution.Summary) tally {
	width := max((v.To.Sub(v.From) / overviewBuckets).Round(time.Second), time.Second)
	first := v.From.Truncate(width)
	v.BucketSeconds, v.Buckets = int(width/time.Second), make([]Bucket, max(v.To.Sub(first), 0)/width+1)
	for i := range v.Buckets {
		v.Buckets[i].Start = first.Add(time.Duration(i) * width)
	}
	bucket := func(t time.Time) *Bucket { // a time outside the period, from clock skew, goes to the first or last bucket
		return &v.Buckets[min(max(int(t.Sub(first)/width), 0), len(v.Buckets)-1)]
	}
	counts := tally{}
	for _, s := range all {
		if s.CreatedAt.Before(v.From) {
			continue
		}
		counts.add(s.Type, s.Status)
		bucket(s.CreatedAt).Created++
		switch s.Status {
		case execution.Completed:
			bucket(s.EndedAt).Completed++
		case execution.Failed:
			bucket(s.EndedAt).Failed++
		}
	}
	return counts
}

// olderRunning returns a sample of the running executions that are too old for the in-memory index, newest first.
//
// Query results are unordered, so a large backlog of one type could fill the page and hide a rare type or a due
// task. If one page does not hold all results, olderRunning therefore queries again without the types that it has
// found. It then repeats that procedure for due tasks only.
func (cat *Catalog) olderRunning(ctx context.Context, floor time.Time) ([]execution.Summary, error) {
	return cat.olderRows.get("", olderRunningTTL, func() (all []execution.Summary, _ error) {
		f := execution.Filter{Statuses: []execution.Status{execution.Running}}
		for range olderRunningQueries {
			found, err := cat.createdBefore(ctx, floor, f, MaxListPage)
			if err != nil {
				return nil, err
			}
			if all = append(all, found...); len(found) > MaxListPage {
				for _, s := range found {
					f.ExceptTypes = append(f.ExceptTypes, s.Type)
				}
				f.ExceptTypes = slices.Compact(slices.Sorted(slices.Values(f.ExceptTypes)))
			} else if f.ExceptTypes != nil && f.DueBy.IsZero() {
				f.ExceptTypes, f.DueBy = nil, nextSecond(time.Now())
			} else {
				break
			}
		}
		slices.SortFunc(all, func(a, b execution.Summary) int { return byAge(&b, &a) })
		return slices.CompactFunc(all, func(a, b execution.Summary) bool { return a.ExecutionID == b.ExecutionID }), nil
	})
}

// oldestWaiting returns the running task that has been due the longest, or nil. A workflow that sleeps or waits for a
// signal is not due. The second result is true if the search gave up after reading too many such workflows.
func (cat *Catalog) oldestWaiting(ctx context.Context, candidates []execution.Summary, floor time.Time) (_ *tasks.ExecutionRow, unknown bool, _ error) {
	older, err := cat.olderRunning(ctx, floor)
	if err != nil {
		return nil, false, err
	}
	now := time.Now()
	candidates = slices.DeleteFunc(append(candidates, older...), func(s execution.Summary) bool {
		return s.Type == execution.TypeOrchestration || !mayBeDue(s, now)
	})
	slices.SortStableFunc(candidates, func(a, b execution.Summary) int { return dueAt(a).Compare(dueAt(b)) })
	return cat.firstNotSuspended(ctx, candidates)
}
