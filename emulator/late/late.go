// Package late simulates a slow disk, to test that an emulator does not respond before its data is persisted. Stop
// queues commit callbacks and Start runs them.
//
// Only the emulators' tests use this package.
package late

import (
	"sync"
	"testing/synctest"
)

// Answers simulates a slow disk for tests. It receives the callbacks that wait for a write to be persisted. It
// runs them immediately, except between Stop and Start, when it queues them.
type Answers struct {
	mu      sync.Mutex
	stopped bool
	waiting []func()
}

// Kept calls answer at once. Between Stop and Start, it queues answer instead.
func (a *Answers) Kept(answer func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stopped {
		a.waiting = append(a.waiting, answer)
		return
	}
	answer()
}

// Stop makes later calls to Kept queue their callbacks.
func (a *Answers) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopped = true
}

// Start runs the queued callbacks in order and stops queueing.
func (a *Answers) Start() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopped = false
	for _, answer := range a.waiting {
		answer()
	}
	a.waiting = nil
}

// Told runs its argument in a goroutine. The returned function waits until the synctest bubble is idle and reports
// whether that goroutine has finished.
func Told(do func()) func() bool {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		do()
	}()
	return func() bool {
		synctest.Wait()
		select {
		case <-ended:
			return true
		default:
			return false
		}
	}
}
