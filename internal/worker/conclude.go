package worker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// conclude records the outcome in the claim and closes the lease. If the lease was
// lost, the stored claim decides.
func (w *Worker) conclude(ctx context.Context, lease *claim.Lease, j *job, o outcome) (claim.State, error) {
	defer lease.Close()
	ctx, ends := context.WithoutCancel(ctx), time.Now().Add(w.Claims.Lease) // no write is tried for longer than a lease
	verdict, err := w.record(ctx, lease, j, o)
	if err == nil || !errors.Is(err, claim.ErrLost) {
		return verdict, err
	}
	if errors.Is(err, claim.ErrFenced) {
		j.fenced = lease.Claim().Fence
	}
	lease.Close()
	ctx, cancel := context.WithDeadline(ctx, ends)
	defer cancel()
	again, verdict, err := w.acquire(ctx, j, true)
	if err != nil || verdict.Kind != claim.Acquired {
		return verdict, err
	}
	defer again.Close()
	return w.retry(ctx, again, j, skipped("the previous lease was lost"))
}

// record completes, fails or releases the claim.
func (w *Worker) record(ctx context.Context, lease *claim.Lease, j *job, o outcome) (claim.State, error) {
	if o.Effect == message.EffectApplied {
		return complete(ctx, lease, o)
	}
	current := lease.Claim()
	switch reason := j.failureReason(&current, o); {
	case o.running && o.step.Keyed:
		// The handler still runs, so the lease is left to expire and the start stays counted.
		return claim.State{Kind: claim.Busy, Wait: lease.Remaining() + w.Claims.OwnerMargin + w.Claims.ChallengerMargin, Claim: current}, nil
	case reason == "" && (o.Effect == message.EffectAccepted || current.Accepted != nil):
		return awaitOperation(ctx, lease, j, o)
	case reason == "":
		return w.retry(ctx, lease, j, o)
	case o.retryLookup && current.Lookups+1 < maxLookups && (current.CallStarted || reason == claim.KeyWindowPassed):
		// In both cases the next attempt can only look up, not call.
		return release(ctx, lease, j, jitter(2*time.Second<<current.Lookups), claim.Release{Lookup: true, Description: o.lookup})
	default:
		f := claim.Failure{Reason: reason, Description: o.summary(), Outcome: effectOf(&current, o), StoredRejection: o.StoredRejection && o.step.Keyed}
		return lease.Fail(ctx, f)
	}
}

func complete(ctx context.Context, lease *claim.Lease, o outcome) (claim.State, error) {
	result, err := claim.NewResult(o.Ref, o.Value, o.Omitted)
	if err != nil { // the value is not JSON, but the effect exists
		result, err = claim.NewResult(o.Ref, nil, o.Omitted)
	}
	if err != nil {
		return claim.State{}, err
	}
	return lease.Complete(ctx, result)
}

// failureReason returns why a step that was not applied fails the task, or "" if the
// task continues later.
func (j *job) failureReason(c *claim.Claim, o outcome) string {
	polling := c.Accepted != nil
	switch {
	case o.Effect == message.EffectAccepted && !polling:
		return ""
	case o.Effect == message.EffectUnknown && (polling && !o.Retry || !polling && !o.step.Keyed):
		return claim.OutcomeUnknown
	case !o.Retry && o.NoCall:
		return message.InvalidPayload
	case !o.Retry:
		return claim.DownstreamRejected
	// Checked before the deadline, because this reason makes a replay require an assertion.
	case !polling && o.step.Keyed && j.keyExpired(c.FirstCallAt) && (effectOf(c, o) == claim.EffectUnknown || j.keyWindow <= j.keyMargin):
		return claim.KeyWindowPassed
	case o.Free && j.delivery.BrokerNow().After(j.deadline(c)):
		return claim.DeadlinePassed
	case !o.Free && c.Answered+1 >= j.declared.Attempts:
		return claim.AttemptsExhausted
	}
	return ""
}

// effectOf is what is known about all calls so far, not only the last.
func effectOf(c *claim.Claim, o outcome) string {
	if o.Effect != message.EffectNotApplied {
		return claim.EffectUnknown
	}
	return c.EffectIfNotApplied()
}

// summary describes a failure for the claim, the event and the dead letter.
func (o outcome) summary() string {
	words := o.Words()
	if words == "" && o.Effect == message.EffectAccepted {
		words = "the accepted operation is still running"
	}
	if o.lookup == "" {
		return message.Line(words)
	}
	return message.Clip(words, message.MaxDescription/2) + "; " + message.Clip(o.lookup, message.MaxDescription/2-2)
}

// retry releases the claim for another call after a backoff.
func (w *Worker) retry(ctx context.Context, lease *claim.Lease, j *job, o outcome) (claim.State, error) {
	current := lease.Claim()
	wait := backoff(j, current.Retries+current.Starts-1, o.After)
	if o.NoCall && o.After == 0 && j.delivery.Stopping() {
		wait = 0 // nothing failed
	}
	if j.keyWindow > 0 && effectOf(&current, o) == claim.EffectUnknown {
		// Make a last call while the key is valid, even if Retry-After asks for longer.
		lead := j.keyMargin + j.declared.Timeout + w.BusyWait + w.Claims.Timeout
		if last := current.FirstCallAt.Add(j.keyWindow - lead).Sub(j.delivery.BrokerNow()); last >= time.Second {
			wait = min(wait, last)
		}
	}
	return release(ctx, lease, j, wait, claim.Release{Counted: !o.Free, NothingApplied: o.Effect == message.EffectNotApplied, Description: o.Description})
}

// awaitOperation saves the accepted operation and releases the claim, in one write.
// Without Retry-After, polls slow down from one a second to one a minute.
func awaitOperation(ctx context.Context, lease *claim.Lease, j *job, o outcome) (claim.State, error) {
	now := j.delivery.BrokerNow()
	accepted := *cmp.Or(lease.Claim().Accepted, &claim.Accepted{Step: o.step.Name, At: now})
	r := claim.Release{Description: o.Description}
	if o.Effect == message.EffectAccepted {
		if o.Operation != "" {
			accepted.Operation, accepted.Digest = o.Operation, o.OperationDigest
		}
		r.Accepted = &accepted
	}
	return release(ctx, lease, j, cmp.Or(o.After, min(now.Sub(accepted.At)/4, time.Minute)), r)
}

// release gives up the claim for wait, within the task's deadline and notAfter.
func release(ctx context.Context, lease *claim.Lease, j *job, wait time.Duration, r claim.Release) (claim.State, error) {
	now, current := j.delivery.BrokerNow(), lease.Claim()
	wait = min(wait, max(j.deadline(&current).Sub(now), j.declared.BackoffMax))
	wait = min(wait, j.task.NotAfter.Sub(now))
	wait = max(wait, time.Second)
	r.NotBefore, r.Description = now.Add(wait), message.Clip(r.Description, maxSummary)
	if err := lease.Release(ctx, r); err != nil {
		return claim.State{}, err
	}
	if current = lease.Claim(); current.Status == claim.StatusCancelled {
		return claim.State{Kind: claim.Cancelled, Claim: current}, nil
	}
	return claim.State{Kind: claim.Busy, Wait: wait, Claim: current}, nil
}

// backoff is the wait before the next call. It doubles with every earlier attempt at
// the pending step, free ones too, up to the declared maximum, and is at least Retry-After.
func backoff(j *job, attempts int, after time.Duration) time.Duration {
	wait := j.declared.BackoffMin << min(max(attempts, 0), 16)
	if wait > j.declared.BackoffMax || wait <= 0 {
		wait = j.declared.BackoffMax
	}
	return max(jitter(wait), after, time.Second)
}
