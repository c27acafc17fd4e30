package receipt

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"oneeffect/internal/message"
)

// Recorder records events for one process.
type Recorder struct {
	Store     Store
	Timeout   time.Duration // bound of one operation of the store, its retries included (T_w)
	Retention time.Duration // retention of a versioned event's receipt

	turns turns
}

// Delivery is the way by which an event came.
type Delivery struct {
	ID          string // the transport's, for people
	Trace       string // its W3C traceparent, for people too; empty: nobody keeps it
	Redelivered bool   // it has been delivered before: its receipt may stand
}

// Decision is what became of an event.
type Decision struct {
	Class   Class
	Receipt Receipt // the one that stands; of a conflict, the other event's
	Races   int     // writes that found the item changed
}

// maxRounds bounds one recording: lost races, lost answers and refusals together.
const maxRounds = 12

// Record applies an event, once. An error says that no decision was reached;
// ErrNoItem and a Rejection, that none ever will be unless the item changes. What was
// sent may still be applied, and the next delivery will find it.
func (b *Recorder) Record(ctx context.Context, e Event, d Delivery) (Decision, error) {
	turn, err := b.turns.take(ctx, e.Entity, e.Version)
	if err != nil {
		return Decision{}, fmt.Errorf("record %q: wait for earlier events: %w", e.Key, err)
	}
	r := &recording{book: b, event: e, delivery: d, w: nonce(), look: d.Redelivered, stands: turn.known}
	defer func() { turn.pass(r.stands) }() // also if the store panics: others wait for it
	return r.run(ctx)
}

// recording is one Record: look, decide, write on the condition, until a receipt stands.
type recording struct {
	book     *Recorder
	event    Event
	delivery Delivery
	w        string // new for each recording: a receipt that bears it is ours (R6)

	look   bool    // for the receipt, before anything else
	exists bool    // the store said that there is one: not finding it is a replica's lag
	stands *Stored // the item, if it is known
	synced bool    // confirm is deciding from current data
	races  int

	contested bool // the item was to be created, and the store reported a conflict
	phantoms  int  // conflicts with a document that did not exist
}

func (r *recording) run(ctx context.Context) (Decision, error) {
	var last error
	for round := range maxRounds {
		if last != nil {
			if err := pause(ctx, round, last); err != nil {
				return Decision{}, fmt.Errorf("record %q: %w", r.event.Key, errors.Join(last, err))
			}
		}
		var d Decision
		if d, last = r.round(ctx); last == nil {
			d.Races = r.races
			return d, nil
		}
		if errors.Is(last, message.ErrRefused) || errors.Is(last, ErrNoItem) || rejected(last) {
			return Decision{}, fmt.Errorf("record %q: %w", r.event.Key, last)
		}
	}
	return Decision{}, fmt.Errorf("record %q: gave up after %d attempts and %d write conflicts: %w", r.event.Key, maxRounds, r.races, last)
}

// round is one try. An error other than a final one is worth another.
func (r *recording) round(ctx context.Context) (Decision, error) {
	if r.look {
		found, err := r.receipt(ctx)
		if err == nil {
			return Decision{Class: Classify(found, r.event, r.w), Receipt: found}, found.check()
		}
		if errors.Is(err, message.ErrNotFound) && r.exists {
			if err := r.checkConflict(ctx, &r.exists, func(ctx context.Context) (bool, error) {
				return r.book.Store.HasReceipt(ctx, r.event.Entity, r.event.Key)
			}); err != nil {
				return Decision{}, err
			}
		}
		if !errors.Is(err, message.ErrNotFound) || r.exists {
			return Decision{}, fmt.Errorf("read its receipt: %w", err)
		}
		r.look = false
	}
	if r.stands == nil {
		if err := r.item(ctx); err != nil {
			return Decision{}, err
		}
	}
	if r.contested && r.stands.ETag == "" {
		if err := r.checkConflict(ctx, &r.contested, func(ctx context.Context) (bool, error) {
			return r.book.Store.HasItem(ctx, r.event.Entity)
		}); err != nil {
			return Decision{}, err
		}
	}
	return r.write(ctx)
}

// checkConflict explains a conflict with a document that the next read did not find. If
// the primary replica has the document, that read lagged. Otherwise the document has just
// been deleted or, the second time, a unique key caused the conflict.
func (r *recording) checkConflict(ctx context.Context, exists *bool, ask func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, r.book.Timeout)
	defer cancel()
	found, err := ask(ctx)
	if err != nil || found {
		return err
	}
	*exists = false
	if r.phantoms++; r.phantoms > 1 {
		return ErrUniqueKey
	}
	return nil
}

func (r *recording) receipt(ctx context.Context) (Receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, r.book.Timeout)
	defer cancel()
	return r.book.Store.Receipt(ctx, r.event.Entity, r.event.Key)
}

// item reads the item. That there is none is something to decide on.
func (r *recording) item(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.book.Timeout)
	defer cancel()
	s, err := r.book.Store.Item(ctx, r.event.Entity)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return fmt.Errorf("read the item: %w", err)
	}
	r.stands = &s // without an ETag: nothing
	return nil
}

// write decides and writes the decision down.
func (r *recording) write(ctx context.Context) (Decision, error) {
	var stands *Item
	if r.stands.ETag != "" {
		stands = &r.stands.Item
	}
	next, receipt, err := Decide(stands, r.event)
	if err != nil {
		r.stands = nil
		if rejected(err) && !r.synced {
			return r.confirm(ctx)
		}
		return Decision{}, err
	}
	receipt.W, receipt.Delivery, receipt.Trace = r.w, r.delivery.ID, r.delivery.Trace
	receipt.TTL = int(r.book.Retention / time.Second)
	if r.event.Version == Unversioned {
		receipt.TTL = -1 // only the receipt prevents a second application
	}
	ctx, cancel := context.WithTimeout(ctx, r.book.Timeout)
	defer cancel()
	entity, class, etag := r.event.Entity, Applied, r.stands.ETag
	switch {
	case receipt.Outcome == OutcomeStale:
		class, err = Stale, r.book.Store.Reject(ctx, entity, receipt)
	case stands == nil:
		etag, err = r.book.Store.Begin(ctx, entity, receipt, next)
		r.contested = errors.Is(err, message.ErrConflict)
	default:
		etag, err = r.book.Store.Apply(ctx, entity, receipt, next, etag)
	}
	if err == nil {
		r.stands = &Stored{Item: next, ETag: etag}
		return Decision{Class: class, Receipt: receipt}, nil
	}
	return Decision{}, r.refused(err)
}

// confirm decides a rejected event again from current data. A rejection makes no
// write that would reveal an outdated item, or that the state already includes this
// event. The receipt is read after the item, so that it is at least as new.
func (r *recording) confirm(ctx context.Context) (Decision, error) {
	bounded, cancel := context.WithTimeout(ctx, r.book.Timeout)
	defer cancel()
	if err := r.book.Store.Sync(bounded, r.event.Entity); err != nil {
		return Decision{}, err
	}
	if err := r.item(ctx); err != nil {
		return Decision{}, err
	}
	r.look, r.synced = true, true
	defer func() { r.synced = false }()
	return r.round(ctx)
}

// refused notes what a write that brought no success says of the store.
func (r *recording) refused(err error) error {
	r.stands = nil // whatever it was, it is not known to stand any more
	switch {
	case errors.Is(err, message.ErrExists):
		r.look, r.exists = true, true
	case errors.Is(err, message.ErrUnknown):
		r.look = true
	case errors.Is(err, message.ErrConflict):
		r.races++
	}
	return fmt.Errorf("write its receipt: %w", err)
}

// pause waits a jittered moment before the next round. A receipt that exists is
// read at once. After a lost race somebody else was quick, so it is short: 10 ms.
// Otherwise it is 50 ms, doubling, at most 1.6 s.
func pause(ctx context.Context, round int, last error) error {
	step := 50 * time.Millisecond << min(round-1, 5)
	switch {
	case errors.Is(last, message.ErrExists) && round == 1:
		return nil
	case errors.Is(last, message.ErrConflict):
		step = 10 * time.Millisecond << min(round-1, 3)
	}
	return message.Pause(ctx, step/2+rand.N(step/2))
}
