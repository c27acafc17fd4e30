package exclusive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// Floors stores the floor of each source, from which a starting worker begins to peek. Otherwise it would peek at every
// scheduled message. A floor's At is when it was found. Any floor that was once true stays true, so writes need no condition.
type Floors interface {
	// Floor returns the zero value if the source has none.
	Floor(ctx context.Context, source string) (Position, error)
	SetFloor(ctx context.Context, floor Position) error
}

// worthStoring is how many peeks a floor must save before it is written.
const worthStoring = 50

var floorPause = backoff.Policy{Min: 10 * time.Second, Max: 10 * time.Second, Early: 0.5}

// Maintain raises the source's floor while messages arrive, until ctx is cancelled. It makes no request while none does. Its
// only error is delivery.ErrPartitioned, once a sequence number has shown that. It passes any other to warn.
func (s *Source) Maintain(ctx context.Context, warn func(error)) error {
	for pending := false; ; {
		if !pending {
			select {
			case <-s.received:
			case <-ctx.Done():
				return nil
			}
		}
		s.mu.Lock()
		at, partitioned := view{epoch: s.epoch, top: s.top}, s.partitioned
		s.mu.Unlock()
		if partitioned {
			return delivery.ErrPartitioned
		}
		if message.Pause(ctx, peekMargin) != nil {
			return nil
		}
		reached, err := s.raiseFloor(ctx, at)
		if pending = !reached; err != nil && ctx.Err() == nil {
			warn(fmt.Errorf("raise the floor of %s: %w", s.Entity, err))
		}
		if message.Pause(ctx, floorPause.Delay(0)) != nil {
			return nil
		}
	}
}

// raiseFloor raises the floor to the first original that is left, and reports whether that lies beyond at.top.
func (s *Source) raiseFloor(ctx context.Context, at view) (reached bool, err error) {
	if err = s.loadFloor(ctx); err == nil {
		_, err = s.checkRecreated(ctx)
	}
	for size, more := 1, true; more && err == nil; size = min(4*size, maxPeek) {
		if size == maxPeek { // another worker may be further
			err = s.adoptFloor(ctx)
		}
		if err == nil {
			reached, more, err = s.passPage(ctx, at, size)
		}
		if err == nil {
			err = s.storeFloor(ctx)
		}
	}
	return reached && err == nil, err
}

// passPage raises the floor by one peek. more is set if the next may raise it further.
func (s *Source) passPage(ctx context.Context, at view, size int) (reached, more bool, err error) {
	s.mu.Lock()
	floor := s.cursor.Seq // the messages between the known originals need no second peek
	if len(s.originals) > 0 {
		floor = s.originals[0] - 1
	}
	s.mu.Unlock()
	page, err := s.peek(ctx, floor+1, size)
	if err != nil {
		return false, false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.epoch != s.epoch {
		return false, false, nil
	}
	if more = len(page) > 0; !more {
		floor = max(floor, at.top)
	}
	for _, w := range page {
		// As in a survey, only a gap below a received message is passed.
		if floor = max(floor, min(w.Sequence-1, at.top)); isOriginal(&w) || floor != w.Sequence-1 || !w.Scheduled && !w.Deferred && w.Sequence > at.top {
			more = false
			break
		}
		if floor = w.Sequence; floor > s.cursor.Seq && (w.Scheduled || w.Deferred) {
			s.skipped++
		}
	}
	s.setFloor(Position{At: s.brokerNow().UnixMilli(), Seq: floor, Source: s.name})
	return floor >= at.top, more, nil
}

// setFloor raises the floor, and forgets what lies below it. The caller holds s.mu.
func (s *Source) setFloor(floor Position) {
	if floor.Seq <= s.floor.Seq {
		return
	}
	if s.floor = floor; floor.Seq > s.cursor.Seq {
		s.cursor = Position{At: max(s.cursor.At, floor.At), Seq: floor.Seq}
		s.trimAhead()
	}
	left, _ := slices.BinarySearch(s.originals, floor.Seq+1)
	s.originals = slices.Delete(s.originals, 0, left)
	for key := range s.byKey {
		s.forget(key, floor.Seq)
	}
}

func (s *Source) storeFloor(ctx context.Context) error {
	s.mu.Lock()
	floor, skipped := s.floor, s.skipped
	s.mu.Unlock()
	if skipped < worthStoring || floor.Seq == 0 {
		return nil
	}
	err := s.Floors.SetFloor(ctx, floor)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.floor.Seq >= s.cursor.Seq { // otherwise some of those messages may lie above the floor
		s.skipped = max(s.skipped-skipped, 0)
	}
	return err
}

// loadFloor adopts the stored floor, unless this process has done so before.
func (s *Source) loadFloor(ctx context.Context) error {
	s.mu.Lock()
	loaded := s.loaded
	s.mu.Unlock()
	if loaded {
		return nil
	}
	return s.adoptFloor(ctx)
}

// adoptFloor raises the floor to the stored one, unless an original shows that to be of an earlier entity (O12).
func (s *Source) adoptFloor(ctx context.Context) error {
	floor, err := s.Floors.Floor(ctx, s.name)
	if err != nil {
		return err
	}
	var first []delivery.Waiting
	if floor.Seq > 0 && !s.covers(floor.Seq) {
		if first, err = s.Peek(ctx, 0, 1); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	refutes := func(p Position) bool { return p.Seq <= floor.Seq && p.At > floor.At }
	if s.loaded = true; !refutes(s.latest) && (len(first) == 0 || !isOriginal(&first[0]) || !refutes(s.position(&first[0].Delivery))) {
		s.setFloor(floor)
	}
	return nil
}
