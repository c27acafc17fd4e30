package deadletter

import (
	"cmp"
	"slices"
	"time"

	"oneeffect/internal/core/delivery"
)

// maxCauses is how many different causes are listed for the dead letters of one task type and reason. More causes
// suggest that the descriptions contain task data, so those dead letters then form a single group.
const maxCauses = 20

// Group counts the dead letters of one type, reason and cause.
type Group struct {
	Filter  Filter    `json:"filter"` // selects the group
	Count   int       `json:"count"`
	Oldest  time.Time `json:"oldest"`
	Newest  time.Time `json:"newest"`
	Example string    `json:"example"` // the full error description of one dead letter in the group
}

// Summary is the response of GET /v1/dead-letters/groups.
type Summary struct {
	Groups    []Group `json:"groups"` // largest first
	Total     int     `json:"total"`
	Truncated bool    `json:"truncated"` // some dead letters are in no group: time ran out, or there are too many groups
}

// maxKinds limits how many pairs of task type and dead-letter reason are listed, because a producer can send any
// number of different types.
const maxKinds = 1000

// Groups sorts dead letters into groups of similar failures within each task type and reason, and counts them.
type Groups struct {
	Filter Filter // the filter that all counted dead letters match

	summary Summary
	byKind  map[[2]string][]Group
}

// Add counts a dead letter. taskType is empty if it is unknown.
func (g *Groups) Add(d delivery.Dead, taskType string) {
	if g.byKind == nil {
		g.byKind = map[[2]string][]Group{}
	}
	g.summary.Total++
	kind := [2]string{taskType, ReasonOf(d)}
	if g.byKind[kind] == nil && len(g.byKind) == maxKinds {
		g.summary.Truncated = true
		return
	}
	one := Group{Filter: g.Filter, Count: 1, Oldest: d.EnqueuedAt, Newest: d.EnqueuedAt, Example: d.Description}
	one.Filter.Type, one.Filter.Reason, one.Filter.Cause, one.Filter.Unreadable = taskType, ReasonOf(d), causeOf(d.Description), taskType == ""
	g.byKind[kind] = addToGroups(g.byKind[kind], one)
}

// Summary returns the groups of dead letters that have been counted so far.
func (g *Groups) Summary() Summary {
	summary := g.summary
	for _, groups := range g.byKind {
		summary.Groups = append(summary.Groups, groups...)
	}
	slices.SortFunc(summary.Groups, func(a, b Group) int {
		return cmp.Or(b.Count-a.Count, cmp.Compare(a.Filter.Type, b.Filter.Type), cmp.Compare(a.Filter.Reason, b.Filter.Reason), cmp.Compare(a.Filter.Cause, b.Filter.Cause))
	})
	return summary
}

func addToGroups(groups []Group, one Group) []Group {
	for i, g := range groups {
		if g.Filter.Cause == one.Filter.Cause || g.Filter.Cause == "" {
			groups[i].merge(one)
			return groups
		}
	}
	if len(groups) < maxCauses {
		return append(groups, one)
	}
	one.Filter.Cause = ""
	for _, g := range groups {
		one.merge(g)
	}
	return []Group{one}
}

func (g *Group) merge(other Group) {
	g.Count += other.Count
	if other.Oldest.Before(g.Oldest) {
		g.Oldest = other.Oldest
	}
	if other.Newest.After(g.Newest) {
		g.Newest = other.Newest
	}
}
