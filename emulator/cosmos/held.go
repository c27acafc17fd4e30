package cosmos

// held stores a container's items, with one collection for each way of looking them up. The store's lock
// guards it.
type held struct {
	items      map[itemName]*document
	partitions map[string]*sequence[*document] // each logical partition's items, in creation order
	inOrder    *sequence[*document]            // all items in creation order
	changed    *sequence[*document]            // all items in change feed order
	indexes    map[string]*index               // by property path
	swept      uint64                          // ordinal of the last item that container.sweep checked for expiry
}

// itemName identifies an item within its container.
type itemName struct{ partition, id string }

func nothingHeld() held {
	return held{
		items: map[itemName]*document{}, partitions: map[string]*sequence[*document]{},
		inOrder: newSequence(byAge), changed: newSequence(byChange),
	}
}

// clock is the emulator's time in Unix seconds, plus the switches that disable parts of TTL handling in tests.
type clock struct {
	seconds int64
	expiry  bool // items expire
	own     bool // an item's ttl property overrides the container's default
	never   bool // an item's ttl of -1 means that it never expires
}

// live returns an item, or nil if it is missing or expired. It deletes the item if it has expired.
//
// The caller of this and the following methods holds the store's lock.
func (c *container) live(partition, id string, now clock) *document {
	d := c.items[itemName{partition, id}]
	if d != nil && c.settings.expired(d, now) {
		c.forget(d)
		return nil
	}
	return d
}

// keep stores and persists a new version of an item. It modifies d, so d must not be visible to readers yet.
func (c *container) keep(d *document) {
	c.share(d)
	c.place(d)
	c.write(d)
}

// forget deletes an item from memory and from disk.
func (c *container) forget(d *document) {
	c.remove(d)
	c.erase(d)
}

// share makes d use the same partition key string as the other items of its partition, to save memory.
func (h *held) share(d *document) {
	if partition := h.partitions[d.partition]; partition != nil {
		first, _ := partition.first() // empty partitions are deleted, so there is an item
		d.partition = first.partition
	}
}

// place adds d to every collection, replacing the item's previous version. It must not modify d: a replica
// shares its documents with the primary, where queries may be reading them.
func (h *held) place(d *document) {
	partition := h.partitions[d.partition]
	if partition == nil {
		partition = newSequence(byAge)
		h.partitions[d.partition] = partition
	}
	name := itemName{d.partition, d.id}
	if before := h.items[name]; before != nil {
		h.changed.drop(before)
		for _, x := range h.indexes {
			x.remove(before)
		}
	}
	h.items[name] = d
	partition.put(d)
	h.inOrder.put(d)
	h.changed.put(d)
	for _, x := range h.indexes {
		x.add(d)
	}
}

func (h *held) remove(d *document) {
	delete(h.items, itemName{d.partition, d.id})
	partition := h.partitions[d.partition]
	if partition.drop(d); partition.length == 0 {
		delete(h.partitions, d.partition)
	}
	h.inOrder.drop(d)
	h.changed.drop(d)
	for _, x := range h.indexes {
		x.remove(d)
	}
}

// sweptAtOnce is the number of items that each commit checks for expiry.
const sweptAtOnce = 2

// sweep checks the next few items and deletes those that have expired. Without it, expired items that are
// never read again would accumulate.
func (c *container) sweep(now clock) {
	if c.settings.ttl == 0 || !now.expiry {
		return
	}
	var expired []*document
	looked := 0
	for d := range c.inOrder.from(&document{ordinal: c.swept + 1}) {
		if c.settings.expired(d, now) {
			expired = append(expired, d)
		}
		c.swept = d.ordinal
		if looked++; looked == sweptAtOnce {
			break
		}
	}
	if looked < sweptAtOnce {
		c.swept = 0
	}
	for _, d := range expired {
		c.forget(d)
	}
}
