package receipt

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/message"
)

// Recorder applies events and stores their receipts. Each process needs its own.
type Recorder struct {
	Store     Store
	Timeout   time.Duration // limits one store operation, including its retries
	Retention time.Duration // how long a versioned event's receipt is retained

	locks entityLocks
}

// Delivery describes how an event arrived.
type Delivery struct {
	ID          string // the Service Bus MessageId or the webhook's delivery ID, stored for diagnosis
	Trace       string // W3C traceparent, or empty if the trace is not sampled
	Redelivered bool   // the receipt may exist, so read it first
}

// Decision is the result of recording an event: it was applied, or was a duplicate, stale or a conflict.
type Decision struct {
	Class   Class
	Receipt Receipt // the stored receipt; for a conflict, the other event's
	Races   int     // writes that lost to a concurrent update of the item
}

// maxAttempts is how often one call of Record tries to store a receipt. Write conflicts, lost responses and
// errors all count.
const maxAttempts = 12

// Record applies an event once. An error means that no decision was reached: a write may
// still take effect, and the next delivery will find its receipt. After ErrNoItem or a
// Rejection, retrying is useless until the item changes.
func (rec *Recorder) Record(ctx context.Context, e Event, d Delivery) (Decision, error) {
	cached, err := rec.locks.lock(ctx, e.Entity, e.Version)
	if err != nil {
		return Decision{}, fmt.Errorf("record %q: wait for earlier events: %w", e.Key, err)
	}
	r := &recording{Recorder: rec, event: e, delivery: d, w: nonce(), readReceipt: d.Redelivered, current: cached}
	defer func() { rec.locks.unlock(e.Entity, r.current) }() // also after a panic
	return r.run(ctx)
}

// RecordedFrom reports whether the delivery with this ID has written a receipt for e, under its present key or a former
// one.
func (rec *Recorder) RecordedFrom(ctx context.Context, e Event, deliveryID string) (bool, error) {
	for _, f := range append([]Former{{Event: e}}, e.Formers...) {
		stored, exists, err := rec.primaryReceipt(ctx, f.Event)
		if err != nil {
			return false, fmt.Errorf("read a receipt: %w", err)
		}
		if exists && deliveryID != "" && stored.Delivery == deliveryID {
			return true, nil
		}
	}
	return false, nil
}

// recording is one Record call. It reads, decides and writes conditionally until a
// receipt is stored.
type recording struct {
	*Recorder
	event    Event
	delivery Delivery
	w        string // a nonce stored in the receipt, by which this call recognises its own write (receipt/R6)

	readReceipt   bool    // the next attempt starts by reading the receipt
	receiptExists bool    // a write found that the receipt exists, so a read that misses it may be out of date
	current       *Stored // the item, or nil if it must be read
	synced        bool    // the latest data has been read, so if the projection rejects the event, that is final
	races         int

	itemExists bool // creating the item reported a conflict
	phantoms   int  // how many writes conflicted with a document that a later read did not find
}

func (r *recording) run(ctx context.Context) (Decision, error) {
	var last error
	for attempt := range maxAttempts {
		if last != nil {
			if err := pause(ctx, attempt-1, last); err != nil {
				return Decision{}, fmt.Errorf("record %q: %w", r.event.Key, errors.Join(last, err))
			}
		}
		var d Decision
		if d, last = r.attempt(ctx); last == nil {
			d.Races = r.races
			return d, nil
		}
		if errors.Is(last, message.ErrRefused) || errors.Is(last, ErrNoItem) || rejected(last) {
			return Decision{}, fmt.Errorf("record %q: %w", r.event.Key, last)
		}
	}
	return Decision{}, fmt.Errorf("record %q: gave up after %d attempts and %d write conflicts: %w", r.event.Key, maxAttempts, r.races, last)
}

// attempt makes one try to record the event. The method run decides whether to retry after an error.
func (r *recording) attempt(ctx context.Context) (Decision, error) {
	if former, err := r.findFormer(ctx); err != nil || former.Class != "" {
		return former, err
	}
	if r.readReceipt {
		found, err := r.receipt(ctx, r.event)
		if err == nil {
			return Decision{Class: Classify(found, r.event, r.w), Receipt: found}, found.check()
		}
		if errors.Is(err, message.ErrNotFound) && r.receiptExists {
			if err := r.checkConflict(ctx, &r.receiptExists, func(ctx context.Context) (bool, error) {
				return r.Store.HasReceipt(ctx, r.event.Entity, r.event.Key)
			}); err != nil {
				return Decision{}, err
			}
		}
		if !errors.Is(err, message.ErrNotFound) || r.receiptExists {
			return Decision{}, fmt.Errorf("read its receipt: %w", err)
		}
		r.readReceipt = false
	}
	if r.current == nil {
		if err := r.item(ctx); err != nil {
			return Decision{}, err
		}
	}
	if r.itemExists && r.current.ETag == "" {
		if err := r.checkConflict(ctx, &r.itemExists, func(ctx context.Context) (bool, error) {
			return r.Store.HasItem(ctx, r.event.Entity)
		}); err != nil {
			return Decision{}, err
		}
	}
	return r.write(ctx)
}

// checkConflict explains a contradiction: a write conflicted with a document, but the next read did not find it. The
// callback looks for the document on the primary replica. If it is there, the read came from a lagging replica. If not,
// checkConflict assumes that the document has just been deleted, and sets *exists to false. If that happens twice, it
// concludes that the write violates a unique key of the container, and returns ErrUniqueKey.
func (r *recording) checkConflict(ctx context.Context, exists *bool, has func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	found, err := has(ctx)
	if err != nil || found {
		return err
	}
	*exists = false
	if r.phantoms++; r.phantoms > 1 {
		return ErrUniqueKey
	}
	return nil
}

func (rec *Recorder) receipt(ctx context.Context, e Event) (Receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, rec.Timeout)
	defer cancel()
	return rec.Store.Receipt(ctx, e.Entity, e.Key)
}

// item reads the projection's document for the event's entity. A missing document is not an error, because the
// event may create it.
func (r *recording) item(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	s, err := r.Store.Item(ctx, r.event.Entity)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return fmt.Errorf("read the item: %w", err)
	}
	r.current = &s // its ETag is empty if there is no item
	return nil
}

// write calls Decide for the event, and stores the resulting receipt together with the updated item, if any.
func (r *recording) write(ctx context.Context) (Decision, error) {
	var current *Item
	if r.current.ETag != "" {
		current = &r.current.Item
	}
	next, receipt, err := Decide(current, r.event)
	if err != nil {
		r.current = nil
		if rejected(err) && !r.synced {
			return r.confirm(ctx)
		}
		return Decision{}, err
	}
	receipt.W, receipt.Delivery, receipt.Trace = r.w, r.delivery.ID, r.delivery.Trace
	receipt.RepairOf, receipt.TTL = r.event.repairOf, int(r.Retention/time.Second)
	if r.event.Version == Unversioned || r.event.repairOf != nil {
		receipt.TTL = -1 // never expire: only this receipt stops a duplicate from being applied
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	entity, class, etag := r.event.Entity, Applied, r.current.ETag
	switch {
	case receipt.Outcome == OutcomeStale:
		class, err = Stale, r.Store.Reject(ctx, entity, receipt)
	case current == nil:
		etag, err = r.Store.Insert(ctx, entity, receipt, next)
		r.itemExists = errors.Is(err, message.ErrConflict)
	default:
		etag, err = r.Store.Apply(ctx, entity, receipt, next, etag)
	}
	if err == nil {
		r.current = &Stored{Item: next, ETag: etag}
		return Decision{Class: class, Receipt: receipt}, nil
	}
	return Decision{}, r.writeFailed(err)
}

// confirm double-checks an event that the projection's function has rejected, by running the function on the latest
// data. The first run may have seen an outdated item, or one that already included the event. Normally a write conflict
// reveals that, but a rejection writes nothing.
//
// confirm reads the item first and the receipt second. So if the item includes the event, its receipt is found too.
func (r *recording) confirm(ctx context.Context) (Decision, error) {
	bounded, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if err := r.Store.Sync(bounded, r.event.Entity); err != nil {
		return Decision{}, err
	}
	if err := r.item(ctx); err != nil {
		return Decision{}, err
	}
	r.readReceipt, r.synced = true, true
	defer func() { r.synced = false }()
	return r.attempt(ctx)
}

// writeFailed prepares the retry of a failed write, and returns err wrapped. For example, if the write may have
// been applied, the retry must read the receipt.
func (r *recording) writeFailed(err error) error {
	r.current = nil // the cached item may be outdated
	switch {
	case errors.Is(err, message.ErrExists):
		r.readReceipt, r.receiptExists = true, true
	case errors.Is(err, message.ErrUnknown):
		r.readReceipt = true
	case errors.Is(err, message.ErrConflict):
		r.races++
	}
	return fmt.Errorf("write its receipt: %w", err)
}

var (
	retryBackoff = backoff.Policy{Min: 50 * time.Millisecond, Max: 1600 * time.Millisecond, Early: 0.5}
	// A write conflict shows that the store is healthy, so the waits are shorter.
	conflictBackoff = backoff.Policy{Min: 10 * time.Millisecond, Max: 80 * time.Millisecond, Early: 0.5}
)

// pause waits before the given retry, counted from 0. It does not wait if the first attempt found that the receipt
// already exists, because the retry only reads it.
func pause(ctx context.Context, retry int, last error) error {
	switch {
	case errors.Is(last, message.ErrExists) && retry == 0:
		return nil
	case errors.Is(last, message.ErrConflict):
		return message.Pause(ctx, conflictBackoff.Delay(retry))
	}
	return message.Pause(ctx, retryBackoff.Delay(retry))
}
