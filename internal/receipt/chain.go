package receipt

import "slices"

// A repair may move an event to another entity or key, where the original's receipt does not
// guard it, and no transaction spans two partitions. So the repair first writes a mark: a receipt
// in the original's place that changes nothing and names the repair's place. If that repair is
// rejected, the next one marks its place in turn:
//
//	original ──mark──▶ rejected repair ──mark──▶ second repair: applied
//
// Every form of the event is recorded at the end of this chain, so only one can be applied (R13).
// A rejected form writes nothing, so another event may take its place. The chain then continues
// under a spare key in the same partition, as it does when it returns to one of its own marks.

// Ref is the place of an event's receipt, and the digest of the event.
type Ref struct {
	Entity string `json:"entity"`
	Key    string `json:"key"`
	Digest string `json:"digest"`
}

// Ref returns the event's reference.
func (e Event) Ref() Ref { return Ref{Entity: e.Entity, Key: e.Key, Digest: e.Digest} }

func (r Ref) samePlace(other Ref) bool { return r.Entity == other.Entity && r.Key == other.Key }

// SpareKey returns the key under which the chain of an original starts if a repair has taken its key.
func SpareKey(key string) string { return key + " (repaired)" }

// Lookup returns the receipt or mark in a place, or nil.
type Lookup func(entity, key string) *Receipt

// Chain is the result of following an event's marks.
type Chain struct {
	End       Ref      // where the event is or will be recorded
	Receipt   *Receipt // at End, or nil
	Contested bool     // Receipt is of another body that the producer sent under the original's key

	origin  Ref   // the RepairOf of the next receipt or mark
	origins []Ref // the RepairOf of each mark
	form    Ref   // the original, or what the last mark names
	marks   []Ref // the places of the marks
}

// Follow follows the marks of an original. Receipts never change, so all callers find the same chain.
func Follow(original Ref, lookup Lookup) Chain {
	c := Chain{End: original, origin: original, form: original}
	spare := SpareKey(original.Key)
	for {
		r := lookup(c.End.Entity, c.End.Key)
		switch {
		case r == nil:
			return c
		case c.owns(r) && r.ReplacedBy == nil:
			c.Receipt = r
			return c
		case c.owns(r) && !c.marked(c.End):
			if r.RepairOf != nil {
				c.origin = *r.RepairOf // differs if two originals were edited to one body: they now share a chain
			}
			c.marks, c.origins = append(c.marks, c.End), append(c.origins, c.origin)
			c.End, c.form = *r.ReplacedBy, *r.ReplacedBy
			spare = SpareKey(c.End.Key) + r.W // no other mark leads there
		case c.End.Key == spare, c.marks == nil && (r.RepairOf == nil || r.RepairOf.samePlace(original)):
			c.Receipt, c.Contested = r, true
			return c
		default:
			c.End.Key = spare
		}
	}
}

// owns reports whether a receipt or mark at the chain's end is of the chain's event.
func (c Chain) owns(r *Receipt) bool {
	return r.Digest == c.form.Digest || r.RepairOf != nil && *r.RepairOf == c.origin
}

func (c Chain) marked(place Ref) bool { return slices.ContainsFunc(c.marks, place.samePlace) }

// Status is what the receipts show about a rejected event.
type Status int

// The statuses.
const (
	Unrecorded Status = iota // it can be replayed or repaired
	KeyTaken                 // unrecorded, but another event has its key: it can only be repaired
	Recorded                 // a duplicate of it is recorded
	Replaced                 // another form of it is recorded
	Contested                // the producer sent another body under the original's key, perhaps a correction
)

// StatusOf returns the status of a rejected event. edit is nil unless the event is a repair of original.
// A mark alone records nothing: the rejected event may have written it, and be the only copy.
func StatusOf(original Ref, edit *Ref, lookup Lookup) Status {
	form := original
	if edit != nil {
		form = *edit
	}
	c, r := Follow(original, lookup), lookup(form.Entity, form.Key)
	switch {
	case r != nil && r.ReplacedBy == nil && r.Digest == form.Digest:
		return Recorded
	case c.Contested:
		return Contested
	case c.Receipt != nil:
		return Replaced
	case r == nil, r.ReplacedBy != nil && (edit != nil || r.Digest == form.Digest):
		return Unrecorded // only a repair passes another event's mark
	}
	return KeyTaken
}
