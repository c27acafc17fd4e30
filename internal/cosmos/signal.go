package cosmos

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/execution"
)

// Signal creates a signal's outbox entry in one transactional batch with a patch that requires
// the entry's run to be RUNNING. It needs no ETag, so concurrent signals do not conflict.
func (s *ExecutionStore) Signal(ctx context.Context, entry execution.Entry, n execution.Note) (execution.ETag, error) {
	id := entry.ExecutionID
	name := "signal execution " + id
	var p patchBuilder
	p.SetCondition("FROM c WHERE c.status = '" + string(execution.Running) + "' AND c.run = " + strconv.Itoa(entry.Run))
	p.set("/idleUntil", 0)
	p.note(n)
	outbox, err := encode(entry)
	if err := errors.Join(p.err, err); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return s.write(ctx, &operation{name: name, write: true, create: true}, id, func(ctx context.Context, items *azcosmos.ContainerClient) (azcore.ETag, error) {
		batch := items.NewTransactionalBatch(azcosmos.NewPartitionKeyString(id))
		batch.PatchItem(id, p.PatchOperations, nil)
		batch.CreateItem(outbox, nil)
		return executeBatch(ctx, items, batch)
	})
}

// LoadEntry reads the outbox entry with the same ID as entry.
func (s *ExecutionStore) LoadEntry(ctx context.Context, entry execution.Entry) (stored execution.Entry, err error) {
	o := &operation{name: "read outbox entry " + entry.ID}
	err = s.do(ctx, o, entry.ExecutionID, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		response, err := readItem(ctx, items, azcosmos.NewPartitionKeyString(entry.ExecutionID), entry.ID)
		if err != nil {
			return err
		}
		return unmarshal(response.Value, &stored)
	})
	return stored, err
}
