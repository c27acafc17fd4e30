package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
)

// maxIndexed limits the executions in the in-memory index. One entry is about half a KiB.
const maxIndexed = 10_000

// maxRecentCallers limits how many API callers the index remembers. An execution's ID is derived from its key and its
// caller, so a search by key costs point reads for every remembered caller.
const maxRecentCallers = 20

// staleAfter is how long a read of the change feed may be overdue before API responses warn of stale data.
const staleAfter = 10 * time.Second

// index is the in-memory list of the newest executions. It has every execution that the change feed has reported and
// that was created at or after index.floor. Reading the feed from that time misses none of them, because an execution's
// last change is never earlier than its creation.
type index struct {
	mu      sync.RWMutex
	entries []*execution.Summary // oldest first
	floor   time.Time            // the earliest creation time that the index covers; a whole second
	asOf    time.Time            // when the feed was last read to its end
	callers []string             // the callers of the executions seen so far, at most maxRecentCallers
	partial bool                 // loading older executions (backfill) has not finished
	// dropped remembers the task types of executions that a reload removed from the index, so that the API still lists
	// those types. Each value is the creation time of the type's newest removed execution.
	dropped map[string]time.Time
}

func byAge(a, b *execution.Summary) int {
	return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ExecutionID, b.ExecutionID))
}

// nextSecond is the first whole second after t.
func nextSecond(t time.Time) time.Time { return t.UTC().Truncate(time.Second).Add(time.Second) }

// replace replaces x's entries with those of an index that has just been loaded. The former entries are dropped,
// because their statuses are out of date. x still remembers their API callers. It also remembers each task type that
// had an execution created within the given window.
func (x *index) replace(loaded *index, window time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dropped == nil {
		x.dropped = map[string]time.Time{}
	}
	for _, s := range x.entries {
		x.dropped[s.Type] = s.CreatedAt
	}
	maps.DeleteFunc(x.dropped, func(_ string, created time.Time) bool { return time.Since(created) > window })
	for _, caller := range x.callers {
		loaded.addCaller(caller)
	}
	x.entries, x.floor, x.callers, x.partial, x.asOf = loaded.entries, loaded.floor, loaded.callers, loaded.partial, time.Now().UTC()
}

// extend adds older executions to the index, so that it covers everything created since floor. The argument found
// must list the executions created between floor and the previous x.floor.
func (x *index) extend(floor time.Time, found []execution.Summary) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.floor = floor
	for _, s := range found {
		x.put(&s)
	}
}

func (x *index) setPartial(partial bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.partial = partial
}

// warning returns an error if the index is stale or incomplete, and otherwise nil. period is the interval between
// reads of the change feed.
func (x *index) warning(period time.Duration) error {
	x.mu.RLock()
	defer x.mu.RUnlock()
	switch {
	case time.Since(x.asOf) > period+staleAfter:
		return tasks.Later.New("the execution list is stale, because the orchestrator has not read its change feed to the end since " + x.asOf.Format(time.RFC3339) + ": check the orchestrator's log")
	case x.partial:
		return tasks.Later.New("the execution list is incomplete, because a query to Cosmos DB failed or timed out while it was loading: retry in a few seconds")
	}
	return nil
}

func (x *index) droppedTypes() []string {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Collect(maps.Keys(x.dropped))
}

// apply adds a page of the change feed to the index.
func (x *index) apply(page []execution.Summary) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range page {
		x.put(&s) // s is a copy, so the index does not keep the whole page in memory
	}
}

func (x *index) addCaller(caller string) {
	if caller != "" && len(x.callers) < maxRecentCallers && !slices.Contains(x.callers, caller) {
		x.callers = append(x.callers, caller)
	}
}

func (x *index) put(s *execution.Summary) {
	x.addCaller(s.Caller)
	if s.CreatedAt.Before(x.floor) {
		return
	}
	at, found := slices.BinarySearchFunc(x.entries, s, byAge)
	if found {
		x.entries[at] = s
	} else {
		x.entries = slices.Insert(x.entries, at, s)
	}
	if len(x.entries) > maxIndexed {
		x.raiseFloor(nextSecond(x.entries[0].CreatedAt))
	}
}

// raiseFloor drops the entries that are older than floor.
func (x *index) raiseFloor(floor time.Time) {
	kept, _ := slices.BinarySearchFunc(x.entries, floor, func(s *execution.Summary, t time.Time) int { return s.CreatedAt.Compare(t) })
	x.entries, x.floor = slices.Delete(x.entries, 0, kept), floor
}

// caughtUp records that the change feed of every partition was read up to the present.
func (x *index) caughtUp(at time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.asOf = at
}

// recentCallers returns the API callers that submitted the indexed executions. Cosmos DB stores a list of callers too.
// But that list lacks a caller whose submissions were all handled by an earlier release of the orchestrator.
func (x *index) recentCallers() []string {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Clone(x.callers)
}

// position is a list cursor: the last entry of the previous page.
type position struct {
	CreatedAt time.Time
	ID        string
}

// page returns matching entries that are older than a position, newest first. The zero
// position starts at the newest. asOf is zero until the index has been loaded.
func (x *index) page(f execution.Filter, text string, older position, limit int) (page []execution.Summary, floor, asOf time.Time) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	end := len(x.entries)
	if !older.CreatedAt.IsZero() {
		end, _ = slices.BinarySearchFunc(x.entries, &execution.Summary{Summary: wire.Summary{CreatedAt: older.CreatedAt, ExecutionID: older.ID}}, byAge)
	}
	page = make([]execution.Summary, 0, limit)
	for i := end - 1; i >= 0 && len(page) < limit; i-- {
		if s := x.entries[i]; matchesFilter(f, s) && matchesText(s, text) {
			page = append(page, *s)
		}
	}
	return page, x.floor, x.asOf
}

func matchesFilter(f execution.Filter, s *execution.Summary) bool {
	return !s.CreatedAt.Before(f.Since) &&
		(len(f.Statuses) == 0 || slices.Contains(f.Statuses, s.Status)) && (len(f.Types) == 0 || slices.Contains(f.Types, s.Type))
}

// matchesText reports whether any text column of an execution's list row contains the search text.
func matchesText(s *execution.Summary, text string) bool {
	return text == "" || strings.Contains(s.Key, text) || strings.Contains(s.ExecutionID, text) || strings.Contains(s.Type, text) || strings.Contains(s.Reason, text)
}
