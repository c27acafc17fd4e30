package fleetrate

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"oneeffect/internal/message"
)

const (
	// round is the least time between two writes of one worker.
	round = time.Second
	// lookAhead reaches past a worker's next write. It is no longer, because what a worker has
	// reserved is lost when it stops.
	lookAhead = round + round/4
	// growth is how many times more a worker reserves after a round in which no token has expired.
	growth = 8
	// minInterval keeps a schedule below 10 KB.
	minInterval = 50 * time.Microsecond
	// maxLate limits how late a token of a long period may be used.
	maxLate = 10 * time.Second
	// maxLead limits how long before its token a task starts.
	maxLead = time.Second
	// maxDisagreement is how far the clock of Cosmos DB may seem to be from that of Service Bus.
	maxDisagreement = 2 * time.Second
	// clockLife is how long the best estimate of the broker's clock is preferred to later ones.
	clockLife = 10 * time.Second
)

// Store has the schedules of all task types.
type Store interface {
	// UpdateSchedule reads a schedule, which is zero at first. If change returns true, it makes one
	// conditional write, and returns message.ErrConflict if another worker was faster. now is by
	// the clock of Cosmos DB, which has whole seconds.
	UpdateSchedule(ctx context.Context, taskType string, change func(s *Schedule, now time.Time) bool) error
}

// Tokens are one worker's reserved calls of one task type. A task starts when it is assigned
// a token, and takes one when it makes its request. The caller serialises all methods.
type Tokens struct {
	interval, late time.Duration

	held     []time.Time   // sorted, by this process's clock
	assigned int           // the first of held
	lead     time.Duration // from an assignment until the request is ready
	callTook time.Duration // zero until the first response

	nextReturn time.Time     // of the next task that is deferred
	booked     time.Duration // by ScheduleReturn since the last write

	offset   time.Duration // the broker's clock minus this process's
	offsetAt time.Time

	// These size the next reservation.
	used, expired int       // in the last round
	last          time.Time // the latest token that it has reserved
	writeTook     time.Duration
	writtenAt     time.Time
	free          time.Time // when the fleet's next unreserved token was last known to be
}

// New returns the tokens of a limit.
func New(rate message.Rate) *Tokens {
	interval := min(float64(rate.Period)/rate.Calls, float64(message.TaskLifetime))
	return &Tokens{interval: max(time.Duration(interval), minInterval), late: min(rate.Period/10, maxLate), free: time.Now()}
}

// ScheduleReturn returns when a task that cannot wait in this process should be back. It reserves no token.
// ok is false if the tasks that were deferred earlier fill the time up to limit.
func (t *Tokens) ScheduleReturn(now time.Time, calls int, limit time.Duration) (at time.Time, ok bool) {
	at = message.Latest(message.Latest(t.nextReturn, t.free), now)
	if at.Sub(now) > limit {
		return at, false
	}
	length := t.interval * time.Duration(calls)
	t.nextReturn, t.booked = at.Add(length), t.booked+length
	return at, true
}

// Free returns when the fleet's next unreserved token was last known to be.
func (t *Tokens) Free() time.Time { return t.free }

// SetClock takes an estimate of the broker's time. Estimates are late by their message's transit
// time, so the most advanced recent one counts.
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

// Wait returns how long it is until Assign may be called. ok is false if every token is assigned.
func (t *Tokens) Wait(now time.Time) (wait time.Duration, ok bool) {
	if t.dropExpired(now); t.assigned == len(t.held) {
		return 0, false
	}
	return max(t.held[t.assigned].Sub(now)-t.lead, 0), true
}

// Assign sets a token aside for a task.
func (t *Tokens) Assign() { t.assigned++ }

// Withdraw reverses an assignment to a task that made no request.
func (t *Tokens) Withdraw() { t.assigned = max(t.assigned-1, 0) }

// Ready records how long a task took from its assignment until it could make its request.
func (t *Tokens) Ready(took time.Duration) { t.lead = (t.lead + min(took, maxLead)) / 2 }

// Called records how long a request took.
func (t *Tokens) Called(took time.Duration) {
	took = max(took, time.Microsecond)
	t.callTook = (3*cmp.Or(t.callTook, took) + took) / 4
}

// Take uses a token if one is due. Otherwise it returns the wait for the next, or zero if none is held.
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

// Demand counts the tasks that need a token.
type Demand struct {
	Waiting int           // all of them
	Ready   int           // those that wait for nothing else
	Claimed int           // those that have acquired their claim
	Slots   int           // how many tasks of the type may run at once
	Pace    time.Duration // the worker's own least time between two calls, if it has one
}

// Request is one attempt to reserve tokens.
type Request struct {
	order                          // from is by this process's clock, and until is unset
	interval, offset, delay, ahead time.Duration
	nextReturn                     time.Time
	booked                         time.Duration

	tokens          []time.Time
	free, writtenAt time.Time
	err             error
}

// Plan returns the next request, or how long to wait before Plan is called again.
func (t *Tokens) Plan(now time.Time, d Demand) (r *Request, wait time.Duration) {
	// A round also has a read and a write, and a slow one often conflicts.
	ahead := lookAhead + 3*t.writeTook
	// Tasks with a claim go ahead of those that other workers have not started.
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
	// A token that expires is lost to the fleet. So they come no faster than the worker can make
	// calls, and it reserves more only while it uses them up and has a backlog.
	gap := max(d.Pace, (t.lead+t.callTook)*11/10/time.Duration(d.Slots))
	count := max(t.used, d.Ready, 1)
	if overtakes {
		count = d.Claimed
	} else if t.expired == 0 && t.used > 0 && t.callTook > 0 && 2*d.Waiting >= d.Slots {
		count *= growth
	}
	o := order{count: count, gap: gap, slack: min(t.interval, t.late/2)}
	if gap > t.interval {
		o.from = t.last.Add(gap - o.slack)
	}
	return &Request{order: o, interval: t.interval, offset: t.offset, delay: t.lead + t.writeTook, ahead: ahead, nextReturn: t.nextReturn, booked: t.booked}, 0
}

// Send makes the request. It needs no lock.
func (r *Request) Send(ctx context.Context, store Store, taskType string) {
	sent := time.Now()
	r.err = store.UpdateSchedule(ctx, taskType, func(s *Schedule, stored time.Time) bool {
		now := time.Now()
		broker := now.Add(r.offset).UTC()
		// The estimate is wrong by whole seconds if the receiver has misjudged the lock duration. A
		// slow response only makes it seem ahead.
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

// Finish adds the tokens of a request that has been sent, and returns its error.
func (t *Tokens) Finish(r *Request, now time.Time) error {
	// The jitter keeps workers that have started together from colliding in every round.
	t.writtenAt = now.Add(rand.N(round / 10))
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
