package broker

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// MaxSessionID is the longest SessionID, in characters.
	MaxSessionID = 128

	// endOfTime is Service Bus's maximum timestamp, 9999-12-31T23:59:59Z, in Unix time. Clients pass it as
	// the last-updated time to list all sessions.
	endOfTime = 253402300799
)

// session holds one session's available messages, lock and state. It exists while it has messages, a lock
// holder or state. Its fields are guarded by the queue's mutex.
type session struct {
	id      string
	line    returned // available messages
	entries int      // number of messages in any state
	state   []byte   // nil if not set
	stated  time.Time

	holder      *Consumer // nil if the session is unlocked
	lockedUntil time.Time
	held        map[*entry]struct{} // messages locked under the session lock
	expiry      deadline

	dirty bool // the session has changed, and waits in Queue.dirty to be checked
	ready bool // the session is listed in Queue.ready
}

func (s *session) due() *deadline { return &s.expiry }

// session returns the session with the given ID, creating it if necessary.
func (q *Queue) session(id string) *session {
	s := q.sessions[id]
	if s == nil {
		s = &session{id: id, held: make(map[*entry]struct{}), expiry: deadline{index: -1}}
		q.sessions[id] = s
	}
	return s
}

// tidy deletes a session that has no messages, state or lock holder.
func (q *Queue) tidy(s *session) {
	if s.entries == 0 && s.state == nil && s.holder == nil && q.sessions[s.id] == s {
		delete(q.sessions, s.id)
	}
}

// enter adds a new message to its session.
func (q *Queue) enter(e *entry) {
	e.session = q.session(e.message.SessionID)
	if q.hub.Off("servicebus.session-messages") {
		e.session = q.anyHeld(e.session)
	}
	e.session.entries++
	q.offer(e)
}

// anyHeld is a deliberate bug, used only when a test switches off servicebus.session-messages. It diverts the message
// of an unlocked session to any locked session, if there is one. Otherwise it returns its argument.
func (q *Queue) anyHeld(given *session) *session {
	for _, s := range q.sessions {
		if s.holder != nil && given.holder == nil {
			return s
		}
	}
	return given
}

// offer makes a session's message available to the current or next holder of the session lock.
func (q *Queue) offer(e *entry) {
	e.session.line.add(e)
	q.mark(e.session)
}

// mark records that a session has changed, so that the next call of serveSessions checks it.
func (q *Queue) mark(s *session) {
	if !s.dirty {
		s.dirty = true
		q.dirty = append(q.dirty, s)
	}
}

// serveSessions reserves messages for the holders of session locks, then assigns unlocked sessions that
// have messages to waiting clients.
func (q *Queue) serveSessions() {
	for _, s := range q.dirty {
		s.dirty = false
		switch {
		case s.holder != nil:
			for s.holder.wants() {
				e := s.line.take()
				if e == nil {
					break
				}
				s.holder.reserve(e)
			}
		case !s.ready && s.line.peek() != nil:
			s.ready = true
			if q.hub.Off("servicebus.session-turns") {
				q.ready = slices.Insert(q.ready, 0, s)
				continue
			}
			q.ready = append(q.ready, s)
		}
	}
	clear(q.dirty)
	q.dirty = q.dirty[:0]
	for len(q.applicants) > 0 {
		s := q.nextReady()
		if s == nil {
			return
		}
		a := q.applicants[0]
		q.applicants = slices.Delete(q.applicants, 0, 1)
		a.consumer = q.grant(s, a.client, a.mode, a.wake, q.hub.Now())
		close(a.granted)
	}
}

// nextReady removes and returns the unlocked, non-empty session that has waited longest, or nil.
func (q *Queue) nextReady() *session {
	for len(q.ready) > 0 {
		s := q.ready[0]
		q.ready[0] = nil
		q.ready = q.ready[1:]
		s.ready = false
		if s.holder == nil && s.line.peek() != nil {
			return s
		}
	}
	q.ready = nil
	return nil
}

// grant locks a session and returns a new consumer that holds the lock.
func (q *Queue) grant(s *session, client string, mode Mode, wake chan<- struct{}, now time.Time) *Consumer {
	c := &Consumer{queue: q, client: client, mode: mode, wake: wake, session: s, lost: make(chan struct{})}
	q.consumers++
	s.holder, s.lockedUntil = c, now.Add(q.config.LockDuration)
	q.setDeadline(s, s.lockedUntil)
	q.recordSession("session-locked", s, client)
	return c
}

// RequiresSession reports whether messages of the queue are received by session only.
func (q *Queue) RequiresSession() bool { return q.config.RequiresSession }

// AcceptSession locks a session by name, whether it has messages or not.
func (q *Queue) AcceptSession(client string, mode Mode, id string, wake chan<- struct{}) (*Consumer, error) {
	if err := q.checkSession(id); err != nil {
		return nil, err
	}
	now := q.begin()
	defer q.end()
	if q.gone {
		return nil, fmt.Errorf("accept session of %s: %w", q.config.Name, ErrNotFound)
	}
	s := q.session(id)
	if s.holder != nil && !q.hub.Off("servicebus.session-lock") {
		return nil, fmt.Errorf("%w: '%s'", ErrSessionLocked, id)
	}
	return q.grant(s, client, mode, wake, now), nil
}

func (q *Queue) checkSession(id string) error {
	switch {
	case !q.config.RequiresSession:
		return fmt.Errorf("%s: %w: %s", q.config.Name, ErrInvalid, noSessions)
	case len([]rune(id)) > MaxSessionID:
		return fmt.Errorf("session id of %d characters: %w: at most %d are allowed", len([]rune(id)), ErrInvalid, MaxSessionID)
	}
	return nil
}

const noSessions = "It is not possible for an entity that does not require sessions to create a sessionful message receiver."

// Applicant is a pending request for the next unlocked session that has messages. Requests are served in order.
type Applicant struct {
	queue    *Queue
	client   string
	mode     Mode
	wake     chan<- struct{}
	granted  chan struct{}
	consumer *Consumer // guarded by the queue's mutex until the granted channel is closed
}

// AwaitSession requests the next available session. Call Withdraw when you stop waiting.
func (q *Queue) AwaitSession(client string, mode Mode, wake chan<- struct{}) (*Applicant, error) {
	if err := q.checkSession(""); err != nil {
		return nil, err
	}
	a := &Applicant{queue: q, client: client, mode: mode, wake: wake, granted: make(chan struct{})}
	q.begin()
	defer q.end()
	if q.gone {
		return nil, fmt.Errorf("await session of %s: %w", q.config.Name, ErrNotFound)
	}
	q.applicants = append(q.applicants, a)
	q.serve()
	return a, nil
}

// Granted returns a channel that is closed when a session is assigned.
func (a *Applicant) Granted() <-chan struct{} { return a.granted }

// Withdraw stops waiting for a session. If a session was already assigned, it returns that session's consumer.
func (a *Applicant) Withdraw() *Consumer {
	q := a.queue
	q.begin()
	defer q.end()
	if !q.hub.Off("servicebus.session-withdrawal") {
		q.applicants = slices.DeleteFunc(q.applicants, func(other *Applicant) bool { return other == a })
	}
	return a.consumer
}

// release unlocks a session whose consumer has closed. Its locked messages become available again. Their
// delivery counts do not change: only the expiry of a session lock counts as a failed delivery.
func (q *Queue) release(s *session, now time.Time) {
	q.recordSession("session-released", s, s.holder.client)
	for _, e := range q.freeSession(s) {
		if q.hub.Off("servicebus.session-close-uncounted") {
			q.fail(e, now)
			continue
		}
		q.giveBack(e, now)
	}
	q.mark(s)
	q.tidy(s)
}

// freeSession unlocks a session and returns the messages that were locked under it, in sequence number
// order.
func (q *Queue) freeSession(s *session) []*entry {
	s.holder = nil
	q.setDeadline(s, time.Time{})
	held := make([]*entry, 0, len(s.held))
	for e := range s.held {
		held = append(held, e)
	}
	slices.SortFunc(held, func(a, b *entry) int { return cmp.Compare(a.seq, b.seq) })
	return held
}

// sessionExpired handles a session lock that has reached its deadline.
func (q *Queue) sessionExpired(s *session, now time.Time) {
	if q.hub.Off("servicebus.lock-expiry") {
		s.lockedUntil = now.Add(q.config.LockDuration)
		q.setDeadline(s, s.lockedUntil)
		return
	}
	q.endSession(s, now)
}

// LoseSession expires a session lock immediately.
func (q *Queue) LoseSession(id string) {
	now := q.begin()
	defer q.end()
	if s := q.sessions[id]; s != nil && s.holder != nil {
		q.endSession(s, now)
	}
	q.serve()
}

// endSession expires a session lock and closes its consumer. Each message locked under it counts as a
// failed delivery.
func (q *Queue) endSession(s *session, now time.Time) {
	c := s.holder
	q.recordSession("session-lock-expired", s, c.client)
	for _, e := range q.freeSession(s) {
		if q.hub.Off("servicebus.session-lock-expiry-counted") {
			q.giveBack(e, now)
			continue
		}
		q.lockEnded(e, now)
	}
	q.retire(c, now)
	close(c.lost)
	q.mark(s)
	q.tidy(s)
}

// endSessions unlocks and removes all sessions of a deleted queue.
func (q *Queue) endSessions() {
	for _, s := range q.sessions {
		if s.holder != nil {
			q.freeSession(s)
		}
	}
	clear(q.sessions)
	q.dirty, q.ready = nil, nil
}

// RenewSession extends a session lock to a full lock duration from now and returns its expiry time. It fails if
// another client now holds the lock.
func (q *Queue) RenewSession(client, id string) (time.Time, error) {
	now := q.begin()
	defer q.end()
	s, err := q.lockedSession(id)
	if err == nil && s.holder.client != client {
		err = ErrSessionLockLost
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("renew session lock: %w", err)
	}
	if q.hub.Off("servicebus.lock-renewal") {
		return now.Add(q.config.LockDuration), nil
	}
	s.lockedUntil = now.Add(q.config.LockDuration)
	for e := range s.held {
		e.lockedUntil = s.lockedUntil
	}
	q.setDeadline(s, s.lockedUntil)
	q.recordSession("session-lock-renewed", s, client)
	return s.lockedUntil, nil
}

// lockedSession returns a session, or ErrSessionLockLost if it is not locked.
func (q *Queue) lockedSession(id string) (*session, error) {
	if !q.config.RequiresSession {
		return nil, fmt.Errorf("%s has no sessions: %w", q.config.Name, ErrInvalid)
	}
	s := q.sessions[id]
	if s == nil || s.holder == nil {
		return nil, ErrSessionLockLost
	}
	return s, nil
}

// SessionState returns a session's state, or nil if none is set.
func (q *Queue) SessionState(id string) ([]byte, error) {
	q.begin()
	defer q.end()
	s, err := q.lockedSession(id)
	if err != nil {
		return nil, fmt.Errorf("get session state: %w", err)
	}
	return s.state, nil
}

// SetSessionState stores a session's state. An empty state clears it. State counts towards the entity's size.
func (q *Queue) SetSessionState(id string, state []byte) error {
	now := q.begin()
	defer q.end()
	s, err := q.lockedSession(id)
	if err != nil {
		return fmt.Errorf("set session state: %w", err)
	}
	if len(state) > q.config.MaxMessage {
		return fmt.Errorf("set session state: %w: %d bytes, at most %d are allowed", ErrTooLarge, len(state), q.config.MaxMessage)
	}
	if err := q.quota.take(int64(len(state)), 1); err != nil {
		return fmt.Errorf("set session state: %w", err)
	}
	q.quota.give(int64(len(s.state)))
	s.state, s.stated = state, now
	if len(state) == 0 && !q.hub.Off("servicebus.empty-session-state") {
		s.state = nil
	}
	q.write(Record{Change: StateSet, ID: id, State: s.state, At: now})
	return nil
}

// Sessions returns one page of session IDs in order, as selected by skip and top. It lists the sessions whose state
// was set after the given time. If that is the maximum timestamp, it lists the sessions that have messages or state.
func (q *Queue) Sessions(since time.Time, skip, top int) []string {
	q.begin()
	defer q.end()
	var ids []string
	for id, s := range q.sessions {
		if since.Unix() >= endOfTime && (s.entries > 0 || s.state != nil) || s.state != nil && s.stated.After(since) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	ids = ids[min(max(0, skip), len(ids)):]
	return ids[:min(max(0, top), len(ids))]
}

// Session returns the ID of the session that the consumer has locked.
func (c *Consumer) Session() string { return c.session.id }

// SessionLockedUntil returns the expiry time of the consumer's session lock.
func (c *Consumer) SessionLockedUntil() time.Time {
	c.queue.begin()
	defer c.queue.end()
	return c.session.lockedUntil
}

// Lost returns a channel that is closed when the session lock expires, which also closes the consumer. The channel
// is nil for a consumer without a session.
func (c *Consumer) Lost() <-chan struct{} { return c.lost }
