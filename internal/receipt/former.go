package receipt

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Former is the event that an earlier release or configuration would have derived from the same message. No receipt
// is written for a Former, but if its receipt already exists, the message is not applied again (receipt/R12).
type Former struct {
	Event
	// SameKey decides what a receipt under the former Key means if its content differs from this event's. If true, the
	// key identifies this event alone, so the receipt is a conflict. If false, the receipt is ignored. It is false, for
	// example, if an earlier release misread the key, so that unrelated events may share it. A receipt with the same
	// content makes the message a duplicate in both cases.
	SameKey bool
}

// findFormer looks for a receipt under the event's former keys, and returns the zero Decision if none applies.
// It reads the item before the receipts. So if another process applies the event under a former key after this
// search, the item has changed and this call's conditional write fails.
func (r *recording) findFormer(ctx context.Context) (d Decision, err error) {
	if len(r.event.Formers) > 0 && r.current == nil {
		if err := r.item(ctx); err != nil {
			return Decision{}, err
		}
	}
	for _, f := range r.event.Formers {
		stored, exists, err := r.primaryReceipt(ctx, f.Event)
		switch {
		case err != nil:
			return Decision{}, fmt.Errorf("read the former receipt %q: %w", f.Key, err)
		case !exists, stored.W == r.w: // ignore a receipt that this call wrote: the event's former key may equal its current one
		case Classify(stored, f.Event, r.w) == Duplicate:
			return Decision{Class: Duplicate, Receipt: stored}, stored.check()
		case f.SameKey: // a conflict, unless a later entry of Formers matches as a duplicate
			d = Decision{Class: Conflict, Receipt: stored}
		}
	}
	return d, nil
}

// primaryReceipt asks the primary replica whether e has a receipt and, if so, reads it. An ordinary read could miss the
// receipt on a lagging replica. That is harmless before creating the receipt, because the create would fail
// (receipt/R7). But the caller does not create this receipt, so it would never notice the miss.
func (rec *Recorder) primaryReceipt(ctx context.Context, e Event) (r Receipt, exists bool, err error) {
	limited, cancel := context.WithTimeout(ctx, rec.Timeout)
	defer cancel()
	if exists, err = rec.Store.HasReceipt(limited, e.Entity, e.Key); exists {
		r, err = rec.receipt(ctx, e)
	}
	return r, exists, err
}

// presentRef converts the reference to a rejected event, so that it has the key that the current configuration gives
// that event. The key may have changed since the rejection, as after setting -type-from.
func (e Event) presentRef(original Ref) Ref {
	if e.PresentKey != nil {
		original.Key = e.PresentKey(original.Key)
	}
	return original
}

// moveChain handles the repair of an event whose key has changed since the event was rejected, as after setting
// -type-from. Duplicates and later dead letters have only the new key, yet the event may be applied only once
// (receipt/R13). So unless the event or a repair is already recorded, moveChain writes a receipt that only
// points to the new key.
func (r *chainReader) moveChain(ctx context.Context, original, present Ref, d Delivery) (Chain, error) {
	for range maxAttempts {
		c := Follow(original, func(entity, key string) *Receipt { return r.read(ctx, entity, key) })
		if r.err != nil || c.Receipt != nil || slices.Contains(c.origins, present) {
			return c, r.err
		}
		c.origin = present
		if err := r.mark(ctx, c, present, d); err != nil {
			return Chain{}, err
		}
	}
	return Chain{}, errors.New("gave up marking it")
}

// unmarked filters an event's former identities. It omits those whose receipt only points to a repair in this
// chain, instead of recording that the event was processed.
func (c Chain) unmarked(formers []Former) []Former {
	return slices.DeleteFunc(slices.Clone(formers), func(f Former) bool { return c.marked(f.Ref()) })
}

// DecidedAs returns the version of e whose receipt produced the decision d. That is e itself, unless the receipt
// has a key that an earlier release or configuration derived for the event (e.Formers).
func (e Event) DecidedAs(d Decision) Event {
	for _, f := range e.Formers {
		if f.SameKey && f.Key == d.Receipt.Key {
			return f.Event
		}
	}
	return e
}
