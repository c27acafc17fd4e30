package claim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"oneeffect/internal/message"
)

// Manager manages claims for one process.
type Manager struct {
	Store   Store
	Process string        // pod / process nonce: the first two parts of every owner
	Timeout time.Duration // bound of one operation of the store, its retries included (T_w)
	Renewal time.Duration // how often a lease is renewed; a third of the lease if zero
	Clock   Clock         // nil: this machine's
	Policy
	// Fenced is called, if set, for every write of ours that found a newer grant (C4).
	Fenced func(ctx context.Context, id string)
	// Renewed is called, if set, for every renewal that a lease has made by itself, or not.
	Renewed func(ctx context.Context, err error)

	mu      sync.Mutex
	running map[string]chan struct{} // ids in use in this process; closed when one becomes free
}

// maxRounds bounds one Take: lost races and lost responses together.
const maxRounds = 8

// Acquire asks for the work. Only a Granted verdict comes with a Lease, which the
// caller closes. An error says that no verdict was reached, and nothing is held:
// what may still be applied later is a lease that ends by itself.
func (d *Manager) Acquire(ctx context.Context, ask Request) (*Lease, State, error) {
	if other := d.enter(ask.ID); other != nil {
		verdict, err := d.duplicate(ctx, ask, other)
		return nil, verdict, err
	}
	t := taking{
		desk: d, ask: ask, owner: d.Process + "/" + Nonce(), record: d.Store.Record(ask.ID),
		read: ask.ReadFirst || ask.Now().After(ask.NotAfter), // a create must not outlive notAfter
	}
	verdict, err := t.run(ctx)
	if err != nil || verdict.Kind != Acquired {
		d.leave(ask.ID)
		return nil, verdict, err
	}
	return newLease(ctx, t), verdict, nil
}

// duplicate decides on a task that another delivery in this process is handling. It
// never acquires the claim, but reports a finished one, so that duplicates of a
// completed task settle together.
func (d *Manager) duplicate(ctx context.Context, ask Request, other <-chan struct{}) (State, error) {
	busy := State{Kind: Busy, Wait: d.Lease + d.ChallengerMargin}
	select {
	case <-other:
		busy.Wait = grain
	case <-time.After(ask.Patience):
	case <-ctx.Done():
		return busy, nil
	}
	s, err := d.peek(ctx, d.Store.Record(ask.ID))
	if err != nil {
		return State{}, fmt.Errorf("read claim %s: %w", ask.ID, err)
	}
	if s != nil {
		if _, verdict, write := Acquire(&s.Claim, s.Age, ask, "", d.Policy); !write {
			return verdict, nil
		}
	}
	return busy, nil
}

// enter reserves an id and returns nil, or returns the channel of its current user.
func (d *Manager) enter(id string) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if other, used := d.running[id]; used {
		return other
	}
	if d.running == nil {
		d.running = map[string]chan struct{}{}
	}
	d.running[id] = make(chan struct{})
	return nil
}

func (d *Manager) leave(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.running[id])
	delete(d.running, id)
}

// taking is one Take: read, decide, write on the condition, until one verdict holds.
type taking struct {
	desk   *Manager
	ask    Request
	owner  string // new for this Take: a claim under it can only be ours (C9)
	record Record

	read    bool    // look before the next write
	current *Stored // what was read last; nil: nothing
	sent    Reading // before the first write under owner: trust counts from here (C5)
	tried   ETag    // the version that a write of ours found changed
	held    Claim   // the granted record …
	etag    ETag    // … and its version
}

func (t *taking) run(ctx context.Context) (State, error) {
	var last error
	for round := range maxRounds {
		if last != nil {
			if err := pause(ctx, round); err != nil {
				return State{}, fmt.Errorf("acquire claim %s: %w", t.ask.ID, errors.Join(last, err))
			}
		}
		if t.read {
			if last = t.look(ctx, errors.Is(last, message.ErrExists)); last != nil {
				if errors.Is(last, message.ErrRefused) {
					return State{}, fmt.Errorf("read claim %s: %w", t.ask.ID, last)
				}
				continue
			}
		}
		if s := t.current; s != nil && AcquiredBy(s.Claim, t.owner) {
			t.held, t.etag = s.Claim, s.ETag
			return State{Kind: Acquired, Claim: s.Claim}, nil // our own write, whose response was lost
		}
		next, verdict, write := t.decide()
		if !write {
			return verdict, nil
		}
		if t.current != nil && t.current.ETag == t.tried {
			// The version that was just refused as changed: a lagging replica. What it
			// hides is another worker's write, so the claim is busy; asking on would only spin.
			return State{Kind: Busy, Wait: grain, Claim: t.current.Claim}, nil
		}
		if last = t.write(ctx, next); last == nil {
			return verdict, nil
		}
		if errors.Is(last, message.ErrRefused) {
			return State{}, fmt.Errorf("write claim %s: %w", t.ask.ID, last)
		}
		t.read = true
	}
	return State{}, fmt.Errorf("acquire claim %s: gave up after %d attempts: %w", t.ask.ID, maxRounds, last)
}

func (t *taking) decide() (Claim, State, bool) {
	if t.current == nil {
		return Acquire(nil, 0, t.ask, t.owner, t.desk.Policy)
	}
	return Acquire(&t.current.Claim, t.current.Age, t.ask, t.owner, t.desk.Policy)
}

// look reads the record. After a create that found one, "not found" is a replica
// that lags, not a record that is gone.
func (t *taking) look(ctx context.Context, mustExist bool) error {
	ctx, cancel := context.WithTimeout(ctx, t.desk.Timeout)
	defer cancel()
	s, err := t.record.Read(ctx)
	switch {
	case err == nil:
		t.current = &s
		return s.Claim.check()
	case errors.Is(err, message.ErrNotFound) && !mustExist:
		t.current = nil
		return nil
	case errors.Is(err, message.ErrNotFound):
		return fmt.Errorf("%w: %w", message.ErrExists, err)
	}
	return err
}

func (t *taking) write(ctx context.Context, next Claim) error {
	ctx, cancel := context.WithTimeout(ctx, t.desk.Timeout)
	defer cancel()
	next.W = Nonce()
	if t.sent.Wall.IsZero() {
		t.sent = t.desk.read()
	}
	var etag ETag
	var err error
	if t.current == nil {
		etag, err = t.record.Create(ctx, next)
	} else {
		etag, err = t.record.Replace(ctx, next, t.current.ETag)
		if errors.Is(err, message.ErrConflict) {
			t.tried = t.current.ETag
		}
	}
	if err != nil {
		return err
	}
	t.held, t.etag = next, etag
	return nil
}

// pause waits a jittered moment before the next round: 50 ms, doubling, at most 1.6 s.
func pause(ctx context.Context, round int) error {
	step := 50 * time.Millisecond << min(max(round-1, 0), 5)
	return message.Pause(ctx, step/2+rand.N(step/2))
}
