package cosmos

import (
	"context"
	"sync/atomic"
	"time"
)

// sharedReadWait is how long a caller waits for the reads of others before it makes its own. So one lost response does
// not hold up every caller.
const sharedReadWait = 100 * time.Millisecond

// sharedRead lets concurrent callers share one read of an item. A caller gets only the result of a read that began
// after its call, so that result is no older than its own would be. Errors are not shared.
type sharedRead[T any] struct {
	begun atomic.Uint64 // counts the reads that may be shared
	turn  chan struct{} // holds a value during such a read, and guards the rest

	number uint64 // of the read that has returned value
	value  T
}

func newSharedRead[T any]() *sharedRead[T] { return &sharedRead[T]{turn: make(chan struct{}, 1)} }

// do returns the result of read, or of another caller's. The caller must not change it.
func (s *sharedRead[T]) do(ctx context.Context, read func(context.Context) (T, error)) (T, error) {
	earlier := s.begun.Load()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-time.After(sharedReadWait):
		return read(ctx)
	}
	if s.number > earlier {
		return s.value, nil
	}
	number := s.begun.Add(1)
	value, err := read(ctx)
	if err == nil {
		s.number, s.value = number, value
	}
	return value, err
}
