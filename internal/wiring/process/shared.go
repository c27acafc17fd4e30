package process

import "sync"

// Shared holds resources that the workers of one process use together, such as a port. The zero value is ready.
// It holds a mutex around I/O, so do not use one from several goroutines in virtual time.
type Shared[K comparable, V any] struct {
	mu   sync.Mutex
	open map[K]*resource[V]
}

type resource[V any] struct {
	value V
	stop  func() error
	users int
}

// Acquire returns the resource with the given key, and calls start if there is none. The last release stops it.
func (s *Shared[K, V]) Acquire(key K, start func() (_ V, stop func() error, _ error)) (value V, release func() error, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.open[key]
	if r == nil {
		r = &resource[V]{}
		if r.value, r.stop, err = start(); err != nil {
			return value, nil, err
		}
		if s.open == nil {
			s.open = map[K]*resource[V]{}
		}
		s.open[key] = r
	}
	r.users++
	return r.value, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if r.users--; r.users > 0 {
			return nil
		}
		delete(s.open, key)
		return r.stop()
	}, nil
}
