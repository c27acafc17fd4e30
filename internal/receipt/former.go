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
	// SameKey reports that Key corresponds only to the event's current key. A receipt with other content is then
	// a conflict. Otherwise an earlier release has misread the key, and that receipt may be an unrelated event's.
	SameKey bool
}

// findFormer looks for a receipt under the event's former keys, and returns the zero Decision if none applies. It reads
// the item first. If the event is applied under a former key after the search, this recording's write then fails.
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

// primaryReceipt reads a receipt, and asks the primary replica whether it exists. No write to that receipt follows
// that would reveal a read from a lagging replica (receipt/R7).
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

// moveChain is for an original that was rejected under a former key. Unless its chain of repairs ends at a receipt, it
// adds a mark that points to the current key. Duplicates and later dead letters know only the current key, and at
// most one of them all may be applied (receipt/R13).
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

// unmarked returns the formers, except those whose receipt is one of the chain's own marks.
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
