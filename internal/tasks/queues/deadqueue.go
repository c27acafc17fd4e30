package queues

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/tasks/deadletter"
)

// entityQueue holds the dead letters of the source or of its retry queue.
type entityQueue struct {
	deadletter.Queue
	entity   string
	prefix   string // the prefix of this queue's dead-letter IDs: "" or RetryPrefix
	removals *Removals
}

func (q entityQueue) Browse(ctx context.Context, from int64, limit int) ([]delivery.Dead, error) {
	page, err := q.Queue.Browse(ctx, from, limit)
	if err != nil {
		return nil, QueueError{Entity: q.entity, Err: err}
	}
	return page, nil
}

// queues returns the dead-letter queue of the source, followed by that of the retry queue, if there is one.
func (o *Source) queues(ctx context.Context) ([]entityQueue, error) {
	queues := []entityQueue{{entity: o.From.Entity()}}
	if o.From.RetryQueue != "" {
		queues = append(queues, entityQueue{entity: o.From.RetryQueue, prefix: RetryPrefix})
	}
	for i, q := range queues {
		known, _ := o.found.Load(q.entity)
		found, ok := known.(deadletter.Queue)
		if !ok {
			var err error
			if found, err = o.findQueue(ctx, q); err != nil {
				return nil, QueueError{Entity: q.entity, Err: err}
			}
			o.found.Store(q.entity, found)
		}
		queues[i].Queue, queues[i].removals = found, cmp.Or(o.Removals, &o.removals)
	}
	return queues, nil
}

// findQueue returns the queue that holds q's dead letters. For the retry queue, it uses ErrorQueue only if the
// retry queue forwards its dead letters.
func (o *Source) findQueue(ctx context.Context, q entityQueue) (deadletter.Queue, error) {
	if q.prefix == RetryPrefix {
		found, err := o.Bus.FindDeadLetters(ctx, q.entity, "")
		if o.ErrorQueue == "" || !errors.Is(err, delivery.ErrDeadLettersForwarded) {
			return found, err
		}
	}
	return o.Bus.FindDeadLetters(ctx, q.entity, o.ErrorQueue)
}

// Removals serialises the removals of dead letters from each queue, because concurrent removals would lock each
// other's messages. It also lets concurrent erases share their peeks.
type Removals struct {
	turns  sync.Map
	sweeps deadletter.Sweeps
}

// Remove removes dead letters once the other removals from that queue have finished.
func (q entityQueue) Remove(ctx context.Context, refs []delivery.Ref) (left []delivery.Ref, err error) {
	queue := strings.ToLower(q.entity)
	if q.Forwarded() {
		queue = "" // all error queues share one lock, because several sources can forward to the same queue
	}
	stored, _ := q.removals.turns.LoadOrStore(queue, make(chan struct{}, 1))
	turn := stored.(chan struct{})
	turn <- struct{}{}
	defer func() { <-turn }()
	return q.Queue.Remove(ctx, refs)
}
