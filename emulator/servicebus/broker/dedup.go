package broker

import "time"

// history is the duplicate detection history: the MessageIDs that became visible within the window. Expired
// IDs are removed as new ones are added, so it holds at most one window of IDs.
type history struct {
	window time.Duration
	seen   map[string]time.Time
	order  []Sighting
	first  int // index of the oldest remaining element of the order slice
}

func newHistory(window time.Duration) history {
	return history{window: window, seen: make(map[string]time.Time)}
}

func (h *history) has(id string, now time.Time) bool {
	at, ok := h.seen[id]
	return ok && now.Sub(at) < h.window
}

func (h *history) add(s Sighting) {
	h.seen[s.ID] = s.At
	h.order = append(h.order, s)
}

// next removes and returns the oldest entry if it is older than the window.
func (h *history) next(now time.Time) (old Sighting, ok bool) {
	if h.first == len(h.order) || now.Sub(h.order[h.first].At) < h.window {
		return old, false
	}
	old, h.order[h.first] = h.order[h.first], Sighting{}
	h.first++
	// Keep the ID if it was added again later.
	if h.seen[old.ID].Equal(old.At) {
		delete(h.seen, old.ID)
	}
	if h.first > len(h.order)/2 {
		n := copy(h.order, h.order[h.first:])
		clear(h.order[n:])
		h.order, h.first = h.order[:n], 0
	}
	return old, true
}

// isDuplicate reports whether a message with the same MessageID became visible within the window.
func (q *Queue) isDuplicate(m *Message, now time.Time) bool {
	return q.config.DetectDuplicates && m.ID != "" && q.history.has(m.ID, now) &&
		!q.hub.Off("servicebus.duplicate-detection") &&
		(m.ScheduledFor.IsZero() || !q.hub.Off("servicebus.scheduled-duplicates"))
}

// remember adds m's MessageID to the duplicate detection history and removes expired IDs.
func (q *Queue) remember(m *Message, now time.Time) {
	if !q.config.DetectDuplicates || m.ID == "" {
		return
	}
	for old, ok := q.history.next(now); ok; old, ok = q.history.next(now) {
		q.write(Record{Change: Forgotten, ID: old.ID, At: old.At})
	}
	q.history.add(Sighting{ID: m.ID, At: now})
	q.write(Record{Change: Sighted, ID: m.ID, At: now})
}
