package outgoing

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

const counterID = IDPrefix + "counter"

// counter is the item that counts the transactional batches which an outbox with the Ordered option has committed to
// one partition. The count determines the order in which their messages are sent. The item is never deleted.
type counter struct {
	ID     string `json:"id"`
	TTL    int    `json:"ttl"`
	Counts counts `json:"oneeffectOutbox"`
}

type counts struct {
	Committed int64 `json:"committed"`
	// Sent is a lower limit on the number of commits whose messages have all been sent. If it is too low, the only harm
	// is that the next commit needlessly queries for unsent entries.
	Sent int64 `json:"sent"`
}

// readCounter returns how many ordered commits a partition has, and how many of them are known to be sent. Both
// are zero if it has no counter item. The read uses a transactional batch, which runs on the primary replica, so
// the counts and the session token cover every commit.
func (d *Dispatcher) readCounter(ctx context.Context, partitionKey string) (_ counts, token string, err error) {
	var c counter
	err = d.onItems(ctx, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		batch := items.NewTransactionalBatch(azcosmos.NewPartitionKeyString(partitionKey))
		batch.ReadItem(counterID, nil)
		response, err := items.ExecuteTransactionalBatch(ctx, batch, nil)
		token = response.SessionToken
		switch results := response.OperationResults; {
		case err != nil:
			return err
		case len(results) != 1:
			return fmt.Errorf("the response has %d results", len(results))
		case response.Success:
			return json.Unmarshal(results[0].ResourceBody, &c)
		case results[0].StatusCode != http.StatusNotFound:
			return fmt.Errorf("status %d", results[0].StatusCode)
		}
		return nil
	})
	if err != nil {
		return counts{}, "", fmt.Errorf("read the item %s: %w", counterID, err)
	}
	return c.Counts, token, nil
}

// Count adds an operation to batch that increments the partition's commit counter (Q2). The operation has no
// ETag, so concurrent commits do not conflict. It fails with 409 or 404 if the counter was created or deleted
// since it was read.
func (t *Turn) Count(batch *azcosmos.TransactionalBatch, keyPath string) error {
	if t == nil {
		return nil
	}
	if t.before.Committed > 0 {
		var p azcosmos.PatchOperations
		p.AppendIncrement("/"+Field+"/committed", 1)
		batch.PatchItem(counterID, p, nil)
		return nil
	}
	first, err := document(counter{ID: counterID, TTL: -1, Counts: counts{Committed: 1}}, keyPath, t.partitionKey)
	batch.CreateItem(first, nil)
	return err
}

func recordSent(batch *azcosmos.TransactionalBatch, commits int64) {
	var p azcosmos.PatchOperations
	p.AppendSet("/"+Field+"/sent", commits)
	batch.PatchItem(counterID, p, nil)
}
