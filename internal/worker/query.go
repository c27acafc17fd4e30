package worker

import (
	"context"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// poll reads the state of the accepted operation once (W4). Its outcome is "not
// applied" only if the downstream reports that the operation failed.
func (w *Worker) poll(ctx context.Context, lease *claim.Lease, j *job, step message.Step) (o outcome) {
	poller, ok := j.handler.(message.Poller)
	switch why := interrupted(ctx, lease); {
	case why != "":
		o = skipped(why)
	case !ok || !step.Polls:
		o = skipped("the downstream accepted the call, but this worker's handler declares no poll")
	default:
		o = w.sendPoll(ctx, lease, j, step, poller)
	}
	if o.Effect == message.EffectNotApplied && (o.Retry || o.NoCall) {
		o.Effect = message.EffectUnknown
	}
	// The same key would only return the same failed operation.
	o.StoredRejection = o.Effect == message.EffectNotApplied
	o.Retry = o.Retry || o.Effect == message.EffectAccepted
	o.Free = true
	return o
}

// sendPoll makes the request, under the type's limits and the step's circuit breaker.
func (w *Worker) sendPoll(ctx context.Context, lease *claim.Lease, j *job, step message.Step, poller message.Poller) outcome {
	if o, held := j.heldBack(ctx, step); held {
		return o
	}
	o := w.invoke(ctx, lease, j, step, claim.KindPoll, poller.Poll)
	if j.permit != nil {
		j.permit.ObservePoll(step, o.Outcome)
	}
	return o
}

// maxLookups limits how often a failing lookup is tried for one step.
const maxLookups = 5

// lookUp asks the downstream for the effect of a step that would otherwise fail as
// unknown (W5). It returns the step's result if the effect exists, and o otherwise.
func (w *Worker) lookUp(ctx context.Context, lease *claim.Lease, j *job, o outcome) outcome {
	lookuper, ok := j.handler.(message.Lookuper)
	if !ok || !o.step.Lookup || o.Effect == message.EffectApplied {
		return o
	}
	current := lease.Claim()
	if current.Accepted != nil || j.failureReason(&current, o) == "" || effectOf(&current, o) != claim.EffectUnknown {
		return o
	}
	if why := interrupted(ctx, lease); why != "" {
		o.lookup, o.retryLookup = "lookup skipped: "+why, true
		return o
	}
	switch found := w.invoke(ctx, lease, j, o.step, claim.KindLookup, lookuper.Lookup); {
	case found.Effect == message.EffectApplied:
		return found
	case found.Effect == message.EffectNotApplied && !found.NoCall && !found.Retry:
		o.lookup = "lookup did not find the effect, but the call may still take effect"
	default:
		o.lookup, o.retryLookup = "lookup failed: "+message.Clip(found.Description, maxSummary), true
	}
	return o
}
