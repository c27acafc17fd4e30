package disk

import (
	"errors"
	"fmt"
	"sync"
)

const (
	// maxPending is the size in bytes of the write buffer at which Begin blocks. Operations that have already
	// started may exceed it.
	maxPending = 16 << 20
	// maxSpare is the capacity in bytes of the largest buffer that is reused.
	maxSpare = 4 << 20
)

// Options configures a Store.
type Options struct {
	// Schema identifies the format and version of the keys and values. Open rejects a store with a different schema.
	Schema string
}

// Store is an open data directory. It is safe for concurrent use.
//
// Keys are grouped in buckets, which exist only while they contain keys. Load visits buckets in name order and
// their keys in byte order.
type Store struct {
	folder string
	log    *log // after the first operation, only the commit goroutine uses it until Close

	gate sync.RWMutex // read-locked during an operation; write-locked to swap the pending group of records

	mu       sync.Mutex
	room     sync.Cond // signalled when the write buffer has room or the store has failed
	pending  group
	writing  *group   // the group of records being written, or nil
	spare    []byte   // the previous group's buffer, kept for reuse
	inFlight int      // groups taken for writing whose callbacks have not all run
	answers  []func() // callbacks of persisted groups, waiting to run
	written  int      // number of persisted groups whose callbacks are waiting in the answers field
	err      error    // the error that stopped writes

	wake   chan struct{} // signals the commit goroutine that there are records to write
	tell   chan struct{} // signals the callback goroutine that a group of records is on disk
	quit   chan struct{}
	over   chan struct{} // closed when the commit goroutine has exited
	failed chan struct{}
	ran    sync.WaitGroup
	end    sync.Once
}

// group is a batch of records that share one fsync, and the callbacks to run afterwards.
type group struct {
	records []byte
	answers []func()
}

// Open opens the store in a directory, creating both if necessary. The caller must call Close.
func Open(folder string, o Options) (*Store, error) {
	return open(folder, o, files())
}

func open(folder string, o Options, m medium) (*Store, error) {
	l, err := openLog(folder, o, m)
	if err != nil {
		return nil, err
	}
	s := &Store{
		folder: folder, log: l,
		wake: make(chan struct{}, 1), tell: make(chan struct{}, 1),
		quit: make(chan struct{}), over: make(chan struct{}), failed: make(chan struct{}),
	}
	s.room.L = &s.mu
	s.ran.Go(s.commit)
	s.ran.Go(s.answer)
	return s, nil
}

// Load calls visit for every stored key. Call it before the first operation. The slices are valid only during the
// call to visit. If visit returns an error, Load stops and returns it.
func (s *Store) Load(visit func(bucket string, key, value []byte) error) error {
	return s.log.load(visit)
}

// Close flushes pending writes, runs their callbacks and closes the store. All operations must have finished.
func (s *Store) Close() error {
	first := false
	s.end.Do(func() {
		first = true
		close(s.quit)
	})
	s.ran.Wait()
	if !first {
		return nil
	}
	if err := s.log.close(s.Err() == nil); err != nil {
		return fmt.Errorf("close %s: %w", s.folder, err)
	}
	return nil
}

// Begin starts an atomic operation, blocking until the write buffer has room. Operations cannot be nested.
func (s *Store) Begin() {
	s.mu.Lock()
	for s.err == nil && len(s.pending.records) >= maxPending {
		s.room.Wait()
	}
	s.mu.Unlock()
	s.gate.RLock()
}

// End finishes the operation started by Begin.
func (s *Store) End() { s.gate.RUnlock() }

// Put writes a value. Call it between Begin and End. Key and value are copied.
func (s *Store) Put(bucket string, key, value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.pending.records = appendPut(s.pending.records, bucket, key, value)
		signal(s.wake)
	}
}

// Delete removes a key, if it exists. Call it between Begin and End.
func (s *Store) Delete(bucket string, key []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.pending.records = appendDelete(s.pending.records, bucket, key)
		signal(s.wake)
	}
}

// Drop deletes a bucket and its keys, as part of the operation that Begin started. A later Put recreates the
// bucket.
func (s *Store) Drop(bucket string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.pending.records = appendDrop(s.pending.records, bucket)
		signal(s.wake)
	}
}

// Kept runs the callback once all operations finished so far are on disk. Callbacks run in order. If nothing is
// pending, the callback may run on the calling goroutine.
func (s *Store) Kept(answer func()) {
	s.mu.Lock()
	idle := len(s.pending.records) == 0 && len(s.pending.answers) == 0
	if s.err == nil && idle && s.inFlight == 0 {
		s.mu.Unlock()
		answer()
		return
	}
	defer s.mu.Unlock()
	switch {
	case s.err != nil:
	case idle && s.writing != nil:
		s.writing.answers = append(s.writing.answers, answer) // Nothing else is pending, so the callback waits only for the write in progress.
	default:
		s.pending.answers = append(s.pending.answers, answer)
		signal(s.wake)
	}
}

// Failed returns a channel that is closed when the store can no longer write. Err returns the cause.
func (s *Store) Failed() <-chan struct{} { return s.failed }

// Err returns the error that stopped writes, or nil.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Fail permanently stops writes. Call it when an operation cannot be written completely. Pending callbacks never
// run, so data that was not persisted is never acknowledged.
func (s *Store) Fail(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}
	s.err = fmt.Errorf("write data to %s: %w; free space or repair the disk, then restart (acknowledged data is intact)", s.folder, cause)
	s.pending = group{}
	s.room.Broadcast()
	close(s.failed)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// ErrData is wrapped by every error that rejects a data directory.
var ErrData = errors.New("the data cannot be used")
