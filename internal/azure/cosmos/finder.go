package cosmos

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// Finder reads what the workers of existing queues have stored about a message's deduplication key.
type Finder struct{ d *Database }

// Finder returns the Finder of the database.
func (d *Database) Finder() Finder { return Finder{d} }

func (f Finder) scopeList() *listItem[registry.Scope] {
	return &listItem[registry.Scope]{d: f.d, id: "~scopes"}
}

// Scopes returns the scopes that workers of existing queues have recorded, in one point read. A scope has what is
// needed to derive a claim id or receipt key from a business key. Every start reads them, so concurrent calls share a read.
func (f Finder) Scopes(ctx context.Context) ([]registry.Scope, error) {
	scopes, err := f.d.scopeReads.do(ctx, func(ctx context.Context) ([]registry.Scope, error) {
		list, err := f.scopeList().read(ctx)
		if err == nil {
			f.d.lastScopes.Store(new(list.entries))
		}
		return list.entries, err
	})
	return slices.Clone(scopes), err
}

// LastScopes returns what Scopes returned last for this Database, or nil. The caller must not change the result.
func (f Finder) LastScopes() []registry.Scope {
	if last := f.d.lastScopes.Load(); last != nil {
		return *last
	}
	return nil
}

// AddScopes adds to the stored list of scopes, which tools combine with a message's key to compute its claim id or
// receipt key. It writes only if a scope is new. If the list is full, the oldest scopes are dropped.
func (f Finder) AddScopes(ctx context.Context, scopes []registry.Scope) error {
	complete := func(stored []registry.Scope) bool {
		return !slices.ContainsFunc(scopes, func(s registry.Scope) bool { return !slices.Contains(stored, s) })
	}
	stored, err := f.Scopes(ctx)
	if err != nil || complete(stored) {
		return err
	}
	_, err = f.scopeList().modify(ctx, func(list *storedList[registry.Scope]) (changed bool) {
		if complete(list.entries) { // concurrent starts add the same scope
			return false
		}
		var kept []registry.Scope
		byConsumer := map[string]int{}
		for _, s := range slices.Backward(append(list.entries, scopes...)) {
			if len(kept) < maxListEntries && byConsumer[s.Consumer] < registry.MaxScopes && !slices.Contains(kept, s) {
				kept = append(kept, s)
				byConsumer[s.Consumer]++
			}
		}
		slices.Reverse(kept)
		list.entries = kept
		return true
	})
	return err
}

// Claim reads a claim, or returns message.ErrNotFound.
func (f Finder) Claim(ctx context.Context, id string) (claim.Stored, error) {
	return f.d.Claims().Record(id).Read(ctx)
}

// Receipts returns up to limit receipts that have any of the keys, grouped by the entity that their event changed. The
// entity is the partition key, and the caller does not know it. So Receipts queries all partitions. It filters on the
// document id, which Cosmos DB always indexes.
func (f Finder) Receipts(ctx context.Context, container string, keys []string, limit int) (map[string][]receipt.Receipt, error) {
	properties, err := f.d.readContainer(ctx, container)
	if err != nil || properties == nil {
		return nil, err
	}
	paths := properties.PartitionKeyDefinition.Paths
	if len(paths) != 1 {
		return nil, fmt.Errorf("%w: container %s has the partition key %s, which no projection uses", message.ErrRefused, container, list(paths))
	}
	l := layout{KeyField: strings.TrimPrefix(paths[0], "/")}
	names, parameters := make([]string, len(keys)), make([]azcosmos.QueryParameter, len(keys))
	for i, key := range keys {
		names[i] = fmt.Sprintf("@p%d", i)
		parameters[i] = azcosmos.QueryParameter{Name: names[i], Value: receipt.ID(key)}
	}
	query := "SELECT * FROM c WHERE c.id IN (" + strings.Join(names, ", ") + ")"
	o := &operation{name: "find receipts in " + container}
	var documents []jsontext.Value
	err = f.d.onContainer(ctx, o, container, querying(query, &azcosmos.QueryOptions{QueryParameters: parameters}, limit, &documents))
	found := map[string][]receipt.Receipt{}
	for _, document := range documents {
		var fields map[string]jsontext.Value
		var entity string
		r, invalid := l.decodeReceipt(document)
		invalid = errors.Join(invalid, unmarshal(document, &fields), unmarshal(fields[l.KeyField], &entity))
		if invalid != nil {
			return found, fmt.Errorf("%s: %w", o, invalid)
		}
		found[entity] = append(found[entity], r)
	}
	return found, err
}
