package cosmos

import (
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// MaxPartitions limits the physical partitions of one container.
const MaxPartitions = 1000

// hashSpace is the size of the hash space that a container's physical partitions divide between them. A partition key's
// position in that space is the first 64 bits of its hash, the effective partition key. The two highest bits are always
// zero.
const hashSpace = 1 << 62

// keyRange is a physical partition. It covers the positions from Min (inclusive) to Max (exclusive). All
// ranges of a container share one LSN sequence.
type keyRange struct {
	ID       int
	Min, Max uint64
	Parents  []int // IDs of the ranges that it was split from, oldest first
}

var wholeRange = keyRange{Max: hashSpace}

// divide splits the range into n equal ranges, numbered from firstID.
func (r keyRange) divide(n, firstID int, parents []int) []keyRange {
	width := (r.Max - r.Min) / uint64(n)
	children := make([]keyRange, n)
	for i := range children {
		start := r.Min + uint64(i)*width
		children[i] = keyRange{ID: firstID + i, Min: start, Max: start + width, Parents: parents}
	}
	children[n-1].Max = r.Max
	return children
}

// Split replaces each physical partition of a container with n children. Requests for a
// replaced partition get 410/1002. Continuations and session tokens remain valid.
//
// A query page reads only one physical partition, so after a split a page can be empty although more results follow. A
// container with a version 1 partition key always has one partition: Split returns an error for it.
func (s *Server) Split(database, container string, n int) error {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	k, f := s.store.find(target{database: database, container: container})
	switch {
	case f != nil:
		return f
	case k.settings.key.version != 2:
		return notImplemented("splits of a container whose partition key is of version 1")
	case n < 2 || n > MaxPartitions/len(k.ranges):
		return badRequest("Cannot split %d partitions into %d each: give at least 2, for at most %d in total.", len(k.ranges), n, MaxPartitions)
	}
	var children []keyRange
	for _, r := range k.ranges {
		children = append(children, r.divide(n, k.nextRangeID()+len(children), append(slices.Clip(r.Parents), r.ID))...)
	}
	k.setRanges(children)
	return nil
}

func (k *container) nextRangeID() int { return k.ranges[len(k.ranges)-1].ID + 1 }

func positionOf(key partitionKey) uint64 {
	_, high := murmur3(hashed(key[0]))
	return high % hashSpace
}

// position returns the hash position of the item's partition key. It is computed on first use.
func (d *document) position() uint64 {
	if cached := d.cachedPosition.Load(); cached != 0 {
		return cached
	}
	// d.partition is the partition key as a JSON array, in which {} stands for an undefined component. The parsed {}
	// need not be converted back to undefined, because both have the same hash.
	key := partitionKey(mustParse(d.partition).([]any))
	position := positionOf(key)
	d.cachedPosition.Store(position)
	return position
}

func rangeAt(ranges []keyRange, position uint64) *keyRange {
	return &ranges[slices.IndexFunc(ranges, func(r keyRange) bool { return position < r.Max })]
}

// rangeOf returns the physical partition that holds a key. It returns nil, meaning all partitions, if the key
// is nil or the container has only one.
func (k *container) rangeOf(key partitionKey) *keyRange {
	if key == nil || len(k.ranges) == 1 {
		return nil
	}
	return rangeAt(k.ranges, positionOf(key))
}

// requestedRange returns the physical partition that a request names by its range ID or by a partition key. A nil range
// means the whole container.
func (k *container) requestedRange(c *call, key partitionKey) (*keyRange, *failure) {
	header := c.header("X-Ms-Documentdb-Partitionkeyrangeid")
	if header == "" {
		return k.rangeOf(key), nil
	}
	id := strings.TrimPrefix(header, k.rid+",")
	i := slices.IndexFunc(k.ranges, func(r keyRange) bool { return strconv.Itoa(r.ID) == id })
	switch {
	case i < 0:
		return nil, goneRange(header)
	case len(k.ranges) == 1:
		return nil, nil
	}
	return &k.ranges[i], nil
}

func (r *keyRange) contains(position uint64) bool { return r.Min <= position && position < r.Max }

// only yields the items that are in the range. A nil range includes all items.
func (r *keyRange) only(all iter.Seq[*document]) iter.Seq[*document] {
	if r == nil {
		return all
	}
	return func(yield func(*document) bool) {
		for d := range all {
			if r.contains(d.position()) && !yield(d) {
				return
			}
		}
	}
}

func (all items) in(r *keyRange) items {
	return func(after uint64) iter.Seq[*document] { return r.only(all(after)) }
}

// honours reports whether a session token that names the given range ID applies to r. It does if the ID is that of
// r, or of a range that r was split from. Every token applies to a nil range.
func (r *keyRange) honours(id string) bool {
	n, err := strconv.Atoi(id)
	return r == nil || err == nil && (n == r.ID || slices.Contains(r.Parents, n))
}

// sessionTokenOf returns the session token of r, or the combined token of all ranges if r is nil.
func (k *container) sessionTokenOf(r *keyRange) string {
	if r == nil && len(k.ranges) == 1 {
		r = &k.ranges[0]
	}
	if r != nil {
		return strconv.Itoa(r.ID) + ":-1#" + strconv.FormatUint(k.lsn, 10)
	}
	tokens := make([]string, len(k.ranges))
	for i := range k.ranges {
		tokens[i] = k.sessionTokenOf(&k.ranges[i])
	}
	return strings.Join(tokens, ",")
}

func boundary(position uint64) string {
	switch position {
	case 0:
		return firstEffective
	case hashSpace:
		return lastEffective
	}
	return fmt.Sprintf("%016X%016X", position, 0)
}

// serveRanges lists the physical partitions. Clients repeat the request with the last page's ETag until they
// get a 304.
func (s *Server) serveRanges(c *call) reply {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	if c.request.Method != http.MethodGet {
		return s.record(c, reply{failure: notAllowed(c)})
	}
	k, f := s.store.find(c.target)
	if f != nil {
		return s.record(c, reply{failure: f})
	}
	etag := fmt.Sprintf(`"%s-ranges-%d"`, k.rid, k.nextRangeID())
	if none := c.header("If-None-Match"); none == etag || none == "*" {
		return s.record(c, reply{status: http.StatusNotModified, etag: none, session: k.sessionToken()})
	}
	var list []value
	for _, r := range k.ranges {
		rid := ridOf(databaseBytes(k.database.serial), containerBytes(k.serial), []byte{byte(r.ID + 2), byte((r.ID + 2) >> 8), 0, 0, 0, 0, 0, 0x50})
		parents := []any{}
		for _, id := range r.Parents {
			parents = append(parents, strconv.Itoa(id))
		}
		list = append(list, &object{[]member{
			{"_rid", rid},
			{"id", strconv.Itoa(r.ID)},
			{"_etag", `"00000000-0000-0000-0000-000000000000"`},
			{"minInclusive", boundary(r.Min)},
			{"maxExclusive", boundary(r.Max)},
			{"ridPrefix", integerOf(int64(r.ID))},
			{"_self", k.self() + "pkranges/" + rid + "/"},
			{"throughputFraction", numberOf(1 / float64(len(k.ranges)))},
			{"status", "online"},
			{"parents", parents},
			{"ownedArchivalPKRangeIds", []any{}},
			{"_ts", integerOf(s.hub.Now().Unix())},
			{"lsn", integerOf(int64(k.lsn))},
		}})
	}
	return s.record(c, reply{status: http.StatusOK, etag: etag, session: k.sessionToken(), body: feedBody(k.rid, "PartitionKeyRanges", list)})
}
