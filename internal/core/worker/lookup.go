package worker

import (
	"cmp"
	"context"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// lookUp queries the downstream for the effect of a call whose outcome is unknown. If the effect exists, it returns
// the lookup's result, which completes the step (worker/W5). Otherwise it returns the call's outcome o, with a
// note about the lookup.
func (a *attempt) lookUp(ctx context.Context, step handler.Step, o journal.Observation) journal.Observation {
	current := a.lease.Claim()
	if last := current.UnknownCall(step.Name); last != "" && o.Cause == handler.NotSent {
		o.Description += "; the last call: " + last
	}
	if why := a.interrupted(ctx); why != "" {
		o.Lookup, o.RetryLookup, o.LookupPostponed = "lookup skipped: "+why, true, true
		return o
	}
	switch found := a.invoke(ctx, step, claim.KindLookup, step.Lookup); {
	case found.Kind == handler.Applied:
		return found
	case found.Cause == handler.Inconclusive:
		o.Lookup = "lookup did not find the effect, and did not show that it is missing: " + message.Clip(found.Description, journal.MaxSummary)
	case found.Definite():
		o.Lookup, o.NotFound = "lookup did not find the effect, but the call may still take effect", true
	case found.Prevented, found.Cause == handler.NotSent:
		o.Lookup, o.RetryLookup = "lookup not run: "+message.Clip(found.Description, journal.MaxSummary), true
		o.LookupPostponed, o.LookupAfter = found.Retry == handler.Free, found.After
	default:
		o.Lookup, o.RetryLookup = "lookup failed: "+message.Clip(found.Description, journal.MaxSummary), true
	}
	return o
}

// earlierCall returns the unknown outcome of a call that an earlier attempt made, and that must not be repeated.
func (a *attempt) earlierCall(step handler.Step) journal.Observation {
	current := a.lease.Claim()
	return unknown(handler.Final, cmp.Or(current.UnknownCall(step.Name), "an earlier attempt started a call and recorded no result"))
}

// callIfNotFound repeats a call with an unknown outcome if the step's lookup finds nothing (claim/C39). called reports
// whether it got that far. Otherwise o is the lookup's result, or the earlier call's outcome.
func (a *attempt) callIfNotFound(ctx context.Context, step handler.Step, window journal.KeyWindow) (o journal.Observation, called bool) {
	o = a.earlierCall(step)
	if step.Lookup == nil {
		o.Lookup = "the replay depends on a lookup, but this worker's handler declares none"
		return o, false
	}
	if current := a.lease.Claim(); current.Moved(step) {
		o.Lookup = "the replay depends on a lookup, but the call went to another host or path than this worker's handler has"
		return o, false
	}
	if o = a.lookUp(ctx, step, o); !o.NotFound {
		return o, false
	}
	if err := a.lease.ClearDoubt(ctx, a.delivery.BrokerNow()); err != nil {
		o.Lookup, o.RetryLookup, o.LookupPostponed = message.Line("lookup found nothing, but "+err.Error()), true, true
		return o, false
	}
	return a.call(ctx, step, window), true
}
