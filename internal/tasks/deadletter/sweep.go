package deadletter

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/internal/core/delivery"
)

// gatherTime is how long a new reader of a queue lets those behind it catch up.
const gatherTime = 2 * time.Second

// Sweeps lets concurrent purges share their peeks, for which they would otherwise divide one budget of throttling
// credits. The zero value is ready for use.
//
// One reader of a queue peeks, and hands each page to the others. It serves the reader that is furthest ahead, so that
// new ones cannot starve it. They wait, and then share the next pass.
type Sweeps struct{ queues sync.Map }

// swept is a message that several readers may see.
type swept struct {
	delivery.Peeked
	cancelled atomic.Bool // by another purge of the same task
}

// sweep has the readers of one queue.
type sweep struct {
	turn chan struct{} // has a token while a reader peeks for all

	mu      sync.Mutex
	readers []*sweepReader // oldest first
}

type sweepReader struct {
	peek  func(ctx context.Context, from int64) ([]delivery.Peeked, error)
	visit func(page []*swept, next int64) error // runs in the goroutine that has called read

	from   atomic.Int64
	joined time.Time
	pages  chan handedPage
	gone   chan struct{}
}

type handedPage struct {
	messages []*swept
	taken    chan struct{}
}

// read passes a queue's messages to r.visit, from a sequence number to the end.
func (all *Sweeps) read(ctx context.Context, queue string, from int64, r *sweepReader) error {
	stored, _ := all.queues.LoadOrStore(queue, &sweep{turn: make(chan struct{}, 1)})
	s := stored.(*sweep)
	s.join(r, from)
	defer s.leave(r)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case s.turn <- struct{}{}:
			return s.lead(ctx, r)
		case page := <-r.pages:
			if ended, err := r.take(page.messages); ended {
				return err
			}
			close(page.taken)
		}
	}
}

func (s *sweep) join(r *sweepReader, from int64) {
	r.from.Store(from)
	r.joined, r.pages, r.gone = time.Now(), make(chan handedPage), make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers = append(s.readers, r)
}

func (s *sweep) leave(r *sweepReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers = slices.DeleteFunc(s.readers, func(other *sweepReader) bool { return other == r })
	close(r.gone)
}

// lead peeks for all readers until r has ended. Another reader then takes over.
func (s *sweep) lead(ctx context.Context, r *sweepReader) error {
	defer func() { <-s.turn }()
	for ctx.Err() == nil {
		from, readers := s.next()
		peeked, err := r.peek(ctx, from)
		if err != nil {
			return err
		}
		page := make([]*swept, len(peeked))
		for i, m := range peeked {
			page[i] = &swept{Peeked: m}
		}
		for _, other := range readers {
			if other != r {
				other.hand(ctx, page)
			}
		}
		if slices.Contains(readers, r) {
			if ended, err := r.take(page); ended {
				return err
			}
		}
	}
	return ctx.Err()
}

// next returns where to peek, and the readers that have seen everything before. It precedes the peek, so that no reader
// gets a page that is older than its erase.
func (s *sweep) next() (from int64, readers []*sweepReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byPosition := func(a, b *sweepReader) int { return cmp.Compare(a.from.Load(), b.from.Load()) }
	served := slices.MaxFunc(s.readers, byPosition)
	if time.Since(served.joined) < gatherTime {
		served = slices.MinFunc(s.readers, byPosition)
	}
	from = served.from.Load()
	return from, slices.DeleteFunc(slices.Clone(s.readers), func(r *sweepReader) bool { return r.from.Load() < from })
}

// hand passes a page to r's goroutine, and waits until that has visited it.
func (r *sweepReader) hand(ctx context.Context, messages []*swept) {
	page := handedPage{messages, make(chan struct{})}
	for pages := r.pages; ; pages = nil {
		select {
		case pages <- page:
			continue
		case <-page.taken:
		case <-r.gone:
		case <-ctx.Done():
		}
		return
	}
}

// take visits the messages of a page that are new to r. An empty page is the end of the queue.
func (r *sweepReader) take(page []*swept) (ended bool, err error) {
	from := r.from.Load()
	next, fresh := from, []*swept(nil)
	for _, m := range page {
		if m.Sequence >= from {
			next, fresh = max(next, m.Sequence+1), append(fresh, m)
		}
	}
	if len(fresh) > 0 {
		err = r.visit(fresh, next)
		r.from.Store(next)
	}
	return len(page) == 0 || err != nil, err
}
