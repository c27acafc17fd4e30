package catalog

import (
	"context"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/tasks"
)

// DefaultWaiters limits the concurrent long polls of one process.
const DefaultWaiters = 500

// waitPoll is the interval at which a long poll rereads its execution. A change by this process wakes the request
// at once, but a change by another replica is found only by reading.
var waitPoll = backoff.Policy{Min: 100 * time.Millisecond, Max: time.Second}

type waiters struct {
	mu       sync.Mutex
	byID     map[string][]chan struct{}
	count    int
	released bool
}

// add registers a long-poll request that waits for the execution id, and returns the channel that wakes it. The
// channel is closed when the process shuts down. ok is false if limit requests are already waiting.
func (w *waiters) add(id string, limit int) (wake chan struct{}, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count >= limit {
		return nil, false
	}
	w.count++
	wake = make(chan struct{}, 1)
	if w.released {
		close(wake)
		return wake, true
	}
	if w.byID == nil {
		w.byID = map[string][]chan struct{}{}
	}
	w.byID[id] = append(w.byID[id], wake)
	return wake, true
}

func (w *waiters) remove(id string, wake chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count--
	if rest := slices.DeleteFunc(w.byID[id], func(c chan struct{}) bool { return c == wake }); len(rest) > 0 {
		w.byID[id] = rest
	} else {
		delete(w.byID, id)
	}
}

func (w *waiters) wake(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, wake := range w.byID[id] {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
}

// ReleaseWaiters makes every long poll return at once, so that none delays a shutdown.
func (cat *Catalog) ReleaseWaiters() {
	w := &cat.waiters
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, channels := range w.byID {
		for _, wake := range channels {
			close(wake)
		}
	}
	w.byID, w.released = nil, true
}

// Await returns the execution once it has finished, or as it is after the wait.
func (cat *Catalog) Await(ctx context.Context, id string, wait time.Duration) (execution.Stored, error) {
	if wait == 0 {
		return cat.Orchestrator.Store.LoadLatest(ctx, id)
	}
	limit, deadline := cat.MaxWaiters, time.Now().Add(wait)
	wake, admitted := cat.waiters.add(id, limit)
	if admitted {
		defer cat.waiters.remove(id, wake)
	}
	stored, err := cat.Orchestrator.Store.LoadLatest(ctx, id)
	if err != nil || stored.Execution.Status != execution.Running {
		return stored, err
	}
	if !admitted {
		return stored, tasks.Later.Errorf("%d requests are already waiting (-max-waiters): retry, or omit wait", limit)
	}
	for polls, open := 0, true; open && time.Now().Before(deadline); polls++ {
		select {
		case _, open = <-wake:
		case <-time.After(min(waitPoll.Delay(polls), time.Until(deadline))):
		case <-ctx.Done():
			return execution.Stored{}, tasks.Later.New("the request was cancelled")
		}
		// Polls skip the payload, which may be large.
		if state, err := cat.Orchestrator.Store.LoadState(ctx, id); err == nil && state.Execution.Status != execution.Running {
			break
		}
	}
	return cat.Orchestrator.Store.LoadLatest(ctx, id)
}
