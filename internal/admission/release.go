package admission

import (
	"context"
	"slices"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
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
		s.Wake, p.keepsTasks = p.wakeHeld, p.keepsTasks || p.inPlace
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
		b.offeredAt = now
	}
	return b != nil
}

// untested returns a breaker that this worker's own failures keep open, and of which a worker that
// has not failed may make a trial now. It may return nil. The caller holds c.mu.
func (t *taskType) untested() *breaker {
	now := time.Now()
	for _, b := range t.breakers {
		if b.open() && !b.adopted && b.shared != nil && !now.Before(b.shared.Trials[typestate.Untried]) && !now.Before(t.nextOffer(b)) {
			return b
		}
	}
	return nil
}

// nextOffer returns when the worker may again leave a task to the others for their trial. Service
// Bus may deliver it to any of them, so the intervals restart when one joins.
func (t *taskType) nextOffer(b *breaker) time.Time {
	return b.offeredAt.Add(trialInterval(b.offeredAt.Sub(message.Latest(b.openedAt, t.joinedAt)), true))
}

// hasPeers reports whether another live worker has the type, and ends the waits in place if there
// are more than before. The caller holds c.mu, which is released meanwhile.
func (t *taskType) hasPeers(ctx context.Context) bool {
	t.c.mu.Unlock()
	having, _ := t.c.options.Peers(ctx, t.name)
	t.c.mu.Lock()
	if having > max(t.workers, 1) {
		t.joinedAt = time.Now()
		t.wakeWaiting()
	}
	t.workers = having
	return having > 1
}

// reviewWaiting notices a worker that joins while tasks wait in place because this one's calls fail.
// For a minute after that, it ends their waits whenever one of them can be offered.
func (c *Controller) reviewWaiting(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.types {
		failing := slices.ContainsFunc(t.breakers, func(b *breaker) bool { return !b.adopted && t.reportsOpen(time.Now(), b) })
		if t.keepsTasks && failing && t.hasPeers(untraced(ctx)) && time.Since(t.joinedAt) < maxTrial && t.untested() != nil {
			t.wakeWaiting()
		}
	}
	return nil
}

// phase is the part of a breaker's state whose change concerns the tasks that wait for it.
type phase struct{ open, outdated, alone bool }

// wakeOnChange ends the waits in place if the phase of an open breaker has changed. The caller holds c.mu.
func (t *taskType) wakeOnChange(b *breaker) {
	before := b.phase
	if b.phase = (phase{b.open(), b.outdated, b.alone}); before.open && b.phase != before {
		t.wakeWaiting()
	}
}

// wakeWaiting ends the waits in place. The caller holds c.mu.
func (t *taskType) wakeWaiting() {
	close(t.phaseChanged)
	t.phaseChanged = make(chan struct{})
}
