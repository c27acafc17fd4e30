package journal

import (
	"cmp"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Observation is what an attempt has learned about the pending step.
type Observation struct {
	handler.Outcome // the outcome of the step's call, or of its poll if the step is being polled

	Excused      bool // the downstream is down for every task, so the failure does not count towards the retry limit
	StillRunning bool // the handler has ignored the cancellation of its context
	Prevented    bool // a middleware returned without calling the handler

	Lookup          string        // describes the result of a lookup that did not find the effect
	NotFound        bool          // the lookup succeeded, and found nothing
	RetryLookup     bool          // a later lookup might still find the effect
	LookupPostponed bool          // the lookup was skipped, as during shutdown, and does not count as failed
	LookupAfter     time.Duration // the shortest wait before the next lookup

	// Journal.review sets these from the outcome that the handler reported, before it corrects that outcome.
	rejected bool // the downstream has rejected the request; a corrected outcome can be Final for other reasons
	ownWait  bool // Outcome.After is the worker's own wait, not a downstream's Retry-After

	firstConflict bool // a 409 that only a second call can confirm (worker/W19)
}

// Conditions are the limits, settings and current time that Decide needs. All times are by the Service Bus clock.
type Conditions struct {
	Now      time.Time
	Deadline time.Time // retries that do not count towards the retry limit, as in an outage, stop at this time
	NotAfter time.Time // no wait lasts beyond this time

	LastStep     bool // the step's result is also the result of the task
	Retry        handler.RetryPolicy
	KeyWindow    KeyWindow
	LastCallLead time.Duration // the last retry is due this long before KeyWindow.Usable() has elapsed

	LostLeases int     // earlier attempts that ended without a write; they lengthen the backoff
	Stopping   bool    // the worker is shutting down
	Random     float64 // in [0, 1), for jitter
}

// Action is what a worker does with a task after a step's request: continue, wait, fail or complete.
type Action int

// The actions. The zero value means that no step has run.
const (
	_        Action = iota
	Continue        // store the step's result and run the next step
	Wait            // release the claim and retry later
	Fail            // end the run without a result
	Complete        // store the task's result
)

// Decision is what the worker does next with a task, after a request to the downstream.
type Decision struct {
	Action  Action
	Result  handler.Result     // for Continue and Complete
	Stored  message.StepResult // for Continue: Result as the journal records it; set by the worker
	Pause   Pause              // set if Action is Wait
	Failure Failure            // set if Action is Fail

	// LookUp is set if the run would fail with an unknown effect, and the step has a lookup that has not run. The
	// caller should run the lookup and call Decide again.
	LookUp bool
	// Rejection is set if the downstream has rejected the step for good, and no call of the step can have been
	// applied. This is the only failure of a step after which a workflow function continues. It is also set
	// if a workflow function has returned an error, and its compensations have finished.
	Rejection *handler.Rejection

	// Outcome and Description are what the handler reported, as corrected by Journal.review. They are for logs
	// and metrics.
	Outcome     handler.Kind
	Description string
}

// Pause describes how long a task waits, and what its next attempt must know about this one.
type Pause struct {
	Delay          time.Duration
	Until          time.Time      // when Delay ends; zero if the next attempt may start at once
	Counted        bool           // the call spent a try
	NothingApplied bool           // this attempt did not apply the pending step
	Conflict       bool           // the only doubt is a 409, and the wait outlasts the call's timeout
	Accepted       *Operation     // the next attempt polls this operation
	Lookup         bool           // the next attempt looks up the effect
	Postponed      bool           // this attempt skipped its lookup, which therefore does not count towards maxLookups
	Suspended      bool           // the workflow sleeps or waits for a signal
	HandlerChanged bool           // the workflow function differs from the journal, or the call has moved
	MovedAt        time.Time      // since when the call has been found moved, if it is
	ExclusionWait  *ExclusionWait // another task has the exclusive key
	Description    string

	// KeepLease lets the lease expire instead of releasing the claim, because the handler is still running.
	KeepLease bool
}

const (
	// MaxSummary is the maximum length of the description that a claim stores for each attempt.
	MaxSummary = 256
	// maxLookups limits how often a failing lookup is tried for one step.
	maxLookups = 5
)

var lookupBackoff = backoff.Policy{Min: 2 * time.Second, Max: time.Minute, Early: 0.25, Late: 0.25}

// Decide returns what the worker does after a call or poll of the pending step, such as continue with the next
// step, complete the task or wait for a retry.
//
// The handler has classified the response. For example, a 400 is NotApplied and Final, so the run fails without an effect.
// A timeout is Unknown, so an idempotent call is repeated with its key, and any other fails with an unknown effect.
func Decide(j *Journal, step handler.Step, o Observation, c Conditions) Decision {
	o = j.review(step, o)
	d := Decision{Outcome: o.Kind, Description: o.Description}
	if o.Kind == handler.Applied {
		d.Action, d.Result = Continue, o.Result
		if c.LastStep {
			d.Action = Complete
		}
		return d
	}
	c = c.forCall(step, o)
	reason := j.failureReason(step, o, c) // "" if the step may still succeed
	polls := j.Pending.Accepted != nil || o.Kind == handler.Accepted
	stuck := o.StillRunning && step.Idempotent
	switch {
	case reason == "" && !stuck && !polls: // as after a 503
		d.Action, d.Pause = Wait, j.untilRetry(o, c)
	case reason == "" && !stuck: // as after a 202
		d.Action, d.Pause = Wait, j.untilPoll(step, o, c)
	case stuck: // the call has not returned, so the next attempt waits for the lease to expire
		d.Action, d.Pause = Wait, Pause{KeepLease: true}
	case j.awaitsLookup(o, c, reason): // the call cannot be repeated, but a later lookup may find its effect
		d.Action, d.Pause = Wait, j.untilLookup(o, c)
	default: // as after a 400, or the last try
		d.Action = Fail
		d.Failure, d.Rejection = j.failure(step, o, reason)
	}
	if d.Action == Wait {
		d.Pause = j.limitPause(d.Pause, o, c)
		d.Pause.Conflict = o.firstConflict && d.Pause.Delay >= step.Timeout // a key window or notAfter may have cut the wait
	}
	d.LookUp = reason != "" && j.needsLookup(step, o)
	return d
}

// review returns the observation with the outcome that the decision is based on.
func (j *Journal) review(step handler.Step, o Observation) Observation {
	o.rejected, o.ownWait = o.Definite() && o.Class == "", o.Cause == handler.NotSent
	o.firstConflict = o.Definite() && o.Cause == handler.Conflict && step.HasKey() && j.Pending.Accepted == nil && !j.earlierDoubt()
	o.Outcome = j.interpret(step, o)
	if step.AtLeastOnce && o.Kind == handler.Unknown && o.Retry == handler.Free {
		o.Retry = handler.Counted // the call may have had an effect, and the tries limit how many there are
	}
	return o
}

// forCall returns the limits that apply to this call of the step.
func (c Conditions) forCall(step handler.Step, o Observation) Conditions {
	if step.AtLeastOnce {
		c.KeyWindow = KeyWindow{} // it belongs to the handler's other steps
	}
	if o.Prevented && o.Retry == handler.Counted {
		c.Retry = c.Retry.ForMiddleware()
	}
	return c
}

// interpret corrects the outcome that a handler reported, using what the journal knows about the step's earlier calls.
func (j *Journal) interpret(step handler.Step, observed Observation) handler.Outcome {
	o := observed.Outcome
	switch {
	case o.Kind == handler.Applied:
	case j.Pending.Accepted != nil:
		return interpretPoll(o)
	case o.Kind == handler.Accepted, o.Cause == handler.Obstructed:
	case step.ReadOnly:
		o.Kind = handler.NotApplied
		if observed.Excused {
			o.Retry = handler.Free
		}
	case !step.Idempotent:
		if o.Cause != handler.NotSent && !step.Waits(o) {
			o.Retry = handler.Final // a second call could be a second effect
		}
	case step.AtLeastOnce && o.Cause == handler.Unproven:
		o.Retry = handler.Final
	case observed.firstConflict:
		o.Kind, o.Retry, o.After = handler.Unknown, handler.Free, max(o.After, step.Timeout)
		o.Description = message.Line(o.Description + ": a gateway may have repeated the request, so a second call must confirm this")
	case o.Cause == handler.Conflict && j.earlierDoubt():
		o.Kind, o.Retry = handler.Unknown, handler.Counted // the earlier call may still be running
	case observed.Excused:
		o.Retry = handler.Free
	}
	return o
}

// interpretPoll corrects the outcome of polling a long-running operation. The outcome stays "not applied" only
// if the downstream reports that the operation failed (worker/W4). Polls do not count against the task's limit
// of tries.
func interpretPoll(o handler.Outcome) handler.Outcome {
	if o.Definite() {
		o.Cause = handler.Stored // a retry with the same idempotency key would return the same failed operation
		return o
	}
	o.Cause = 0
	if o.Kind == handler.NotApplied {
		o.Kind = handler.Unknown
	}
	if o.Kind == handler.Accepted || o.Retry != handler.Final {
		o.Retry = handler.Free
	}
	return o
}

// failureReason returns the dead-letter reason with which an unsuccessful step fails the run, or "" if the run can
// continue later.
func (j *Journal) failureReason(step handler.Step, o Observation, c Conditions) string {
	polling := j.Pending.Accepted != nil
	switch {
	case o.Kind == handler.Accepted && !polling:
		return ""
	case o.Retry == handler.Final:
		return j.finalReason(step, o, polling)
	// Check the key window before the deadline. KeyWindowPassed must win, because it makes the operator confirm
	// before a replay that nothing was applied.
	case !polling && step.HasKey() && c.KeyWindow.Passed(j.Pending.FirstCallAt, c.Now) && (j.effectAfter(o.Kind) == EffectUnknown || c.KeyWindow.Usable() <= 0):
		return message.KeyWindowPassed
	case o.firstConflict: // it is no outage, so the deadline does not apply
	case o.Retry == handler.Free && c.Now.Add(j.requestedWait(o, c)).After(c.Deadline):
		return message.DeadlinePassed
	case o.Retry == handler.Counted && j.triesLeft(step, c.Retry) <= 1+j.lostTries(step, c.LostLeases):
		return message.AttemptsExhausted
	}
	return ""
}

// finalReason is failureReason for an outcome that must not be retried.
func (j *Journal) finalReason(step handler.Step, o Observation, polling bool) string {
	switch {
	case o.Kind == handler.Unknown && (polling || !step.Idempotent || j.Pending.IfNotFound || o.Cause == handler.Unproven || o.Cause == handler.Obstructed):
		return message.OutcomeUnknown
	case o.Cause == handler.NotSent:
		return message.InvalidPayload
	}
	return message.DownstreamRejected
}

// failure describes the end of the run. It also returns a Rejection if the step was rejected, and is certain to have
// had no effect.
func (j *Journal) failure(step handler.Step, o Observation, reason string) (Failure, *handler.Rejection) {
	effect, stored := j.effectAfter(o.Kind), (o.Cause == handler.Stored || o.Cause == handler.Obstructed) && step.Idempotent && !step.AtLeastOnce
	f := Failure{Reason: reason, Description: o.summary(), Outcome: effect, StoredRejection: stored, Lacks: o.Lacks}
	if o.rejected && reason == message.DownstreamRejected && effect != EffectUnknown {
		return f, &handler.Rejection{
			Status: o.Status, Description: message.Clip(o.Description, MaxSummary),
			Detail: message.Clip(cmp.Or(o.Excerpt, o.Detail), message.MaxExcerpt), Stored: stored,
		}
	}
	return f, nil
}

// triesLeft returns how many tries the pending step has, apart from its lostTries. The steps of a fixed list share
// Pending.Failures. This step has spent no more of those than it has had retries.
func (j *Journal) triesLeft(step handler.Step, retry handler.RetryPolicy) int {
	return min(retry.Attempts-j.Pending.Failures, retry.LimitOf(step)-min(j.Pending.Failures, j.Pending.Retries))
}

// lostTries returns how many tries the pending step has spent in attempts that ended without a write. Any of the
// lostLeases may have made the call, unless it preceded the step.
func (j *Journal) lostTries(step handler.Step, lostLeases int) int {
	if !step.AtLeastOnce {
		return 0
	}
	return max(min(lostLeases, j.Pending.Unrecorded-1), 0)
}

// LostLastTry reports whether an attempt that ended without a write has spent the pending step's last try, so that the
// step must not be called again (worker/W14).
func (j *Journal) LostLastTry(step handler.Step, retry handler.RetryPolicy, lostLeases int) bool {
	lost := j.lostTries(step, lostLeases)
	return lost > 0 && lost >= j.triesLeft(step, retry)
}

// requestedWait returns the wait that the downstream has asked for, as with Retry-After. It shortens that wait only if
// a last call must be made before the key window ends.
func (j *Journal) requestedWait(o Observation, c Conditions) time.Duration {
	switch {
	case o.ownWait:
		return 0
	case j.Pending.Accepted != nil || o.Kind == handler.Accepted:
		return o.After
	}
	return min(o.After, j.untilRetry(o, c).Delay)
}

// effectAfter returns the task's effect, given the outcome of the last call and what is known about earlier calls.
func (j *Journal) effectAfter(last handler.Kind) string {
	if last != handler.NotApplied {
		return EffectUnknown
	}
	return j.EffectIfNotApplied()
}

// untilRetry returns the pause before another call. The backoff grows with every earlier attempt at the pending
// step, including attempts that do not count towards the retry limit.
func (j *Journal) untilRetry(o Observation, c Conditions) Pause {
	if c.Retry.BackoffMax == 0 && o.Cause == handler.NotSent && o.Class == "" && o.After == 0 {
		// Use the default backoff, because nothing else would delay this retry. A handler that never repeats a call has
		// no backoff of its own. No circuit breaker applies, because a fault in the worker itself prevented the
		// request.
		c.Retry = c.Retry.WithDefaults(true)
	}
	policy := backoff.Policy{Min: cmp.Or(c.Retry.BackoffMin, c.Retry.BackoffMax), Max: c.Retry.BackoffMax, Early: 0.25, Late: 0.25}
	wait := max(policy.At(j.Pending.Retries+c.LostLeases, c.Random), o.After)
	if o.Cause == handler.NotSent && o.After == 0 && c.Stopping {
		wait = 0 // the worker is only shutting down, so no backoff is needed
	}
	if c.KeyWindow.Length > 0 && j.effectAfter(o.Kind) == EffectUnknown {
		// Make a last call while the key is valid, even if Retry-After asks for longer.
		last := j.Pending.FirstCallAt.Add(c.KeyWindow.Usable() - c.LastCallLead).Sub(c.Now)
		if last >= time.Second {
			wait = min(wait, last)
		}
	}
	return Pause{Delay: wait, Counted: o.Retry == handler.Counted, NothingApplied: o.Kind == handler.NotApplied, Description: o.Description}
}

// untilPoll returns the wait before the next poll of an accepted operation. Without Retry-After, the wait grows
// from a second to a minute.
func (j *Journal) untilPoll(step handler.Step, o Observation, c Conditions) Pause {
	operation := *cmp.Or(j.Pending.Accepted, &Operation{Step: step.Name, At: c.Now})
	p := Pause{Delay: cmp.Or(o.After, min(c.Now.Sub(operation.At)/4, time.Minute)), Description: o.Description}
	if o.Kind == handler.Accepted {
		if o.Operation.Ref != "" {
			operation.Operation, operation.Digest = o.Operation.Ref, o.Operation.Digest
		}
		p.Accepted = &operation
	}
	return p
}

// limitPause cuts a wait at the deadline, but not to less than a full backoff. Retries that count towards
// retry.attempts continue after the deadline, and would otherwise come every second. NotAfter cuts even a backoff short.
func (j *Journal) limitPause(p Pause, o Observation, c Conditions) Pause {
	longest := min(max(c.Deadline.Sub(c.Now), c.Retry.BackoffMax, j.requestedWait(o, c)), c.NotAfter.Sub(c.Now))
	p.Delay = max(min(p.Delay, longest), time.Second)
	p.Until, p.Description = c.Now.Add(p.Delay), message.Clip(p.Description, MaxSummary)
	return p
}

// needsLookup reports whether the step has a lookup that has not run, and that could settle an unknown outcome.
func (j *Journal) needsLookup(step handler.Step, o Observation) bool {
	return step.Lookup != nil && o.Lookup == "" && j.Pending.Accepted == nil && j.effectAfter(o.Kind) == EffectUnknown
}

// awaitsLookup reports whether a run that would fail for this reason waits for another lookup instead. It waits only if
// the call cannot be repeated: a non-idempotent call has started, a replay depends on the lookup, or the key window has
// passed.
func (j *Journal) awaitsLookup(o Observation, c Conditions, reason string) bool {
	unrepeatable := j.Pending.CallStarted || j.Pending.IfNotFound || reason == message.KeyWindowPassed
	return o.RetryLookup && unrepeatable && (o.postponesLookup(c) || j.Pending.Lookups+1 < maxLookups)
}

// postponesLookup reports whether the lookup was skipped, and can still run before the deadline.
func (o Observation) postponesLookup(c Conditions) bool {
	return o.LookupPostponed && c.Now.Add(o.LookupAfter).Before(c.Deadline)
}

// untilLookup returns the pause before another lookup.
func (j *Journal) untilLookup(o Observation, c Conditions) Pause {
	waits, postponed := j.Pending.Lookups, o.postponesLookup(c)
	if postponed {
		waits = j.Pending.Retries // Lookups does not count a postponed lookup
	}
	return Pause{Delay: max(lookupBackoff.At(waits, c.Random), o.LookupAfter), Lookup: true, Postponed: postponed, Description: o.Lookup}
}

// summary describes a failure for the claim, the event and the dead letter.
func (o Observation) summary() string {
	text := o.Text()
	if text == "" && o.Kind == handler.Accepted {
		text = "the accepted operation is still running"
	}
	if o.Lookup == "" {
		return message.Line(text)
	}
	return message.Clip(text, message.MaxDescription/2) + "; " + message.Clip(o.Lookup, message.MaxDescription/2-2)
}

// KeyWindow is the time for which the downstream retains an idempotency key. After it, a
// repeated call could be applied a second time.
type KeyWindow struct {
	Length time.Duration // 0 if no step is idempotent
	Margin time.Duration // no call starts when less than this remains of the window
}

// Usable returns how long after the first call another call may start.
func (w KeyWindow) Usable() time.Duration { return w.Length - w.Margin }

// Passed reports whether an idempotency key, first sent at firstCall, may expire during a call that starts now.
func (w KeyWindow) Passed(firstCall, now time.Time) bool {
	return !now.Before(firstCall.Add(w.Usable()))
}
