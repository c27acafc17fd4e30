package orchestrator

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

const (
	maxPendingClears = 10_000 // executions; the reconciler finds any others
	clearRetry       = 30 * time.Second
	clearAttempts    = 12 // outlasts the locks of a process that died while removing

	// Service Bus cannot delete a dead letter by its number. Every message ahead of it
	// must be locked for the moment, so only the head of the queue is within reach.
	removalReach = 5000
)

// clearing tracks the executions whose dead letters are obsolete. The zero value is ready.
type clearing struct {
	once     sync.Once
	more     chan struct{} // signals a new entry in pending
	removing chan struct{} // held during a removal: two would lock each other's messages

	mu      sync.Mutex
	pending map[string]handled
}

// handled identifies the obsolete dead letters of one execution.
type handled struct {
	request, digits string // a message with another payload is evidence, and stays
	run             int    // this run and all before it
	attempts        int
}

func (c *clearing) init() {
	c.once.Do(func() {
		c.pending, c.more, c.removing = map[string]handled{}, make(chan struct{}, 1), make(chan struct{}, 1)
	})
}

func (c *clearing) add(e execution.Execution) {
	c.init()
	c.put(e.ExecutionID, handled{request: e.Request, digits: e.Digits, run: e.HandledRun()})
	select {
	case c.more <- struct{}{}:
	default:
	}
}

// addIfObsolete schedules the removal of a dead letter that an interrupted operator
// action left behind.
func (c *clearing) addIfObsolete(task message.Task, e execution.Execution) {
	if task.Run <= e.HandledRun() && isTaskOf(task, e.Request, e.Digits) {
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

// Clear removes the dead letters of replayed, resolved and discarded runs (E7), until ctx
// is cancelled. The reconciler reports any that a restart left behind.
func (o *Orchestrator) Clear(ctx context.Context) error {
	c := &o.clearing
	c.init()
	var retry <-chan time.Time
	for {
		select {
		case <-c.more:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
		pending := c.take()
		if len(pending) == 0 {
			continue
		}
		r, err := o.removeLetters(ctx, func(d DeadLetter) bool { return obsolete(d, pending) })
		level := slog.LevelInfo
		if (err != nil || len(r.left) > 0) && ctx.Err() == nil {
			level, retry = slog.LevelWarn, time.After(clearRetry)
			for id, h := range pending {
				if h.attempts++; h.attempts < clearAttempts {
					c.put(id, h)
				}
			}
		}
		o.Log.LogAttrs(ctx, level, "dead letters removed", slog.Int("executions", len(pending)), slog.Int("removed", r.removed), slog.Int("left", len(r.left)), slog.Any("err", err))
	}
}

func obsolete(d DeadLetter, pending map[string]handled) bool {
	task, err := message.ParseTask(d.Body)
	h, ok := pending[task.ExecutionID]
	return err == nil && ok && task.Run <= h.run && isTaskOf(task, h.request, h.digits)
}

// removal is the result of removeLetters.
type removal struct {
	removed int
	left    map[int64]bool // sequence numbers that matched and may still be in the queue
	unseen  int64          // sequence numbers from here on were not checked
}

func (r removal) gone(sequence int64) bool { return sequence < r.unseen && !r.left[sequence] }

// removeLetters removes the matching dead letters. It peeks first, so that it locks no
// more messages than it must.
func (o *Orchestrator) removeLetters(ctx context.Context, match func(DeadLetter) bool) (r removal, err error) {
	o.clearing.init()
	select {
	case o.clearing.removing <- struct{}{}:
		defer func() { <-o.clearing.removing }()
	case <-ctx.Done():
		return r, ctx.Err()
	}
	for first := true; ; first = false {
		targets, seen, reach := map[int64]bool{}, 0, 0
		next, err := o.scanLetters(ctx, removalReach, func(d DeadLetter) {
			if seen++; match(d) {
				targets[d.Sequence], reach = true, seen
			}
		})
		if err != nil {
			return r, err
		}
		if r.left, r.unseen = targets, next; len(targets) == 0 {
			return r, nil
		}
		if !first {
			reach = seen // messages are not always received in the order of their numbers
		}
		n, err := o.DeadLetters.Discard(ctx, func(d DeadLetter) bool { return targets[d.Sequence] }, reach)
		r.removed += n
		switch {
		case n == len(targets) && next == math.MaxInt64:
			r.left = nil
			return r, nil
		case n == 0 && (!first || err != nil):
			return r, err
		}
	}
}
