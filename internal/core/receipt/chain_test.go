package receipt_test

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// Three events are duplicated, replayed and repaired at random. A repair may give an event the entity and key of
// another event. Deliveries interrupt each other at any request, and responses are lost. Then an operator clears the
// dead letters.
// Invariant receipt/R13: of a rejected event and its repairs (edited replays), at most one is applied.
func TestRepair_AnyHistoryAppliesEachEventOnce(t *testing.T) {
	for seed := range uint64(1000) {
		synctest.Test(t, func(t *testing.T) {
			h := &repairHistory{t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 13)), receipts: map[[2]string]*receipt.Receipt{}, items: map[string]receipt.Stored{}}
			for event, place := range h.random.Perm(len(historyPlaces))[:3] {
				h.originals = append(h.originals, h.newForm(event, historyPlaces[place]))
				h.deliver(h.originals[event], false)
			}
			for h.steps = 1 + h.random.IntN(14); h.steps > 0; {
				h.step()
			}
			h.finish()
		})
		if t.Failed() {
			return
		}
	}
}

var historyPlaces = [][2]string{{"a", "x"}, {"a", "y"}, {"b", "x"}, {"b", "y"}}

// form is one version of an event's message: the original, or an operator's edit.
type form struct {
	receipt.Ref
	original receipt.Ref
	event    int
	edited   bool
}

// repairHistory simulates the operator, Service Bus and Cosmos DB for one random run.
type repairHistory struct {
	t         *testing.T
	seed      uint64
	random    *rand.Rand
	steps     int // the random steps that remain; no faults are injected after the last
	forms     int
	originals []form
	dead      []form

	receipts map[[2]string]*receipt.Receipt
	items    map[string]receipt.Stored
	effects  [3]int
}

// newForm returns a version of an event's message with a new body. Its digest starts with the event's number.
func (h *repairHistory) newForm(event int, place [2]string) form {
	h.forms++
	f := form{Ref: receipt.Ref{Entity: place[0], Key: place[1], Digest: fmt.Sprint(event, "/", h.forms)}, event: event}
	if f.original, f.edited = f.Ref, event < len(h.originals); f.edited {
		f.original = h.originals[event].Ref
	}
	return f
}

func (h *repairHistory) step() {
	h.steps--
	event, accept := h.random.IntN(3), h.random.IntN(4) == 0
	switch n := h.random.IntN(8); {
	case n == 0:
		h.deliver(h.originals[event], accept)
	case n == 1:
		restored := h.originals[event]
		restored.edited = true
		h.deliver(restored, accept)
	case n < 4 && len(h.dead) > 0: // a replay, which removes the dead letter
		i := h.random.IntN(len(h.dead))
		// Replay only an edited message. Replaying an original would only deliver it again, as the case n == 0 does.
		if f := h.dead[i]; f.edited {
			h.dead = slices.Delete(h.dead, i, i+1)
			h.deliver(f, accept)
		}
	default:
		h.deliver(h.newForm(event, historyPlaces[h.random.IntN(len(historyPlaces))]), accept)
	}
	for _, f := range h.dead {
		h.status(f)
	}
}

// deliver delivers a message until it is completed or dead-lettered.
func (h *repairHistory) deliver(f form, accept bool) {
	e := receipt.Event{Entity: f.Entity, Key: f.Key, Digest: f.Digest, Effect: func(jsontext.Value) (jsontext.Value, error) {
		if !accept {
			return nil, &receipt.Rejection{Reason: message.ProjectionFailed}
		}
		return jsontext.Value("1"), nil
	}}
	for count := range 50 {
		rec, arrival := &receipt.Recorder{Store: h, Timeout: time.Hour}, receipt.Delivery{Redelivered: count > 0}
		var d receipt.Decision
		var err error
		if f.edited {
			d, err = rec.Repair(h.t.Context(), f.original, e, arrival)
		} else {
			d, err = rec.Record(h.t.Context(), e, arrival)
		}
		switch _, rejected := errors.AsType[*receipt.Rejection](err); {
		case rejected, d.Class == receipt.Conflict:
			h.dead = append(h.dead, f)
			return
		case err != nil:
			continue
		case f.edited && h.effects[f.event] == 0:
			h.t.Fatalf("seed %d: %v was completed as %s without an effect", h.seed, f, d.Class)
		}
		return
	}
	h.t.Fatalf("seed %d: %v is never decided", h.seed, f)
}

// status returns a dead letter's status. It checks that the status is Recorded or Replaced if, and only if,
// the event was applied.
func (h *repairHistory) status(f form) receipt.Status {
	var edit *receipt.Ref
	if f.edited {
		edit = &f.Ref
	}
	s := receipt.StatusOf(f.original, edit, func(entity, key string) *receipt.Receipt { return h.receipts[[2]string{entity, key}] })
	if done := s == receipt.Recorded || s == receipt.Replaced; done != (h.effects[f.event] > 0) || s == receipt.Contested {
		h.t.Fatalf("seed %d: %v has status %d and %d effects", h.seed, f, s, h.effects[f.event])
	}
	return s
}

// finish replays or repairs one dead letter of each event that has not been applied yet.
func (h *repairHistory) finish() {
	for _, f := range slices.Backward(slices.Clone(h.dead)) {
		switch s := h.status(f); {
		case s == receipt.Unrecorded && f.edited && h.random.IntN(2) == 0:
			h.deliver(f, true)
		case s == receipt.Unrecorded, s == receipt.KeyTaken:
			h.deliver(h.newForm(f.event, [2]string{"a", fmt.Sprint("unused ", f.event)}), true)
		}
		if h.effects[f.event] != 1 {
			h.t.Fatalf("seed %d: %v was not finished", h.seed, f)
		}
	}
	for _, f := range h.originals {
		h.deliver(f, true)
	}
	if h.effects != [3]int{1, 1, 1} {
		h.t.Fatalf("seed %d: the effects are %v", h.seed, h.effects)
	}
}

// request runs a storage operation. At random, it lets other deliveries run before or after the operation, and
// loses the request or its response.
func (h *repairHistory) request(operation func() error) error {
	interrupt := func() (lost bool) {
		if h.steps > 0 && h.random.IntN(12) == 0 {
			h.step()
		}
		return h.steps > 0 && h.random.IntN(20) == 0
	}
	if interrupt() {
		return message.ErrUnknown
	}
	if err := operation(); !interrupt() {
		return err
	}
	return message.ErrUnknown
}

func (h *repairHistory) Item(_ context.Context, entity string) (s receipt.Stored, err error) {
	err = h.request(func() error {
		if s = h.items[entity]; s.ETag == "" {
			return message.ErrNotFound
		}
		return nil
	})
	return s, err
}

func (h *repairHistory) Receipt(_ context.Context, entity, key string) (r receipt.Receipt, err error) {
	err = h.request(func() error {
		stored := h.receipts[[2]string{entity, key}]
		if stored == nil {
			return message.ErrNotFound
		}
		r = *stored
		return nil
	})
	return r, err
}

func (h *repairHistory) Sync(context.Context, string) error { return nil }

func (h *repairHistory) HasItem(_ context.Context, entity string) (bool, error) {
	return h.items[entity].ETag != "", nil
}

func (h *repairHistory) HasReceipt(ctx context.Context, entity, key string) (bool, error) {
	_, err := h.Receipt(ctx, entity, key)
	if errors.Is(err, message.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (h *repairHistory) Insert(ctx context.Context, entity string, r receipt.Receipt, first receipt.Item) (receipt.ETag, error) {
	return h.Apply(ctx, entity, r, first, "")
}

func (h *repairHistory) Apply(_ context.Context, entity string, r receipt.Receipt, next receipt.Item, unchanged receipt.ETag) (receipt.ETag, error) {
	return receipt.ETag(r.W), h.request(func() error {
		if h.items[entity].ETag != unchanged {
			return message.ErrConflict
		}
		if err := h.create(entity, r); err != nil {
			return err
		}
		h.items[entity] = receipt.Stored{Item: next, ETag: receipt.ETag(r.W)}
		h.effects[strings.IndexByte("012", r.Digest[0])]++
		return nil
	})
}

func (h *repairHistory) Reject(_ context.Context, entity string, r receipt.Receipt) error {
	return h.request(func() error { return h.create(entity, r) })
}

func (h *repairHistory) create(entity string, r receipt.Receipt) error {
	if h.receipts[[2]string{entity, r.Key}] != nil {
		return message.ErrExists
	}
	h.receipts[[2]string{entity, r.Key}] = &r
	return nil
}
