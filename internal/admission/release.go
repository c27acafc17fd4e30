package admission

import (
	"context"
	"slices"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/typestate"
)

// Yields reports, once, that the worker should let others receive the next messages: it has
// failed, and they may not. Otherwise Service Bus might never give one of them a task.
func (c *Controller) Yields() bool { return c.yield.Load() && c.yield.Swap(false) }

// Postpone adds to a retry whether another worker should get the task, and what ends a wait in place early.
func (p *permit) Postpone(ctx context.Context, s delivery.Settlement) delivery.Settlement {
	s.Yield = s.Yield || p.releases(ctx)
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	if s.Reason == ReasonOpen || slices.ContainsFunc(p.breakers, (*breaker).open) {
		s.Wake = p.wakeHeld
	}
	return s
}

// releases reports whether the task is left to another worker, because that one has succeeded and
// this one has failed again.
func (p *permit) releases(ctx context.Context) bool {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	p.follow(time.Now())
	alone := slices.ContainsFunc(p.breakers, func(b *breaker) bool { return b.alone && b.shared == nil })
	return alone && (!p.inPlace || p.releasable && p.hasPeers(ctx))
}

// offers reports whether the task is left to another worker for its trial. The others may have no
// task with which to test the downstream, because all of them wait in place here.
func (p *permit) offers(ctx context.Context) bool {
	if !p.inPlace || !p.offerable {
		return false
	}
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	if p.untested() == nil || p.overdue(p.pause, 0) || !p.hasPeers(ctx) {
		return false
	}
	b, now := p.untested(), time.Now() // again, because hasPeers has released the lock
	if b != nil {
		b.offerAt = now.Add(b.probeInterval(now))
	}
	return b != nil
}

// untested returns a breaker that this worker's own failures keep open, and of which a worker that
// has not failed may make a trial now. It may return nil. The caller holds c.mu.
func (t *taskType) untested() *breaker {
	now := time.Now()
	for _, b := range t.breakers {
		if b.open() && !b.adopted && b.shared != nil && !now.Before(b.shared.Trials[typestate.Untried]) && !now.Before(b.offerAt) {
			return b
		}
	}
	return nil
}

// hasPeers reports whether another live worker has the type. The caller holds c.mu, which is released meanwhile.
func (t *taskType) hasPeers(ctx context.Context) bool {
	t.c.mu.Unlock()
	defer t.c.mu.Lock()
	having, _ := t.c.options.Peers(ctx, t.name)
	return having > 1
}

// phase is the part of a breaker's state whose change concerns the tasks that wait for it.
type phase struct{ open, outdated, alone bool }

// wakeOnChange ends the waits in place if the phase of an open breaker has changed. The caller holds c.mu.
func (t *taskType) wakeOnChange(b *breaker) {
	before := b.phase
	if b.phase = (phase{b.open(), b.outdated, b.alone}); before.open && b.phase != before {
		close(t.phaseChanged)
		t.phaseChanged = make(chan struct{})
	}
}
