package worker

import (
	"context"
	"log/slog"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

const whyInherited = "the message has no claim, but was delivered before this consumer's workers began to receive, or before a restore, so it may have been applied: " +
	"check the downstream, then mark its key as done or replay it with an assertion"

// refuseInherited returns the settlement of a message that another consumer, or a worker whose claim is lost, may have
// applied (W23). It costs a read only for a message that was delivered before, and is older than Worker.ReceivingSince.
func (a *attempt) refuseInherited(ctx context.Context) (s delivery.Settlement, refused bool) {
	d, t := &a.delivery, &a.task
	if d.RedeliveredAt.IsZero() || a.resumes() || !message.Latest(d.RedeliveredAt, d.OriginalEnqueuedAt).Before(a.ReceivingSince) {
		return s, false
	}
	c, err := a.Claims.ReadPrimary(ctx, t.ExecutionID)
	former := ""
	if err == nil && (c == nil || c.AwaitsMessage()) {
		former, err = a.existingID(ctx, t.Formers)
	}
	switch {
	case err != nil:
		return a.publishAndSettle(ctx, claim.State{}, err), true
	case c != nil && !c.AwaitsMessage(), former != "":
		return s, false
	}
	// The dead letter names no claim, so the tools of every release treat it as one of another consumer (deadletter/O10).
	s = delivery.Reject(message.Inherited, whyInherited)
	s.Type, s.Key = t.Type, t.BusinessKey
	a.reportNotRun(ctx, slog.LevelWarn, a.task.Type, *d, s, whyInherited)
	return s, true
}

// resumes reports whether the message continues a task, so that it must not create the claim.
func (a *attempt) resumes() bool {
	return a.task.NeedsClaim || a.task.Signals > 0 || !a.delivery.NotAfter.IsZero()
}

// needsClaim reports whether the task's retry must not create the claim, because a step may have been applied (W24). c is
// the claim as the delivery last saw it.
func (a *attempt) needsClaim(c *claim.Claim) bool {
	if c.HasWaited() || a.task.Source.HasExecution {
		return c.HasWaited()
	}
	if c.Fence == 0 && a.lease != nil { // the last write has failed
		c = new(a.lease.Claim())
	}
	return c.Fence > 0 && (c.Effect() != journal.EffectNone || c.Phase() == claim.PhaseHeld)
}
