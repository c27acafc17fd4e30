package receipt

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Former is an event as an earlier release or configuration derived it from the same message. No receipt is written
// for it, but if one exists, the event is not applied again (receipt/R12).
type Former struct {
	Event
	// SameKey is true if no unrelated event can have this former Key. A receipt with other content is then a
	// conflict. SameKey is false if an earlier release misread the key, so that unrelated events may share it.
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
		case !exists, stored.W == r.w: // ignore this recording's own receipt: a former key may equal the current one
		case Classify(stored, f.Event, r.w) == Duplicate:
			return Decision{Class: Duplicate, Receipt: stored}, stored.check()
		case f.SameKey: // a conflict, unless a later entry of Formers matches as a duplicate
			d = Decision{Class: Conflict, Receipt: stored}
		}
	}
	return d, nil
}

// primaryReceipt reads a receipt, and asks the primary replica whether it exists. Usually the next write reveals a
// read from a lagging replica (receipt/R7), but the caller does not write this receipt.
func (rec *Recorder) primaryReceipt(ctx context.Context, e Event) (r Receipt, exists bool, err error) {
	limited, cancel := context.WithTimeout(ctx, rec.Timeout)
	defer cancel()
	if exists, err = rec.Store.HasReceipt(limited, e.Entity, e.Key); exists {
		r, err = rec.receipt(ctx, e)
	}
	return r, exists, err
}

// presentRef returns original with the key that it has under the current configuration.
func (e Event) presentRef(original Ref) Ref {
	if e.PresentKey != nil {
		original.Key = e.PresentKey(original.Key)
	}
	return original
}

// moveChain handles the repair of an event whose key has changed since the event was rejected, as after setting
// -type-from. Duplicates and later dead letters have only the new key, yet the event may be applied only once
// (receipt/R13). So unless the event or a repair is already recorded, moveChain writes a mark (see chain.go) that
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

// unmarked removes each entry of formers whose stored receipt is only a mark of this chain: a pointer to a repair.
func (c Chain) unmarked(formers []Former) []Former {
	return slices.DeleteFunc(slices.Clone(formers), func(f Former) bool { return c.marked(f.Ref()) })
}

// DecidedAs returns the entry of e.Formers whose receipt produced the decision d. If there is none, it returns e.
func (e Event) DecidedAs(d Decision) Event {
	for _, f := range e.Formers {
		if f.SameKey && f.Key == d.Receipt.Key {
			return f.Event
		}
	}
	return e
}
