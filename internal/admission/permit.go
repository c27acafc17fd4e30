package admission

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/message"
)

const probeTimeout = 5 * time.Second

// permit implements [message.Permit] for one delivery.
type permit struct {
	*taskType
	ctx     context.Context // of the delivery, for logs
	task    string
	counted bool               // towards the concurrency limit
	wake    context.CancelFunc // ends the wait in the queue
	probes  []*breaker         // to probe before this task is risked
	epoch   int                // of the breaker when the current call started
}

// enter waits for the limits and makes p the trial of any open breaker.
func (p *permit) enter(ctx context.Context, d message.Delivery) hold {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	p.seenAt = time.Now()
	if h := p.hold(p.seenAt, p.task); h.reason != "" {
		return h
	}
	if !p.acquire(ctx, p, d) {
		return hold{reason: ReasonLimited}
	}
	if h := p.hold(time.Now(), p.task); h.reason != "" {
		return h
	}
	for _, b := range p.breakers {
		if b.open() {
			b.trial = p
			if !b.step.Keyed && p.prober != nil {
				p.probes = append(p.probes, b)
			}
		}
	}
	return hold{}
}

// probe checks the downstream before a non-idempotent trial, if the handler can.
func (p *permit) probe(ctx context.Context) hold {
	for _, b := range p.probes {
		p.c.mu.Lock()
		cause, since := b.cause, b.openedAt
		p.c.mu.Unlock()
		bounded, cancel := context.WithTimeout(ctx, probeTimeout)
		err := p.prober.Probe(bounded, b.step.Name, cause)
		cancel()
		if err == nil || errors.Is(err, message.ErrNoProbe) {
			continue
		}
		p.log(slog.LevelInfo, "downstream probe failed", b, slog.Any("err", err))
		p.c.mu.Lock()
		now := time.Now()
		b.postpone(now.Add(b.probeInterval(now)))
		p.c.mu.Unlock()
		return hold{reason: ReasonOpen, since: since}
	}
	return hold{}
}

// Before paces a call, or returns how long the task must wait instead.
func (p *permit) Before(ctx context.Context, step message.Step) time.Duration {
	if p.calls.interval > 0 {
		if wait := p.pace(ctx); wait > 0 {
			return wait
		}
	}
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	b := p.breaker(step)
	if h := p.suspended(time.Now()); h.reason != "" || b.open() && b.trial != p {
		return max(h.left, minDeferral)
	}
	p.epoch = b.epoch
	return 0
}

// pace waits for the rate limit, or returns a wait that is too long for that.
func (p *permit) pace(ctx context.Context) time.Duration {
	p.c.mu.Lock()
	now := time.Now()
	wait := p.calls.wait(now)
	if wait <= maxPace {
		p.calls.take(now)
	}
	p.c.mu.Unlock()
	if wait == 0 || wait > maxPace || message.Pause(ctx, wait) != nil {
		return wait
	}
	return 0
}

// Observe feeds the outcome of a call to its breaker, and reports whether a failure
// costs no attempt.
func (p *permit) Observe(step message.Step, o message.Outcome) (free bool) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	defer p.c.notify()
	b, now := p.breaker(step), time.Now()
	if o.Class != "" && o.After > 0 {
		p.throttle(now, b, o.After)
	}
	switch {
	case p.epoch != b.epoch: // the call started before the breaker opened or closed
		return o.Class != ""
	case o.Class == "" && o.NoCall:
		return false
	case o.Class == "" && o.Effect != message.EffectUnknown: // a rejection, too, comes from a working downstream
		if b.open() {
			p.log(slog.LevelInfo, "circuit breaker closed", b, slog.Duration("after", now.Sub(b.openedAt)))
			p.rampAt, p.heldAt = now, now
		}
		b.succeed()
		return false
	case b.open():
		b.cause = cmp.Or(o.Class, b.cause)
		b.failTrial(now, p.task)
	case o.Class != "":
		if b.fail(now, p.task, o.Class); b.open() {
			p.log(slog.LevelWarn, "circuit breaker opened", b, slog.String("cause", string(o.Class)),
				slog.Int("failures", b.failures), slog.String("call", o.Description))
		}
	}
	return (o.Class != "" || o.Retry) && b.excuses(o.Class)
}

// throttle stops the type for a Retry-After. One task cannot do so twice in a row.
func (p *permit) throttle(now time.Time, b *breaker, after time.Duration) {
	until := now.Add(min(after, maxThrottle))
	if p.throttledBy == p.task || !until.After(p.throttledUntil) {
		return
	}
	if !now.Before(p.throttledUntil) {
		p.throttledAt = now
		p.log(slog.LevelWarn, "task type throttled", b, slog.Duration("delay", until.Sub(now)))
	}
	p.throttledBy, p.throttledUntil, p.rampAt = p.task, until, until
}

// Done frees the task's place, and any trial that it did not use.
func (p *permit) Done() {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	for _, b := range p.breakers {
		if b.trial == p {
			b.trial = nil
		}
	}
	if p.counted {
		p.running--
		p.counted = false
	}
	p.serveQueue()
}

func (p *permit) breaker(step message.Step) *breaker {
	return p.breakers[max(slices.IndexFunc(p.breakers, func(b *breaker) bool { return b.step.Name == step.Name }), 0)]
}

func (p *permit) log(level slog.Level, text string, b *breaker, attrs ...slog.Attr) {
	p.c.options.Log.LogAttrs(p.ctx, level, text, append([]slog.Attr{slog.String("type", p.name), slog.String("step", b.step.Name)}, attrs...)...) //nolint:sloglint // every caller passes a constant
}
