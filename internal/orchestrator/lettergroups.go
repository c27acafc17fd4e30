package orchestrator

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// maxCauses is how many causes of one type and reason are listed separately. With more,
// the descriptions evidently contain task data, and one group stands for all of them.
const maxCauses = 20

// LetterGroup counts the dead letters of one type, reason and cause.
type LetterGroup struct {
	Filter  LetterFilter `json:"filter"` // selects the group
	Count   int          `json:"count"`
	Oldest  time.Time    `json:"oldest"`
	Newest  time.Time    `json:"newest"`
	Example string       `json:"example"` // one full description
}

// LetterGroups is the response of GET /v1/dead-letters/groups.
type LetterGroups struct {
	Groups    []LetterGroup `json:"groups"` // largest first
	Total     int           `json:"total"`
	Truncated bool          `json:"truncated"` // only the head of the queue was counted
}

// GroupLetters summarises the dead-letter queue. It reads nothing from Cosmos DB.
func (o *Orchestrator) GroupLetters(ctx context.Context, filter LetterFilter) (LetterGroups, error) {
	var summary LetterGroups
	byKind := map[[2]string][]LetterGroup{}
	next, err := o.scanLetters(ctx, maxPeeked, func(d DeadLetter) {
		if l, task := letterOf(d); filter.matchesMessage(&l) {
			one := LetterGroup{Filter: filter, Count: 1, Oldest: l.EnqueuedAt, Newest: l.EnqueuedAt, Example: l.Description}
			one.Filter.Type, one.Filter.Reason, one.Filter.Cause, one.Filter.Unreadable = l.Type, l.Reason, l.Cause, task == nil
			kind := [2]string{l.Type, l.Reason}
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
	slices.SortFunc(summary.Groups, func(a, b LetterGroup) int {
		return cmp.Or(b.Count-a.Count, cmp.Compare(a.Filter.Type, b.Filter.Type), cmp.Compare(a.Filter.Reason, b.Filter.Reason), cmp.Compare(a.Filter.Cause, b.Filter.Cause))
	})
	return summary, nil
}

func addToGroups(groups []LetterGroup, one LetterGroup) []LetterGroup {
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
	return []LetterGroup{one}
}

func (g *LetterGroup) merge(other LetterGroup) {
	g.Count += other.Count
	if other.Oldest.Before(g.Oldest) {
		g.Oldest = other.Oldest
	}
	if other.Newest.After(g.Newest) {
		g.Newest = other.Newest
	}
}

// identifier matches a word with a digit or an @, or else an HTTP status and the first
// letters of its text.
var identifier = regexp.MustCompile(`\b[1-5]\d\d [A-Z][A-Za-z]|[\w.+-]*[\d@][\w.@+-]*`)

// causeOf reduces a description to what failures of one cause have in common.
func causeOf(description string) string {
	cause := identifier.ReplaceAllStringFunc(message.Line(description), func(word string) string {
		if strings.Contains(word, " ") {
			return word
		}
		return "#"
	})
	return cmp.Or(fmt.Sprintf("%.160s", cause), "no description")
}
