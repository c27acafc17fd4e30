package queues

import (
	"context"
	"maps"
	"slices"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
)

// ReceiptFinder searches the receipts of projections.
type ReceiptFinder interface {
	// Receipts returns, by entity, up to limit receipts that a container has under any of the keys.
	Receipts(ctx context.Context, container string, keys []string, limit int) (map[string][]receipt.Receipt, error)
}

// keysPerQuery is the most receipt keys that one Cosmos DB query looks up.
const keysPerQuery = 100

// place identifies a receipt within its container: by partition key (entity) and event key.
type place struct{ entity, key string }

// receipts caches receipts of one container. Each query reads the receipts of some keys, across all entities.
type receipts struct {
	found   map[place]*receipt.Receipt
	queried map[string]bool // by receipt key; false if lookup has requested the key and no query has read it yet
}

func newReceipts() receipts {
	return receipts{found: map[place]*receipt.Receipt{}, queried: map[string]bool{}}
}

// lookup implements receipt.Lookup from the receipts read so far. If key has not been queried yet, lookup returns
// nil, and marks the key for the next Cosmos DB query.
func (all receipts) lookup(entity, key string) *receipt.Receipt {
	if !all.queried[key] {
		all.queried[key] = false
	}
	return all.found[place{entity, key}]
}

// read fills the cache with the receipts that the callback search needs. It runs the callback, queries Cosmos DB for
// the keys that the callback passed to lookup, and repeats until there is no new key. Several rounds may be needed,
// because a repaired event's receipt points to the receipt of its repair (receipt/R13).
func (all receipts) read(ctx context.Context, f ReceiptFinder, container string, search func()) error {
	for {
		search()
		keys := slices.DeleteFunc(slices.Sorted(maps.Keys(all.queried)), func(key string) bool { return all.queried[key] })
		if len(keys) == 0 {
			return nil
		}
		for chunk := range slices.Chunk(keys, keysPerQuery) {
			byEntity, err := f.Receipts(ctx, container, chunk, len(chunk)*maxReceipts)
			for entity, list := range byEntity {
				for _, r := range list {
					all.found[place{entity, r.Key}] = &r
				}
			}
			if err != nil {
				search()
				return err
			}
			for _, key := range chunk {
				all.queried[key] = true
			}
		}
	}
}

// SearchReceipts finds the receipts that were written for rejected events since they were dead-lettered.
func (in *Inspector) SearchReceipts(ctx context.Context, f ReceiptFinder, page []delivery.Dead) error {
	letters := map[string][][]delivery.ReceiptRef{} // by container
	for _, dead := range page {
		if refs := dead.Receipts(); len(refs) > 0 {
			letters[refs[0].Container] = append(letters[refs[0].Container], refs)
		}
	}
	in.receipts = map[string]receipts{}
	for _, container := range slices.Sorted(maps.Keys(letters)) {
		all := newReceipts()
		if err := all.read(ctx, f, container, func() {
			for _, refs := range letters[container] {
				statusOf(refs, all.lookup)
			}
		}); err != nil {
			return err
		}
		in.receipts[container] = all
	}
	return nil
}

// eventStatus returns what the receipts that SearchReceipts found show about a dead letter.
func (in *Inspector) eventStatus(dead delivery.Dead) receipt.Status {
	refs := dead.Receipts()
	if len(refs) == 0 {
		return receipt.Unrecorded
	}
	found := in.receipts[refs[0].Container].found
	return statusOf(refs, func(entity, key string) *receipt.Receipt { return found[place{entity, key}] })
}

func statusOf(refs []delivery.ReceiptRef, lookup receipt.Lookup) receipt.Status {
	var edit *receipt.Ref
	if last := refs[len(refs)-1]; len(refs) > 1 {
		edit = &receipt.Ref{Entity: last.Entity, Key: last.Key, Digest: last.Digest}
	}
	return receipt.StatusOf(receipt.Ref{Entity: refs[0].Entity, Key: refs[0].Key, Digest: refs[0].Digest}, edit, lookup)
}
