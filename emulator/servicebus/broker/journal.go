package broker

import (
	"fmt"
	"time"
)

// Journal persists a namespace. The broker reports each change while holding the changed object's lock, so changes
// arrive in order. The implementation decides how and when to write them.
//
// Begin and End enclose every operation, outside the queue locks. Records written between them must be persisted
// atomically, and never without all earlier records.
type Journal interface {
	// Load returns the persisted state. It is called once, before any other method.
	Load() (*Snapshot, error)
	// Begin starts an operation. It may block until the write backlog shrinks. Operations are not nested.
	Begin()
	End()
	// Write records a change without blocking.
	Write(Record)
	// Kept runs the callback once all operations finished so far are persisted. Callbacks run in order, and never run
	// if persistence fails.
	Kept(answer func())
}

// Change is the kind of change that a Record describes.
type Change int

const (
	// Added means that the message in Record.Stored was added to the queue.
	Added Change = iota
	// Altered means that the mutable fields of the message in Record.Stored changed.
	Altered
	// Removed means that the message with this sequence number left the queue.
	Removed
	// Sighted adds a MessageID, and the time it became visible, to the duplicate detection history.
	Sighted
	// Forgotten removes a MessageID from the duplicate detection history.
	Forgotten
	// StateSet sets the state of the session with this ID. Nil clears it.
	StateSet
	// Described replaces the entity's configuration.
	Described
	// Dropped means that the queue and its contents were deleted.
	Dropped
)

// Record is one change to one queue. The type of change determines which fields are set.
type Record struct {
	Change Change
	Queue  string // queue path in lower case
	Stored Stored
	ID     string
	At     time.Time
	State  []byte
	Entity *Description
}

// Stored is the persisted form of a message. A message that is assigned to a consumer but not yet delivered
// (Reserved) is stored as Available, because no client has seen it.
type Stored struct {
	Message        *Message
	SequenceNumber int64
	EnqueuedAt     time.Time
	TimeToLive     time.Duration
	Hops           int
	EnqueuedNumber int64
	Source         string

	// The remaining fields are mutable.
	State       State // never Reserved or Gone
	Deferred    bool
	Failures    uint32
	Token       Token
	LockedUntil time.Time
	Client      string
	Changes     map[string]any // application properties set since the send; copy the map before changing it
}

// Description contains the configuration and timestamps of a queue, topic or subscription, whichever is not nil. A
// topic's subscriptions are described separately.
type Description struct {
	Queue        *QueueConfig
	Topic        *TopicConfig
	Subscription *SubscriptionConfig
	Of           string // a subscription's topic

	Created, Updated, Accessed time.Time
}

// Snapshot is the complete state loaded from a journal.
type Snapshot struct {
	Entities []Description
	Contents map[string]*Contents // by the queue's path in lower case
}

// Contents is the persisted data of one queue.
type Contents struct {
	SequenceNumber int64      // the last number assigned
	Messages       []Stored   // by sequence number
	History        []Sighting // the duplicate detection history, ordered by when each message became visible
	Sessions       []SessionState
}

// Sighting is an entry in the duplicate detection history.
type Sighting struct {
	ID string
	At time.Time
}

// SessionState is the state that consumers store in a session.
type SessionState struct {
	ID    string
	State []byte
	At    time.Time
}

// Kept runs the callback once all operations so far are persisted: immediately if there is no Journal, and never if
// the Journal has failed. Send every response from such a callback, so that clients never observe state that a crash
// could undo.
func (n *Namespace) Kept(answer func()) {
	if n.journal == nil {
		answer()
		return
	}
	n.journal.Kept(answer)
}

// Lasting reports whether the namespace is persisted, that is, whether it has a Journal.
func (n *Namespace) Lasting() bool { return n.journal != nil }

// enter starts a journal operation: all changes until n.leave are persisted atomically. Call it before locking any
// queue's mutex.
func (n *Namespace) enter() {
	if n.journal != nil {
		n.journal.Begin()
	}
}

func (n *Namespace) leave() {
	if n.journal != nil {
		n.journal.End()
	}
}

// write passes a change to the Journal to be persisted. The caller holds the queue's mutex. A deleted queue writes
// nothing, because a new queue may already have its name.
func (q *Queue) write(r Record) {
	if q.namespace.journal == nil || q.gone {
		return
	}
	r.Queue = q.entity
	q.namespace.journal.Write(r)
}

// note persists a message's current state, if the namespace has a Journal.
func (q *Queue) note(change Change, e *entry) {
	switch {
	case q.namespace.journal == nil:
	case change == Removed:
		q.write(Record{Change: change, Stored: Stored{SequenceNumber: e.seq}})
	case e.state != Gone:
		q.write(Record{Change: change, Stored: e.stored()})
	}
}

func (e *entry) stored() Stored {
	s := Stored{
		Message:        e.message,
		SequenceNumber: e.seq,
		EnqueuedAt:     e.enqueued,
		TimeToLive:     e.ttl,
		Hops:           e.hops,
		EnqueuedNumber: e.number,
		Source:         e.source,
		State:          e.state,
		Deferred:       e.deferred,
		Failures:       e.failures,
		Changes:        e.changes,
	}
	switch e.state {
	case Reserved:
		s.State = Available
	case Locked:
		s.Token, s.LockedUntil, s.Client = e.token, e.lockedUntil, e.client
	}
	return s
}

// describe persists the configuration of a queue or topic. The caller has called Namespace.enter and holds
// n.changes.
func (n *Namespace) describe(e Entity) {
	if n.journal == nil {
		return
	}
	if t, ok := e.(*Topic); ok {
		q := t.inlet
		q.mu.Lock()
		defer q.mu.Unlock()
		c := q.config
		q.writeDescription(Description{Topic: &TopicConfig{
			Name: c.Name, TimeToLive: c.TimeToLive, DetectDuplicates: c.DetectDuplicates, DuplicateWindow: c.DuplicateWindow,
			AutoDelete: c.AutoDelete, Status: c.Status, MaxMessage: c.MaxMessage, MaxSize: c.MaxSize, Description: c.Description,
		}})
		return
	}
	q, _ := e.(*Queue)
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.config
	q.writeDescription(Description{Queue: &c})
}

func (q *Queue) writeDescription(d Description) {
	d.Created, d.Updated, d.Accessed = q.times.created, q.times.updated, q.times.accessed
	q.write(Record{Change: Described, Entity: &d})
}

// describeSubscription is like Namespace.describe, but persists the configuration of a subscription.
func (n *Namespace) describeSubscription(t *Topic, s *subscription) {
	if n.journal == nil {
		return
	}
	t.inlet.mu.Lock()
	rules, unevaluated := s.rules, s.deadLetterUnevaluated
	t.inlet.mu.Unlock()
	q := s.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.config
	q.writeDescription(Description{Of: t.Path(), Subscription: &SubscriptionConfig{
		Name: s.name, LockDuration: c.LockDuration, MaxDelivery: c.MaxDelivery, TimeToLive: c.TimeToLive,
		DeadLetterExpired: c.DeadLetterExpired, RequiresSession: c.RequiresSession,
		ForwardTo: c.ForwardTo, ForwardDeadLettersTo: c.ForwardDeadLettersTo, AutoDelete: c.AutoDelete,
		Status: c.Status, Description: c.Description, Rules: rules, DeadLetterUnevaluated: unevaluated,
	}})
}

// declare creates the entities in c. It updates those that were already restored from disk.
func (n *Namespace) declare(c Config) (errs []error) {
	declared := make(map[string]bool)
	// kept returns the restored entity at path, or nil if the entity must be created. It also returns nil
	// for a path that is declared twice or has changed between queue and topic, so that the creation fails.
	kept := func(path string, isTopic bool) Entity {
		e, err := n.Find(path)
		again := declared[key(path)]
		declared[key(path)] = true
		if _, wasTopic := e.(*Topic); err != nil || again || wasTopic != isTopic {
			return nil
		}
		return e
	}
	for _, q := range c.Queues {
		old := kept(q.Name, false)
		if old == nil {
			errs = append(errs, n.CreateQueue(q))
			continue
		}
		errs = append(errs, forLife(old, "queue "+q.Name, q), n.UpdateQueue(q))
	}
	for _, t := range c.Topics {
		old := kept(t.Name, true)
		if old == nil {
			errs = append(errs, n.CreateTopic(t))
			continue
		}
		errs = append(errs, forLife(old, "topic "+t.Name, t.inlet()), n.UpdateTopic(t))
		for _, s := range t.Subscriptions {
			errs = append(errs, n.declareSubscription(t.Name, s, kept(SubscriptionPath(t.Name, s.Name), false)))
		}
	}
	return errs
}

// declareSubscription creates a subscription, or updates old if it is not nil.
func (n *Namespace) declareSubscription(topic string, c SubscriptionConfig, old Entity) error {
	if old == nil {
		return n.CreateSubscription(topic, c)
	}
	path := SubscriptionPath(topic, c.Name)
	if err := forLife(old, "subscription "+path, c.queue(path)); err != nil {
		return err
	}
	if err := n.UpdateSubscription(topic, c); err != nil || c.Rules == nil {
		return err
	}
	return n.changeRules(topic, c.Name, func(_ *subscription, old []Rule) ([]Rule, error) {
		rules := make([]Rule, len(c.Rules))
		for i, r := range c.Rules {
			r.Created = n.hub.Now()
			if j := ruleIndex(old, r.Name); j >= 0 {
				r.Created = old[j].Created
			}
			rules[i] = r
		}
		return rules, nil
	})
}

// forLife returns an error if c changes a setting that is fixed at creation: sessions or duplicate
// detection.
func forLife(old Entity, what string, c QueueConfig) error {
	t, isTopic := old.(*Topic)
	q, _ := old.(*Queue)
	if isTopic {
		q = t.inlet
	}
	switch {
	case q.config.RequiresSession != c.RequiresSession:
		return fmt.Errorf("%s: RequiresSession is %t but was %t at creation, %w", what, c.RequiresSession, q.config.RequiresSession, errForLife)
	case q.config.DetectDuplicates != c.DetectDuplicates:
		return fmt.Errorf("%s: RequiresDuplicateDetection is %t but was %t at creation, %w", what, c.DetectDuplicates, q.config.DetectDuplicates, errForLife)
	}
	return nil
}

var errForLife = fmt.Errorf("and cannot be changed: %w: use another name, or delete the data directory", ErrInvalid)
