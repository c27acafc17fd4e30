package claim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/message"
)

// Execution is what the orchestrator knows of an execution when it looks at its claim:
// because a dead letter of its task was seen, or because it has been running for
// long.
type Execution struct {
	ID          string
	TaskType    string // of the execution, never of a dead letter
	Fingerprint string
	Run         int
	NotAfter    time.Time
	DeadLetter  string    // the broker's or the worker's reason; empty: the execution is only old
	Now         time.Time // by the store's clock
}

// Finding is what an examination comes to.
type Finding int

// The findings. Its zero is none of them.
const (
	_              Finding = iota
	FoundCompleted         // COMPLETED: the execution is to be completed from it
	FoundFailed            // FAILED of this run: the execution is to be failed from it
	FoundRunning           // a worker holds the claim, or its retry is not yet due
	FoundAbandoned         // no worker is running the task: send it again
	FoundCancelled         // it was cancelled: there is nothing to do
)

func (f Finding) String() string {
	return [...]string{"undecided", "done", "over", "alive", "nobody", "nothing"}[f]
}

// Examine decides what becomes of an execution (execution/E4, E5). current is its
// stored claim, or nil, and age the time since the last write. If write is true, the
// finding is valid only once next has conditionally replaced current. That write
// fences every worker.
func Examine(current *Claim, age time.Duration, l Execution, owner string, t Policy) (next Claim, f Finding, write bool) {
	old := l.unclaimed("", t)
	if current != nil {
		old = *current
	}
	switch {
	case old.Status == StatusCompleted:
		return old, FoundCompleted, false
	case old.Status == StatusCancelled:
		return old, FoundCancelled, false
	case old.Status == StatusFailed && old.Run >= l.Run:
		return old, FoundFailed, false
	case old.leased(age, t), old.Status == StatusInProgress && old.Released && l.Now.Before(old.NotBefore):
		return old, FoundRunning, false
	case old.CancelRequested:
		return cancelled(old, owner, t), FoundCancelled, true
	}
	failure, fails := abandoned(&old, l)
	switch {
	case !fails && current == nil:
		return Claim{}, FoundAbandoned, false
	case !fails:
		return old, FoundAbandoned, false
	}
	next = seize(old, owner, EndFailed+failure.Reason, t)
	next.Status, next.Run, next.Failure = StatusFailed, l.Run, &failure
	return next, FoundFailed, true
}

// unclaimed stands in for the claim of a task that no worker has received.
func (l Execution) unclaimed(owner string, t Policy) Claim {
	return Claim{
		ID: l.ID, Status: StatusInProgress, Released: true, Run: l.Run, TaskType: l.TaskType, Fingerprint: l.Fingerprint,
		LeaseSeconds: t.leaseSeconds(), FirstCallAt: l.Now, Attempts: []Attempt{{Fence: 1, Owner: owner, At: l.Now}}, Version: 1,
	}
}

// abandoned returns why a claim that no worker holds must fail, if it must.
func abandoned(c *Claim, l Execution) (Failure, bool) {
	tooOld := l.Now.After(l.NotAfter)
	switch {
	case c.Status == StatusInProgress && c.CallStarted && (!c.canLookUp() || l.DeadLetter != "" || tooOld):
		return unknown(callStarted), true
	case l.DeadLetter != "":
		return Failure{Reason: l.DeadLetter, Description: "the task was dead-lettered and no worker is running it", Outcome: c.Effect()}, true
	case tooOld:
		return Failure{Reason: TooOld, Description: "past notAfter", Outcome: c.Effect()}, true
	}
	return Failure{}, false
}

// Read looks at a claim and changes nothing; nil is none.
func (d *Manager) Read(ctx context.Context, id string) (*Claim, error) {
	s, err := d.peek(ctx, d.Store.Record(id))
	if err != nil {
		return nil, fmt.Errorf("read claim %s: %w", id, err)
	}
	if s == nil {
		return nil, nil
	}
	return &s.Claim, nil
}

// Examine looks at a claim and carries out what is decided.
func (d *Manager) Examine(ctx context.Context, l Execution) (Finding, Claim, error) {
	var found Finding
	current, err := d.overrule(ctx, l.ID, func(current *Claim, age time.Duration, owner string) (next Claim, write bool, err error) {
		next, found, write = Examine(current, age, l, owner, d.Policy)
		return next, write, nil
	})
	if err != nil {
		return 0, Claim{}, fmt.Errorf("examine claim %s: %w", l.ID, err)
	}
	return found, current, nil
}

// overrule reads, decides and writes on the condition, until one decision holds.
// No nonce is needed: whatever a lost response hides, the next look decides it anew,
// and every decision here leaves what the next look leaves alone.
func (d *Manager) overrule(ctx context.Context, id string, decide func(current *Claim, age time.Duration, owner string) (Claim, bool, error)) (Claim, error) {
	record, owner := d.Store.Record(id), d.Process+"/"+Nonce()
	var last error
	for round := range maxRounds {
		if last != nil {
			if err := pause(ctx, round); err != nil {
				return Claim{}, errors.Join(last, err)
			}
		}
		current, err := d.peek(ctx, record)
		if err == nil && current == nil && errors.Is(last, message.ErrExists) {
			err = message.ErrTransient // a create has just found one: it is a replica that lags
		}
		if errors.Is(err, message.ErrRefused) {
			return Claim{}, err
		}
		if last = err; err != nil {
			continue
		}
		var old *Claim
		var age time.Duration
		if current != nil {
			old, age = &current.Claim, current.Age
		}
		next, write, err := decide(old, age, owner)
		if err != nil || !write {
			return next, err
		}
		if next.Owner == owner { // a cancel request must preserve the holder's nonce (C9)
			next.W = Nonce()
		}
		last = d.put(ctx, record, current, next)
		if last == nil || errors.Is(last, message.ErrRefused) {
			return next, last
		}
	}
	return Claim{}, fmt.Errorf("gave up after %d attempts: %w", maxRounds, last)
}

// peek reads a record; nil is none.
func (d *Manager) peek(ctx context.Context, record Record) (*Stored, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	s, err := record.Read(ctx)
	switch {
	case errors.Is(err, message.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &s, s.Claim.check()
}

func (d *Manager) put(ctx context.Context, record Record, current *Stored, next Claim) error {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	if current == nil {
		_, err := record.Create(ctx, next)
		return err
	}
	_, err := record.Replace(ctx, next, current.ETag)
	return err
}
