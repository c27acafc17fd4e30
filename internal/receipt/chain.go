package receipt

import "slices"

// A repair is an operator's edit of a rejected event. It may move the event to another place (entity and key), where
// the original's receipt does not guard it, and no transaction spans two partitions. So the repair first writes a
// mark: a receipt in the original's place that changes nothing and points to the repair's place. If that repair is
// rejected, the next one marks its place in turn:
//
//	original ──mark──▶ rejected repair ──mark──▶ second repair: applied
//
// The original and every repair are recorded at the end of this chain, so only one can be applied (receipt/R13).
// A rejected event writes nothing, so another event may take its place. The chain then continues
// under a spare key in the same partition, as it does when it returns to one of its own marks.

// Ref identifies an event: the entity and key under which its receipt is stored, and the digest of its content.
type Ref struct {
	Entity string `json:"entity"`
	Key    string `json:"key"`
	Digest string `json:"digest"`
}

// Ref returns the entity, key and content digest that identify the event.
func (e Event) Ref() Ref { return Ref{Entity: e.Entity, Key: e.Key, Digest: e.Digest} }

func (r Ref) samePlace(other Ref) bool { return r.Entity == other.Entity && r.Key == other.Key }

// SpareKey returns the key under which an event's receipt is stored if the repair of another event has taken its key.
func SpareKey(key string) string { return key + " (repaired)" }

// Lookup returns the receipt that is stored under an entity and key, or nil. The receipt may be a mark,
// which only points from a rejected event to its repair.
type Lookup func(entity, key string) *Receipt

// Chain is the result of following an event's marks: the receipts that point from a rejected event to its repair.
type Chain struct {
	End       Ref      // where the event is or will be recorded
	Receipt   *Receipt // the receipt that is stored at End, or nil
	Contested bool     // Receipt belongs to a different event, which the producer sent with the rejected event's key

	origin  Ref   // the value for RepairOf in the chain's next receipt or mark
	origins []Ref // the RepairOf of each mark
	form    Ref   // the newest edit of the event: the repair that the last mark points to, or the original
	marks   []Ref // the locations of the marks, which are receipts that point from a rejected event to its repair
}

// Follow finds where a rejected event is or will be recorded. It follows the event's marks: receipts whose
// ReplacedBy points to an operator's repair of the event. Receipts never change, so all callers find the same
// chain.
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
				c.origin = *r.RepairOf // this changes origin only if two originals were edited to the same body
			}
			c.marks, c.origins = append(c.marks, c.End), append(c.origins, c.origin)
			c.End, c.form = *r.ReplacedBy, *r.ReplacedBy
			spare = SpareKey(c.End.Key) + r.W // r.W is the receipt's random nonce, so no other chain has this key
		case c.End.Key == spare, c.marks == nil && (r.RepairOf == nil || r.RepairOf.samePlace(original)):
			c.Receipt, c.Contested = r, true
			return c
		default:
			c.End.Key = spare
		}
	}
}

// owns reports whether the receipt r, found at c.End, is for the event that c follows or for a repair of that event,
// rather than for another event with the same key.
func (c Chain) owns(r *Receipt) bool {
	return r.Digest == c.form.Digest || r.RepairOf != nil && *r.RepairOf == c.origin
}

func (c Chain) marked(place Ref) bool { return slices.ContainsFunc(c.marks, place.samePlace) }

// Status is what the receipts show about a rejected event.
type Status int

// The values of Status.
const (
	Unrecorded Status = iota // the event has no receipt, so it can be replayed or repaired
	KeyTaken                 // another event has a receipt under its key, so it can be repaired but not replayed
	Recorded                 // a duplicate of the event has a receipt
	Replaced                 // the event is superseded: its original or another repair has a receipt
	Contested                // the producer sent another body under the original's key, perhaps a correction
)

// StatusOf returns the status of a rejected event. edit is nil unless the event is an operator's repair of original.
//
// A receipt with ReplacedBy set (a mark) only points to a repair, and does not show that the event was recorded. A
// repair writes the mark first, and may then be rejected. The repair's dead letter may be the only remaining copy of
// the event.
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
		// The key has no receipt, or only a mark, which points to a repair. Another event's mark under the key blocks a
		// replay of the unedited event (KeyTaken, below), but does not block an edited one.
		return Unrecorded
	}
	return KeyTaken
}
