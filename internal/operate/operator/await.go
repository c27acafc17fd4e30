package operator

import (
	"context"
	"errors"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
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
		_, invalid := errors.AsType[ReadError](err)
		if done || invalid || errors.Is(err, message.ErrRefused) {
			return err
		}
		if message.Pause(ctx, min(max(time.Since(began)/4, minAwaitPoll), maxAwaitPoll)) != nil {
			return ctx.Err()
		}
	}
}

// AwaitKey polls a task's claim until the task has completed, has been cancelled, or has failed and has no queued
// replay. The claim need not exist yet. AwaitKey passes each new version of it to seen.
func (o *Operator) AwaitKey(ctx context.Context, setup registry.Setup, to Address, seen func(claim.Stored)) error {
	var record claim.Record
	var last claim.ETag
	return Poll(ctx, func() (done bool, err error) {
		var stored claim.Stored
		if record == nil {
			record, stored, err = o.recordOf(ctx, setup, to)
		} else {
			stored, err = o.readWithin(ctx, record)
		}
		if err != nil {
			return false, err
		}
		if stored.ETag != last {
			last = stored.ETag
			seen(stored)
		}
		return stored.Claim.Status != claim.StatusInProgress && stored.Claim.QueuedRun() == nil, nil
	})
}

// recordOf is openRecord for the task's claim. Unless a task has started under the present id, it searches as ReadKey does.
func (o *Operator) recordOf(ctx context.Context, setup registry.Setup, to Address) (claim.Record, claim.Stored, error) {
	presentID := o.locate(setup, to).presentID
	record, stored, err := o.openRecord(ctx, presentID)
	if record == nil || stored.Claim.Fingerprint != "" && !IsChildKey(to.Key) {
		return record, stored, err
	}
	id, searchErr := o.idToRead(ctx, setup, to)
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
func (o *Operator) openRecord(ctx context.Context, id string) (claim.Record, claim.Stored, error) {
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

func (o *Operator) readWithin(ctx context.Context, record claim.Record) (claim.Stored, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	return record.Read(ctx)
}
