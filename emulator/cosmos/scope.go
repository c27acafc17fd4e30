package cosmos

import (
	"iter"
	"slices"
)

// items is a snapshot of the items in a query's scope, and can be read without the store's lock. It yields
// them in creation order, starting after the given ordinal.
type items func(after uint64) iter.Seq[*document]

// ordinalOf returns the nth item's creation number in its container, or 0 if there are fewer than n items.
func (all items) ordinalOf(n int) uint64 {
	for d := range all(0) {
		if n--; n == 0 {
			return d.ordinal
		}
	}
	return 0
}

// indexAt is the minimum number of items for which a query uses an index. Fewer items are scanned.
const indexAt = 64

// scope returns the unexpired items that a query must examine. It narrows them down by the partition key, unless that
// is nil, and by the filter's conditions on paths that the indexing policy covers. The emulator may find these items
// with an in-memory index or with a scan. Both give the same items, so the request charge is deterministic.
//
// The caller holds the store's lock, but may read the result after releasing it.
func (c *container) scope(key partitionKey, now clock, demanded []bound) items {
	demanded = slices.DeleteFunc(demanded, func(b bound) bool {
		// With the indexing mode "consistent", id and _ts are always indexed: see
		// "Indexing policies in Azure Cosmos DB".
		always := !c.settings.unindexed && len(b.path) == 1 && (b.path[0] == "id" || b.path[0] == "_ts")
		return !always && !c.settings.indexes(b.path)
	})
	confined, set := "", c.settings
	base := c.inOrder
	if key != nil {
		confined = key.canonical()
		if base = c.partitions[confined]; base == nil {
			return func(uint64) iter.Seq[*document] { return func(func(*document) bool) {} }
		}
	}
	find := c.cheapest(base, demanded)
	return func(after uint64) iter.Seq[*document] {
		return func(yield func(*document) bool) {
			for d := range find(after) {
				if key != nil && d.partition != confined || set.expired(d, now) {
					continue
				}
				if admitted(d, demanded) && !yield(d) {
					return
				}
			}
		}
	}
}

func admitted(d *document, demanded []bound) bool {
	return !slices.ContainsFunc(demanded, func(b bound) bool { return !b.admits(d) })
}

// cheapest returns the items that may match a query. It finds them by scanning the given items or by using one index,
// whichever costs less. The caller must still apply the query's filter.
func (c *container) cheapest(base *sequence[*document], demanded []bound) items {
	least := base.length
	var by *index
	var chosen bound
	for _, b := range demanded {
		if least < indexAt {
			break
		}
		// Items that lack the property also satisfy this condition, and an index would miss them.
		if b.undefined {
			continue
		}
		x := c.indexOf(b.path)
		if x == nil {
			continue
		}
		cost := x.count(b)
		if !b.exact() {
			cost *= sorting
		}
		if cost < least {
			least, by, chosen = cost, x, b
		}
	}
	if by == nil {
		all := base.snapshot()
		return func(after uint64) iter.Seq[*document] { return all.from(&document{ordinal: after + 1}) }
	}
	entries := by.entries.snapshot()
	return func(after uint64) iter.Seq[*document] { return chosen.find(entries, after) }
}

// sorting is a cost factor for the choice between an index and a scan (container.cheapest). An index's estimated cost
// is multiplied by it if the items found must then be sorted into creation order.
const sorting = 4

func (b bound) find(entries *sequence[indexEntry], after uint64) iter.Seq[*document] {
	if b.exact() {
		return b.runs[0].in(entries, after)
	}
	var found []*document
	for _, r := range b.runs {
		for d := range r.in(entries, 0) {
			if d.ordinal > after {
				found = append(found, d)
			}
		}
	}
	slices.SortFunc(found, byAge)
	return slices.Values(slices.Compact(found)) // key ranges may overlap, so remove duplicates
}

// indexOf returns the index for a path, building it on first use. It returns nil if the container already has
// maxIndexes others. The caller holds the store's lock.
func (c *container) indexOf(path []string) *index {
	name := joinPath(path)
	x := c.indexes[name]
	if x == nil && len(c.indexes) < maxIndexes {
		x = newIndex(path)
		for d := range c.inOrder.from(&document{}) {
			x.add(d)
		}
		if c.indexes == nil {
			c.indexes = map[string]*index{}
		}
		c.indexes[name] = x
	}
	return x
}
