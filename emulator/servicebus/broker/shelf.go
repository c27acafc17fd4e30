package broker

import (
	"container/heap"
	"iter"
	"slices"
)

// shelf stores a queue's entries, in every state, in sequence number order. Finding the first available
// entry does not scan the queue: a cursor advances over entries that were never taken, and entries that
// became available again wait in a heap.
type shelf struct {
	entries  []*entry // ascending; those that are Gone stay until the next compaction
	gone     int
	cursor   int // entries before this index were taken or skipped
	returned returned
}

// compactAt is the minimum number of Gone entries that triggers a compaction.
const compactAt = 256

func (s *shelf) add(e *entry) { s.entries = append(s.entries, e) }

// insert adds an entry at the position of its sequence number. It reports false if that number is in use.
func (s *shelf) insert(e *entry) bool {
	i, used := slices.BinarySearchFunc(s.entries, e.seq, bySequence)
	if used {
		return false
	}
	s.entries = slices.Insert(s.entries, i, e)
	if i < s.cursor {
		s.cursor++
		s.returned.add(e)
	}
	return true
}

// giveBack makes a taken entry available again at its original position.
func (s *shelf) giveBack(e *entry) { s.returned.add(e) }

// first takes the available entry with the lowest sequence number, or returns nil. The caller must change the entry's
// state before the next call. A mutation test sets the parameter "behind" to break the order: entries that became
// available again then come after all others.
func (s *shelf) first(behind bool) *entry {
	back := s.returned.peek()
	for s.cursor < len(s.entries) && s.entries[s.cursor].state != Available {
		s.cursor++
	}
	fresh := s.cursor < len(s.entries)
	if back != nil && (!fresh || back.seq < s.entries[s.cursor].seq && !behind) {
		return s.returned.take()
	}
	if !fresh {
		return nil
	}
	s.cursor++
	return s.entries[s.cursor-1]
}

// remove marks an entry as Gone and releases its message. It compacts the slice when half the entries are
// Gone.
func (s *shelf) remove(e *entry) {
	e.state, e.message, e.changes = Gone, nil, nil
	s.gone++
	if s.gone < compactAt || s.gone < len(s.entries)/2 {
		return
	}
	kept, cursor := s.entries[:0], 0
	for i, e := range s.entries {
		if e.state == Gone {
			continue
		}
		if i < s.cursor {
			cursor++
		}
		kept = append(kept, e)
	}
	clear(s.entries[len(kept):])
	s.entries, s.gone, s.cursor = kept, 0, cursor
	if cap(s.entries) > 4*compactAt && len(s.entries) < cap(s.entries)/4 {
		s.entries = slices.Clone(s.entries)
	}
}

// from yields the entries that are not Gone, starting at sequence number seq.
func (s *shelf) from(seq int64) iter.Seq[*entry] {
	start, _ := slices.BinarySearchFunc(s.entries, seq, bySequence)
	return func(yield func(*entry) bool) {
		for _, e := range s.entries[start:] {
			if e.state != Gone && !yield(e) {
				return
			}
		}
	}
}

// find returns the entry with sequence number seq, or nil if there is none.
func (s *shelf) find(seq int64) *entry {
	if i, ok := slices.BinarySearchFunc(s.entries, seq, bySequence); ok && s.entries[i].state != Gone {
		return s.entries[i]
	}
	return nil
}

// returned is a min-heap of entries by sequence number. Entries that are no longer available are removed
// lazily, when they reach the top.
type returned []*entry

func (r *returned) add(e *entry) { heap.Push(r, e) }

// peek returns the first available entry, nil if there is none.
func (r *returned) peek() *entry {
	for len(*r) > 0 && (*r)[0].state != Available {
		heap.Pop(r)
	}
	if len(*r) == 0 {
		return nil
	}
	return (*r)[0]
}

// take removes and returns the first available entry, or nil if there is none.
func (r *returned) take() *entry {
	if r.peek() == nil {
		return nil
	}
	return heap.Pop(r).(*entry)
}

func (r returned) Len() int           { return len(r) }
func (r returned) Less(i, j int) bool { return r[i].seq < r[j].seq }
func (r returned) Swap(i, j int)      { r[i], r[j] = r[j], r[i] }
func (r *returned) Push(x any)        { *r = append(*r, x.(*entry)) }
func (r *returned) Pop() any {
	old := *r
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*r = old[:len(old)-1]
	return e
}
