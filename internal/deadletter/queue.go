package deadletter

import (
	"context"
	"math"

	"oneeffect/internal/delivery"
)

// Queue is a dead-letter queue. Every error wraps one of package message's.
type Queue interface {
	// Browse returns up to limit dead letters in sequence order, and locks none.
	Browse(ctx context.Context, fromSequence int64, limit int) ([]delivery.Dead, error)
	// Discard receives up to limit dead letters, deletes those that match and abandons the
	// others. The count is valid after an error too.
	Discard(ctx context.Context, match func(delivery.Dead) bool, limit int) (removed int, err error)
}

// MaxPage is the most dead letters that one peek returns.
const MaxPage = 100

// removalReach limits a removal to the head of the queue. Service Bus cannot delete a dead
// letter by its number, so every message ahead of it must be locked for the moment.
const removalReach = 5000

// scan peeks at the first limit dead letters. It returns the first sequence number that it
// has not covered, which is math.MaxInt64 at the end of the queue.
func scan(ctx context.Context, q Queue, limit int, visit func(delivery.Dead)) (next int64, err error) {
	for seen := 0; seen < limit; seen += MaxPage {
		page, err := q.Browse(ctx, next, MaxPage)
		if err != nil {
			return 0, err
		}
		for _, d := range page {
			visit(d)
			next = d.Sequence + 1
		}
		if len(page) < MaxPage {
			return math.MaxInt64, nil
		}
	}
	return next, nil
}

// Removal is the result of Remove.
type Removal struct {
	Removed int
	Left    map[int64]bool // sequence numbers that matched and may still be in the queue
	unseen  int64          // sequence numbers from here on were not checked
}

func (r Removal) gone(sequence int64) bool { return sequence < r.unseen && !r.Left[sequence] }

// Remove deletes the matching dead letters. It peeks first, so that it locks no more
// messages than it must. Two concurrent calls would lock each other's messages.
func Remove(ctx context.Context, q Queue, match func(delivery.Dead) bool) (r Removal, err error) {
	for first := true; ; first = false {
		targets, seen, reach := map[int64]bool{}, 0, 0
		next, err := scan(ctx, q, removalReach, func(d delivery.Dead) {
			if seen++; match(d) {
				targets[d.Sequence], reach = true, seen
			}
		})
		if err != nil {
			return r, err
		}
		if r.Left, r.unseen = targets, next; len(targets) == 0 {
			return r, nil
		}
		if !first {
			reach = seen // messages are not always received in the order of their numbers
		}
		n, err := q.Discard(ctx, func(d delivery.Dead) bool { return targets[d.Sequence] }, reach)
		r.Removed += n
		switch {
		case n == len(targets) && next == math.MaxInt64:
			r.Left = nil
			return r, nil
		case n == 0 && (!first || err != nil):
			return r, err
		}
	}
}
