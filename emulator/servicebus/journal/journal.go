package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"oneeffect/emulator/disk"
	"oneeffect/emulator/servicebus/broker"
)

// FolderName is the journal's subdirectory in the data directory.
const FolderName = "servicebus"

// Journal implements broker.Journal on disk. It is safe for concurrent use.
type Journal struct {
	store    *disk.Store
	codec    Codec
	declared map[string]string // checksum of each configured entity at the last start

	buffers sync.Pool // holds *[]byte buffers for encoding values

	mu    sync.Mutex
	given map[string]int64 // highest sequence number assigned, by queue
}

var _ broker.Journal = (*Journal)(nil)

// Open opens the journal in a directory, creating both if necessary. The caller must call Close.
func Open(folder string, codec Codec) (*Journal, error) {
	store, err := disk.Open(filepath.Join(folder, FolderName), disk.Options{Schema: schema})
	if err != nil {
		return nil, err
	}
	j := &Journal{
		store: store, codec: codec, declared: make(map[string]string), given: make(map[string]int64),
		buffers: sync.Pool{New: func() any { return new([]byte) }},
	}
	if err := j.loadDeclared(); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return j, nil
}

// Close flushes pending writes, runs their callbacks and closes the store. All operations must have finished.
func (j *Journal) Close() error { return j.store.Close() }

// Begin starts an atomic operation, blocking until the write buffer has room.
func (j *Journal) Begin() { j.store.Begin() }

// End finishes the operation started by Begin.
func (j *Journal) End() { j.store.End() }

// Kept runs the callback once all operations finished so far are on disk. Callbacks run in order.
func (j *Journal) Kept(answer func()) { j.store.Kept(answer) }

// Failed returns a channel that is closed when the journal can no longer write. Err returns the cause.
func (j *Journal) Failed() <-chan struct{} { return j.store.Failed() }

// Err returns the error that stopped writes, or nil.
func (j *Journal) Err() error { return j.store.Err() }

// Write records a change. Call it between Begin and End.
func (j *Journal) Write(r broker.Record) {
	buffer, _ := j.buffers.Get().(*[]byte)
	w := writer{journal: j, queue: r.Queue, value: (*buffer)[:0]}
	if err := w.write(&r); err != nil {
		j.store.Fail(fmt.Errorf("%s: %w", r.Queue, err))
	}
	if cap(w.value) <= maxBuffer {
		*buffer = w.value
		j.buffers.Put(buffer)
	}
}

// maxBuffer is the capacity of the largest buffer that is returned to the pool.
const maxBuffer = 64 << 10
