package cosmos

import (
	"context"
	"errors"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// A request is what an operation sends to a container. The functions in this file build those for one item, given the
// value of its partition key. A nil condition makes a write unconditional.
type request func(context.Context, *azcosmos.ContainerClient) error

// reading reads an item in the operation's session, and passes the response to use.
func reading(partition, id string, use func(azcosmos.ItemResponse) error) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		key := azcosmos.NewPartitionKeyString(partition)
		var response azcosmos.ItemResponse
		err := inSession(ctx, items, key, id, func(token *string) (err error) {
			response, err = items.ReadItem(ctx, key, id, &azcosmos.ItemOptions{SessionToken: token})
			return err
		})
		if err != nil {
			return err
		}
		return use(response)
	}
}

// readingInto reads an item in the operation's session, and decodes it.
func readingInto[T any](partition, id string, document *T) request {
	return reading(partition, id, func(response azcosmos.ItemResponse) error { return unmarshal(response.Value, document) })
}

// readingPrimary reads an item from the primary replica, which never lags. It uses a transactional batch, because a
// batch runs on that replica.
func readingPrimary[T any](partition, id string, document *T) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		batch := items.NewTransactionalBatch(azcosmos.NewPartitionKeyString(partition))
		batch.ReadItem(id, nil)
		response, err := items.ExecuteTransactionalBatch(ctx, batch, nil)
		switch {
		case err != nil:
			return err
		case !response.Success || len(response.OperationResults) == 0:
			return rollbackCause(response.OperationResults)
		}
		return unmarshal(response.OperationResults[0].ResourceBody, document)
	}
}

// finding is like readingPrimary, but ignores the item's content.
func finding(partition, id string) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		batch := items.NewTransactionalBatch(azcosmos.NewPartitionKeyString(partition))
		batch.ReadItem(id, nil)
		_, err := executeBatch(ctx, items, batch)
		return err
	}
}

func creating(partition string, document []byte) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.CreateItem(ctx, azcosmos.NewPartitionKeyString(partition), document, nil)
		return err
	}
}

func upserting(partition string, document []byte) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.UpsertItem(ctx, azcosmos.NewPartitionKeyString(partition), document, nil)
		return err
	}
}

// saving replaces the version of an item that was read. It creates the item if that ETag is empty.
func saving(partition, id string, document []byte, unchanged azcore.ETag) request {
	if unchanged == "" {
		return creating(partition, document)
	}
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.ReplaceItem(ctx, azcosmos.NewPartitionKeyString(partition), id, document, &azcosmos.ItemOptions{IfMatchEtag: &unchanged})
		return err
	}
}

// saveVersion is like saving, for the item o.id of the claims container. It returns the item's new ETag.
func (d *Database) saveVersion(ctx context.Context, o *operation, document []byte, unchanged claim.ETag) (etag claim.ETag, err error) {
	err = d.onItems(ctx, o, containerClaims, func(ctx context.Context, items *azcosmos.ContainerClient) (err error) {
		var response azcosmos.ItemResponse
		if partition := azcosmos.NewPartitionKeyString(o.id); o.create {
			response, err = items.CreateItem(ctx, partition, document, nil)
		} else {
			response, err = items.ReplaceItem(ctx, partition, o.id, document, &azcosmos.ItemOptions{IfMatchEtag: new(azcore.ETag(unchanged))})
		}
		etag = claim.ETag(response.ETag)
		return versioned(response.ETag, err)
	})
	return etag, err
}

func patching(partition, id string, p azcosmos.PatchOperations, condition *azcore.ETag) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.PatchItem(ctx, azcosmos.NewPartitionKeyString(partition), id, p, &azcosmos.ItemOptions{IfMatchEtag: condition})
		return err
	}
}

func deleting(partition, id string, condition *azcore.ETag) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.DeleteItem(ctx, azcosmos.NewPartitionKeyString(partition), id, &azcosmos.ItemOptions{IfMatchEtag: condition})
		return err
	}
}

// querying appends the rows of a query across partitions, until there are no more pages or it has limit rows.
func querying[Row any](query string, options *azcosmos.QueryOptions, limit int, rows *[]Row) request {
	return func(ctx context.Context, items *azcosmos.ContainerClient) error {
		for pages := paging.Query(items, query, azcosmos.NewPartitionKey(), options); pages.More() && len(*rows) < limit; {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return err
			}
			err = appendRows(rows, page.Items[:min(len(page.Items), limit-len(*rows))])
			if err != nil {
				return err
			}
		}
		return nil
	}
}

func appendRows[Row any](rows *[]Row, documents [][]byte) error {
	for _, document := range documents {
		var row Row
		err := unmarshal(document, &row)
		if err != nil {
			return err
		}
		*rows = append(*rows, row)
	}
	return nil
}

// ignore returns err, unless it is the expected error.
func ignore(expected, err error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// exists turns the error of a read into whether the item exists.
func exists(err error) (bool, error) { return err == nil, ignore(message.ErrNotFound, err) }
