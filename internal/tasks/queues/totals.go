package queues

import (
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

const maxBuckets = 60

// Totals counts the tasks that are COMPLETED or FAILED, and whose last update is not before From and is before To.
type Totals struct {
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`
	Truncated bool      `json:"truncated"` // From is later than requested, because the count reached its limit of cost
	Outcomes
	Types         []TypeOutcomes `json:"types"` // sorted by type
	BucketSeconds int            `json:"bucketSeconds"`
	Buckets       []Bucket       `json:"buckets"` // oldest first; the last may be shorter
}

// Outcomes are numbers of tasks by status.
type Outcomes struct {
	Completed int `json:"completed"`
	Failed    int `json:"failed"`
}

// TypeOutcomes are the Outcomes of one task type.
type TypeOutcomes struct {
	Type string `json:"type"`
	Outcomes
}

// Bucket has the Outcomes of one interval.
type Bucket struct {
	Start time.Time `json:"start"`
	Outcomes
}

func (o *Outcomes) add(e claim.Ending) {
	if e.Failed {
		o.Failed++
	} else {
		o.Completed++
	}
}

// TotalsOf counts the endings of their last period. The given types have a row even if they have no task.
func TotalsOf(endings claim.Endings, period time.Duration, types []string) Totals {
	requested := endings.To.Add(-period)
	t := Totals{From: message.Latest(requested, endings.From), To: endings.To, Truncated: endings.From.After(requested)}
	t.BucketSeconds = max((int(t.To.Sub(t.From).Seconds())+maxBuckets-1)/maxBuckets, 1)
	width := time.Duration(t.BucketSeconds) * time.Second
	for start := t.From; start.Before(t.To); start = start.Add(width) {
		t.Buckets = append(t.Buckets, Bucket{Start: start})
	}
	byType := map[string]Outcomes{}
	for _, name := range types {
		byType[name] = Outcomes{}
	}
	for _, e := range endings.Tasks {
		if e.At.Before(t.From) {
			continue
		}
		ofType := byType[e.Type]
		ofType.add(e)
		byType[e.Type] = ofType
		t.add(e)
		t.Buckets[e.At.Sub(t.From)/width].add(e)
	}
	for _, name := range slices.Sorted(maps.Keys(byType)) {
		t.Types = append(t.Types, TypeOutcomes{name, byType[name]})
	}
	return t
}
