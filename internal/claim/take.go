package claim

import (
	"time"

	"oneeffect/internal/message"
)

// Request is one delivery's request for a claim. Its times are broker time.
type Request struct {
	ID          string
	TaskType    string
	Fingerprint string
	Digits      string // message.Digits of the payload
	Origin      *Origin
	Run         int
	Deadline    time.Time // ends the wait for a worker with the claim's plan
	NotAfter    time.Time
	Asserted    bool // an operator asserts that nothing was applied
	NewKey      bool // an operator requests a new idempotency key

	// What the worker's handler declares.
	NoHandler   bool // there is none: the claim is never granted, but records the reason
	Plan        Plan
	Keyed       bool          // every step is idempotent
	KeylessStep string        // of several steps, the one that is not
	KeyWindow   time.Duration // how long the downstream retains a key
	KeyMargin   time.Duration // no call starts this close to the end of the window
	Timeout     time.Duration // of the longest call

	Now       func() time.Time
	ReadFirst bool          // a redelivery: a create would conflict anyway
	Patience  time.Duration // how long to wait for another delivery of the task in this process

	Waited time.Duration // since the claim was first found busy, for display
	Trace  string        // W3C traceparent of the delivery, if it is sampled
}

// Policy are the same for every claim of a process.
type Policy struct {
	Lease            time.Duration // whole seconds
	OwnerMargin      time.Duration // the holder stops this long before its lease expires
	ChallengerMargin time.Duration // another worker waits this long after it
	MaxAttempts      int           // limit of Claim.Starts
	Retention        time.Duration // retention of a claim after its last write
}

// State is the result of an Ask.
type State struct {
	Kind   Kind
	Wait   time.Duration // Busy: when to ask again
	Reason string        // Refused: why. Busy: WaitNoHandler or WaitHandlerChanged, if this worker cannot run the task
	Claim  Claim         // the claim after the decision
}

// Kind of a verdict.
type Kind int

// The kinds. The zero value is none of them.
const (
	_         Kind = iota
	Acquired       // the caller holds the claim
	Completed      // COMPLETED: publish the stored result again
	Cancelled      // CANCELLED
	Busy           // the claim is leased, not yet due, or waiting for another handler
	Failed         // FAILED: publish the stored failure again
	Rejected       // the message is rejected; the execution is unaffected
)

func (k Kind) String() string {
	return [...]string{"undecided", "granted", "done", "withdrawn", "busy", "over", "refused"}[k]
}

// grain is the resolution of Cosmos DB's clock: Date and _ts are whole seconds, so
// an age is wrong by less than one. The challenger's margin covers that in one
// direction, and the wait of a Busy verdict in the other.
const grain = time.Second

// Acquire decides whether the caller may acquire the claim. current is the stored claim,
// or nil if none exists. age is the time since its last write, measured by Cosmos DB.
// If write is true, the verdict is valid only once next has conditionally replaced current.
func Acquire(current *Claim, age time.Duration, ask Request, owner string, t Policy) (next Claim, v State, write bool) {
	a := acquisition{ask: ask, owner: owner, now: ask.Now(), age: age, terms: t}
	if current == nil {
		if a.tooOld() {
			return Claim{}, State{Kind: Rejected, Reason: TooOld}, false
		}
		return a.create()
	}
	old := *current
	switch {
	case old.Fingerprint != ask.Fingerprint, !message.SameDigits(old.Digits, ask.Digits):
		return old, State{Kind: Rejected, Reason: IdempotencyKeyReused, Claim: old}, false
	case old.Status == StatusCompleted:
		return old, State{Kind: Completed, Claim: old}, false
	case old.Status == StatusCancelled:
		return old, State{Kind: Cancelled, Claim: old}, false
	case old.Status == StatusFailed && ask.Run <= old.Run:
		return old, State{Kind: Failed, Claim: old}, false
	case old.leased(age, t):
		// A negative age means that the clock of Cosmos DB was set back. It does not
		// make the lease longer.
		return old, State{Kind: Busy, Wait: old.takeoverAge(t) - max(age, 0) + grain, Claim: old}, false
	case old.CancelRequested:
		next = cancelled(old, owner, t)
		return next, State{Kind: Cancelled, Claim: next}, true
	case old.Status == StatusFailed:
		return a.replay(old)
	case old.Released && a.now.Before(old.NotBefore):
		return old, State{Kind: Busy, Wait: old.NotBefore.Sub(a.now), Claim: old}, false
	}
	return a.resume(old)
}

// acquisition holds the inputs of one Take. Its decisions return what Take returns.
type acquisition struct {
	ask   Request
	owner string
	now   time.Time
	age   time.Duration
	terms Policy
}

func (a *acquisition) tooOld() bool { return a.now.After(a.ask.NotAfter) }

func (a *acquisition) create() (Claim, State, bool) {
	c := Claim{
		ID: a.ask.ID, Status: StatusInProgress, Run: a.ask.Run, TaskType: a.ask.TaskType,
		Fingerprint: a.ask.Fingerprint, Digits: a.ask.Digits, Origin: a.ask.Origin, TTL: a.terms.ttl(), Version: 1,
	}
	if why := c.obstacle(&a.ask); why != nil {
		c.Released, c.Waiting = true, why // fence 0: no worker has held it
		return c, State{Kind: Busy, Reason: why.Reason, Claim: c}, true
	}
	return a.grant(c.adopt(&a.ask))
}

// replay decides on a later run of a failed claim.
func (a *acquisition) replay(old Claim) (Claim, State, bool) {
	if a.tooOld() {
		return old, State{Kind: Rejected, Reason: TooOld, Claim: old}, false
	}
	old.Run = a.ask.Run
	if !a.ask.Asserted && old.inDoubt() && (!old.repeatable() || old.keyDropped(&a.ask)) {
		return a.fail(old, unknown("an earlier run may have had an effect, and the replay does not assert that it had none"))
	}
	next := reopen(old, &a.ask)
	if why := next.obstacle(&a.ask); why != nil && why.Reason == WaitHandlerChanged {
		return a.fail(next, next.handlerChanged(why)) // the operator is waiting for the result
	}
	return a.resume(next)
}

// resume decides on an unfinished claim that is due and that no worker holds.
func (a *acquisition) resume(old Claim) (Claim, State, bool) {
	if why := old.obstacle(&a.ask); why != nil {
		return a.park(old, why)
	}
	next := old.adopt(&a.ask)
	exhausted := old.Starts >= a.terms.MaxAttempts
	lookup := next.canLookUp() && !a.tooOld() && !exhausted
	switch {
	case old.CallStarted && (!lookup || !next.announces()):
		return a.fail(old, unknown(callStarted))
	case old.keyDropped(&a.ask):
		return a.fail(old, unknown("a call may have been made with an idempotency key that the handler no longer declares"))
	case next.inDoubt() && !lookup && WindowPassed(old.FirstCallAt, a.now, a.ask.KeyWindow, a.ask.KeyMargin):
		return a.fail(old, Failure{Reason: KeyWindowPassed, Description: "an earlier call may have been applied, and its idempotency key may have expired", Outcome: EffectUnknown})
	case a.tooOld():
		return a.fail(old, Failure{Reason: TooOld, Description: "past notAfter", Outcome: old.Effect()})
	case exhausted:
		return a.fail(old, Failure{Reason: AttemptsExhausted, Description: "too many attempts lost their lease without a result (-max-attempts)", Outcome: old.Effect()})
	}
	return a.grant(next)
}

const callStarted = "a non-idempotent call was started and its outcome is unknown; a second call could repeat the effect"

func unknown(description string) Failure {
	return Failure{Reason: OutcomeUnknown, Description: description, Outcome: EffectUnknown}
}

// park leaves the claim to a worker with another handler, and records why.
func (a *acquisition) park(old Claim, why *Waiting) (Claim, State, bool) {
	overdue := a.tooOld() || a.ask.Run >= old.Run && a.now.After(a.ask.Deadline)
	switch recorded := old.WaitingFor(); {
	case old.CallStarted && !old.canLookUp():
		return a.fail(old, unknown(callStarted))
	case overdue && why.Reason == WaitHandlerChanged && old.Accepted != nil: // a plain replay resumes polling
		return a.fail(old, old.handlerChanged(why))
	case overdue && why.Reason == WaitHandlerChanged:
		return a.fail(old, unknown(why.Description))
	case recorded != nil && recorded.Reason == WaitHandlerChanged && why.Reason == WaitHandlerChanged && a.ask.Origin != nil && a.age >= HandlerWait:
		return a.fail(old, old.handlerChanged(why))
	case recorded != nil && recorded.Reason == why.Reason:
		return old, State{Kind: Busy, Reason: why.Reason, Claim: old}, false
	}
	next := seize(old, a.owner, EndExpired, a.terms)
	why.Fence = next.Fence
	next.Released, next.Waiting = true, why
	return next, State{Kind: Busy, Reason: why.Reason, Claim: next}, true
}

// grant starts a new attempt.
func (a *acquisition) grant(old Claim) (Claim, State, bool) {
	next := seize(old, a.owner, EndExpired, a.terms)
	next.CleanFence = min(next.CleanFence, old.Fence) // the new attempt has recorded nothing yet
	if n := len(next.Attempts); n > 0 && old.LeaseSeconds != a.terms.leaseSeconds() {
		next.Attempts[n-1].Lease = old.LeaseSeconds
	}
	if !old.inDoubt() && old.Accepted == nil && a.windowHalfSpent(old.FirstCallAt) {
		next.FirstCallAt = a.now
	}
	next.Run = max(old.Run, a.ask.Run)
	next.Starts++
	next.LeaseSeconds = a.terms.leaseSeconds()
	next.began(Attempt{Fence: next.Fence, Owner: next.Owner, At: a.now, Trace: a.ask.Trace, Busy: seconds(a.ask.Waited)})
	return next, State{Kind: Acquired, Claim: next}, true
}

// windowHalfSpent reports whether a key window that protects no effect should restart.
// It does not restart on every attempt, because requests may contain FirstCallAt.
func (a *acquisition) windowHalfSpent(start time.Time) bool {
	return start.IsZero() || a.ask.KeyWindow > 0 && a.now.Sub(start) >= (a.ask.KeyWindow-a.ask.KeyMargin)/2
}

func (a *acquisition) fail(old Claim, f Failure) (Claim, State, bool) {
	next := seize(old, a.owner, EndFailed+f.Reason, a.terms)
	next.Status, next.Failure = StatusFailed, &f
	return next, State{Kind: Failed, Claim: next}, true
}

// seize fences every earlier holder, and preserves what is known about their calls.
// end describes the newest attempt, if that has not recorded its own end.
func seize(old Claim, owner, end string, t Policy) Claim {
	next := old
	next.ended(end)
	next.Owner, next.Fence = owner, old.Fence+1
	if !old.inDoubt() {
		next.CleanFence = next.Fence
	}
	next.Released, next.NotBefore, next.Waiting, next.TTL = false, time.Time{}, nil, t.ttl()
	return next
}

// WindowPassed reports whether a key first used at firstCall may have expired by now.
func WindowPassed(firstCall, now time.Time, window, margin time.Duration) bool {
	return !now.Before(firstCall.Add(window - margin))
}

func (t Policy) leaseSeconds() int { return int(t.Lease / time.Second) }
func (t Policy) ttl() int          { return int(t.Retention / time.Second) }

// seconds rounds up.
func seconds(d time.Duration) int { return int((d + time.Second - 1) / time.Second) }
