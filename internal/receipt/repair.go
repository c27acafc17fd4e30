package receipt

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/message"
)

// MaxMarks limits how often rejected repairs can move an event to another entity or key. Redeliveries can use up the
// limit, so it does not apply to a repair that the effect accepts.
const MaxMarks = 20

var (
	errOvertaken = errors.New("another repair has overtaken this one")
	errKeyInUse  = &Rejection{Reason: message.RepairRejected, Err: errors.New("the edited event has the entity and key of another event: repair it again with an unused key")}
)

// Repair records e in place of a rejected original, unless the original or another repair of it has been recorded.
// A mark that only points to another repair does not stop e: that repair may be rejected, and the event must not
// be lost. Errors are those of Record.
func (rec *Recorder) Repair(ctx context.Context, original Ref, e Event, d Delivery) (Decision, error) {
	reader := &chainReader{Recorder: rec, found: map[Ref]*Receipt{}}
	lookup := func(entity, key string) *Receipt { return reader.read(ctx, entity, key) }
	if present := e.presentRef(original); present != original {
		c, err := reader.moveChain(ctx, original, present, d)
		if err != nil {
			return Decision{}, fmt.Errorf("repair %q: move it to its present key: %w", original.Key, err)
		}
		if c.Receipt != nil {
			return c.decision(e), c.Receipt.check()
		}
		original, e.Formers = present, c.unmarked(e.Formers)
	}
	for range maxAttempts {
		c := Follow(original, lookup)
		var target *Receipt // the receipt under e's own entity and key, if any
		if c.Receipt == nil && !c.End.samePlace(e.Ref()) {
			target = lookup(e.Entity, e.Key)
		}
		free := target == nil || target.ReplacedBy != nil
		switch {
		case reader.err != nil:
			return Decision{}, fmt.Errorf("repair %q: read its receipt: %w", original.Key, reader.err)
		case c.Receipt != nil:
			return c.decision(e), c.Receipt.check()
		case free && c.form.samePlace(e.Ref()):
			return rec.recordAtEnd(ctx, c, e, d)
		case !free && Classify(*target, e, nonce()) == Conflict:
			return Decision{}, errKeyInUse
		case len(c.marks) >= MaxMarks:
			if err := rec.dryRun(ctx, e); err != nil {
				return Decision{}, err
			}
		}
		if err := rec.mark(ctx, c, e.Ref(), d); err != nil {
			return Decision{}, fmt.Errorf("repair %q: mark it as replaced: %w", original.Key, err)
		}
	}
	return Decision{}, fmt.Errorf("repair %q: gave up marking it as replaced", original.Key)
}

// dryRun returns an error unless the effect accepts e on the current item. It writes nothing.
func (rec *Recorder) dryRun(ctx context.Context, e Event) error {
	ctx, cancel := context.WithTimeout(ctx, rec.Timeout)
	defer cancel()
	if err := rec.Store.Sync(ctx, e.Entity); err != nil {
		return err
	}
	stored, err := rec.Store.Item(ctx, e.Entity)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return fmt.Errorf("read the item: %w", err)
	}
	if _, _, err = Decide(&stored.Item, e); rejected(err) {
		return &Rejection{Reason: message.RepairRejected, Err: err}
	}
	return err
}

// decision returns the result for the repair e if its original, or one of the repairs, already has a receipt.
func (c Chain) decision(e Event) Decision {
	if i := slices.IndexFunc(e.Formers, func(f Former) bool { return c.form.samePlace(f.Ref()) }); i >= 0 && !c.form.samePlace(e.Ref()) {
		e = e.Formers[i].Event
	}
	inPlace := c.form.samePlace(e.Ref()) && c.Receipt.ReplacedBy == nil
	if e.Key = c.End.Key; inPlace {
		return Decision{Class: Classify(*c.Receipt, e, nonce()), Receipt: *c.Receipt}
	}
	return Decision{Class: Conflict, Receipt: *c.Receipt}
}

func (rec *Recorder) recordAtEnd(ctx context.Context, c Chain, e Event, d Delivery) (Decision, error) {
	e.Key, e.repairOf, e.Formers = c.End.Key, &c.origin, c.unmarked(e.Formers)
	decision, err := rec.Record(ctx, e, d)
	if decision.Receipt.ReplacedBy != nil && decision.Receipt.Key == e.Key {
		return Decision{}, fmt.Errorf("repair %q: %w", c.origin.Key, errOvertaken)
	}
	return decision, err
}

// mark tries to write a receipt at the chain's end that points to the repair to. Another repair may win, which the next
// read shows. The mark has the outcome "stale", so that release 0.2.0 also suppresses the replaced event.
func (rec *Recorder) mark(ctx context.Context, c Chain, to Ref, d Delivery) error {
	ctx, cancel := context.WithTimeout(ctx, rec.Timeout)
	defer cancel()
	err := rec.Store.Reject(ctx, c.End.Entity, Receipt{
		Key: c.End.Key, Digest: c.End.Digest, Outcome: OutcomeStale, RepairOf: &c.origin, ReplacedBy: &to,
		W: nonce(), Delivery: d.ID, Trace: d.Trace, TTL: -1, Schema: 1,
	})
	if errors.Is(err, message.ErrExists) || errors.Is(err, message.ErrUnknown) {
		return nil
	}
	return err
}

// chainReader reads and caches the receipts of a chain. After an error, which it stores in err, it finds no more.
type chainReader struct {
	*Recorder
	found map[Ref]*Receipt // by entity and key
	err   error
}

func (r *chainReader) read(ctx context.Context, entity, key string) *Receipt {
	place := Ref{Entity: entity, Key: key}
	if r.found[place] == nil && r.err == nil {
		stored, exists, err := r.primaryReceipt(ctx, Event{Entity: entity, Key: key})
		if r.err = err; exists && err == nil {
			r.found[place] = &stored
		}
	}
	return r.found[place]
}
