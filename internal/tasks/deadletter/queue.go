package deadletter

import (
	"context"
	"iter"
	"time"

	"oneeffect/internal/core/delivery"
)

// Queue is a dead-letter queue.
type Queue = delivery.DeadLetterQueue

const (
	// MaxPage is the most dead letters that one peek returns.
	MaxPage = 100
	// MaxParallel limits the reads or actions that run at a time.
	MaxParallel = 16
)

// Pages peeks at the queue from a sequence number to its end. It yields no empty page, and stops after an error.
func Pages(ctx context.Context, q Queue, from int64) iter.Seq2[[]delivery.Dead, error] {
	return func(yield func([]delivery.Dead, error) bool) {
		for next := from; ; {
			page, err := q.Browse(ctx, next, MaxPage)
			if err != nil {
				yield(nil, err)
			}
			if err != nil || len(page) == 0 {
				return
			}
			if next = page[len(page)-1].Sequence + 1; !yield(page, nil) || len(page) < MaxPage {
				return
			}
		}
	}
}

// Extent describes the dead letters that matched when a bulk action started. The action skips newer dead letters,
// because they may be messages that it has just replayed, and that have failed again.
type Extent struct {
	Count  int
	Last   int64     // the highest sequence number
	Newest time.Time // the latest enqueue time; in a partitioned queue, sequence numbers are not in time order
}

// Add counts the dead letter d, and extends e to cover it.
func (e *Extent) Add(d delivery.Dead) {
	e.Count, e.Last = e.Count+1, max(e.Last, d.Sequence)
	if d.EnqueuedAt.After(e.Newest) {
		e.Newest = d.EnqueuedAt
	}
}

// Covers reports whether a dead letter is within the extent, by both sequence number and enqueue time.
func (e Extent) Covers(d delivery.Dead) bool {
	return d.Sequence <= e.Last && !d.EnqueuedAt.After(e.Newest)
}

// Limits of one call of Select.
const (
	maxPeeked   = 10_000 // the most dead letters to peek at
	maxExamined = 1000   // the most verdicts to compute; each costs one or two reads

	selectTime = 15 * time.Second // the longest search; half of taskctl's request timeout
)

// Selector selects dead letters in two stages: first by the message alone, then by its records in Cosmos DB.
type Selector[T any] struct {
	// Candidate reports whether a dead letter may match, judging by the message alone.
	Candidate func(delivery.Dead) (bool, error)
	// Judge reads the candidates' records from Cosmos DB, and returns the candidates that match, in order.
	Judge func(context.Context, []delivery.Dead) ([]T, error)
}

// Select returns up to limit matching dead letters with their verdicts. next is the sequence number at which to
// continue, or 0 at the end of the queue. Select only reads, and locks no message (O4).
func (s Selector[T]) Select(ctx context.Context, q Queue, from int64, limit int) (selected []T, next int64, err error) {
	peeked, examined, start := 0, 0, time.Now()
	for page, err := range Pages(ctx, q, from) {
		if err != nil {
			return nil, 0, err
		}
		last := len(page) < MaxPage
		for peeked += len(page); len(page) > 0 && len(selected) < limit; {
			var candidates []delivery.Dead
			for ; len(page) > 0 && len(selected)+len(candidates) < limit; page = page[1:] {
				candidate, err := s.Candidate(page[0])
				if err != nil {
					return nil, 0, err
				}
				if next = page[0].Sequence + 1; candidate {
					candidates = append(candidates, page[0])
				}
			}
			matches, err := s.Judge(ctx, candidates)
			if err != nil {
				return nil, 0, err
			}
			selected, examined = append(selected, matches...), examined+len(candidates)
		}
		if len(page) > 0 || !last && (len(selected) == limit || peeked >= maxPeeked || examined >= maxExamined || time.Since(start) >= selectTime) {
			return selected, next, nil
		}
	}
	return selected, 0, nil
}
