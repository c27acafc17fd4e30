package claim

import (
	"cmp"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Policy has the lease and retention settings that a process applies to all claims.
type Policy struct {
	Lease            time.Duration // the length of a lease, in whole seconds
	OwnerMargin      time.Duration // the holder stops this long before its lease expires
	ChallengerMargin time.Duration // another worker waits this long after the lease has expired before it takes over
	MaxStarts        int           // the task fails after this many attempts that lost their lease (Claim.Starts)
	Retention        time.Duration // -keep: how long a task's data stays after the last write of its claim
	Forget           time.Duration // -forget: how long a finished task's key is remembered; zero means for good
}

func (p Policy) leaseSeconds() int { return int(p.Lease / time.Second) }
func (p Policy) ttl() int          { return int(p.Retention / time.Second) }

// State is the result of requesting or writing a claim: what the delivery must do next, and the claim itself.
type State struct {
	Kind Kind
	Wait time.Duration // if Kind is Busy: how long to wait before requesting the claim again
	// Reason is the cause if Kind is Rejected. If Kind is Busy because this worker cannot run the task, it is
	// WaitNoHandler, WaitHandlerChanged or WaitAlone.
	Reason string
	Claim  Claim
}

// Kind tells a delivery what to do about its task.
type Kind int

// The kinds of State. No exported function returns the zero value without an error.
const (
	undecided Kind = iota
	Acquired       // the caller holds the claim: run the task
	Completed      // publish the stored result, perhaps again
	Cancelled      // drop the message
	Busy           // the claim is leased, not yet due, or waiting for another handler
	Failed         // publish the stored failure, perhaps again
	Rejected       // dead-letter the message; the execution is unaffected
	Replaced       // drop the message: a newer one, from a replay or a signal, continues the task
)

// String returns the value of the attribute "verdict" in logs and metrics. Users' queries depend on these values.
func (k Kind) String() string {
	return [...]string{"undecided", "granted", "done", "withdrawn", "busy", "over", "refused", "replaced"}[k]
}

// clockResolution is the resolution of Cosmos DB's clock. A claim's age is the response's Date header minus _ts. Both
// are whole seconds, so the age can be up to a second too high or too low. If it is too high, Policy.ChallengerMargin
// prevents an early takeover. In case it is too low, a Busy state adds clockResolution to its wait.
const clockResolution = time.Second

// Acquire decides whether the caller may acquire the claim. current is the stored claim, or nil if none exists.
// age is the time since its last write, measured by Cosmos DB. If it returns write == true, the caller must
// store the returned claim with a conditional write. The returned state is valid only once that write has
// succeeded.
func Acquire(current *Claim, age time.Duration, req Request, owner string, p Policy) (next Claim, s State, write bool) {
	a := acquisition{req: req, owner: owner, now: req.Now(), age: age, policy: p}
	a.chooseHandler(current)
	if current != nil && current.Workflow != nil {
		a.continueWorkflow(current)
	}
	if req.missesClaim(current) {
		return Claim{}, State{Kind: Rejected, Reason: message.ClaimMissing}, false
	}
	if current == nil || current.AwaitsMessage() {
		if a.tooOld() {
			return Claim{}, State{Kind: Rejected, Reason: message.TooOld}, false
		}
		return a.create(current)
	}
	if next, s, write = a.decide(*current); write {
		req.handOver(current, &next)
		next.noteReplay(req.Replayed, a.now)
		req.label(&next)
		next.noteRetention(p)
		s.Claim = next
	}
	return next, s, write
}

// decide is Acquire for a claim that exists. It returns what the claim's phase allows, once it is certain that the
// message is for this claim. That is so for every ordinary message and its duplicates.
func (a *acquisition) decide(old Claim) (Claim, State, bool) {
	if next, s, write := a.mismatch(old); s.Kind != undecided {
		return next, s, write
	}
	req, p := &a.req, a.policy
	switch {
	case old.Status == StatusCompleted: // a duplicate: the task has already had its effect (C2)
		return old, State{Kind: Completed, Claim: old}, false
	case old.Status == StatusCancelled:
		return old, State{Kind: Cancelled, Claim: old}, false
	case old.regainsDeadLetter(req.Run):
		return a.fail(old, *old.Failure)
	case old.Status == StatusFailed && req.Run <= old.Run:
		return a.failedAgain(old)
	case old.leased(a.age, p):
		// A negative age means that the clock of Cosmos DB was set back. It does not
		// make the lease longer.
		return old, State{Kind: Busy, Wait: old.takeoverAge(p) - max(a.age, 0) + clockResolution, Claim: old}, false
	case old.CancelRequested:
		next := cancelled(old, a.owner, p)
		return next, State{Kind: Cancelled, Claim: next}, true
	case req.Resubmitted && old.Replay(a.now) == ReplayNeedsAssertion:
		return a.failedAgain(old)
	case old.Status == StatusFailed:
		return a.replay(old)
	case old.Released && a.now.Before(old.NotBefore):
		return old, State{Kind: Busy, Wait: old.NotBefore.Sub(a.now), Claim: old}, false
	}
	return a.resume(old)
}

// acquisition holds the inputs of one call of Acquire. Its methods that return (Claim, State, bool) return
// Acquire's results.
type acquisition struct {
	req    Request
	owner  string
	now    time.Time
	age    time.Duration
	policy Policy

	// overtakes is set if the workflow expected to be resumed by a different message: see journal.Workflow.Overtook.
	overtakes bool
}

func (a *acquisition) tooOld() bool { return a.now.After(a.req.NotAfter) }

// create returns the first version of a task's claim. If signals arrived before the task's message, the argument is the
// placeholder claim that stores them (C29). Otherwise it is nil.
func (a *acquisition) create(early *Claim) (Claim, State, bool) {
	c := Claim{
		ID: a.req.ID, Status: StatusInProgress, Run: a.req.Run, TaskType: a.req.TaskType,
		Fingerprint: a.req.Fingerprint, Digits: a.req.Digits, Origin: a.req.Origin, TTL: a.policy.ttl(), Version: 1,
	}
	a.req.label(&c)
	c.noteRetention(a.policy)
	if early != nil {
		c.Signals = early.Signals
	}
	if a.req.Repair != nil {
		a.recordRepair(&c, "", "")
	}
	c.noteReplay(a.req.Replayed, a.now)
	if why := a.obstacle(&c); why != nil {
		c.Released, c.Waiting = true, why // the fence stays 0, because no worker has held the claim
		return c, State{Kind: Busy, Reason: why.Reason, Claim: c}, true
	}
	return a.start(a.adopt(c))
}

// replay decides what to do with a message that requests a new run of a failed claim.
func (a *acquisition) replay(old Claim) (Claim, State, bool) {
	if a.tooOld() {
		return old, State{Kind: Rejected, Reason: message.TooOld, Claim: old}, false
	}
	if old.Restored() {
		if !a.req.checkedSinceRestore(&old) {
			old.enterRun(a.req.Run)
			return a.fail(old, *old.Failure)
		}
		a.req.Asserted = old.Pending.Accepted == nil // an accepted operation is polled, not repeated
	}
	if old.Children.Open > 0 { // either option would forget the children (C36)
		a.req.Asserted, a.req.NewKey = false, false
	}
	a.req.IfNotFound = a.req.IfNotFound && old.CheckIfNotFound() == nil
	old.enterRun(a.req.Run)
	if !a.req.IfNotFound && !a.req.Asserted && old.InDoubt() && (!old.Repeatable() || !a.req.NoHandler && old.KeyDropped(a.req.Plan)) {
		return a.fail(old, unknown("an earlier run may have had an effect, and the replay does not assert that it had none"))
	}
	next := reopen(old, &a.req)
	if !next.InDoubt() && next.Pending.Accepted == nil && next.Pending.FirstCallAt.After(a.now) {
		// An operator's resolve has set FirstCallAt to a future time, because the operator's clock was ahead.
		next.Pending.FirstCallAt = a.now
	}
	if why := a.obstacle(&next); why != nil && why.Reason == WaitHandlerChanged {
		return a.fail(next, next.handlerChanged(why)) // fail at once, because an operator is waiting for the replay's result
	}
	return a.resume(next)
}

// resume decides on an unfinished claim that is due and that no worker holds. It normally starts a new attempt. It
// fails the task instead if a dead worker may have made a call that can neither be repeated nor looked up.
func (a *acquisition) resume(old Claim) (Claim, State, bool) {
	if why := a.obstacle(&old); why != nil {
		return a.park(old, why)
	}
	next := a.adopt(old)
	exhausted := old.Starts >= a.policy.MaxStarts
	lookup := next.CanLookUp() && !a.tooOld() && !exhausted
	switch {
	case old.Pending.CallStarted && (!lookup || !next.AtMostOnce()):
		return a.fail(old, unknown(callStarted))
	case old.KeyDropped(a.req.Plan):
		return a.fail(old, unknown("a call may have been made with an idempotency key that the handler no longer declares"))
	case next.InDoubt() && !next.AtLeastOnce() && !lookup && a.req.KeyWindow.Passed(old.Pending.FirstCallAt, a.now):
		return a.fail(old, journal.Failure{Reason: message.KeyWindowPassed, Description: "an earlier call may have been applied, and its idempotency key may have expired", Outcome: journal.EffectUnknown})
	case a.tooOld():
		return a.fail(old, journal.Failure{Reason: message.TooOld, Description: "past notAfter", Outcome: old.Effect()})
	case exhausted:
		return a.fail(old, journal.Failure{Reason: message.AttemptsExhausted, Description: "too many attempts lost their lease without a result (-max-attempts)", Outcome: old.Effect()})
	}
	return a.start(next)
}

const callStarted = "a non-idempotent call was started and its outcome is unknown; a second call could repeat the effect"

func unknown(description string) journal.Failure {
	return journal.Failure{Reason: message.OutcomeUnknown, Description: description, Outcome: journal.EffectUnknown}
}

// A task is parked while it waits for a worker that still has the previous version of its handler. Workers keep all of
// its messages, because any of them may reach such a worker. So resends by the reconciler would pile up (claim/C11).
//
// To show the reconciler that a message still exists, a worker rewrites the claim if its last write is parkedRefresh
// old. A parked task's message is delivered at least every five minutes.
const (
	parkedRefresh = 5 * time.Minute
	parkedSilence = 3 * parkedRefresh // the reconciler resends the task after this long without a write
)

// park handles a task that this worker's handler must not run. It leaves the claim released for a worker with
// another handler, and records why.
func (a *acquisition) park(old Claim, why *Waiting) (Claim, State, bool) {
	overdue := a.tooOld() || a.req.Run >= old.Run && a.now.After(a.req.Deadlines.DeadlineFor(WaitHandlerChanged, &old, a.now))
	refresh := old.awaitsPreviousHandler() && a.req.Source.HasReconciler && a.age >= parkedRefresh
	switch recorded := old.WaitingFor(); {
	case old.Pending.CallStarted && !old.CanLookUp():
		return a.fail(old, unknown(callStarted))
	// The downstream has accepted a long-running operation, so a replay would only resume polling. Fail with
	// HandlerChanged, because OutcomeUnknown would make the operator assert that nothing was applied.
	case overdue && why.Reason == WaitHandlerChanged && old.Pending.Accepted != nil:
		return a.fail(old, old.handlerChanged(why))
	case overdue && why.Reason == WaitHandlerChanged:
		return a.fail(old, unknown(why.Description))
	case recorded != nil && recorded.Reason == WaitHandlerChanged && why.Reason == WaitHandlerChanged && !a.req.Source.HasReconciler && a.age >= HandlerWait:
		return a.fail(old, old.handlerChanged(why))
	case recorded != nil && recorded.Reason == why.Reason && !refresh:
		return old, State{Kind: Busy, Reason: why.Reason, Claim: old}, false
	}
	next := seize(old, a.owner, EndExpired, a.policy)
	why.Fence = next.Fence
	next.Released, next.Waiting = true, why
	return next, State{Kind: Busy, Reason: why.Reason, Claim: next}, true
}

// start takes the claim for a new attempt, with a new owner and fencing token.
func (a *acquisition) start(old Claim) (Claim, State, bool) {
	next := seize(old, a.owner, EndExpired, a.policy)
	next.beginAttempt(&a.req)
	next.noteFirstMessage(a.req.Origin, a.req.EnqueuedAt)
	next.Secret = cmp.Or(old.Secret, a.req.Secret)
	if n := len(next.Attempts); n > 0 && old.LeaseSeconds != a.policy.leaseSeconds() {
		next.Attempts[n-1].Lease = old.LeaseSeconds
	}
	if (!old.InDoubt() || old.AtLeastOnce()) && old.Pending.Accepted == nil && a.windowHalfSpent(old.Pending.FirstCallAt) {
		next.Pending.FirstCallAt = a.now
	}
	a.carry(&next)
	next.enterRun(max(old.Run, a.req.Run))
	next.Starts++
	next.LeaseSeconds, next.TenantTag = a.policy.leaseSeconds(), a.req.TenantTag
	next.addAttempt(Attempt{Fence: next.Fence, Owner: next.Owner, At: a.now, KeyRun: next.KeyRun, Trace: a.req.Trace, Busy: seconds(a.req.Waited)})
	return next, State{Kind: Acquired, Claim: next}, true
}

// windowHalfSpent reports whether the key window has not started, or half of it has passed. The caller then restarts
// the window by resetting FirstCallAt, provided that no call can have been applied, or only an at-least-once call. The
// window is not restarted on every attempt, because a handler may put FirstCallAt in its request, and a retry should
// send the same request.
func (a *acquisition) windowHalfSpent(start time.Time) bool {
	return start.IsZero() || a.req.KeyWindow.Length > 0 && a.now.Sub(start) >= a.req.KeyWindow.Usable()/2
}

func (a *acquisition) fail(old Claim, f journal.Failure) (Claim, State, bool) {
	next := seize(old, a.owner, EndFailed+f.Reason, a.policy)
	next.Status, next.Failure = StatusFailed, &f
	a.carry(&next)
	return next, State{Kind: Failed, Claim: next}, true
}

// seize gives the claim a new owner and raises its fence, so that writes of earlier holders fail. It preserves what is
// known about their calls. If the newest attempt has not recorded how it ended, seize records the given ending, such as
// EndExpired.
func seize(old Claim, owner, end string, p Policy) Claim {
	next := old
	next.endAttempt(end)
	if n := len(old.Attempts); old.Origin != nil && n > 0 && old.Attempts[n-1].End == "" { // that attempt may have stored a value that the claim does not refer to
		next.LongAttachments = true
	}
	next.Owner, next.Fence = owner, old.Fence+1
	next.Supersede()
	next.Released, next.NotBefore, next.Waiting = false, time.Time{}, nil
	next.retain(p)
	return next
}

// obstacle returns why the requesting worker must not continue the task, such as a missing handler, or nil
// (claim/C11).
func (a *acquisition) obstacle(c *Claim) *Waiting {
	if a.req.NoHandler {
		return &Waiting{Reason: WaitNoHandler, Description: fmt.Sprintf("the worker that received the task has no handler for type %q: deploy one", a.req.TaskType)}
	}
	step, changed := c.ChangedStep(a.req.Plan)
	if !changed {
		return nil
	}
	what := "the call"
	if step != "" {
		what = fmt.Sprintf("step %q", step)
	}
	change, after := "changed", what+" may have been applied, so a call could repeat the effect"
	switch {
	case c.Workflow != nil:
		if change = "stopped being a workflow"; step == "" {
			after = "the task had started as one"
		}
	case a.req.Plan.Workflow:
		change = "became a workflow"
	}
	return &Waiting{Reason: WaitHandlerChanged, Description: "the handler " + change + " after " + after + ": " + DeployPrevious}
}

// HandlerWait limits how long a task of an existing queue waits, after its handler has changed, for a worker with the
// previous handler. The console's overview lists these tasks, but only to an operator who opens it. So a task waits only
// as long as a deployment may take, and is then dead-lettered.
const HandlerWait = time.Hour

// handlerChanged returns the failure to store when a task gives up waiting for a worker that still has the
// previous version of its handler.
func (c *Claim) handlerChanged(why *Waiting) journal.Failure {
	return journal.Failure{Reason: message.HandlerChanged, Description: why.Description, Outcome: c.Effect()}
}

// adopt returns the claim with the steps, key window and timeout that the requesting worker's handler declares.
func (a *acquisition) adopt(c Claim) Claim {
	if c.Workflow == nil || !a.req.Plan.Workflow { // only its function shows whether a workflow fits, so the holder decides
		c.HandlerVersion = a.req.Version
	}
	c.Adopt(a.req.Plan)
	if a.req.Plan.Workflow && c.Workflow == nil {
		c.Workflow, c.Pending.FirstCallAt = &journal.Workflow{StartedAt: a.now}, a.now
	}
	c.declare(a.req.KeyWindow, a.req.Timeout)
	return c
}

// declare records the handler's key window and call timeout in the claim, where a later replay needs them.
func (c *Claim) declare(window journal.KeyWindow, timeout time.Duration) {
	c.KeySeconds, c.CallSeconds = int(max(window.Usable(), 0)/time.Second), max(c.CallSeconds, seconds(timeout))
}

// seconds converts d to whole seconds, rounding up.
func seconds(d time.Duration) int { return int((d + time.Second - 1) / time.Second) }
