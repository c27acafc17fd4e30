package claim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/message"
)

// Manager acquires and updates claims for one process. It does the reads and writes that functions such as Acquire
// decide on.
type Manager struct {
	Store   Store
	Process string        // "<pod>/<random id of this process>": the start of the Owner of every claim that it acquires
	Timeout time.Duration // limits one Cosmos DB operation, including its retries
	Renewal time.Duration // how often a lease is renewed; a third of the lease if zero
	Clock   Clock         // nil means this machine's clocks
	Policy

	// Fenced, if set, is called for every write that is rejected because the claim has a newer holder (claim/C4).
	Fenced func(ctx context.Context, id, taskType string)
	// Renewed, if set, is called with the result of every background renewal.
	Renewed func(ctx context.Context, id, taskType string, err error)

	mu      sync.Mutex
	running map[string]chan struct{} // the claim ids in use in this process; each channel closes when its id is free
}

// maxRounds limits how often a Manager tries one operation on a claim, if writes conflict or requests fail.
const maxRounds = 8

// Acquire requests a claim. Only the state Acquired comes with a Lease, which the caller must close. After an error the
// caller holds no lease. Cosmos DB may still apply its write later, but no worker renews the resulting lease, so it
// expires.
func (m *Manager) Acquire(ctx context.Context, req Request) (*Lease, State, error) {
	if other := m.enter(req.ID); other != nil {
		state, err := m.duplicate(ctx, req, other)
		return nil, state, err
	}
	a := acquirer{manager: m, req: req, owner: m.Process + "/" + Nonce(), record: m.Store.Record(req.ID)}
	state, err := a.run(ctx)
	if err != nil || state.Kind != Acquired {
		m.leave(req.ID)
		return nil, state, err
	}
	return newLease(ctx, a, state.Claim), state, nil
}

// Peek is like Acquire, but never writes. If Acquire would have to write the claim, Peek returns Busy with a
// short wait.
func (m *Manager) Peek(ctx context.Context, req Request) (State, error) {
	return m.peek(ctx, req, clockResolution)
}

func (m *Manager) peek(ctx context.Context, req Request, wait time.Duration) (State, error) {
	s, err := m.readFor(ctx, m.Store.Record(req.ID), &req)
	if err != nil {
		return State{}, fmt.Errorf("read claim %s: %w", req.ID, err)
	}
	if s = m.remembered(s); s != nil {
		if _, state, write := Acquire(&s.Claim, s.Age, req, "", m.Policy); !write {
			return state, nil
		}
	}
	return State{Kind: Busy, Wait: wait}, nil
}

// duplicate returns the state of a task that another delivery in this process is handling. It waits up to
// req.DuplicateWait for that delivery, and then reads the claim without acquiring it. Reads need not wait for each
// other, so all duplicates of a completed task can be settled at once.
func (m *Manager) duplicate(ctx context.Context, req Request, other <-chan struct{}) (State, error) {
	wholeLease := m.Lease + m.ChallengerMargin
	select {
	case <-other:
		return m.Peek(ctx, req)
	case <-time.After(req.DuplicateWait):
		return m.peek(ctx, req, wholeLease)
	case <-ctx.Done():
		return State{Kind: Busy, Wait: wholeLease}, nil
	}
}

// enter reserves a claim id for one delivery in this process, and returns nil. If another delivery has the id,
// enter instead returns a channel that is closed when the id becomes free.
func (m *Manager) enter(id string) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if other, used := m.running[id]; used {
		return other
	}
	if m.running == nil {
		m.running = map[string]chan struct{}{}
	}
	m.running[id] = make(chan struct{})
	return nil
}

func (m *Manager) leave(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.running[id])
	delete(m.running, id)
}

// Read returns a claim, or nil if none exists.
func (m *Manager) Read(ctx context.Context, id string) (*Claim, error) {
	s, err := m.ReadStored(ctx, id)
	current, _ := s.claim()
	return current, err
}

// ReadStored is like Read, but also returns the claim's ETag and age.
func (m *Manager) ReadStored(ctx context.Context, id string) (*Stored, error) {
	s, err := m.read(ctx, m.Store.Record(id))
	if err != nil {
		return nil, fmt.Errorf("read claim %s: %w", id, err)
	}
	return m.remembered(s), nil
}

// update reads a claim, calls decide, and writes the result, for the orchestrator or an operator. After a lost
// response it simply reads and decides again. That is safe because every decide function is idempotent.
func (m *Manager) update(ctx context.Context, id string, decide decision) (Claim, error) {
	return m.updateRecord(ctx, m.Store.Record(id), decide)
}

// decision returns a claim's next version, and whether it must be written. current is nil if no claim exists.
type decision func(current *Claim, age time.Duration, owner string) (next Claim, write bool, err error)

func (m *Manager) updateRecord(ctx context.Context, record Record, decide decision) (Claim, error) {
	owner := m.Process + "/" + Nonce()
	var last error
	for round := range maxRounds {
		if last != nil {
			if err := pause(ctx, round); err != nil {
				return Claim{}, errors.Join(last, err)
			}
		}
		current, err := m.read(ctx, record)
		if err == nil && current == nil && errors.Is(last, message.ErrExists) {
			err = message.ErrTransient // the create reported that the claim exists, so this read is stale
		}
		if err == nil && current.Forgotten(m.Forget) {
			err = m.removeForgotten(ctx, record, current)
		}
		if errors.Is(err, message.ErrRefused) {
			return Claim{}, err
		}
		if last = err; err != nil {
			continue
		}
		old, age := current.claim()
		next, write, err := decide(old, age, owner)
		if err != nil || !write {
			return next, err
		}
		if next.Owner == owner {
			next.Nonce = Nonce()
		} else {
			// This writer does not take the claim; it adds a signal or a cancel request, for example. It must not
			// change the nonce, by which the holder recognises its own write (claim/C9), or extend the lease.
			next = current.KeepLease(next)
		}
		if _, last = m.write(ctx, record, current, &next); last == nil {
			_ = m.Retire(ctx, &next) // best effort: the action itself has succeeded
		}
		if last == nil || errors.Is(last, message.ErrRefused) || errors.Is(last, message.ErrUpgradeRequired) {
			return next, last
		}
	}
	return Claim{}, fmt.Errorf("gave up after %d attempts: %w", maxRounds, last)
}

// read returns the stored claim, even if it is forgotten, or nil if none exists.
func (m *Manager) read(ctx context.Context, record Record) (*Stored, error) {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	s, err := record.Read(ctx)
	switch {
	case errors.Is(err, ErrForgotten):
	case errors.Is(err, message.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &s, s.Claim.check()
}

// write stores a new version of the claim, on the condition that the stored claim has not changed since it was
// read.
func (m *Manager) write(ctx context.Context, record Record, current *Stored, next *Claim) (ETag, error) {
	if err := extendValues(ctx, record, next); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	if current == nil {
		return record.Create(ctx, *next)
	}
	return record.Replace(ctx, *next, current.ETag)
}

var roundBackoff = backoff.Policy{Min: 50 * time.Millisecond, Max: 1600 * time.Millisecond, Early: 0.5}

func pause(ctx context.Context, round int) error {
	return message.Pause(ctx, roundBackoff.Delay(round-1))
}
