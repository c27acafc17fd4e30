package admission

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/fleet/fleetrate"
	"oneeffect/internal/message"
)

const (
	// maxTokenWait is the longest that a task holds its claim while it waits for the rate limit that all workers
	// share.
	maxTokenWait = 5 * time.Second
	// gather is a short wait before rate-limit tokens are reserved in Cosmos DB, so that one request serves all tasks
	// that arrive together.
	gather = 10 * time.Millisecond
	// returnEarly applies to a task that is postponed by the rate limit that all workers share. Its message is
	// scheduled this long before the limit is expected to allow its call.
	returnEarly = 10 * time.Second
	// A session is busy if its next task arrives within followsWithin of the end of its last.
	followsWithin = time.Second
	// seriesAfter is the number of requests after which a task is expected to make more.
	seriesAfter = 3
)

// fleetLimit is the state of a task type's rate limit across all workers. It is zero if the type has no such limit.
type fleetLimit struct {
	tokens   *fleetrate.Tokens
	claimed  []*permit             // tasks that already hold their claim and wait for a rate-limit token, in order
	demanded chan struct{}         // signals that a task has started to wait for a rate-limit token
	series   int                   // see fleetrate.Demand.Series
	sessions bool                  // a task has arrived in a session
	ended    map[string]sessionEnd // by session; old entries are removed
}

// sessionEnd is the end of a session's last task.
type sessionEnd struct {
	at   time.Time
	lock <-chan struct{} // see permit.sessionLock
}

func newFleetLimit(rate message.Rate) fleetLimit {
	if rate.Calls == 0 {
		return fleetLimit{}
	}
	return fleetLimit{tokens: fleetrate.New(rate), demanded: make(chan struct{}, 1), ended: map[string]sessionEnd{}}
}

// enterSession notes the arrival of a session's task. A session delivers one task at a time, so the number of waiting
// tasks does not show its backlog. The caller holds c.mu.
func (p *permit) enterSession(now time.Time, d delivery.Delivery) {
	p.session, p.sessions = d.SessionID, true
	if d.Slot != nil {
		p.sessionLock = d.Slot.SessionLost
	}
	last := p.ended[p.session]
	if after := now.Sub(last.at); after < followsWithin {
		p.joinSeries()
		// A session that was released has waited for other tasks, and so for tokens. If that time counted, each
		// reservation would be sparser than the last.
		if last.lock == p.sessionLock {
			p.tokens.Followed(after)
		}
	}
}

// joinSeries counts the task in fleetLimit.series, until leaveSeries is called. The caller of each holds c.mu.
func (p *permit) joinSeries() {
	if !p.inSeries {
		p.inSeries = true
		p.series++
	}
}

func (p *permit) leaveSeries(now time.Time) {
	if p.inSeries {
		p.inSeries = false
		p.series--
	}
	if p.session != "" && p.requests > 0 {
		p.ended[p.session] = sessionEnd{now, p.sessionLock}
	}
}

// tokenWait returns the time until a task can be assigned a token of the fleet-wide rate limit. ok is false if
// this worker has no token left to assign. The caller holds c.mu.
func (f *fleetLimit) tokenWait(now time.Time) (wait time.Duration, ok bool) {
	if f.tokens == nil {
		return 0, true
	}
	return f.tokens.Wait(now)
}

func (f *fleetLimit) assign(now time.Time, p *permit) {
	if f.tokens != nil {
		f.tokens.Assign()
		p.assignedAt = now
	}
}

// serveClaimed assigns rate-limit tokens to the waiting tasks that already hold their claim. The caller holds
// c.mu.
func (f *fleetLimit) serveClaimed(now time.Time) {
	for len(f.claimed) > 0 {
		if wait, ok := f.tokenWait(now); wait > 0 || !ok {
			return
		}
		f.assign(now, f.claimed[0])
		f.claimed[0].wake()
		f.claimed = slices.Delete(f.claimed, 0, 1)
	}
}

// reserve reserves tokens of the fleet-wide rate limit in Cosmos DB for the type's waiting tasks, until ctx is
// cancelled. It makes no request while no task waits.
func (t *taskType) reserve(ctx context.Context) {
	for failing := false; ctx.Err() == nil; {
		t.c.mu.Lock()
		now := time.Now()
		d := fleetrate.Demand{Waiting: len(t.queue) + len(t.claimed), Ready: len(t.claimed), Claimed: len(t.claimed), Slots: t.concurrency(now), Series: t.series, Sessions: t.sessions, Pace: t.calls.interval}
		maps.DeleteFunc(t.ended, func(_ string, e sessionEnd) bool { return now.Sub(e.at) > followsWithin })
		if t.startWait(now) == 0 {
			d.Ready += max(min(len(t.queue), t.concurrency(now)-t.running), 0)
		}
		var request *fleetrate.Request
		var wait time.Duration
		if d.Waiting > 0 {
			request, wait = t.tokens.Plan(now, d)
		}
		t.c.mu.Unlock()
		switch {
		case request != nil:
			request.Send(untraced(ctx), t.c.options.Rates, t.name)
			t.c.mu.Lock()
			err := t.tokens.Finish(request, time.Now())
			t.serveQueue()
			t.c.mu.Unlock()
			if err != nil && !failing && ctx.Err() == nil {
				t.c.options.Log.LogAttrs(ctx, slog.LevelWarn, "cannot reserve calls under the fleet's rate limit; the type waits for Cosmos DB",
					slog.String("type", t.name), slog.Any("err", err))
			}
			failing = err != nil
		case d.Waiting > 0:
			_ = message.Pause(ctx, wait) // the loop checks ctx
		default:
			select {
			case <-t.demanded:
				_ = message.Pause(ctx, gather)
			case <-ctx.Done():
			}
		}
	}
}

// untilReturn returns how long to postpone a task that makes the given number of calls. Postponed tasks are scheduled
// one after another at the pace of the rate limit, so that the allowed rate is fully used. The caller holds c.mu.
func (f *fleetLimit) untilReturn(now time.Time, calls int) time.Duration {
	at, ok := f.tokens.ScheduleReturn(now, calls, maxDeferral+returnEarly)
	if !ok {
		return spread(maxDeferral)
	}
	return max(at.Sub(now)-returnEarly, minDeferral)
}

// awaitToken waits briefly until a rate-limit token is assigned to p, and then returns zero. If none is assigned, it
// returns how long to postpone the task.
func (p *permit) awaitToken(ctx context.Context) time.Duration {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	if !p.assignedAt.IsZero() {
		return 0
	}
	if _, held := p.tokens.Wait(time.Now()); held || time.Until(p.tokens.Free()) <= maxTokenWait {
		ctx, p.wake = context.WithCancel(ctx)
		defer p.wake()
		p.claimed = append(p.claimed, p)
		p.serveQueue()
		p.c.mu.Unlock()
		_ = message.Pause(ctx, maxTokenWait) // ends early if a rate-limit token is assigned, which sets p.assignedAt
		p.c.mu.Lock()
		p.claimed = slices.DeleteFunc(p.claimed, func(other *permit) bool { return other == p })
	}
	if !p.assignedAt.IsZero() {
		return 0
	}
	return min(max(time.Until(p.tokens.Free())-returnEarly, minDeferral), maxDeferral)
}

// Start spends a token of the fleet-wide rate limit, and reports whether the request may be sent. If the assigned
// token has expired meanwhile, it waits for another.
func (p *permit) Start(ctx context.Context) bool {
	if p.tokens == nil {
		return true
	}
	for first, began := true, time.Now(); ; first = false {
		if !first && p.check() > 0 { // a breaker may have opened, or a pause begun, during the wait
			return false
		}
		p.c.mu.Lock()
		now := time.Now()
		if first {
			p.tokens.Ready(now.Sub(p.assignedAt))
		}
		taken, wait := p.tokens.Take(now)
		if taken || wait == 0 {
			p.assignedAt, p.started = time.Time{}, now
			p.serveQueue()
		}
		p.c.mu.Unlock()
		switch {
		case taken:
			return true
		case time.Since(began)+wait > maxTokenWait, wait > 0 && message.Pause(ctx, wait) != nil, wait == 0 && p.awaitToken(ctx) > 0:
			return false
		}
	}
}
