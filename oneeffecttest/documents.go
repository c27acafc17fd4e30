package oneeffecttest

import (
	"bytes"
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/emulator/cosmos"
	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// documents tracks the documents that are written to the Cosmos DB emulator.
type documents struct {
	claimsContainer string

	mu       sync.Mutex
	claims   []claim.Claim // as last written, even if they have expired since
	values   largeValues
	lastWait time.Time         // the latest time at which any workflow's wait ends
	diverged error             // describes the first workflow function that did not match its journal
	items    map[string]string // projection states, by resource ID
	entries  map[string]bool   // the outbox entries that exist, by ID
	queued   int               // how many outbox entries have been written
	writes   map[string]int    // how often other documents were written, by container
	receipts int               // how many events the projections have applied

	schedules   map[string]scheduleState // by task type
	occurrences int                      // how many tasks the schedules have started
}

func (d *documents) committed(container string, versions []cosmos.Version) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, v := range versions {
		d.count(container, v)
		var fields map[string]json.RawMessage
		switch {
		case container == d.claimsContainer && strings.HasPrefix(v.ID, valuePrefix):
			d.values.add(v.Text)
		case container == d.claimsContainer && strings.HasPrefix(v.ID, schedulePrefix):
			d.scheduleWritten(v.ID, v.Text)
		case container == d.claimsContainer:
			var c claim.Claim
			if !housekeeping(v.ID) && jsonv2.Unmarshal(v.Text, &c) == nil && !c.Expired() {
				d.values.insertInto(&c)
				d.claimWritten(c)
			}
		case v.ID == "item" && json.Unmarshal(v.Text, &fields) == nil:
			state := container
			for _, name := range slices.Sorted(maps.Keys(fields)) {
				if !strings.HasPrefix(name, "_") && name != "id" && name != "ttl" {
					state += " " + name + "=" + string(fields[name])
				}
			}
			if d.items == nil {
				d.items = map[string]string{}
			}
			d.items[container+string(fields["_rid"])] = state
		}
	}
}

func (d *documents) count(container string, v cosmos.Version) {
	if d.writes == nil {
		d.writes, d.entries = map[string]int{}, map[string]bool{}
	}
	switch {
	case container == d.claimsContainer:
	case v.Text == nil && strings.HasPrefix(v.ID, outgoing.IDPrefix), outgoing.IsTombstone(v.Text):
		delete(d.entries, v.ID)
	case outgoing.IsEntry(v.Text):
		d.entries[v.ID] = true
		d.queued++
	default:
		d.writes[container]++
		if strings.HasPrefix(v.ID, "r:") && bytes.Contains(v.Text, []byte(`"outcome":"applied"`)) {
			d.receipts++
		}
	}
}

// outboxes returns whether every outbox is empty, and a number that changes with each new entry.
func (d *documents) outboxes() (empty bool, queued int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.entries) == 0, d.queued
}

// writesTo returns the number of writes to the given containers, not counting outbox entries. It also returns how
// many events all projections have applied.
func (d *documents) writesTo(containers []string) (writes, applied int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range containers {
		writes += d.writes[name]
	}
	return writes, d.receipts
}

func (d *documents) claimWritten(c claim.Claim) {
	if i := slices.IndexFunc(d.claims, func(old claim.Claim) bool { return old.ID == c.ID }); i >= 0 {
		d.claims[i] = c
	} else {
		d.claims = slices.Insert(d.claims, positionOf(c, d.claims), c)
	}
	if w := pendingWait(c); w != nil {
		d.lastWait = message.Latest(d.lastWait, w.Until)
	}
	d.diverged = cmp.Or(d.diverged, mismatch(c))
}

// inProgress reports whether a task has started and not finished. A signal alone does not start it.
func inProgress(c claim.Claim) bool { return c.Status == claim.StatusInProgress && !c.AwaitsMessage() }

// pendingWait returns the sleep, or the wait for a signal, that keeps a task from running, or nil.
func pendingWait(c claim.Claim) *journal.Timer {
	if why := c.WaitingFor(); why == nil || why.Reason != claim.WaitSleeping && why.Reason != claim.WaitSignal || c.Signalled() {
		return nil
	}
	return c.Workflow.Wait
}

// idleUntil returns the time before which no task has anything to do. That time is in the future only if a
// task waits, or if the scheduled message of a wait that ended early is still queued.
func (d *documents) idleUntil() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	var ends []time.Time
	for _, c := range d.claims {
		switch w := pendingWait(c); {
		case w != nil:
			ends = append(ends, w.Until)
		case awaitsKey(c, d.claims):
			ends = append(ends, c.Exclusion.Wait.Until)
		case inProgress(c) && !awaitsChild(c, d.claims):
			return time.Time{}
		}
	}
	if len(ends) == 0 {
		return d.lastWait
	}
	return slices.MinFunc(ends, time.Time.Compare)
}

func (d *documents) divergence() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.diverged
}

// housekeeping reports whether a document is one of the worker's own records, such as its start-up check, and so
// belongs to no task.
func housekeeping(id string) bool { return strings.HasPrefix(id, "~") || id == "startup.check" }

// states returns every projection state, in a form that can be compared between runs.
func (d *documents) states() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Values(d.items))
}

// claims returns the claims, oldest first.
func (s *System) claims() []claim.Claim {
	s.documents.mu.Lock()
	defer s.documents.mu.Unlock()
	return slices.Clone(s.documents.claims)
}

// findClaim returns the claim of a task, or the zero value.
func findClaim(claims []claim.Claim, id string) claim.Claim {
	if i := slices.IndexFunc(claims, func(c claim.Claim) bool { return c.ID == id }); i >= 0 {
		return claims[i]
	}
	return claim.Claim{}
}
