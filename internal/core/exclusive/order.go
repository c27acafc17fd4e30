package exclusive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// Standing is what an ordered task has found out about its line.
type Standing struct {
	Item    Item      // as it was read, or as the task has written it
	Blocker string    // the holder, or else the first task of the line, if that is another than this one
	Moved   time.Time // when the key was last taken or freed
	Own     Entry
	Rank    int // how many entries precede Own; a lower limit if that is in a page
}

// held returns the item, with the task that holds up the line as its holder.
func (s Standing) held() Item {
	if s.Blocker == "" {
		return s.Item
	}
	return Item{Holder: s.Blocker, Since: s.Moved}
}

// errShortened ends a round that has only removed entries. It does not count towards maxRounds.
var errShortened = errors.New("the line has been shortened")

// takeInOrder enters a task into its line, and takes the key if it is the next (O5). The caller must have acquired c.
func (k *Keys) takeInOrder(ctx context.Context, c *claim.Claim, a *arrival, now time.Time) (s Standing, err error) {
	key, first := c.Exclusion.Key, len(c.Attempts) == 1 && c.Round() == 1
	a.claimID = c.ID
	err = k.withOriginals(ctx, key, a, func(ctx context.Context, originals []Entry, again bool) (err error) {
		// Two cases save the read. In both, the task is the next, so a conditional write follows, and checks the guess.
		item, vacated := k.room.vacatedFor(key, a.Task)
		absent := first && (a.Seq == 0 || len(originals) > 0 && originals[0].Task == a.Task)
		if again || !vacated && !absent {
			if item, err = k.Store.Read(ctx, key, true); err != nil {
				return err
			}
		}
		d := newDraft(key, item, now)
		overtaken := first && a.original && d.hasEntered(a.Position) && d.Holder != c.ID && d.find(a.Entry) < 0
		d.enterOriginals(originals)
		if s, err = k.advance(ctx, d, c.ID, a.Entry, now); overtaken && err == nil {
			a.source.Contradicted(ctx, Overtaken)
		}
		return err
	})
	if err != nil {
		return Standing{}, fmt.Errorf("take the task's exclusive key: %w", err)
	}
	return s, nil
}

// withOriginals repeats a change of an item until it succeeds, up to maxRounds times. change gets the originals that it
// must enter, which is none unless the task's own message is one.
func (k *Keys) withOriginals(ctx context.Context, key string, a *arrival, change func(_ context.Context, originals []Entry, again bool) error) (err error) {
	var originals []Entry
	if a.original {
		var done func(entered bool)
		if originals, done, err = a.source.borrow(ctx, key, a.Position); err != nil {
			return err
		}
		defer func() { done(err == nil) }()
	}
	for round := 0; round < maxRounds; round++ {
		limited, cancel := context.WithTimeout(ctx, k.Claims.Timeout)
		err = change(limited, originals, round > 0)
		cancel()
		if err == nil || errors.Is(err, message.ErrRefused) || ctx.Err() != nil {
			break
		}
		if errors.Is(err, errShortened) {
			round = 0
		}
	}
	return err
}

// advance gives the key to the task with the given claim id, unless another precedes it, and saves the draft.
func (k *Keys) advance(ctx context.Context, d *draft, id string, own Entry, now time.Time) (s Standing, err error) {
	if d.Holder != id {
		d.enter(own)
		if s, _, err = k.checkHolder(ctx, d.key, d.Item, now); err == nil && s.Blocker == "" {
			s.Blocker, err = k.clearFront(ctx, d, own, now)
		}
		if err == nil && s.Blocker != "" && d.changed {
			err = k.save(ctx, d)
		}
		if err != nil || s.Blocker != "" {
			return s.at(d.Item, own), err
		}
		d.Pace = max(min(now.Sub(d.Since), d.Pace+d.Pace/4+5*time.Millisecond), 0)
		d.Holder, d.Since = id, now
	}
	d.Line = slices.DeleteFunc(d.Line, own.owns)
	if len(d.Line) > 0 && isPage(d.Line[0]) { // so that the item names the next task
		if err = k.unpack(ctx, d, 0); err != nil {
			return s, err
		}
	}
	err = k.save(ctx, d)
	return Standing{Item: d.Item}, err
}

// at completes s with the task's place in an item.
func (s Standing) at(item Item, own Entry) Standing {
	s.Item, s.Own, s.Moved = item, own, message.Latest(s.Moved, item.Since)
	if index := item.find(own); index >= 0 {
		if s.Rank = item.Ahead(index); !isPage(item.Line[index]) {
			s.Own = item.Line[index]
		}
	}
	return s
}

// checkHolder sets Blocker unless the item's holder frees the key, and otherwise Moved. A replica decides only if it shows
// that the holder has completed, which is final, or that it keeps the key, which only delays (X2).
func (k *Keys) checkHolder(ctx context.Context, key string, item Item, now time.Time) (s Standing, completed bool, err error) {
	if item.Holder == "" {
		return s, false, nil
	}
	holder, err := k.Claims.ReadStored(ctx, item.Holder)
	completed = holder != nil && holder.Claim.Status == claim.StatusCompleted
	if err == nil && !completed && Free(key, holder) {
		holder, err = k.Claims.StoredOnPrimary(ctx, item.Holder)
	}
	if err != nil || !Free(key, holder) {
		s.Blocker = item.Holder
	} else if holder != nil {
		s.Moved = now.Add(-max(holder.Age, 0))
	}
	return s, completed, err
}

// clearFront removes the entries that are gone from the front of a line. It returns the first task that still precedes own,
// or "". After a page's worth of them, it saves the draft and returns errShortened.
func (k *Keys) clearFront(ctx context.Context, d *draft, own Entry, now time.Time) (blocker string, err error) {
	for index, removed := 0, 0; index < len(d.Line); {
		e := d.Line[index]
		switch {
		case removed == pageSize:
			if err = k.save(ctx, d); err == nil {
				err = errShortened
			}
			return "", err
		case isPage(e):
			if err = k.unpack(ctx, d, index); err != nil {
				return "", err
			}
			if own.Task != "" && d.enter(own) { // the page lacks it
				index = 0
			}
			continue
		case own.owns(e):
			return "", nil
		}
		switch found, err := k.check(ctx, d.key, e, now); {
		case err != nil, found == waiting:
			return e.Task, err
		case found == outOfSight:
			index++
		default:
			d.Line, d.Since, d.changed = slices.Delete(d.Line, index, index+1), now, true
			removed++
		}
	}
	return "", nil
}

// presence is what has become of an entry's task.
type presence int

const (
	waiting presence = iota
	gone
	// outOfSight is a task without a claim, whose message is in another consumer's source. It stays in the line, where it holds
	// up only the tasks whose workers can peek at that source.
	outOfSight
)

// check applies O6 to an entry.
func (k *Keys) check(ctx context.Context, key string, e Entry, now time.Time) (presence, error) {
	c, err := k.Claims.Read(ctx, e.Task)
	switch {
	case err != nil, keepsPlaceIn(key, c):
		return waiting, err
	case c != nil && c.Finished():
		return gone, nil
	}
	source := k.sourceNamed(e.Source)
	if source != nil {
		if present, err := source.has(ctx, e.Position, now); present || err != nil {
			return waiting, err
		}
	}
	// The message has left. If a copy has replaced it, its claim was written before that (O4).
	c, err = k.Claims.ReadPrimary(ctx, e.Task)
	for _, id := range e.Formers {
		if err == nil && (c == nil || c.AwaitsMessage() || c.HasTypeFrom() && c.ID != e.Task) {
			c, err = k.Claims.ReadPrimary(ctx, id)
		}
	}
	switch {
	case err != nil, keepsPlaceIn(key, c) && (c.ID == e.Task || !c.HasTypeFrom()):
		return waiting, err
	case e.Seq > 0 && source == nil && (c == nil || c.Fence == 0 && !c.Finished()) && now.Sub(time.UnixMilli(e.At)) < message.TaskLifetime:
		return outOfSight, nil
	}
	return gone, nil
}

// keepsPlaceIn reports whether a claim alone shows that its task still waits in the key's line. c may be nil.
func keepsPlaceIn(key string, c *claim.Claim) bool {
	return c != nil && c.Status == claim.StatusInProgress && c.Exclusion.Key == key && !c.Discarded()
}

// join enters a task whose original is about to be replaced by a copy, without taking the key (O4).
func (k *Keys) join(ctx context.Context, c *claim.Claim, a *arrival, now time.Time) error {
	key := c.Exclusion.Key
	a.claimID = c.ID
	return k.withOriginals(ctx, key, a, func(ctx context.Context, originals []Entry, _ bool) error {
		item, err := k.Store.Read(ctx, key, true)
		if err != nil {
			return err
		}
		d := newDraft(key, item, now)
		if d.enterOriginals(originals); d.Holder != c.ID {
			d.enter(a.Entry)
		}
		if !d.changed {
			return nil
		}
		return k.save(ctx, d)
	})
}

// dropOldPlace enters a replay out of order. If its task frees the key, the same write removes what that task has left in the
// item: its name as the holder, and its earlier entries. They would count again once the replay has reopened its claim (O13).
// No worker can enter them afterwards, because a later original has entered. letter is the position that the dead letter had.
func (k *Keys) dropOldPlace(ctx context.Context, key string, a *arrival, letter Position, now time.Time) error {
	return k.withOriginals(ctx, key, a, func(ctx context.Context, originals []Entry, _ bool) error {
		item, err := k.Store.Read(ctx, key, true)
		d := newDraft(key, item, now)
		if at := d.findPage(letter); at >= 0 {
			err = k.unpack(ctx, d, at)
		}
		var stored *claim.Stored
		if err == nil {
			stored, err = k.Claims.StoredOnPrimary(ctx, a.claimID) // after the item (X2)
		}
		if err != nil {
			return err
		}
		if d.enterOriginals(originals); Free(key, stored) {
			d.Line = slices.DeleteFunc(d.Line, func(e Entry) bool { return a.owns(e) && e.before(a.Position) })
			if d.Holder == a.claimID {
				d.Holder, d.Since = "", now
			}
			d.enter(a.Entry)
		}
		return k.save(ctx, d)
	})
}

// Tidy removes the entries that are gone from the front of a key's line, and deletes the item if that leaves neither a holder
// nor a line. Otherwise only the key's next task would do so, which may never come. It does nothing if the item changes meanwhile.
func (k *Keys) Tidy(ctx context.Context, key string, now time.Time) (err error) {
	for err = errShortened; errors.Is(err, errShortened); {
		err = k.tidy(ctx, key, now)
	}
	if errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrNotFound) {
		return nil
	}
	return err
}

func (k *Keys) tidy(ctx context.Context, key string, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, k.Claims.Timeout)
	defer cancel()
	item, err := k.Store.Read(ctx, key, true)
	if err != nil || item.ETag == "" {
		return err
	}
	d := newDraft(key, item, now)
	s, _, err := k.checkHolder(ctx, key, item, now)
	if err != nil || s.Blocker != "" {
		return err
	}
	switch _, err = k.clearFront(ctx, d, Entry{}, now); {
	case err == nil && len(d.Line) == 0:
		return k.Store.Delete(ctx, key, item.ETag)
	case err == nil && d.changed:
		return k.save(ctx, d)
	}
	return err
}
