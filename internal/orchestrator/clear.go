package orchestrator

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

const (
	maxPendingClears = 10_000 // the most executions in clearing.pending; the reconciler later finds those that did not fit
	maxInherited     = 1000   // the most batches of dead letters that bulk requests can leave for background removal
	clearReach       = 1000   // a search for obsolete dead letters reads at least this many messages
	// clearRest is how long Clear pauses after a search that has read several pages of dead letters. Removals that are
	// requested during the pause then share the next search.
	clearRest     = time.Second
	clearRetry    = 30 * time.Second
	clearAttempts = 12 // enough retries to outlast the message locks of a process that died
)

// clearing tracks the executions whose dead letters are obsolete, as after a replay, and have yet to be removed.
// The zero value is ready to use.
type clearing struct {
	once      sync.Once
	more      chan struct{}       // signals a new entry in pending
	removing  chan struct{}       // serialises removals of dead letters, which would otherwise lock each other's messages
	inherited chan []delivery.Ref // dead letters that a bulk request had no time to remove

	mu      sync.Mutex
	pending map[string]handled
}

// handled identifies the obsolete dead letters of one execution.
type handled struct {
	requests execution.Execution // only the payload fingerprints are set; a dead letter with another payload stays
	run      int                 // the dead letters of this run and all earlier ones are obsolete
	attempts int
}

func (c *clearing) init() {
	c.once.Do(func() {
		c.pending, c.more, c.removing = map[string]handled{}, make(chan struct{}, 1), make(chan struct{}, 1)
		c.inherited = make(chan []delivery.Ref, maxInherited)
	})
}

func (c *clearing) add(e execution.Execution) {
	c.init()
	requests := execution.Execution{Request: e.Request, Digits: e.Digits}
	for _, r := range e.Repairs {
		requests.Repairs = append(requests.Repairs, execution.Repair{Run: r.Run, Request: r.Request, Digits: r.Digits})
	}
	c.put(e.ExecutionID, handled{requests: requests, run: e.HandledRun()})
	select {
	case c.more <- struct{}{}:
	default:
	}
}

// inherit queues dead letters for removal by the background loop, Clear. It returns false if too many removals are
// already waiting.
func (c *clearing) inherit(refs []delivery.Ref) bool {
	select {
	case c.inherited <- refs:
		return true
	default:
		return false
	}
}

// addIfObsolete schedules the removal of a dead letter that an interrupted operator
// action left behind.
func (c *clearing) addIfObsolete(task message.Task, e execution.Execution) {
	if task.Run <= e.HandledRun() && deadletter.IsTaskOf(task, e) {
		c.add(e)
	}
}

func (c *clearing) put(id string, h handled) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old, known := c.pending[id]; h.run > old.run && (known || len(c.pending) < maxPendingClears) {
		c.pending[id] = h
	}
}

func (c *clearing) take() map[string]handled {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.pending
	c.pending = map[string]handled{}
	return taken
}

// Clear removes the dead letters of replayed, resolved and discarded runs (E7), until ctx is cancelled. Its list of
// pending removals is only in memory. After a restart, the reconciler finds those dead letters and adds them again.
func (o *Orchestrator) Clear(ctx context.Context) error {
	c := &o.clearing
	c.init()
	ctx = delivery.InBackground(ctx)
	var retry <-chan time.Time
	for {
		select {
		case <-c.more:
		case <-retry:
		case refs := <-c.inherited:
			o.removeInherited(ctx, refs)
		case <-ctx.Done():
			return nil
		}
		pending := c.take()
		if len(pending) == 0 {
			continue
		}
		var left []delivery.Ref
		found, read, err := o.findObsolete(ctx, pending)
		if err == nil {
			left, err = o.removeDeadLetters(ctx, found)
		}
		if err != nil {
			retry = time.After(clearRetry)
			for id, h := range pending {
				if h.attempts++; h.attempts < clearAttempts {
					c.put(id, h)
				}
			}
		}
		o.Log.LogAttrs(ctx, levelOf(ctx, err), "dead letters removed", slog.Int("executions", len(pending)), slog.Int("removed", len(found)-len(left)), slog.Int("left", len(left)), slog.Any("err", err))
		if read > deadletter.MaxPage {
			_ = message.Pause(ctx, clearRest) // the loop's next select notices a cancelled ctx
		}
	}
}

// removeInherited removes the dead letters in refs, and all others that bulk requests had no time to remove.
func (o *Orchestrator) removeInherited(ctx context.Context, refs []delivery.Ref) {
	for range clearAttempts {
		for len(o.clearing.inherited) > 0 {
			refs = slices.Concat(refs, <-o.clearing.inherited)
		}
		left, err := o.removeDeadLetters(ctx, refs)
		o.Log.LogAttrs(ctx, levelOf(ctx, err), "dead letters removed", slog.Int("removed", len(refs)-len(left)), slog.Int("left", len(left)), slog.Any("err", err))
		if refs = left; err == nil || message.Pause(ctx, clearRetry) != nil {
			return
		}
	}
}

// levelOf returns the log level for err: a warning, unless err is nil or the process is shutting down.
func levelOf(ctx context.Context, err error) slog.Level {
	if err != nil && ctx.Err() == nil {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// obsolete returns the id of the dead letter's execution. It also reports whether the dead letter is to be removed,
// according to the map of pending removals.
func obsolete(d delivery.Dead, pending map[string]handled) (string, bool) {
	task, err := message.ParseTask(d.Body)
	h, ok := pending[task.ExecutionID]
	return task.ExecutionID, err == nil && ok && task.Run <= h.run && deadletter.IsTaskOf(task, h.requests)
}

// findObsolete returns the dead letters that are no longer needed, for the executions in pending. It stops once it
// has found a dead letter for each execution and has read at least clearReach messages. The reconciler finds any
// duplicates that lie deeper in the queue.
func (o *Orchestrator) findObsolete(ctx context.Context, pending map[string]handled) (refs []delivery.Ref, read int, err error) {
	seen := map[string]bool{}
	for page, err := range deadletter.Pages(ctx, o.DeadLetters, 0) {
		if err != nil {
			return nil, 0, err
		}
		for _, d := range page {
			if id, ok := obsolete(d, pending); ok {
				refs, seen[id] = append(refs, d.Ref()), true
			}
		}
		if read += len(page); len(seen) == len(pending) && read >= clearReach {
			break
		}
	}
	return refs, read, nil
}

// removeDeadLetters removes the given dead letters, and returns those that remain. Concurrent calls are
// serialised.
func (o *Orchestrator) removeDeadLetters(ctx context.Context, refs []delivery.Ref) (left []delivery.Ref, err error) {
	o.clearing.init()
	select {
	case o.clearing.removing <- struct{}{}:
		defer func() { <-o.clearing.removing }()
		return o.DeadLetters.Remove(ctx, refs)
	case <-ctx.Done():
		return refs, ctx.Err()
	}
}
