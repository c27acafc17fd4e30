package inprocess

import (
	"errors"
	"io"
	"net/http"
	"sync"
)

// errHungUp is returned by the handler's reads and writes after the caller has disconnected.
var errHungUp = errors.New("the caller disconnected")

// requestBody wraps the caller's request body, so that the handler's access to it can be revoked.
type requestBody struct {
	from io.ReadCloser
	// turn is a lock that is held during Read. It is a channel because synctest does not count a goroutine that waits
	// for a sync.Mutex as blocked, so virtual time would stop.
	turn chan struct{}
	gone chan struct{}
	once sync.Once
}

func newRequestBody(from io.ReadCloser) *requestBody {
	if from == nil {
		from = http.NoBody
	}
	return &requestBody{from: from, turn: make(chan struct{}, 1), gone: make(chan struct{})}
}

func (b *requestBody) Read(p []byte) (int, error) {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-b.gone:
		return 0, errHungUp
	}
	select {
	case <-b.gone:
		return 0, errHungUp
	default:
		return b.from.Read(p)
	}
}

func (b *requestBody) Close() error {
	b.cut()
	return nil
}

// cut closes the body and waits for any Read in progress, so that the client can safely rewind the body for a
// retry. The body's Close must unblock a pending Read, as it does for pipes and files.
func (b *requestBody) cut() {
	b.once.Do(func() {
		close(b.gone)
		_ = b.from.Close() // a Close error has no effect on the response
	})
	b.turn <- struct{}{}
	<-b.turn
}

// streamSize is the maximum number of response bytes buffered for the caller.
const streamSize = 64 << 10

// stream is a buffered pipe that carries the response body from the handler to the caller.
type stream struct {
	mu      sync.Mutex
	buffer  []byte
	end     error         // why the handler stopped writing: io.EOF or a connection error
	broken  error         // why the caller stopped reading
	changed chan struct{} // closed and replaced on every state change
}

func newStream() *stream { return &stream{changed: make(chan struct{})} }

// wake unblocks a Read or Write that is waiting for a state change. The caller holds s.mu.
func (s *stream) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// Write writes all of p, blocking while the buffer is full.
func (s *stream) Write(p []byte) (int, error) {
	written := 0
	for {
		s.mu.Lock()
		if s.broken != nil {
			s.mu.Unlock()
			return written, errHungUp
		}
		n := min(len(p)-written, streamSize-len(s.buffer))
		s.buffer = append(s.buffer, p[written:written+n]...)
		written += n
		s.wake()
		changed := s.changed
		s.mu.Unlock()
		if written == len(p) {
			return written, nil
		}
		<-changed
	}
}

// Read blocks until data is available or the stream has ended.
func (s *stream) Read(p []byte) (int, error) {
	for {
		s.mu.Lock()
		changed := s.changed
		switch {
		case s.broken != nil:
			defer s.mu.Unlock()
			return 0, s.broken
		case len(s.buffer) > 0:
			n := copy(p, s.buffer)
			s.buffer = append(s.buffer[:0], s.buffer[n:]...)
			s.wake()
			s.mu.Unlock()
			return n, nil
		case s.end != nil:
			defer s.mu.Unlock()
			return 0, s.end
		}
		s.mu.Unlock()
		<-changed
	}
}

// finish ends the write side. Read returns the buffered data, and then the given error. Only the first call has an
// effect.
func (s *stream) finish(end error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end == nil {
		s.end = end
		s.wake()
	}
}

// abandon ends the read side. Read then returns err and Write fails. Only the first call has an effect.
func (s *stream) abandon(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken == nil {
		s.broken = err
		s.wake()
	}
}
