package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/measure"
)

const (
	// accountKey is the well-known key of Cosmos DB emulators.
	accountKey   = "C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw=="
	databaseName = "bench"
	// callers is the number of goroutines that call the SDK concurrently.
	callers = 32
	// inPartition is the default number of items per logical partition.
	inPartition = 20
	// itemSize is the approximate size of an item in bytes.
	itemSize = 1024
)

// documents runs SDK operations on one container. Its items are numbered from 0.
type documents struct {
	container *azcosmos.ContainerClient
	together  int      // items per logical partition
	made      int      // items created so far
	batched   int      // batches executed so far
	etags     sync.Map // item number → ETag from its last replace
	padding   string
}

// dialDocuments connects the SDK and creates the named container, and the database if necessary.
func dialDocuments(ctx context.Context, s *measure.Server, name string) (*documents, error) {
	credential, err := azcosmos.NewKeyCredential(accountKey)
	if err != nil {
		return nil, fmt.Errorf("create credential: %w", err)
	}
	client, err := azcosmos.NewClientWithKey("http://"+s.Cosmos+"/", credential, nil)
	if err != nil {
		return nil, fmt.Errorf("create client: %w", err)
	}
	_, err = client.CreateDatabase(ctx, azcosmos.DatabaseProperties{ID: databaseName}, nil)
	if refusal, ok := errors.AsType[*azcore.ResponseError](err); err != nil && (!ok || refusal.StatusCode != http.StatusConflict) {
		return nil, fmt.Errorf("create database: %w", err)
	}
	database, err := client.NewDatabase(databaseName)
	if err != nil {
		return nil, err
	}
	_, err = database.CreateContainer(ctx, azcosmos.ContainerProperties{
		ID: name, PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: []string{"/pk"}, Version: 2},
	}, nil)
	if err != nil {
		return nil, fmt.Errorf("create container: %w", err)
	}
	container, err := client.NewContainer(databaseName, name)
	return &documents{container: container, together: inPartition, padding: strings.Repeat("x", itemSize-450)}, err
}

// id returns the ID of item i. It has the length of a UUID, like IDs in real applications.
func id(i int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", i) }

// partition returns the partition key of item i. Consecutive items share a key, in groups of d.together.
func (d *documents) partition(i int) string { return fmt.Sprintf("partition-%09d", i/d.together) }

// item returns the JSON of item i, which is about itemSize bytes once system properties are added.
func (d *documents) item(i int, kind string) []byte {
	return fmt.Appendf(nil, `{"id":%q,"pk":%q,"kind":%q,"status":"IN_PROGRESS","owner":"worker-%d","attempt":%d,"taken":true,"lease":{"until":"2030-01-01T00:00:00Z","by":"worker"},"padding":%q}`,
		id(i), d.partition(i), kind, i%16, i%5, d.padding)
}

// each calls the function for every i from 0 to n-1, and stops at the first error. The calls run concurrently, up
// to the limit in the constant named callers.
func each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var working sync.WaitGroup
	for range callers {
		working.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := do(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	working.Wait()
	return context.Cause(ctx)
}

func (d *documents) create(ctx context.Context, n int) error {
	first := d.made
	d.made += n
	return each(ctx, n, func(ctx context.Context, i int) error {
		_, err := d.container.CreateItem(ctx, azcosmos.NewPartitionKeyString(d.partition(first+i)), d.item(first+i, "claim"), nil)
		return err
	})
}

func (d *documents) read(ctx context.Context, n int) error {
	return each(ctx, n, func(ctx context.Context, i int) error {
		i %= d.made
		_, err := d.container.ReadItem(ctx, azcosmos.NewPartitionKeyString(d.partition(i)), id(i), nil)
		return err
	})
}

// replace replaces the first n items, using If-Match for those that it has replaced before.
func (d *documents) replace(ctx context.Context, n int) error {
	return each(ctx, n, func(ctx context.Context, i int) error {
		options := &azcosmos.ItemOptions{}
		if kept, ok := d.etags.Load(i); ok {
			etag := kept.(azcore.ETag)
			options.IfMatchEtag = &etag
		}
		response, err := d.container.ReplaceItem(ctx, azcosmos.NewPartitionKeyString(d.partition(i)), id(i), d.item(i, "claim"), options)
		if err == nil {
			d.etags.Store(i, response.ETag)
		}
		return err
	})
}

// batch executes n transactional batches, each of which creates two items in a new logical partition.
func (d *documents) batch(ctx context.Context, n int) error {
	first := d.batched
	d.batched += n
	return each(ctx, n, func(ctx context.Context, i int) error {
		key := fmt.Sprintf("batch-%09d", first+i)
		batch := d.container.NewTransactionalBatch(azcosmos.NewPartitionKeyString(key))
		for _, kind := range []string{"claim", "event"} {
			batch.CreateItem(fmt.Appendf(nil, `{"id":"%s-%s","pk":%q,"kind":%q,"padding":%q}`, key, kind, key, kind, d.padding), nil)
		}
		response, err := d.container.ExecuteTransactionalBatch(ctx, batch, nil)
		if err == nil && !response.Success {
			err = errors.New("batch was rejected")
		}
		return err
	})
}

// query runs n queries, each of which returns all items of one logical partition.
func (d *documents) query(ctx context.Context, n int) error {
	partitions := d.made / d.together
	return each(ctx, n, func(ctx context.Context, i int) error {
		key := azcosmos.NewPartitionKeyString(d.partition(i % partitions * d.together))
		return d.expect(ctx, "SELECT * FROM c WHERE c.kind = @kind", key, "claim", d.together)
	})
}

// expect runs a query with the parameter @kind, and returns an error unless it has exactly want results.
func (d *documents) expect(ctx context.Context, text string, key azcosmos.PartitionKey, kind string, want int) error {
	pages := d.container.NewQueryItemsPager(text, key, &azcosmos.QueryOptions{
		QueryParameters: []azcosmos.QueryParameter{{Name: "@kind", Value: kind}},
	})
	got := 0
	for pages.More() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		got += len(page.Items)
	}
	if got != want {
		return fmt.Errorf("%s returned %d items, want %d", text, got, want)
	}
	return nil
}
