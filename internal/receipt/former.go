package receipt

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Former is an event as an earlier release or configuration derived it from the same message.
// Its receipt is never written, but one that exists decides the event (R12).
type Former struct {
	Event
	// SameKey reports that Key stands for the event's present key. A receipt with other
	// content is then a conflict. A key that was misread may belong to an unrelated event.
	SameKey bool
}

// findFormer returns the decision of a former receipt, or the zero Decision if none applies.
// It reads the item first: a former event that is applied after the search then fails the write.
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
		case !exists, stored.W == r.w: // a former key may equal the present one
		case Classify(stored, f.Event, r.w) == Duplicate:
			return Decision{Class: Duplicate, Receipt: stored}, stored.check()
		case f.SameKey: // unless a later one matches
			d = Decision{Class: Conflict, Receipt: stored}
		}
	}
	return d, nil
}

// primaryReceipt reads a receipt. No write will reveal a lagging replica, so the primary
// replica decides whether one exists (R7).
func (rec *Recorder) primaryReceipt(ctx context.Context, e Event) (r Receipt, exists bool, err error) {
	limited, cancel := context.WithTimeout(ctx, rec.Timeout)
	defer cancel()
	if exists, err = rec.Store.HasReceipt(limited, e.Entity, e.Key); exists {
		r, err = rec.receipt(ctx, e)
	}
	return r, exists, err
}

// presentRef returns the place in which a duplicate of a rejected original is recorded now.
func (e Event) presentRef(original Ref) Ref {
	if e.PresentKey != nil {
		original.Key = e.PresentKey(original.Key)
	}
	return original
}

// moveChain joins the chain of an original that was rejected under a former key to the chain of its present
// key, unless it ends at a receipt. Duplicates and later dead letters of the event know only that one (R13).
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

// unmarked returns the formers whose places have no mark of the chain.
func (c Chain) unmarked(formers []Former) []Former {
	return slices.DeleteFunc(slices.Clone(formers), func(f Former) bool { return c.marked(f.Ref()) })
}

// DecidedAs returns the former event whose receipt has led to a decision, or else e.
func (e Event) DecidedAs(d Decision) Event {
	for _, f := range e.Formers {
		if f.SameKey && f.Key == d.Receipt.Key {
			return f.Event
		}
	}
	return e
}
