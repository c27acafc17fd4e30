package cosmos

import (
	"errors"
	"net/http"
	"path/filepath"
	"sync"

	"oneeffect/emulator/control"
	"oneeffect/emulator/disk"
)

// FolderName is the account's subdirectory in the data directory.
const FolderName = "cosmos"

// Open opens or creates an account persisted in the given directory. The caller must call Close.
func Open(h *control.Hub, o Options, folder string) (*Server, error) {
	file, err := disk.Open(filepath.Join(folder, FolderName), disk.Options{Schema: schema})
	if err != nil {
		return nil, err
	}
	s, err := openOn(h, o, file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return s, nil
}

func openOn(h *control.Hub, o Options, kept keeper) (*Server, error) {
	held, err := restored(kept, h.Off)
	if err != nil {
		return nil, err
	}
	return serve(h, o, held), nil
}

// keeper persists the store; disk.Store implements it. The writes between Begin and End are atomic, and they
// never become durable before earlier writes do.
type keeper interface {
	Load(visit func(bucket string, key, value []byte) error) error
	Begin()
	End()
	Put(bucket string, key, value []byte) // copies key and value
	Delete(bucket string, key []byte)
	Drop(bucket string)
	Kept(answer func())
	Failed() <-chan struct{}
	Err() error
	Close() error
}

// lock is the store's mutex. Lock and Unlock also call the keeper's Begin and End, so all changes made under
// the lock are persisted atomically.
type lock struct {
	held sync.Mutex
	kept keeper // nil for an in-memory account
}

// Lock starts an atomic disk write, and then locks the mutex. The order matters: Begin may block until the write
// buffer has room, and waiting for the disk must not hold up other requests.
func (l *lock) Lock() {
	if l.kept != nil {
		l.kept.Begin()
	}
	l.held.Lock()
}

// Unlock unlocks the mutex. If the account is persisted, it also ends the atomic disk write that Lock started.
func (l *lock) Unlock() {
	l.held.Unlock()
	if l.kept != nil {
		l.kept.End()
	}
}

// Failed returns a channel that is closed when a disk write fails. Requests that were not persisted get no
// response, and the process should exit. The channel is nil for an in-memory account.
func (s *Server) Failed() <-chan struct{} {
	if s.store.kept == nil {
		return nil
	}
	return s.store.kept.Failed()
}

// Err returns the error that stopped persistence, or nil.
func (s *Server) Err() error {
	if s.store.kept == nil {
		return nil
	}
	return s.store.kept.Err()
}

// awaitKept blocks until all changes so far are on disk, so that no response reveals state that a crash could
// lose. If persistence has failed, it aborts the connection.
func (s *Server) awaitKept() {
	if s.store.kept == nil {
		return
	}
	kept := make(chan struct{})
	s.store.kept.Kept(func() { close(kept) })
	select {
	case <-kept:
	case <-s.store.kept.Failed():
		panic(http.ErrAbortHandler)
	}
}
