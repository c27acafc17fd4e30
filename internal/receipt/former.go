package receipt

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/message"
)

// Former is an event as an earlier release or configuration derived it from the same message.
// Its receipt is never written, but one that exists decides the event.
type Former struct {
	Event
	// SameKey reports that only the type in the receipt's key differs. A receipt with other
	// content is then a conflict. A key that was misread may belong to an unrelated event.
	SameKey bool
}

// findFormer returns the decision of a former receipt, or the zero Decision if none applies.
func (rec *Recorder) findFormer(ctx context.Context, formers []Former) (d Decision, err error) {
	for _, f := range formers {
		stored, err := rec.receipt(ctx, f.Event)
		switch {
		case errors.Is(err, message.ErrNotFound):
		case err != nil:
			return Decision{}, fmt.Errorf("read its former receipt: %w", err)
		case Classify(stored, f.Event, nonce()) == Duplicate:
			return Decision{Class: Duplicate, Receipt: stored}, stored.check()
		case f.SameKey: // unless a later one matches
			d = Decision{Class: Conflict, Receipt: stored}
		}
	}
	return d, nil
}
