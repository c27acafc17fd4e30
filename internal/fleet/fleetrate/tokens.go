package fleetrate

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"oneeffect/internal/message"
)

const (
	// round is the minimum interval between the Cosmos DB writes with which one worker reserves rate limit tokens.
	round = time.Second
	// lookAhead is how far ahead a worker reserves rate-limit tokens: until just after it can next reserve more. It is
	// kept short, because a worker's reserved tokens are lost when it stops.
	lookAhead = round + round/4
	// growth is the factor by which a worker enlarges its next reservation of rate-limit tokens, if no token of its
	// previous reservation expired unused.
	growth = 8
	// minInterval is the shortest time between two tokens of a rate limit. It keeps a stored Schedule below 10 KB.
	minInterval = 50 * time.Microsecond
	// maxLate limits how long after its due time a rate-limit token may still be used, however long the rate's
	// period is.
	maxLate = 10 * time.Second
	// ampleLate is how late a token must be usable, so that slow timers and claim writes rarely make it expire.
	ampleLate = 100 * time.Millisecond
	// maxLead limits how early a task may start, relative to the time at which the rate limit allows its call.
	maxLead = time.Second
	// maxDisagreement is how far the estimated Service Bus time may differ from Cosmos DB's before Send corrects it.
	maxDisagreement = 2 * time.Second
	// clockLife is the age after which SetClock replaces its estimate of the Service Bus time with any new estimate.
	// Until then, it accepts only an estimate that is further ahead.
	clockLife = 10 * time.Second
)

// Store holds each task type's schedule of rate-limit tokens, which all workers share.
type Store interface {
	// UpdateSchedule calls the callback with a task type's schedule, or with the zero Schedule if none is stored. If
	// the callback returns true, UpdateSchedule makes one conditional write, and returns message.ErrConflict if another
	// worker wrote first. The argument "now" is the time by the clock of Cosmos DB, in whole seconds.
	UpdateSchedule(ctx context.Context, taskType string, change func(s *Schedule, now time.Time) bool) error
}

// Tokens are one worker's reserved calls of one task type. Each token permits one call. A task starts when a
// token is set aside for it (Assign), and uses a token when it makes its request (Take). The caller serialises
// all methods.
type Tokens struct {
	interval, late time.Duration

	held     []time.Time   // held has the time at which each reserved token allows one call. It is sorted, and uses this process's clock.
	assigned int           // how many tokens at the start of held are assigned to tasks
	lead     time.Duration // the average time from assigning a token to a task until its request is ready
	callTook time.Duration // the average duration of a call; zero until the first response
	between  time.Duration // the average time from the end of a session's task to the arrival of its next one

	nextReturn time.Time // the earliest time to schedule the retry of the next task that the rate limit postpones
	// booked is how long the calls of postponed tasks will take at the rate limit, such as 2 s for 20 calls at 10 per
	// second. It covers the tasks that this worker has postponed since it last wrote the shared Schedule.
	booked time.Duration

	offset   time.Duration // the broker's clock minus this process's
	offsetAt time.Time

	// The following fields determine when this worker next reserves rate-limit tokens, and how many.
	used, expired int       // tokens used and expired since the last reservation
	last          time.Time // when the latest rate limit token that this worker has reserved is due
	writeTook     time.Duration
	writtenAt     time.Time
	free          time.Time // the earliest time for a call that no worker had reserved, as of the last read
}

// New returns a worker's Tokens for the given rate limit. It has reserved none yet.
func New(rate message.Rate) *Tokens {
	interval := min(float64(rate.Period)/rate.Calls, float64(message.TaskLifetime))
	t := &Tokens{interval: max(time.Duration(interval), minInterval), late: min(rate.Period/10, maxLate), free: time.Now()}
	if t.late < ampleLate {
		// If tokens could be this late, one period could have more calls than the documented bound.
		excess := (math.Floor(1.2*rate.Calls)+1)*float64(t.interval) - float64(rate.Period)
		t.late = max(t.late, time.Duration(min(0.8*excess, float64(ampleLate))))
	}
	return t
}

// ScheduleReturn chooses when to redeliver a task that cannot wait in this process for the rate limit. Each such task
// is scheduled after those that were postponed before it. No token is reserved. ok is false if the delay would exceed
// the argument "limit".
func (t *Tokens) ScheduleReturn(now time.Time, calls int, limit time.Duration) (at time.Time, ok bool) {
	at = message.Latest(message.Latest(t.nextReturn, t.free), now)
	if at.Sub(now) > limit {
		return at, false
	}
	length := t.interval * time.Duration(calls)
	t.nextReturn, t.booked = at.Add(length), t.booked+length
	return at, true
}

// Free returns the earliest time at which the shared rate limit allows a call that no worker has reserved, as of the
// last read of the schedule.
func (t *Tokens) Free() time.Time { return t.free }

// SetClock records an estimate of the broker's time. Each estimate lags by the transit time of the message that
// it came from, so SetClock keeps the recent estimate that is furthest ahead.
func (t *Tokens) SetClock(broker, now time.Time) {
	if offset := broker.Sub(now); offset > t.offset || now.Sub(t.offsetAt) > clockLife {
		t.offset, t.offsetAt = offset, now
	}
}

func (t *Tokens) dropExpired(now time.Time) {
	for len(t.held) > 0 && now.Sub(t.held[0]) > t.late {
		t.held, t.assigned = t.held[1:], max(t.assigned-1, 0)
		t.expired++
	}
}

// Wait returns the time until the next rate-limit token may be assigned to a task. ok is false if every token is
// already assigned.
func (t *Tokens) Wait(now time.Time) (wait time.Duration, ok bool) {
	if t.dropExpired(now); t.assigned == len(t.held) {
		return 0, false
	}
	// If a token may be only slightly late, start its task earlier, so that a slow claim write does not miss it.
	early := min(t.lead, max(ampleLate-t.late, 0))
	return max(t.held[t.assigned].Sub(now)-t.lead-early, 0), true
}

// Assign sets one of this worker's rate-limit tokens aside for a task.
func (t *Tokens) Assign() { t.assigned++ }

// Withdraw undoes Assign, for a task that made no request.
func (t *Tokens) Withdraw() { t.assigned = max(t.assigned-1, 0) }

// Ready records how long a task took, after it was assigned a rate limit token, until it could make its request.
func (t *Tokens) Ready(took time.Duration) { t.lead = (t.lead + min(took, maxLead)) / 2 }

// Called records how long a request took.
func (t *Tokens) Called(took time.Duration) {
	took = max(took, time.Microsecond)
	t.callTook = (3*cmp.Or(t.callTook, took) + took) / 4
}

// Followed records how long after the end of a session's task the next task of that session arrived.
func (t *Tokens) Followed(after time.Duration) { t.between = (3*cmp.Or(t.between, after) + after) / 4 }

// Take uses a rate-limit token if one is due. Otherwise it returns the time until the next token is due, or zero
// if this worker has reserved none.
func (t *Tokens) Take(now time.Time) (taken bool, wait time.Duration) {
	if t.dropExpired(now); len(t.held) == 0 {
		return false, 0
	}
	if wait = t.held[0].Sub(now); wait > 0 {
		return false, wait
	}
	t.held, t.assigned = t.held[1:], max(t.assigned-1, 0)
	t.used++
	return true, 0
}

// Demand counts a worker's tasks that need a token of the rate limit that all workers share.
type Demand struct {
	Waiting int // all tasks that need a token
	Ready   int // the tasks that wait only for a token
	Claimed int // the tasks that have already acquired their claim
	Slots   int // how many tasks of the type may run at once
	// Series counts the waiting or running tasks whose call is probably followed by another that cannot wait yet: the
	// tasks of busy sessions, and those of many steps.
	Series int
	// Sessions is set if the tasks arrive in sessions. No other worker can run them, so this one needs its share of the limit.
	Sessions bool
	Pace     time.Duration // the minimum time between two calls under this worker's own rate limit, if any
}

// Request is one attempt to reserve tokens of the rate limit that the workers share.
type Request struct {
	// order specifies how many tokens to reserve, and in which period. The period's start (order.from) is by this
	// process's clock. Send computes its end (order.until).
	order
	interval, offset, delay, ahead time.Duration
	nextReturn                     time.Time
	booked                         time.Duration
	sessions                       bool // see Demand.Sessions

	tokens          []time.Time
	free, writtenAt time.Time
	err             error
}

// Plan returns the next request to reserve rate-limit tokens. If none is due, it returns how long to wait before
// calling Plan again.
func (t *Tokens) Plan(now time.Time, d Demand) (r *Request, wait time.Duration) {
	// Reserve further ahead if Cosmos DB is slow: the next reservation needs a read and a write, and a slow write
	// often conflicts.
	ahead := lookAhead + 3*t.writeTook
	// Give priority to tasks that already hold their claim: their worker may reserve tokens further ahead than workers
	// whose tasks have not started.
	overtakes := d.Claimed > 0 && t.free.Sub(now) > ahead
	if overtakes {
		ahead += 2 * round
	}
	if wait = max(t.writtenAt.Add(round).Sub(now), t.free.Sub(now)-ahead); wait > 0 {
		return nil, min(wait, round)
	}
	t.dropExpired(now)
	if d.Waiting <= len(t.held)-t.assigned && t.used == 0 {
		return nil, round / 4
	}
	// A token that expires unused is lost to all workers, so reserve only what this worker can use. The gap between
	// tokens is at least the time that the worker needs between calls. The count grows only while the worker uses all
	// its tokens and tasks are waiting.
	gap := max(d.Pace, (t.lead+t.callTook)*11/10/time.Duration(d.Slots))
	count := max(t.used, d.Ready, 1)
	backlog := 2*d.Waiting >= d.Slots
	switch {
	case overtakes:
		count = d.Claimed
	case t.used == 0 || t.callTook == 0:
	case d.Series > 0 && d.Series >= d.Waiting:
		// The backlog is not in this process, so reserve what the series can use by making their calls in turn.
		gap = max(gap, (t.lead+t.callTook+t.between)/time.Duration(d.Series))
		count = max(count*growth, int(ahead/max(gap, t.interval))+1)
	case backlog && (t.expired == 0 || t.late < ampleLate): // under a short period, some tokens always expire
		count *= growth
	}
	o := order{count: count, gap: gap, slack: min(t.interval, t.late/2)}
	if t.late < ampleLate {
		o.slack = t.interval // less would round the gap up to whole intervals
	}
	if gap > t.interval {
		o.from = t.last.Add(gap - o.slack)
	}
	return &Request{order: o, interval: t.interval, offset: t.offset, delay: t.lead + t.writeTook, ahead: ahead, nextReturn: t.nextReturn, booked: t.booked, sessions: d.Sessions}, 0
}

// Send reserves the requested rate-limit tokens in the task type's stored Schedule. The caller need not hold the
// lock that guards Tokens.
func (r *Request) Send(ctx context.Context, store Store, taskType string) {
	sent := time.Now()
	r.err = store.UpdateSchedule(ctx, taskType, func(s *Schedule, stored time.Time) bool {
		now := time.Now()
		broker := now.Add(r.offset).UTC()
		// broker is the estimated Service Bus time, based on a message's LockedUntil minus the lock duration. It is off
		// by whole seconds if the receiver has misjudged that duration, so correct it by the time of Cosmos DB
		// (stored). A slow response from Cosmos DB makes a correct estimate seem ahead, so allow for the response time.
		if wrong := broker.Truncate(time.Second).Sub(stored); wrong < -maxDisagreement || wrong > maxDisagreement+now.Sub(sent) {
			broker = broker.Add(-wrong)
		}
		local := func(t time.Time) time.Time { return now.Add(t.Sub(broker)) }
		o, earliest := r.order, broker.Add(r.delay)
		o.from, o.until = broker.Add(max(r.from.Sub(now), r.delay)), earliest.Add(r.ahead)
		s.advance(earliest, r.interval)
		for _, token := range s.reserve(o) {
			r.tokens = append(r.tokens, local(token))
		}
		if r.booked > 0 {
			s.book(broker, broker.Add(r.nextReturn.Sub(now)), r.booked)
		}
		r.nextReturn = local(message.Latest(s.NextReturn, broker))
		r.free, r.writtenAt = local(s.at(s.free(earliest))), now
		return len(r.tokens) > 0
	})
}

// Finish adds to t the rate-limit tokens that r.Send has reserved, and returns the error of r.Send.
func (t *Tokens) Finish(r *Request, now time.Time) error {
	// The jitter keeps workers that have started together from colliding in every round.
	t.writtenAt = now.Add(rand.N(round / 10))
	if r.err != nil {
		r.tokens = nil
	}
	if r.sessions && r.err == nil && len(r.tokens) < r.count {
		// A worker gets the tokens that have come into reach since another worker's reservation. One that got few
		// reserves later next time, and so gets more, until the shares are equal. After a conflict, that delay would
		// often lead to the moment of the next worker's write, and to another conflict.
		covered := time.Duration(len(r.tokens)) * max(r.gap, t.interval)
		t.writtenAt = t.writtenAt.Add(max(round-covered, 0) / 3)
	}
	if errors.Is(r.err, message.ErrConflict) {
		return nil
	}
	if r.err != nil {
		return r.err
	}
	if t.free = r.free; len(r.tokens) == 0 {
		return nil
	}
	t.last, t.writeTook = r.tokens[len(r.tokens)-1], min(now.Sub(r.writtenAt), maxLead)
	t.used, t.expired = 0, 0
	t.nextReturn, t.booked = message.Latest(t.nextReturn, r.nextReturn), t.booked-r.booked
	t.held = append(t.held, r.tokens...)
	slices.SortFunc(t.held, time.Time.Compare)
	return nil
}
