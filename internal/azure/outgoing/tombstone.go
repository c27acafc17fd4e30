package outgoing

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/message"
)

// TombstoneAge is the minimum time for which a tombstone is stored. A tombstone replaces a sent outbox entry and keeps
// its id in use, so that a delayed repeat of the batch that created the entry fails with a conflict.
const TombstoneAge = time.Hour

// queryExpired finds expired tombstones: the remains of sent outbox entries, which block a repeat of their
// batch. It narrows the search by createdAt, which is indexed but comes from the sender's clock, and confirms the
// age by _ts.
var queryExpired = fmt.Sprintf("SELECT * FROM c WHERE %[1]s.createdAt < 0 AND %[1]s.createdAt > @value AND c._ts + %[2]d < @now",
	stored, seconds(TombstoneAge))

var sweepPeriod = backoff.Policy{Min: time.Minute, Max: 10 * time.Minute, Early: 0.2}

// tombstone replaces the message ([Pending]) in an outbox entry after the send, if the entry's field Keep is true. The
// entry's id stays in use, so a delayed repeat of the transactional batch that created it fails with a conflict.
type tombstone struct {
	PartitionKey string `json:"partitionKey"`
	// CreatedAt is stored as a negative number. Queries can then tell tombstones from unsent entries by createdAt, the
	// only path that must be indexed.
	CreatedAt int64 `json:"createdAt"`
}

// IsTombstone reports whether a document is an entry whose message has been sent. It is also true for a partition's
// commit counter, which has no message to send either.
func IsTombstone(document []byte) bool {
	var e Entry
	return json.Unmarshal(document, &e) == nil && (e.CreatedAt < 0 || e.ID == counterID)
}

// finish deletes the sent outbox entries of one partition. An entry that must block a repeat of its batch is reduced to
// a tombstone instead. The parameter "commits" is the number of ordered commits that have been sent. Unless it is 0,
// the same write stores it in the partition's counter item.
func (d *Dispatcher) finish(ctx context.Context, sent []Entry, commits int64) error {
	size := MaxOperations
	if commits > 0 {
		size--
	}
	for entries := range slices.Chunk(sent, size) {
		if len(entries) > 1 || commits > 0 {
			applied, err := d.finishTogether(ctx, entries, commits)
			if err != nil {
				return err
			}
			if applied {
				continue
			}
		}
		for _, e := range entries {
			if err := d.finishOne(ctx, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// finishTogether deletes sent outbox entries, or turns them into tombstones, in one transactional batch. applied is
// false if an entry is already gone, because another process has sent it too.
func (d *Dispatcher) finishTogether(ctx context.Context, entries []Entry, commits int64) (applied bool, err error) {
	err = d.onItems(ctx, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		batch := items.NewTransactionalBatch(azcosmos.NewPartitionKeyString(entries[0].PartitionKey))
		for _, e := range entries {
			if e.Keep {
				batch.PatchItem(e.ID, toTombstone(e), nil)
			} else {
				batch.DeleteItem(e.ID, nil)
			}
		}
		if commits > 0 {
			recordSent(&batch, commits)
		}
		response, err := items.ExecuteTransactionalBatch(ctx, batch, nil)
		applied = response.Success
		return err
	})
	return applied, err
}

func (d *Dispatcher) finishOne(ctx context.Context, e Entry) error {
	if !e.Keep {
		return d.delete(ctx, e)
	}
	return unlessGone(d.patch(ctx, e, toTombstone(e), nil))
}

func toTombstone(e Entry) (p azcosmos.PatchOperations) {
	p.AppendSet("/"+Field, tombstone{PartitionKey: e.PartitionKey, CreatedAt: -time.Now().UnixMilli()})
	return p
}

func (d *Dispatcher) delete(ctx context.Context, e Entry) error {
	return d.onItems(inPartition(ctx, e.PartitionKey), func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.DeleteItem(ctx, azcosmos.NewPartitionKeyString(e.PartitionKey), e.ID, nil)
		return unlessGone(err)
	})
}

func unlessGone(err error) error {
	if Status(err) == http.StatusNotFound {
		return nil
	}
	return err
}

// Sweep periodically deletes tombstones older than [TombstoneAge], until ctx is cancelled. A tombstone is a sent
// outbox entry that is retained so that a late duplicate of its batch fails with a conflict.
func (d *Dispatcher) Sweep(ctx context.Context) {
	for n := 0; message.Pause(ctx, sweepPeriod.Delay(n)) == nil; n++ {
		if err := d.deleteExpired(ctx); err != nil && ctx.Err() == nil {
			d.Log.LogAttrs(ctx, slog.LevelWarn, "outbox tombstones not deleted; the next sweep tries again", slog.Any("err", err))
		}
	}
}

func (d *Dispatcher) deleteExpired(ctx context.Context) error {
	limit := -time.Now().Add(-TombstoneAge).UnixMilli()
	for cursor := ""; ; {
		documents, next, err := d.query(ctx, queryExpired, limit, cursor)
		if err != nil {
			return err
		}
		err = concurrency.ForEach(len(documents), laneConcurrency, func(i int) error {
			var e Entry
			if err := json.Unmarshal(documents[i], &e); err != nil {
				return err
			}
			return d.delete(ctx, e)
		})
		if cursor = next; err != nil || cursor == "" {
			return err
		}
	}
}
