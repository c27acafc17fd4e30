package tasks

import (
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
)

// Reasons why a task waits that are not stored in its claim.
const (
	WaitScheduled   = "scheduled"
	WaitQueued      = "queued"
	WaitPaused      = "paused"
	WaitBreakerOpen = "breaker-open"
)

// WaitDeadLettered is shown instead of claim.WaitQueued if a started task's message is a dead letter. It is never stored.
const WaitDeadLettered = "dead-lettered"

// Reasons why a task waits that its claim records.
const (
	WaitRetrying       = claim.WaitRetrying
	WaitPolling        = claim.WaitPolling
	WaitLookup         = claim.WaitLookup
	WaitSleeping       = claim.WaitSleeping
	WaitSignal         = claim.WaitSignal
	WaitChildren       = claim.WaitChildren
	WaitExclusive      = claim.WaitExclusive
	WaitMessage        = claim.WaitMessage
	WaitNoHandler      = claim.WaitNoHandler
	WaitHandlerChanged = claim.WaitHandlerChanged
	WaitDiscarded      = claim.WaitDiscarded
)

// IsSuspension reports whether a reason for waiting is a workflow's own sleep or wait for a signal.
func IsSuspension(reason string) bool {
	return reason == claim.WaitSleeping || reason == claim.WaitSignal
}

// Suspension explains why a workflow sleeps or waits for a signal. Once that wait is over, the task is reported as
// queued, like any other.
func Suspension(c *claim.Claim, now time.Time) *wire.Cause {
	const notContinued = ", and no worker has continued the workflow yet"
	switch w := c.WaitingFor(); {
	case c.SignalledInTime():
		s, _ := c.Arrived()
		return &wire.Cause{Reason: WaitQueued, Description: fmt.Sprintf("signal %q has arrived", s.Name) + notContinued}
	case now.After(c.NotBefore):
		return &wire.Cause{Reason: WaitQueued, Description: w.Description + " is over" + notContinued}
	default:
		return &wire.Cause{Reason: w.Reason, Description: w.Description, Until: c.NotBefore}
	}
}

// HeldBack returns the pause or circuit breaker that delays a task, or else fallback, which is why it waits otherwise.
func HeldBack(states typestate.States, taskType string, fallback *wire.Cause, now time.Time) *wire.Cause {
	if p := states.Pause(taskType); p.Paused {
		return &wire.Cause{Reason: WaitPaused, Description: fmt.Sprintf("paused by %s: %s", p.By, p.Reason)}
	}
	due := fallback == nil || fallback.Reason == WaitQueued || !fallback.Until.IsZero() && fallback.Until.Before(now)
	if open := BreakersOf(states, taskType); len(open) > 0 && due {
		why := fmt.Sprintf("%s: %v", open[0].State, open[0].Cause)
		if open[0].State == typestate.Throttled {
			why = "throttled: the downstream's Retry-After has not elapsed"
		}
		return &wire.Cause{Reason: WaitBreakerOpen, Description: fmt.Sprintf("worker %s is holding back this type (%s)", open[0].Worker, why)}
	}
	return fallback
}

// BreakersOf returns the circuit breakers that hold back a task type.
func BreakersOf(states typestate.States, taskType string) (open []wire.Breaker) {
	for _, r := range states.Breakers(taskType) {
		open = append(open, wire.Breaker{Worker: r.Worker, Type: r.Type, Step: r.Step, State: r.State, Cause: string(r.Cause), Since: r.Since, ExpiresAt: r.ExpiresAt, Adopted: r.Adopted})
	}
	return open
}
