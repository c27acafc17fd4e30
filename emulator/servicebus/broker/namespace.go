package broker

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"oneeffect/emulator/control"
)

// DeadLetterSuffix follows a queue's or subscription's path in the path of its dead letter queue.
const DeadLetterSuffix = "/$DeadLetterQueue"

// Namespace contains queues and topics that share a clock.
type Namespace struct {
	hub     *control.Hub
	keeper  *timekeeper
	journal Journal // nil if the namespace is not persisted

	changes  sync.Mutex // serialises entity management; acquired before every other mutex
	mu       sync.RWMutex
	entities map[string]Entity // by lower-case path
}

// Entity is a *Queue (a queue, a subscription or the dead letter queue of either) or a *Topic.
type Entity interface {
	// Path returns the entity's path in its configured letter case.
	Path() string
	// Enqueue adds messages atomically and returns their sequence numbers, with 0 for a dropped duplicate.
	Enqueue(client string, messages ...*Message) ([]int64, error)
	// CancelScheduled atomically cancels scheduled messages by sequence number.
	CancelScheduled(numbers ...int64) error
	// Peek returns up to n messages in any state, starting at the given sequence number, without locking them.
	Peek(from int64, n int) []*Delivery
	// MaxMessage returns the entity's size limit for a message or batch, in bytes.
	MaxMessage() int
	// Changed returns a channel that is closed when the entity is reconfigured or deleted, which detaches its links.
	// Call it again after each change.
	Changed() <-chan struct{}
}

// New creates a namespace, restores its persisted state, and creates or updates the entities in c. It then starts the
// timekeeper, the goroutine that forwards messages and processes deadlines.
func New(hub *control.Hub, c Config) (*Namespace, error) {
	n := &Namespace{hub: hub, keeper: newTimekeeper(hub), entities: make(map[string]Entity), journal: c.Journal}
	if n.journal != nil {
		past, err := n.journal.Load()
		if err != nil {
			return nil, fmt.Errorf("create namespace: %w", err)
		}
		if err := n.restore(past); err != nil {
			return nil, fmt.Errorf("create namespace: %w", err)
		}
	}
	known := n.keptPaths()
	if err := errors.Join(n.declare(c)...); err != nil {
		return nil, fmt.Errorf("create namespace: %w", err)
	}
	if err := n.checkForwarding(known); err != nil {
		return nil, fmt.Errorf("create namespace: %w", err)
	}
	n.keeper.start()
	return n, nil
}

// Close stops the background timer goroutine and waits for it. Messages no longer expire or activate in the
// background.
func (n *Namespace) Close() { n.keeper.stop() }

// key normalises an entity path for lookup.
func key(path string) string { return strings.ToLower(strings.Trim(path, "/")) }

// Find returns the entity at a case-insensitive path.
func (n *Namespace) Find(path string) (Entity, error) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	e, ok := n.entities[key(path)]
	if !ok {
		return nil, fmt.Errorf("entity %q: %w", path, ErrNotFound)
	}
	return e, nil
}

// check validates the configuration. Its argument names the entity in error messages.
func (c QueueConfig) check(what string) error {
	var errs []error
	if c.Name == "" {
		errs = append(errs, fmt.Errorf("%s: the name is missing", what))
	}
	if c.LockDuration < 0 || c.TimeToLive < 0 || c.DuplicateWindow < 0 || c.MaxDelivery < 0 {
		errs = append(errs, fmt.Errorf("%s: durations and MaxDelivery must not be negative", what))
	}
	if c.RequiresSession && c.ForwardTo != "" {
		errs = append(errs, fmt.Errorf("%s: %w: an entity that requires sessions cannot forward messages", what, ErrInvalid))
	}
	return errors.Join(errs...)
}

// quota is the size limit shared by a queue and its dead-letter queue, or by a topic and its subscriptions.
type quota struct {
	mu    sync.Mutex
	limit int64
	used  int64
}

// take reserves size bytes. It returns ErrFull unless size × copies bytes are free, but reserves only one copy.
func (q *quota) take(size int64, copies int) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used+size*int64(max(1, copies)) > q.limit {
		return ErrFull
	}
	q.used += size
	return nil
}

// add increases the used size without checking the limit. It is for messages that were already accepted.
func (q *quota) add(size int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used += size
}

func (q *quota) give(size int64) { q.add(-size) }

func (q *quota) resize(limit int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limit = limit
}

func (q *quota) total() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.used
}
