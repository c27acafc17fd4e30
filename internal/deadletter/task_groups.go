package deadletter

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"oneeffect/internal/delivery"
)

// maxCauses is how many causes of one type and reason are listed separately. With more,
// the descriptions evidently contain task data, and one group stands for all of them.
const maxCauses = 20

// Group counts the dead letters of one type, reason and cause.
type Group struct {
	Filter  Filter    `json:"filter"` // selects the group
	Count   int       `json:"count"`
	Oldest  time.Time `json:"oldest"`
	Newest  time.Time `json:"newest"`
	Example string    `json:"example"` // one full description
}

// Summary is the response of GET /v1/dead-letters/groups.
type Summary struct {
	Groups    []Group `json:"groups"` // largest first
	Total     int     `json:"total"`
	Truncated bool    `json:"truncated"` // only the head of the queue was counted
}

// Summarise counts the matching dead letters by group. It reads nothing from Cosmos DB.
func Summarise(ctx context.Context, q Queue, filter Filter) (Summary, error) {
	var summary Summary
	byKind := map[[2]string][]Group{}
	next, err := scan(ctx, q, maxPeeked, func(d delivery.Dead) {
		if t, ok := matchTask(filter, d); ok {
			one := Group{Filter: filter, Count: 1, Oldest: t.EnqueuedAt, Newest: t.EnqueuedAt, Example: t.Description}
			one.Filter.Type, one.Filter.Reason, one.Filter.Cause, one.Filter.Unreadable = t.Type, t.Reason, t.Cause, t.body == nil
			kind := [2]string{t.Type, t.Reason}
			byKind[kind] = addToGroups(byKind[kind], one)
			summary.Total++
		}
	})
	if err != nil {
		return summary, err
	}
	summary.Truncated = next != math.MaxInt64
	for _, groups := range byKind {
		summary.Groups = append(summary.Groups, groups...)
	}
	slices.SortFunc(summary.Groups, func(a, b Group) int {
		return cmp.Or(b.Count-a.Count, cmp.Compare(a.Filter.Type, b.Filter.Type), cmp.Compare(a.Filter.Reason, b.Filter.Reason), cmp.Compare(a.Filter.Cause, b.Filter.Cause))
	})
	return summary, nil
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
