package admission

import (
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

const (
	// tenantThreshold is how many tenants must start to fail at a step, with no success in between, before the cause is
	// assumed to be shared, such as one credential for all.
	tenantThreshold = 3
	// briefHold is the longest hold that a tenant's tasks spend in its queue, instead of being postponed.
	briefHold = maxQueueWait / 2
	// failingTenant replaces the id of a failing tenant's task when it applies for a breaker's trial. Every breaker
	// treats it as a suspect, and so prefers the other tenants.
	failingTenant = "\x00"
	// maxLoggedTenant limits the length of a tenant's name in the log.
	maxLoggedTenant = 128
)

// tenantFailure is a tenant's series of 401s or 429s. It ends when the request that failed last succeeds for any of
// the tenant's tasks.
type tenantFailure struct {
	since time.Time
	until time.Time // the tenant makes no request before this time
	count int

	// These fields describe the last failed request.
	breaker *breaker
	poll    bool
	cause   message.FailureClass

	// After until, one task runs at a time. passed counts those that then succeeded without reaching the failed step.
	// Each raises that limit by one, so that a rarely used step does not slow the tenant down.
	passed int
}

// left returns for how long the tenant is still held back. f may be nil.
func (f *tenantFailure) left(now time.Time) time.Duration {
	if f == nil {
		return 0
	}
	return max(f.until.Sub(now), 0)
}

// tenantFailure returns the failure of the task's tenant, or nil. The caller holds c.mu.
func (p *permit) tenantFailure() *tenantFailure {
	if t := p.tenants.byKey[p.member.key]; t != nil {
		return t.failure
	}
	return nil
}

// tenantWait returns how long the task's tenant keeps it from making a request. A task past its deadline does not
// test whether the tenant still fails at a later step, because it would be left half done. The caller holds c.mu.
func (p *permit) tenantWait(now time.Time, later []*breaker) time.Duration {
	if p.member == nil {
		return 0
	}
	f := p.tenantFailure()
	if f.left(now) > 0 || p.member.barred || f != nil && slices.Contains(later, f.breaker) && p.overdue(p.pause, 0) {
		return max(f.left(now), minDeferral)
	}
	return 0
}

// candidate returns the name under which the task applies for a breaker's trial.
func (p *permit) candidate() string {
	if p.member != nil && p.member.suspect {
		return failingTenant
	}
	return p.task
}

// observeTenant passes the outcome of a request to the task's tenant. It reports whether the outcome is a failure
// that concerns only that tenant. The caller holds c.mu.
func (p *permit) observeTenant(now time.Time, b *breaker, step handler.Step, o handler.Outcome, poll bool) (own bool) {
	switch {
	case p.member == nil, o.Cause == handler.NotSent, step.Entity != "": // tokens and Service Bus serve all tenants
	case o.Class == message.FailureUnauthorized, o.Class == message.FailureThrottled:
		if !p.holdTenant(now, b, step, o, poll) {
			return true
		}
		if b.failedTenants++; b.failedTenants < tenantThreshold {
			return true
		}
		b.failures, b.several = max(b.failures, b.threshold-1), true // so that this failure can open the breaker
	case o.Class == "" && o.Kind != handler.Unknown:
		b.failedTenants = 0
		p.tenants.rejected.succeed(request{p.task, step.Name})
		// A request that started before the hold ended proves nothing, and a poll does not show that calls work.
		if f := p.tenantFailure(); f != nil && f.breaker == b && f.left(p.started) == 0 && (f.poll || !poll) {
			p.log(p.ctx, slog.LevelInfo, "tenant resumed", b, p.tenantAttr(), slog.Duration("after", now.Sub(f.since)))
			t := p.tenant()
			t.failure = nil
			t.serve(p.c)
		}
	}
	return false
}

// holdTenant holds the task's tenant back after a 401 or 429, and reports whether the tenant has newly failed.
func (p *permit) holdTenant(now time.Time, b *breaker, step handler.Step, o handler.Outcome, poll bool) (newly bool) {
	t, repeatable := p.tenant(), step.Idempotent || step.Waits(o) || poll
	if newly = t.failure == nil; newly {
		t.failure = &tenantFailure{since: now}
		p.log(p.ctx, slog.LevelWarn, "tenant held back", b, p.tenantAttr(), slog.String("cause", string(o.Class)), slog.String("call", o.Description))
	}
	f := t.failure
	wait := trialInterval(now.Sub(f.since), repeatable)
	if repeatable && p.tenants.rejected.repeated(now, request{p.task, step.Name}) {
		// This may be a poison task. During a brief hold the tenant's other tasks queue up, and so run before its retry.
		wait, newly = min(wait, briefHold), false
	} else {
		wait = max(wait, min(o.After, maxThrottle))
	}
	until := message.Latest(f.until, now.Add(wait))
	if until.Sub(f.since) <= briefHold {
		t.holds.add(now, until.Sub(now)-f.left(now))
	} else { // its tasks now back off, and the length of an outage says nothing about the pace after it
		t.holds = briefHolds{}
	}
	*f = tenantFailure{since: f.since, until: until, count: f.count + 1, breaker: b, poll: poll, cause: o.Class}
	t.serve(p.c)
	return newly
}

func (p *permit) tenantAttr() slog.Attr {
	return slog.String("tenant", message.Clip(p.member.name, maxLoggedTenant))
}

// unauthorized reports whether a tenant has had enough 401s at b's step to open a breaker. all may be nil.
func (all *tenants) unauthorized(b *breaker) bool {
	if all == nil {
		return false
	}
	for _, t := range all.byKey {
		if f := t.failure; f != nil && f.breaker == b && f.cause == message.FailureUnauthorized && f.count >= b.threshold {
			return true
		}
	}
	return false
}
