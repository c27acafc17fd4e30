package disk

import (
	"maps"
	"slices"
)

// index maps each key to the location of its current value in the log.
type index struct {
	buckets map[string]*bucket
	live    int64 // approximate size in bytes of all live records
}

type bucket struct {
	places map[string]place
	live   int64
}

// place is the location of a value in the log. It is kept small because the index holds one per key.
type place struct {
	segment, offset, size uint32
}

// overhead approximates the bytes that a record needs in addition to its bucket, key and value.
const overhead = 8

func newIndex() index { return index{buckets: make(map[string]*bucket)} }

// put records the location of a key's value in the named bucket. It updates the byte counts of current (live) records,
// for the bucket and for the whole index.
func (x *index) put(name, key []byte, p place) {
	b := x.buckets[string(name)]
	if b == nil {
		b = &bucket{places: make(map[string]place)}
		x.buckets[string(name)] = b
	}
	grown := int64(p.size)
	if old, ok := b.places[string(key)]; ok {
		grown -= int64(old.size)
	} else {
		grown += int64(len(name) + len(key) + overhead)
	}
	b.places[string(key)] = p
	b.live += grown
	x.live += grown
}

func (x *index) delete(name, key []byte) {
	b := x.buckets[string(name)]
	if b == nil {
		return
	}
	old, ok := b.places[string(key)]
	if !ok {
		return
	}
	delete(b.places, string(key))
	shrunk := int64(len(name) + len(key) + overhead + int(old.size))
	b.live -= shrunk
	x.live -= shrunk
	if len(b.places) == 0 {
		delete(x.buckets, string(name))
	}
}

func (x *index) drop(name []byte) {
	if b := x.buckets[string(name)]; b != nil {
		x.live -= b.live
		delete(x.buckets, string(name))
	}
}

// has reports whether the key's current value is stored at the given location.
func (x *index) has(name, key []byte, at place) bool {
	b := x.buckets[string(name)]
	return b != nil && b.places[string(key)] == at
}

// each calls visit for every key, sorted by bucket and then by key.
func (x *index) each(visit func(bucket, key string, p place) error) error {
	for _, name := range slices.Sorted(maps.Keys(x.buckets)) {
		places := x.buckets[name].places
		keys := make([]string, 0, len(places))
		for key := range places {
			keys = append(keys, key)
		}
		slices.Sort(keys)
		for _, key := range keys {
			if err := visit(name, key, places[key]); err != nil {
				return err
			}
		}
	}
	return nil
}
