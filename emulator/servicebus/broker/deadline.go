package broker

import "time"

// deadline is the index of a message or session in the queue's deadline heap. It is -1 if no deadline is set.
type deadline struct{ index int }

// timed is an *entry or a *session.
type timed interface{ due() *deadline }

// deadlines is a min-heap of messages and sessions, ordered by deadline. The constant fan is the number of children per
// node. Each node stores its time inline, so the times that are compared are adjacent in memory. That makes the heap of
// a long queue faster.
type deadlines []dated

type dated struct {
	at time.Time
	timed
}

const fan = 4

// set sets or replaces the deadline of t. The zero time removes it.
func (h *deadlines) set(t timed, at time.Time) {
	i := t.due().index
	switch {
	case at.IsZero() && i < 0:
	case at.IsZero():
		h.remove(i)
	case i < 0:
		*h = append(*h, dated{})
		h.place(len(*h)-1, dated{at, t})
	default:
		h.place(i, dated{at, t})
	}
}

// remove deletes node i and fills the gap with the last node.
func (h *deadlines) remove(i int) {
	old := *h
	old[i].due().index = -1
	last := len(old) - 1
	filler := old[last]
	old[last] = dated{}
	*h = old[:last]
	if i < last {
		h.place(i, filler)
	}
}

// place stores node in the heap, starting at the vacant index i and sifting up or down.
func (h deadlines) place(i int, node dated) {
	for i > 0 {
		parent := (i - 1) / fan
		if !node.at.Before(h[parent].at) {
			break
		}
		h.put(i, h[parent])
		i = parent
	}
	for {
		first := i*fan + 1
		if first >= len(h) {
			break
		}
		least := first
		for child := first + 1; child < min(first+fan, len(h)); child++ {
			if h[child].at.Before(h[least].at) {
				least = child
			}
		}
		if !h[least].at.Before(node.at) {
			break
		}
		h.put(i, h[least])
		i = least
	}
	h.put(i, node)
}

func (h deadlines) put(i int, node dated) {
	h[i] = node
	node.due().index = i
}

// setDeadline sets or replaces the deadline of an entry or session. The zero time removes it.
func (q *Queue) setDeadline(t timed, at time.Time) { q.deadlines.set(t, at) }

// advance processes the queue's timed events that are due, such as lock expiries. It then offers the newly available
// messages to consumers.
func (q *Queue) advance(now time.Time) {
	if len(q.deadlines) == 0 || q.deadlines[0].at.After(now) {
		return
	}
	for len(q.deadlines) > 0 && !q.deadlines[0].at.After(now) {
		switch t := q.deadlines[0].timed.(type) {
		case *session:
			q.sessionExpired(t, now)
		case *entry:
			q.entryDue(t, now)
		}
	}
	q.serve()
}

func (q *Queue) entryDue(e *entry, now time.Time) {
	switch e.state {
	case Locked:
		q.lockExpired(e, now)
	case Scheduled:
		q.activate(e, now)
	default:
		q.expire(e)
	}
}
