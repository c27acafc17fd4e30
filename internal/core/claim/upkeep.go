package claim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Chore is what a worker must do with a stored claim of an existing queue, because time has passed.
type Chore int

// The chores.
const (
	ChoreNone    Chore = iota
	ChoreExtend        // store it so that it lasts, with its age
	ChoreReplace       // cancel it if it has failed, and replace it and its children with markers
	ChoreDelete        // delete it, with its children and attachments
)

// Search selects the claims that may have a chore.
type Search int

// The searches. All but the first cover one consumer.
const (
	SearchDue          Search = iota // those that last, and may be due
	SearchEnded                      // finished and failed ones that would expire
	SearchRunning                    // unfinished ones that would expire
	SearchUnforgetting               // finished ones that lack the consumer's -forget, or have a longer one
)

// Upkeep decides on a claim's chore (C45 to C48), and returns the claim to carry it out with. p has the settings of a
// worker of the claim's consumer. It is zero for any other worker, which goes by what the claim stores.
func Upkeep(s Stored, p Policy) (Chore, Stored) {
	c := &s.Claim
	if c.Origin == nil || c.leased(s.Age, Policy{ChallengerMargin: OperatorMargin}) || !s.Lasting && (p.Retention == 0 || !c.lasts()) {
		return ChoreNone, s
	}
	current := s.Lasting
	if c.Keep == 0 && !c.Expired() {
		if c.Keep, current = p.ttl(), false; c.Keep == 0 {
			return ChoreNone, s
		}
	}
	if forget := seconds(p.Forget); forget > 0 && c.Parent == nil && (c.Forget == 0 || c.Forget > forget) {
		c.Forget, current = forget, false
	}
	age := c.AgeIgnoringQueuedRun(s.Age)
	switch {
	case s.Forgotten(0):
		return ChoreDelete, s
	case c.Expired(), c.Parent != nil && !c.Finished():
	case c.Parent != nil, age >= c.keep() && (c.Finished() || c.givenUp()):
		return ChoreReplace, s
	case age >= max(c.keep(), c.retention()) && c.Effect() == journal.EffectNone:
		return ChoreDelete, s
	}
	if current {
		return ChoreNone, s
	}
	return ChoreExtend, s
}

// givenUp reports whether the task has failed after an effect, and nothing remains for an operator to do (C46).
func (c *Claim) givenUp() bool {
	if c.Status != StatusFailed || c.QueuedRun() != nil || c.PendingRepair() != nil || c.Effect() == journal.EffectNone {
		return false
	}
	return c.Effect() == journal.EffectCompensated || c.Discarded() && !c.Waiting.Resent
}

// failedAgain dead-letters a message of a failed task. If that replaces a discarded dead letter, the claim records it, or
// the task would be cancelled while an operator can replay it (C46).
func (a *acquisition) failedAgain(old Claim) (Claim, State, bool) {
	if !old.HalfDone() || !old.givenUp() {
		return old, State{Kind: Failed, Claim: old}, false
	}
	next := keepingAge(&old, a.age)
	next.Waiting.Resent = true
	return next, State{Kind: Failed, Claim: next}, true
}

// Pace is called before each write of a chore, and may wait.
type Pace func(context.Context) error

func unpaced(context.Context) error { return nil }

// Upkeep carries out the chore of a claim that a search has found, with the Manager's policy. Its writes of claims are
// conditional, so s may be outdated. It returns ChoreNone if the claim has changed or is gone. A repeat finishes an
// interrupted call.
func (m *Manager) Upkeep(ctx context.Context, s Stored, pace Pace) (Chore, error) {
	chore, s := Upkeep(s, m.Policy)
	u := upkeeper{m, pace}
	var err error
	if p := s.Claim.Parent; chore == ChoreReplace && p != nil {
		var parent *Stored
		if parent, err = m.readPrimary(ctx, m.Store.Record(p.ID)); parent != nil && !parent.Claim.Expired() {
			chore = ChoreExtend
		}
	}
	switch {
	case err != nil, chore == ChoreNone:
	case chore == ChoreExtend:
		err = u.extend(ctx, s)
	default:
		err = u.dispose(ctx, s, chore)
	}
	switch {
	case errors.Is(err, message.ErrConflict), errors.Is(err, message.ErrNotFound), errors.Is(err, ErrLeased):
		return ChoreNone, nil
	case err != nil:
		return ChoreNone, fmt.Errorf("apply -keep to claim %s: %w", s.Claim.ID, err)
	}
	return chore, nil
}

// removeForgotten deletes a forgotten claim, so that a new task can have its id. It returns message.ErrConflict if the
// caller should read again.
func (m *Manager) removeForgotten(ctx context.Context, record Record, s *Stored) error {
	err := upkeeper{m, unpaced}.dispose(ctx, *s, ChoreDelete)
	if err == nil || errors.Is(err, message.ErrNotFound) {
		_, err = m.readPrimary(ctx, record) // later reads of the record are never older
	}
	return cmp.Or(err, message.ErrConflict)
}

// upkeeper makes the writes of one chore.
type upkeeper struct {
	*Manager
	pace Pace
}

func (u upkeeper) extend(ctx context.Context, s Stored) error {
	next := s.Claim
	if next.Status == StatusFailed {
		next = keepingAge(&next, s.Age)
	} else {
		next.HolderWrite = HolderWrite{Nonce: next.Nonce, At: s.WrittenAt}
	}
	return u.replace(ctx, &s, next)
}

// replace writes the next version of s, and updates s.
func (u upkeeper) replace(ctx context.Context, s *Stored, next Claim) (err error) {
	if err = u.pace(ctx); err == nil {
		s.ETag, err = u.write(ctx, u.Store.Record(next.ID), s, &next)
	}
	s.Claim = next
	return err
}

// dispose replaces or deletes a claim. What depends on the claim goes first, while the claim still leads to it. The
// claim must be final by then, or a replay could find it whole and its children gone.
func (u upkeeper) dispose(ctx context.Context, s Stored, chore Chore) error {
	c, record := &s.Claim, u.Store.Record(s.Claim.ID)
	attached := c.LongAttachments || c.Workflow != nil || len(c.LargeValues()) > 0
	dependants := attached || c.Children.Total > 0
	var err error
	switch {
	case !c.Finished() && (dependants || chore == ChoreReplace):
		err = u.cancel(ctx, &s, chore)
	case dependants: // if the key was forgotten and used again, the items would be those of a new task
		var current *Stored
		if current, err = u.readPrimary(ctx, record); err == nil && (current == nil || current.ETag != s.ETag) {
			err = message.ErrConflict
		}
	}
	for number := c.Children.Total; number > 0 && err == nil; number-- {
		err = u.disposeChild(ctx, &s, number, chore)
	}
	if attached && err == nil {
		err = u.timed(ctx, func(ctx context.Context) error { return record.DeleteAttachmentsBefore(ctx, c, s.now()) })
	}
	switch {
	case err != nil:
		return err
	case chore == ChoreReplace:
		return u.replace(ctx, &s, Marker(&s))
	}
	return u.timed(ctx, func(ctx context.Context) error { return record.Delete(ctx, s.ETag) })
}

func (u upkeeper) timed(ctx context.Context, request func(context.Context) error) error {
	if err := u.pace(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, u.Timeout)
	defer cancel()
	return request(ctx)
}

// cancel makes a claim final, and keeps its age. One that is to be deleted is forgotten at once.
func (u upkeeper) cancel(ctx context.Context, s *Stored, chore Chore) error {
	p := Policy{ChallengerMargin: OperatorMargin}
	if s.Claim.leased(s.Age, p) {
		return ErrLeased
	}
	now, age := s.now(), s.Claim.AgeIgnoringQueuedRun(s.Age)
	next, _ := Stop(s.Claim, age, Cancellation{Reason: "-keep has passed", At: now}, u.Process+"/"+Nonce(), p)
	next.Nonce = Nonce()
	s.WrittenAt, s.Age = now.Add(-age), age
	next.HolderWrite = HolderWrite{Nonce: next.Nonce, At: s.WrittenAt}
	if chore == ChoreDelete {
		next.Forget = 1
	}
	return u.replace(ctx, s, next)
}

// disposeChild leaves a child whose age began after its parent was read, because it may belong to a new task.
func (u upkeeper) disposeChild(ctx context.Context, parent *Stored, number int, chore Chore) (err error) {
	for range 2 { // a sweep may extend the child just then
		var child *Stored
		switch child, err = u.ReadChild(ctx, parent.Claim.ID, number); {
		case child == nil, chore == ChoreReplace && child.Claim.Expired():
			return err
		case !child.WrittenAt.Before(parent.now()):
			return message.ErrConflict
		}
		if err = u.dispose(ctx, *child, chore); errors.Is(err, message.ErrNotFound) {
			return nil
		} else if !errors.Is(err, message.ErrConflict) {
			break
		}
	}
	return err
}

// now returns when the claim was read, by the clock of Cosmos DB.
func (s *Stored) now() time.Time { return s.WrittenAt.Add(s.Age) }
