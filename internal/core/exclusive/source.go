package exclusive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

const (
	sourceNameLength = 8
	// lastUnpartitioned is the highest sequence number without a partition in its top 16 bits.
	lastUnpartitioned = 1<<48 - 1
	maxPeek           = 100

	// A view that exceeds these limits forgets messages, and peeks again at those that are still there.
	maxAhead, maxAheadBytes, maxOriginals = 4096, 16 << 20, 100_000

	// sightingLasts is how long a message counts as still there. After that, a peek is cheaper than the requests to Cosmos DB
	// that would find its task finished.
	sightingLasts = 100 * time.Millisecond
	// peekMargin is how long after a message has arrived its absence from a peek counts. It is a margin for a late peek.
	peekMargin = 2 * time.Second
	// recreationTakes is how long peeks must have paused before an entity may have been recreated unnoticed.
	recreationTakes = 5 * time.Second
)

// Contradiction is a sign that a peek was not as current as a receive.
type Contradiction string

// The contradictions, as the metric oneeffect.worker.order_contradictions names them.
const (
	Unseen    Contradiction = "unseen"    // a peek did not show a message that the worker had locked
	Overtaken Contradiction = "overtaken" // a later original had entered the line without this one
)

var errUnseen = errors.New("a peek does not show the message that this worker has locked")

// Source is what a process knows about the originals in one queue or subscription. Set its exported fields, and call Init.
type Source struct {
	Entity string
	// Peek returns up to limit messages from a sequence number on, in any state. It paces itself (O9).
	Peek         func(ctx context.Context, from int64, limit int) ([]delivery.Waiting, error)
	Floors       Floors
	Contradicted func(context.Context, Contradiction)

	name      string        // in stored positions
	surveying chan struct{} // has a value during a survey
	received  chan struct{} // has a value if a message has arrived since the floor was last raised

	mu sync.Mutex
	view
	loaded      bool             // the stored floor has been read
	partitioned bool             // a sequence number has shown that
	brokerNow   func() time.Time // of the last message received
	peekedAt    time.Time
	borrowed    map[string]chan struct{} // by key; each is closed when its borrower is done
}

// view is the part of a Source that starts again if its entity is recreated.
type view struct {
	epoch  int
	floor  Position // no original is left up to here (O12)
	cursor Position // every message up to here has been accounted for (O2); At is the latest of any original among them
	top    int64    // the highest sequence number that this process has received
	latest Position // of the original that was enqueued last

	ahead      map[int64]*delivery.Delivery // the messages beyond cursor that are known; nil unless it is an original
	aheadBytes int
	originals  []int64               // those from floor to cursor, with or without a key
	byKey      map[string][]sighting // those of them that may still have to enter their lines
	skipped    int                   // how many messages that no worker receives it has peeked at since the floor was stored
}

type sighting struct {
	Entry
	seen time.Time
}

// Init prepares the source of a consumer.
func (s *Source) Init(consumer string) *Source {
	s.name = Hash(consumer + "\x00" + strings.ToLower(s.Entity))[:sourceNameLength]
	s.surveying, s.received, s.borrowed = make(chan struct{}, 1), make(chan struct{}, 1), map[string]chan struct{}{}
	s.restart(Position{})
	return s
}

// restart forgets all messages above a floor. The caller holds s.mu.
func (s *Source) restart(floor Position) {
	s.view = view{epoch: s.epoch + 1, floor: floor, cursor: floor, ahead: map[int64]*delivery.Delivery{}, byKey: map[string][]sighting{}}
}

func (k *Keys) sourceOf(d *delivery.Delivery) *Source {
	return k.findSource(func(s *Source) bool { return s.Entity == d.Entity })
}

func (k *Keys) sourceNamed(name string) *Source {
	return k.findSource(func(s *Source) bool { return s.name == name })
}

func (k *Keys) findSource(matches func(*Source) bool) *Source {
	if at := slices.IndexFunc(k.Sources, matches); at >= 0 {
		return k.Sources[at]
	}
	return nil
}

func (s *Source) position(d *delivery.Delivery) Position {
	return Position{At: d.EnqueuedAt.UnixMilli(), Seq: d.Sequence, Source: s.name}
}

func isOriginal(w *delivery.Waiting) bool {
	return !w.Deferred && !w.Scheduled && w.BodyErr == nil && w.IsOriginal()
}

// Note records a message that this process has received, which saves a peek. Call it for a whole batch before any of its
// messages is handled. It does not block.
func (s *Source) Note(w delivery.Waiting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.note(w)
	s.top, s.brokerNow = max(s.top, w.Sequence), w.BrokerClock()
	select {
	case s.received <- struct{}{}:
	default:
	}
}

// note records a received or peeked message. The caller holds s.mu.
func (s *Source) note(w delivery.Waiting) {
	s.partitioned = s.partitioned || w.Sequence > lastUnpartitioned
	original, p := isOriginal(&w), s.position(&w.Delivery)
	if original && p.Seq <= s.cursor.Seq && p.At > s.cursor.At { // the numbers have started again (O12)
		s.restart(Position{})
	}
	if original && p.At >= s.latest.At {
		s.latest = p
	}
	if _, known := s.ahead[p.Seq]; known || p.Seq <= s.cursor.Seq {
		return
	}
	if len(s.ahead) >= maxAhead || s.aheadBytes >= maxAheadBytes {
		s.ahead, s.aheadBytes = map[int64]*delivery.Delivery{}, 0
	}
	if s.ahead[p.Seq] = nil; original {
		w.Slot, w.Message, w.Received = nil, nil, time.Now()
		s.ahead[p.Seq], s.aheadBytes = &w.Delivery, s.aheadBytes+len(w.Body)
	} else if w.Scheduled || w.Deferred {
		s.skipped++
	}
}

// survey returns once every message up to d is accounted for (O2). d is an original with the given key.
func (s *Source) survey(ctx context.Context, d *delivery.Delivery, key string, identify Identify) error {
	if !s.covers(d.Sequence) {
		if err := s.catchUp(ctx, d, identify); err != nil {
			return fmt.Errorf("peek at the earlier messages of %s: %w", s.Entity, err)
		}
	}
	s.dropDeparted(ctx, key, d.Sequence)
	return nil
}

func (s *Source) covers(seq int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cursor.Seq >= seq
}

// catchUp moves the cursor to d, or beyond.
func (s *Source) catchUp(ctx context.Context, d *delivery.Delivery, identify Identify) error {
	select {
	case s.surveying <- struct{}{}:
		defer func() { <-s.surveying }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.loadFloor(ctx); err != nil {
		return err
	}
	for passed := (proof{}); ; {
		at, partitioned := s.advance(passed, identify)
		switch {
		case partitioned:
			return delivery.ErrPartitioned
		case at.cursor.Seq >= d.Sequence:
			return nil
		}
		if recreated, err := s.checkRecreated(ctx); err != nil {
			return err
		} else if recreated {
			continue
		}
		// Only a gap below a received message is passed, because a number above it may be assigned and not yet visible.
		top := max(at.top, d.Sequence)
		page, err := s.peek(ctx, at.cursor.Seq+1, int(min(max(top-at.cursor.Seq-1, 1), maxPeek)))
		if err != nil {
			return err
		}
		own := slices.ContainsFunc(page, func(w delivery.Waiting) bool { return w.Sequence == d.Sequence })
		if len(page) == 0 || !own && page[len(page)-1].Sequence > d.Sequence { // O8
			if d.Slot == nil || !d.Slot.LockExpired() {
				s.Contradicted(ctx, Unseen)
			}
			return errUnseen
		}
		passed = proof{at.epoch, min(page[len(page)-1].Sequence, top), page}
	}
}

// proof is a peek that has shown all messages from a view's cursor up to a sequence number.
type proof struct {
	epoch   int
	through int64
	page    []delivery.Waiting
}

func (s *Source) peek(ctx context.Context, from int64, limit int) ([]delivery.Waiting, error) {
	page, err := s.Peek(ctx, from, limit)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && time.Since(s.peekedAt) < recreationTakes {
		s.peekedAt = time.Now()
	}
	return page, err
}

// checkRecreated shows the entity's first message to note, after a pause. The messages that this process receives from a
// recreated entity may all lie above its cursor.
func (s *Source) checkRecreated(ctx context.Context) (recreated bool, _ error) {
	s.mu.Lock()
	due := s.cursor.Seq > 0 && time.Since(s.peekedAt) >= recreationTakes
	s.mu.Unlock()
	if !due {
		return false, nil
	}
	page, err := s.Peek(ctx, 0, 1)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	epoch := s.epoch
	if s.peekedAt = time.Now(); len(page) > 0 && page[0].Sequence <= s.cursor.Seq {
		s.note(page[0])
	}
	return epoch != s.epoch, nil
}

// advance moves the cursor over the known messages, and over the numbers that p has passed. It returns the view's numbers.
func (s *Source) advance(p proof, identify Identify) (_ view, partitioned bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.originals) > maxOriginals {
		s.restart(s.floor)
	}
	for !s.partitioned {
		next := s.cursor.Seq + 1
		for len(p.page) > 0 && p.page[0].Sequence < next {
			p.page = p.page[1:]
		}
		if p.epoch == s.epoch && len(p.page) > 0 {
			// A number that the peek has passed has left the source, so it needs no entry, even if it was received (O4).
			if next = max(next, min(p.page[0].Sequence, p.through+1)); next == p.page[0].Sequence {
				s.note(p.page[0])
			}
			s.cursor.Seq = next - 1
		}
		d, known := s.ahead[next]
		if !known {
			break
		}
		if d != nil {
			epoch := s.epoch
			s.mu.Unlock()
			key, e := identify(*d)
			s.mu.Lock()
			if epoch != s.epoch || s.cursor.Seq >= next {
				continue
			}
			if e.Position = s.position(d); key != "" {
				s.byKey[key] = append(s.byKey[key], sighting{e, d.Received})
			}
			s.originals, s.cursor.At = append(s.originals, next), max(s.cursor.At, e.At)
		}
		s.cursor.Seq = next
	}
	s.trimAhead()
	return view{epoch: s.epoch, cursor: s.cursor, top: s.top}, s.partitioned
}

// trimAhead forgets the messages that the cursor has passed. The caller holds s.mu.
func (s *Source) trimAhead() {
	maps.DeleteFunc(s.ahead, func(seq int64, d *delivery.Delivery) bool {
		if d != nil && seq <= s.cursor.Seq {
			s.aheadBytes, s.cursor.At = s.aheadBytes-len(d.Body), max(s.cursor.At, d.EnqueuedAt.UnixMilli())
		}
		return seq <= s.cursor.Seq
	})
}

// dropDeparted forgets the first originals of a key below seq, if they have left the source. Their tasks have ended or are in
// the line (O4). So a task that has its key to itself reads no other task's claim.
func (s *Source) dropDeparted(ctx context.Context, key string, seq int64) {
	for {
		s.mu.Lock()
		epoch, known := s.epoch, s.byKey[key]
		if len(known) == 0 || known[0].Seq >= seq || time.Since(known[0].seen) < sightingLasts {
			s.mu.Unlock()
			return
		}
		first := known[0].Seq
		known[0].seen = time.Now()
		s.mu.Unlock()
		page, err := s.peek(ctx, first, 1)
		if err != nil || len(page) == 0 || page[0].Sequence == first || page[0].Sequence > seq {
			return
		}
		s.mu.Lock()
		if epoch == s.epoch {
			s.forget(key, page[0].Sequence-1)
		}
		s.mu.Unlock()
	}
}

// forget drops the originals of a key up to a sequence number. The caller holds s.mu.
func (s *Source) forget(key string, through int64) {
	if s.byKey[key] = slices.DeleteFunc(s.byKey[key], func(e sighting) bool { return e.Seq <= through }); len(s.byKey[key]) == 0 {
		delete(s.byKey, key)
	}
}

// borrow returns the originals of a key that may still have to enter its line, oldest first. own is the position of a message
// that has been surveyed. Until done is called, other borrowers of that key wait, so that they do not compete for its item.
func (s *Source) borrow(ctx context.Context, key string, own Position) (originals []Entry, done func(entered bool), _ error) {
	s.mu.Lock()
	for other := s.borrowed[key]; other != nil; other = s.borrowed[key] {
		s.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	if s.cursor.Seq < own.Seq {
		return nil, nil, fmt.Errorf("%w: the earlier messages of %s must be peeked at again", message.ErrTransient, s.Entity)
	}
	for _, e := range s.byKey[key] {
		originals = append(originals, e.Entry)
	}
	if len(originals) == 0 {
		return nil, func(bool) {}, nil
	}
	epoch, returned := s.epoch, make(chan struct{})
	s.borrowed[key] = returned
	return originals, func(entered bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if entered && epoch == s.epoch {
			s.forget(key, originals[len(originals)-1].Seq)
		}
		delete(s.borrowed, key)
		close(returned)
	}, nil
}

// has reports whether the original at p may still be delivered. One that has just been enqueued counts as there, which saves a
// peek in every burst.
func (s *Source) has(ctx context.Context, p Position, now time.Time) (bool, error) {
	if now.Sub(time.UnixMilli(p.At)).Abs() < peekMargin {
		return true, nil
	}
	page, err := s.peek(ctx, p.Seq, 1)
	if err != nil || len(page) == 0 {
		return false, err
	}
	w := &page[0]
	return isOriginal(w) && s.position(&w.Delivery) == p && (w.ExpiresAt.IsZero() || w.ExpiresAt.After(now)), nil
}
