package cosmos

import (
	"encoding/binary"
	"encoding/hex"
	"iter"
	"math"
	"math/bits"
	"slices"
	"strings"
)

// An effective partition key is the hash of a partition key, in hexadecimal. It determines the physical
// partition that holds a logical partition. Clients and Azure describe partition key ranges with these
// hashes, from "" to "FF".

const (
	firstEffective = ""
	lastEffective  = "FF"
)

// effective returns the effective partition key of a key, or of a prefix of a hierarchical key. It returns
// false for version 1 partition keys, which use a different hash that the emulator does not implement.
func (d keyDefinition) effective(key partitionKey) (string, bool) {
	if d.version != 2 {
		return "", false
	}
	var text strings.Builder
	for _, c := range key {
		text.WriteString(effectiveOf(c))
	}
	return text.String(), true
}

// effectiveOf hashes one partition key component. It reverses the hash's bytes and clears the two highest
// bits, so that every result sorts before "FF".
func effectiveOf(component value) string {
	low, high := murmur3(hashed(component))
	var b [16]byte
	binary.LittleEndian.PutUint64(b[:8], low)
	binary.LittleEndian.PutUint64(b[8:], high)
	slices.Reverse(b[:])
	b[0] &= 0x3f
	return strings.ToUpper(hex.EncodeToString(b[:]))
}

// hashed returns the hash input for a partition key component: a type byte followed by the value.
func hashed(component value) []byte {
	switch v := component.(type) {
	case nil:
		return []byte{1}
	case bool:
		if v {
			return []byte{3}
		}
		return []byte{2}
	case number:
		return binary.LittleEndian.AppendUint64([]byte{5}, math.Float64bits(v.f))
	case string:
		return append(append([]byte{8}, v...), 0xff)
	}
	return []byte{0} // undefined
}

// murmur3 is MurmurHash3_x64_128 with seed 0.
func murmur3(data []byte) (h1, h2 uint64) {
	const c1, c2 = 0x87c37b91114253d5, 0x4cf5ad432745937f
	size := uint64(len(data))
	mixed1 := func(k uint64) uint64 { return bits.RotateLeft64(k*c1, 31) * c2 }
	mixed2 := func(k uint64) uint64 { return bits.RotateLeft64(k*c2, 33) * c1 }
	for ; len(data) >= 16; data = data[16:] {
		h1 ^= mixed1(binary.LittleEndian.Uint64(data))
		h1 = (bits.RotateLeft64(h1, 27)+h2)*5 + 0x52dce729
		h2 ^= mixed2(binary.LittleEndian.Uint64(data[8:]))
		h2 = (bits.RotateLeft64(h2, 31)+h1)*5 + 0x38495ab5
	}
	var tail [16]byte
	copy(tail[:], data)
	h1 ^= mixed1(binary.LittleEndian.Uint64(tail[:]))
	h2 ^= mixed2(binary.LittleEndian.Uint64(tail[8:]))
	h1 ^= size
	h2 ^= size
	h1 += h2
	h2 += h1
	h1, h2 = avalanche(h1), avalanche(h2)
	h1 += h2
	h2 += h1
	return h1, h2
}

func avalanche(k uint64) uint64 {
	k = (k ^ k>>33) * 0xff51afd7ed558ccd
	k = (k ^ k>>33) * 0xc4ceb9fe1a85ec53
	return k ^ k>>33
}

// effectiveRange is a range of effective partition keys. It includes min and excludes max.
type effectiveRange struct{ min, max string }

// effectiveRange parses the x-ms-start-epk and x-ms-end-epk headers. It returns nil for the whole container.
func (c *call) effectiveRange(d keyDefinition) (*effectiveRange, *failure) {
	r := effectiveRange{c.header("X-Ms-Start-Epk"), c.header("X-Ms-End-Epk")}
	switch {
	case r.min == "" && r.max == "", r.min == firstEffective && r.max == lastEffective:
		return nil, nil
	case d.version != 2:
		return nil, notImplemented("a range of effective partition keys (x-ms-start-epk, x-ms-end-epk) of a container whose partition key is of version 1")
	case r.max == "" || r.max < r.min:
		return nil, badRequest("The effective partition key range from %q to %q is invalid.", r.min, r.max)
	}
	return &r, nil
}

// holds reports whether an item is in the range.
func (r *effectiveRange) holds(d keyDefinition, item *object) bool {
	key, f := d.of(item)
	if f != nil {
		return false
	}
	text, _ := d.effective(key)
	return r.min <= text && text < r.max
}

// only filters the items, and keeps those whose effective partition key is in the range. A nil range keeps every item.
func (r *effectiveRange) only(d keyDefinition, all iter.Seq[*document]) iter.Seq[*document] {
	if r == nil {
		return all
	}
	return func(yield func(*document) bool) {
		for one := range all {
			if r.holds(d, one.body()) && !yield(one) {
				return
			}
		}
	}
}

func (all items) within(r *effectiveRange, d keyDefinition) items {
	return func(after uint64) iter.Seq[*document] { return r.only(d, all(after)) }
}
