package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

const (
	purgeTimeout = 20 * time.Minute
	// A task that has just finished may still have a locked message. purgePasses limits how often Purge peeks at it,
	// a second apart, for a worker to settle it.
	purgePasses = 4
)

// ErrStillQueued reports that a message of an erased task is active.
var ErrStillQueued = errors.New("only a receiver can remove an active message: start the workers or resume the type, which causes no call")

// Purge removes the messages of erased tasks from Service Bus, on the task queue and on an existing queue.
type Purge struct {
	Bus      delivery.Unscheduler
	Entities []string // a subscription comes before its retry queue, to which its messages move
	Queues   []PurgedQueue
	// Owns reports whether a message belongs to one of the tasks.
	Owns func(delivery.Dead) (bool, error)
	// Doubts, if set, returns warnings about the messages that Owns has seen so far.
	Doubts func() []string

	// Scope has the tasks' ids, and whatever else decides what is found. A purge continues an unfinished one that has
	// the same scope, in any order.
	Scope     []string
	Bookmarks delivery.Bookmarks // may be nil
	Sweeps    *Sweeps
	// OnProgress, if set, gets the number of peeked messages every few seconds, including those of continued purges.
	OnProgress func(peeked int)
}

// PurgedQueue has the dead letters of an entity.
type PurgedQueue struct {
	Entity string
	Queue
}

// UnfinishedError reports that a purge was cancelled or ran out of time.
type UnfinishedError struct {
	Peeked int
	Err    error
}

func (e UnfinishedError) Error() string {
	return fmt.Sprintf("stopped after peeking at %d messages, and a repeat continues: %v", e.Peeked, e.Err)
}

func (e UnfinishedError) Unwrap() error { return e.Err }

// Purged describes what a Purge has removed.
type Purged struct {
	Timers      int      `json:"removedTimers"`
	DeadLetters int      `json:"removedDeadLetters"`
	Warnings    []string `json:"warnings,omitempty"` // what may remain, and a repeat would not reach either
}

// Run removes the scheduled messages, and then the dead letters, which an active message may have become meanwhile. It
// continues after an error. If it returns one, messages may remain, and it must be repeated.
func (p Purge) Run(ctx context.Context) (Purged, error) {
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	r := &purging{Purge: p, name: strings.Join(slices.Compact(slices.Sorted(slices.Values(p.Scope))), "\n"), reported: time.Now()}
	if err := r.resume(ctx); err != nil {
		return Purged{}, err
	}
	var err error
	for _, entity := range p.Entities {
		if err == nil || ctx.Err() == nil {
			err = errors.Join(err, r.unschedule(ctx, entity))
		}
	}
	r.drained = err == nil
	for _, q := range p.Queues {
		if err == nil || ctx.Err() == nil {
			err = errors.Join(err, r.removeFrom(ctx, q))
		}
	}
	r.done.Warnings = r.warnings()
	return r.done, r.finish(ctx, err)
}

// purging is one call of Purge.Run.
type purging struct {
	Purge
	name     string // of the bookmark
	mark     delivery.Bookmark
	stored   bool // a bookmark may be stored
	drained  bool // no message of the tasks is left that could become a dead letter
	reported time.Time
	done     Purged
}

// unschedule cancels the tasks' scheduled messages. None can appear behind the bookmark, because Service Bus gives a
// new sequence number to each message that arrives or becomes due.
func (r *purging) unschedule(ctx context.Context, entity string) error {
	timers, err := r.Bus.OpenTimers(entity)
	if err != nil {
		return err
	}
	defer timers.Close(ctx)
	for pass := 1; ; pass++ {
		var active []int64
		err := r.Sweeps.read(ctx, entity, r.mark.Next[entity], &sweepReader{peek: timers.Peek, visit: func(page []*swept, next int64) error {
			if page[len(page)-1].Partitioned {
				r.warnBlind(entity, "is partitioned")
			}
			left, err := r.cancelOwn(ctx, timers, page)
			if err != nil {
				return err
			}
			if active = append(active, left...); len(active) > 0 {
				next = active[0]
			}
			r.advance(ctx, entity, next, len(page))
			return nil
		}})
		switch {
		case errors.Is(err, delivery.ErrRequiresSessions):
			r.warnBlind(entity, "requires sessions")
			return nil
		case len(active) == 0:
			return err
		case err != nil || pass == purgePasses || message.Pause(ctx, time.Second) != nil:
			return errors.Join(err, fmt.Errorf("message %d of %s: %w", active[0], entity, ErrStillQueued))
		}
	}
}

// cancelOwn cancels the tasks' scheduled messages in a page, and returns the sequence numbers of their active ones.
func (r *purging) cancelOwn(ctx context.Context, timers delivery.Timers, page []*swept) (active []int64, _ error) {
	var scheduled []int64
	for _, m := range page {
		switch own, err := r.Owns(m.Dead); {
		case err != nil:
			return nil, err
		case !own, m.cancelled.Load():
		case m.Scheduled:
			scheduled = append(scheduled, m.Sequence)
		default:
			active = append(active, m.Sequence)
		}
	}
	if err := timers.Cancel(ctx, scheduled); err != nil {
		return nil, err
	}
	for _, m := range page {
		if slices.Contains(scheduled, m.Sequence) {
			m.cancelled.Store(true)
		}
	}
	r.done.Timers += len(scheduled)
	return active, nil
}

func (q PurgedQueue) peek(ctx context.Context, from int64) ([]delivery.Peeked, error) {
	letters, err := q.Browse(ctx, from, MaxPage)
	page := make([]delivery.Peeked, len(letters))
	for i, d := range letters {
		page[i].Dead = d
	}
	return page, err
}

func (r *purging) removeFrom(ctx context.Context, q PurgedQueue) error {
	var refs []delivery.Ref
	name := q.Entity + "/$deadletterqueue"
	from := r.mark.Next[name]
	err := r.Sweeps.read(ctx, name, from, &sweepReader{peek: q.peek, visit: func(page []*swept, next int64) error {
		for _, m := range page {
			if m.Foreign {
				continue
			}
			if own, err := r.Owns(m.Dead); err != nil {
				return err
			} else if own {
				refs = append(refs, m.Ref())
			}
		}
		if !r.drained { // a dead letter retains its sequence number, so it may yet appear behind next
			next = from
		} else if len(refs) > 0 {
			next = refs[0].Sequence
		}
		r.advance(ctx, name, next, len(page))
		return nil
	}})
	if err != nil || len(refs) == 0 {
		return err
	}
	left, err := q.Remove(ctx, refs)
	if r.done.DeadLetters += len(refs) - len(left); err != nil {
		return fmt.Errorf("remove %d dead letters: %w", len(left), err)
	}
	return nil
}
