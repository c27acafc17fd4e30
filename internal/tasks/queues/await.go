package queues

import (
	"context"
	"errors"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Between two reads, a wait pauses for a quarter of the time that it has lasted, within these limits.
const (
	minAwaitPoll = 10 * time.Millisecond
	maxAwaitPoll = 2 * time.Second
)

// Poll calls read, less and less often, until that is done or returns an error that no repeat can fix. So it outlasts
// an outage of Cosmos DB. It returns the error of ctx if that ends first.
func Poll(ctx context.Context, read func() (done bool, _ error)) error {
	for began := time.Now(); ; {
		done, err := read()
		if done || tasks.IsFinal(err) || errors.Is(err, message.ErrRefused) {
			return err
		}
		if message.Pause(ctx, min(max(time.Since(began)/4, minAwaitPoll), maxAwaitPoll)) != nil {
			return ctx.Err()
		}
	}
}

// Await polls a task's claim until the task has completed, has been cancelled, or has failed and has no queued
// replay. The claim need not exist yet. Await passes each new version of it to seen.
func (o *Source) Await(ctx context.Context, to tasks.Ref, seen func(tasks.Task)) error {
	var record claim.Record
	var last claim.ETag
	return Poll(ctx, func() (done bool, err error) {
		var stored claim.Stored
		if record == nil {
			record, stored, err = o.recordOf(ctx, to)
		} else {
			stored, err = o.readWithin(ctx, record)
		}
		if err != nil {
			return false, err
		}
		if stored.ETag != last {
			last = stored.ETag
			task, _ := o.withHolder(ctx, stored) // the claim's own description names a holder too
			seen(task)
		}
		return stored.Claim.Status != claim.StatusInProgress && stored.Claim.QueuedRun() == nil, nil
	})
}

// recordOf is openRecord for the task's claim. Unless a task has started under the present id, it searches as Find does.
func (o *Source) recordOf(ctx context.Context, to tasks.Ref) (claim.Record, claim.Stored, error) {
	presentID := o.locate(o.setup(), to, reading).presentID
	record, stored, err := o.openRecord(ctx, presentID)
	if record == nil || stored.Claim.Fingerprint != "" && !IsChildKey(to.Key) {
		return record, stored, err
	}
	id, searchErr := o.idToRead(ctx, to)
	switch {
	case searchErr != nil:
		return nil, claim.Stored{}, searchErr
	case id == presentID:
		return record, stored, err
	}
	return o.openRecord(ctx, id)
}

// openRecord reads a claim, and returns a handle whose reads are no older than the primary replica is now. The handle
// is nil after any error but message.ErrNotFound.
func (o *Source) openRecord(ctx context.Context, id string) (claim.Record, claim.Stored, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	record := o.Claims.Record(id)
	exists, err := record.Exists(ctx)
	if err != nil {
		return nil, claim.Stored{}, err
	}
	if !exists {
		return record, claim.Stored{}, message.ErrNotFound
	}
	stored, err := record.Read(ctx)
	if err != nil {
		return nil, claim.Stored{}, err
	}
	return record, stored, nil
}

func (o *Source) readWithin(ctx context.Context, record claim.Record) (claim.Stored, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	return record.Read(ctx)
}
