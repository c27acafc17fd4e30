package admission

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// permit tracks one delivery's use of its task type's limits and circuit breakers. It implements [worker.Permit].
type permit struct {
	*taskType
	ctx       context.Context // the delivery's context, for logs
	task      string
	member    *membership        // nil unless the type has tenants
	needed    []*breaker         // the breakers of the steps that the task is expected to reach
	pending   *breaker           // the open breaker of a workflow's pending step, if needed lacks it
	countedAt time.Time          // when the task started to run; zero after a failed request
	counted   bool               // the task counts towards the concurrency limit
	wake      context.CancelFunc // ends the wait in the queue
	probes    []*breaker         // open breakers whose probe must pass before this task makes its trial call
	calling   *breaker           // the breaker of the current call
	epoch     int                // calling.epoch at the call's start, to detect a later opening or closing
	started   time.Time          // when the current call started

	deadline  time.Time // the task's deadline, from its message or its claim
	brokerNow func() time.Time
	held      bool // the task is past its deadline and was admitted only to be failed; it starts no step of p.needed
	risked    bool // the task may run its earlier steps, to test the open breaker of a later step

	inPlace    bool            // the task's retries wait in this process, with the message locked
	releasable bool            // despite inPlace, the message may be released to another worker
	offerable  bool            // the message may be released even to a worker that may be unable to run the task
	wakeHeld   <-chan struct{} // closed to wake the task while it waits in place for a breaker

	requests int       // how many downstream requests this delivery has made
	metered  int       // how many of them the rate limits count
	unused   time.Time // the end of the rate-limit interval reserved for the next call; zero once that call is sent

	assignedAt  time.Time       // when the task got a token from the rate limit shared by all workers; zero if it has none
	session     string          // the task's session, if that limit applies
	sessionLock <-chan struct{} // identifies the lock under which the session delivered the task
	inSeries    bool            // the task counts in fleetLimit.series
}

// enter waits until the type's limits let the task start, or returns why it is held back. If a breaker that the
// task needs is open and due for a trial call, the task gets that trial.
func (p *permit) enter(ctx context.Context, d delivery.Delivery) hold {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	p.inPlace, p.releasable, p.offerable = d.InPlace, d.Releasable(), d.Offerable()
	p.wakeHeld = p.phaseChanged
	if p.seenAt = time.Now(); p.tokens != nil {
		p.tokens.SetClock(d.BrokerNow(), p.seenAt)
		if d.InSession {
			p.enterSession(p.seenAt, d)
		}
	}
	awaited := p.needed
	if p.pending != nil {
		awaited = append(slices.Clip(awaited), p.pending)
	}
	// During a short Retry-After the task waits in the in-process queue instead of being postponed, so that tasks
	// keep their order.
	if h := p.hold(p.seenAt, p.candidate(), awaited); h.reason != "" && (h.reason != ReasonThrottled || h.left > maxQueueWait/2) {
		return h
	}
	if h := p.enterTenant(ctx, d); h.reason != "" {
		return h
	}
	acquired := p.acquire(ctx, p, d)
	if h := p.hold(time.Now(), p.candidate(), p.needed); h.reason != "" {
		return h
	}
	if !acquired {
		return hold{reason: ReasonLimited}
	}
	for i, b := range p.needed {
		if b.open() {
			b.trial = p
			if (!b.step.Idempotent || i > 0 && !b.suspects[p.task]) && b.step.Probe != nil {
				p.probes = append(p.probes, b)
			}
		}
	}
	return hold{}
}

// Pause returns the last pause or resume of the task's type.
func (p *permit) Pause() typestate.Pause {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	return p.pause
}

// SetDeadline extends the task's deadline to the given time. It does nothing if the task has no deadline or a later
// one.
func (p *permit) SetDeadline(deadline time.Time) {
	if !p.deadline.IsZero() {
		p.deadline = message.Latest(p.deadline, deadline)
	}
}

// overdue reports whether the task is past its deadline by more than the given allowance. A pause extends the deadline.
// The result may be wrongly true until the claim has been read, because the claim can store a later deadline.
func (p *permit) overdue(pause typestate.Pause, allowance time.Duration) bool {
	now := p.brokerNow()
	return !p.deadline.IsZero() && now.Sub(pause.Deadline(p.deadline, now, p.deadlineLength)) > allowance
}

// Before is called before each downstream request. It either waits until the rate limits allow the request and
// returns zero, or returns how long the task must be postponed.
func (p *permit) Before(ctx context.Context, step handler.Step) time.Duration {
	if wait := p.seekTrial(ctx, step); wait > 0 {
		if p.inPlace && p.releases(ctx) {
			// The task goes to another worker. A long wait would be stored in the claim, and delay that worker too.
			return minDeferral
		}
		return wait
	}
	p.c.mu.Lock()
	p.calling = p.breakerOf(step)
	p.c.mu.Unlock()
	wait := p.check()
	if wait > 0 || step.Unmetered || p.calls.interval == 0 && p.tokens == nil {
		return wait
	}
	if wait = p.pace(ctx); wait == 0 && p.tokens != nil {
		wait = p.awaitToken(ctx)
	}
	if wait > 0 {
		return wait
	}
	return p.check() // a breaker may have opened, or a pause begun, during the wait
}

// check returns how long the task must wait before it may make its current call. It also checks the circuit breakers
// of later steps, so that a task does not start while a downstream that it needs later is failing.
func (p *permit) check() time.Duration {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	now, needed := time.Now(), []*breaker{p.calling}
	at := slices.Index(p.needed, needed[0])
	if at >= 0 {
		p.endTrials(p.needed[:at])
		needed = p.needed[at:]
	}
	if wait := p.tenantWait(now, needed[1:]); wait > 0 {
		return wait
	}
	if h := p.suspended(now); h.reason != "" || p.held && at >= 0 {
		return max(h.left, minDeferral)
	}
	for i, b := range needed {
		if b.open() && (b.trial != p || i > 0 && !p.mayRisk(now, b)) {
			return minDeferral
		}
	}
	p.epoch, p.started = needed[0].epoch, now
	return 0
}

// mayRisk reports whether the task may run an earlier step although b, the circuit breaker of a later step, is open.
// If so, this task later makes the call that tests whether b's downstream has recovered. The caller holds c.mu.
func (p *permit) mayRisk(now time.Time, b *breaker) bool {
	// To reach b's trial call, the task must run its earlier steps. That is not allowed if it may be past its deadline.
	if !p.risked && (p.overdue(p.pause, 0) || !b.risk(now)) {
		// Postpone b's trial call. While a trial is due, every waiting task would be admitted and acquire its claim,
		// only to fail this same check.
		b.due = now.Add(b.probeInterval(now))
		return false
	}
	p.risked = true
	return true
}

// pace waits for this worker's rate limit and returns zero. If the wait would exceed maxPace, it returns that wait
// instead.
func (p *permit) pace(ctx context.Context) time.Duration {
	p.c.mu.Lock()
	now := time.Now()
	wait := p.calls.wait(now)
	if wait <= maxPace {
		p.calls.take(now)
		p.unused = p.calls.next
	}
	p.c.mu.Unlock()
	if wait == 0 || wait > maxPace || message.Pause(ctx, wait) != nil {
		return wait
	}
	return 0
}

// Observe passes the outcome of a call to its breaker. It reports whether a failure is exempt from the task's
// limit of tries.
func (p *permit) Observe(step handler.Step, o handler.Outcome) (free bool) {
	if step.Try { // the call counts towards the rate limits, but says nothing about the downstream
		o = handler.Outcome{Kind: handler.Unknown, Cause: o.Cause}
	}
	return p.observe(step, o, false)
}

// ObservePoll feeds the outcome of a poll to the breaker of its step.
func (p *permit) ObservePoll(step handler.Step, o handler.Outcome) { p.observe(step, o, true) }

func (p *permit) observe(step handler.Step, o handler.Outcome, poll bool) (free bool) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	defer p.c.notify()
	b, now := p.breakerOf(step), time.Now()
	if o.Class != "" {
		p.countedAt = time.Time{} // a timeout does not show how long tasks take once the downstream works
	}
	if o.Class != "" && !slices.Contains(p.needed, b) {
		// Steps that the handler does not declare in advance can share one breaker. Give the breaker the failed step's
		// probe, so that it checks the downstream that failed.
		b.step.Probe = step.Probe
	}
	if o.Cause != handler.NotSent {
		p.countRequest(step, now)
	}
	if p.observeTenant(now, b, step, o, poll) {
		if b.trial != p {
			return true
		}
		o.After = 0 // the trial has failed, but its Retry-After does not apply to the type
	}
	defer p.weigh(b, o, poll, now)
	throttled := p.observeThrottle(now, b, step.Name, o, step.Idempotent || step.Waits(o) || poll || o.Cause == handler.NotSent)
	switch {
	case p.epoch != b.epoch: // the call started before the breaker opened or closed
		if b.open() && o.Class != "" {
			// Record that this task has failed, because the breaker prefers tasks without a failure for its trial
			// calls.
			b.suspect(p.task)
		}
		return o.Class != ""
	case o.Class == "" && o.Cause == handler.NotSent:
		return false
	case o.Class == "" && o.Kind != handler.Unknown: // even a rejected call shows that the downstream works
		if b.open() {
			p.log(p.ctx, slog.LevelInfo, "circuit breaker closed", b, slog.Duration("after", now.Sub(b.openedAt)))
			p.rampAt, p.heldAt = message.Latest(p.rampAt, now), now
		}
		if poll {
			b.succeedPoll()
		} else {
			b.succeed(p.task)
		}
		p.throttle.succeed(request{p.task, step.Name})
		return false
	case b.open():
		b.cause = cmp.Or(o.Class, b.cause)
		b.failTrial(now, p.candidate())
	case throttled:
		return true
	case o.Class != "":
		if b.fail(now, p.task, o.Class); b.open() {
			p.log(p.ctx, slog.LevelWarn, "circuit breaker opened", b, slog.String("cause", string(o.Class)),
				slog.Int("failures", b.failures), slog.String("call", o.Description))
		}
	}
	return (o.Class != "" || o.Retry != handler.Final) && b.excuses(o.Class)
}

// countRequest records a request that was sent. The caller holds c.mu.
func (p *permit) countRequest(step handler.Step, now time.Time) {
	if p.requests++; step.Unmetered {
		return
	}
	p.metered, p.unused = p.metered+1, time.Time{}
	if p.tokens != nil {
		p.tokens.Called(now.Sub(p.started))
		if p.metered >= seriesAfter {
			p.joinSeries()
		}
	}
}

// weigh checks whether a call's outcome shows that an outage has started or ended. If so, it triggers a write to Cosmos
// DB, from which the other workers learn of the change. The caller holds c.mu.
func (p *permit) weigh(b *breaker, o handler.Outcome, poll bool, now time.Time) {
	works := o.Class == ""
	if works && (o.Cause == handler.NotSent || o.Kind == handler.Unknown) {
		return // this outcome does not show whether the downstream works
	}
	refutesBreaker := b.weigh(p.outages[b.key()], p.started, now, works, poll)
	refutesDelay := p.throttle.weigh(p.outages[throttleKey], p.started, now, works, poll)
	if refutesBreaker || refutesDelay || b.unshared || p.throttle.unshared {
		p.c.shareSoon()
	}
	if !works && (b.open() || p.throttle.unshared) {
		p.c.yield.Store(true)
	}
	p.follow(now)
}

// observeThrottle holds back the task type for the time in the response's Retry-After. It reports whether the response
// is a 429 that the breaker must ignore, because that wait or the task's own backoff already handles the 429.
func (p *permit) observeThrottle(now time.Time, b *breaker, step string, o handler.Outcome, repeatable bool) bool {
	asked := o.Class != "" && o.After > 0
	if !asked && o.Class != message.FailureThrottled {
		return false
	}
	repeated := p.throttle.repeated(now, request{p.task, step})
	if asked && !repeated {
		if p.throttle.stop(now, o.After, repeatable) {
			p.log(p.ctx, slog.LevelWarn, "task type throttled", b, slog.Duration("delay", p.throttle.until.Sub(now)))
		}
		p.rampAt = message.Latest(p.rampAt, p.throttle.until)
	}
	return o.Class == message.FailureThrottled && repeatable && (asked || repeated)
}

// Done stops counting the task towards the concurrency limit. It also gives back any trial call and rate-limit
// reservation that the task did not use.
func (p *permit) Done() {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	p.endTrials(p.breakers)
	p.leaveSeries(time.Now())
	p.leaveTenant()
	if p.counted {
		p.running--
		p.counted = false
		p.recordDuration(p.countedAt)
		p.starts.refund(p.calls.interval * time.Duration(max(p.planned-p.metered, 0)))
	}
	if !p.assignedAt.IsZero() {
		p.tokens.Withdraw()
		p.assignedAt = time.Time{}
	}
	// If the task reserved a call under the rate limit but did not make it, give the reservation back. That is safe
	// only if no later call has been reserved. Otherwise two calls could start in the same interval.
	if !p.unused.IsZero() && p.unused.Equal(p.calls.next) {
		p.calls.refund(p.calls.interval)
	}
	p.serveQueue()
}

// endTrials gives up this task's right to make the trial call of the given circuit breakers, so that other tasks
// can test whether the downstream has recovered. The caller holds c.mu.
func (p *permit) endTrials(breakers []*breaker) {
	for _, b := range breakers {
		if b.trial == p {
			if b.reserved != (reservation{}) {
				b.unused = b.reserved
				p.c.shareSoon()
			}
			b.endTrial()
			p.c.notify()
		}
	}
}
