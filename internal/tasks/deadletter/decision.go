package deadletter

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// A replay runs the task again under the same claim. The claim's journal has the results of the finished steps, so
// only the step that failed is called again. That is safe if the earlier call certainly had no effect, or if the
// downstream still recognises its idempotency key. Otherwise the effect could happen twice, and an operator must first
// look in the downstream, and assert that nothing was applied.

// Decision is what an operator may do with a Message or a failed execution, and why. The list of dead letters shows its verdict, a replay
// returns its refusal, and the advice offers what it allows. The zero value refuses every replay.
type Decision struct {
	Verdict      Verdict
	Why          string
	Compensation wire.Compensation

	refusals map[choice]error // has nil for each kind of replay that is allowed; read it through check
}

// choice is a kind of replay. The zero value replays the message as it is, and overrides no protection.
type choice struct {
	asserted bool // nothing was applied, so a call may be repeated although its outcome is unknown
	newKey   bool // call with a new idempotency key, which the downstream cannot deduplicate

	// Each of these excludes the other fields.
	repair bool // replay with another payload
	lookup bool // ReplayOptions.IfNotFound
}

// calls lists the kinds of replay that repeat the failed call.
var calls = []choice{{}, {asserted: true}, {newKey: true}, {asserted: true, newKey: true}}

var errUnjudged = errors.New("it has not been checked against its claim, so a replay could repeat an effect: inspect the dead letter first")

// check returns nil only if decide has allowed this kind of replay.
func (d Decision) check(c choice) error {
	refusal, judged := d.refusals[c]
	if !judged {
		return errUnjudged
	}
	return refusal
}

// CheckCall returns nil if a replay with these options may repeat the failed call.
func (d Decision) CheckCall(asserted, newKey bool) error {
	return d.check(choice{asserted: asserted, newKey: newKey})
}

// CheckLookup returns nil if the task can be replayed if not found, once the delay has passed. For a dead letter that
// was judged, any other result is a NoLookupError.
func (d Decision) CheckLookup() error { return d.check(choice{lookup: true}) }

// Repairable returns nil if an operator may replay the task with another payload (claim/C20), and otherwise why not. If
// a message's key was first used with a different payload, its unchanged body can replace that one too.
func (d Decision) Repairable() error { return d.check(choice{repair: true}) }

// Decide is decide for a failed execution. execution.Replay adds the limits of its status, runs and time.
func (r Record) Decide() Decision {
	d := Decision{Compensation: CompensationOf(r.Claim)}
	d.Verdict, d.Why = r.verdict()
	d.refusals = map[choice]error{{repair: true}: r.refuseRepair(), {lookup: true}: checkLookup(d.Verdict, r.Claim)}
	var barred, doubt error
	if r.ParentCancelled {
		barred = errors.New(r.whyParentCancelled())
	} else if c := r.Claim; c != nil && c.Replay(r.Now) == claim.ReplayNeedsAssertion {
		doubt = r.AtStep(execution.NeedsAssertion(c.Failure.Reason))
	}
	for _, c := range calls {
		d.refusals[c] = cmp.Or(barred, refuseCall(r.Claim, doubt, c))
	}
	return d
}

// decide returns the Decision on a Message. It is a pure function of the dead letter and its claim.
func (m Message) decide(now time.Time) Decision {
	found := m.find(now)
	m.Decision = Decision{Verdict: found.verdict}
	m.refusals = map[choice]error{{repair: true}: m.refuseRepair(), {lookup: true}: m.refuseLookup()}
	if m.CanStartOver() {
		found.why, found.final = whyStartOver, false
	}
	m.Why, m.Compensation = m.explain(found.why)
	barred := m.refuseAny(found.final)
	for _, c := range calls {
		m.refusals[c] = cmp.Or(barred, m.refuseOption(c), m.refuseCall(c))
	}
	return m.Decision
}

// A finding is a verdict and its reason. The zero value means that a group of cases does not apply.
type finding struct {
	verdict Verdict
	why     string
	final   bool // no option allows a replay of the message as it is, and why is the refusal
}

// find predicts what a replay would do. Ordinarily the claim decides that. The exceptions, which take precedence, are
// in exceptions.go: the message has no task of its own, its task has nothing left to run, or no claim proves what ran.
// For example, a COMPLETED claim has the verdict AlreadyDone.
func (m Message) find(now time.Time) finding {
	found := cmp.Or(m.notItsTask(), m.nothingToRun(), m.unproven())
	if found.verdict == "" {
		found.verdict, found.why = m.byClaim(now)
	}
	switch {
	case found.verdict != Safe || m.Reason != message.UnknownTaskType:
		return found
	case m.Claim != nil && m.Claim.Effect() != journal.EffectNone:
		return finding{verdict: HandlerChanged, why: "the task has started, and the worker had no handler for it"}
	}
	return finding{verdict: Inert, why: whyInert}
}

// byClaim returns the verdict in the ordinary case, where the claim records everything that the task has done.
func (m Message) byClaim(now time.Time) (Verdict, string) {
	switch c := m.Claim; {
	case m.failed():
		return judgeClaim(c, now, "it failed with "+c.Failure.Reason, pendingCall(c)+" may have succeeded ("+c.Failure.Reason+")")
	case c != nil && c.Status == claim.StatusInProgress && c.Pending.CallStarted:
		return OutcomeUnknown, pendingCall(c) + " was started, and a worker may still be making it"
	case m.Reason == message.MessageExpired && (c == nil || c.Effect() == journal.EffectNone):
		return Safe, "it expired before anything was applied, and a replay has no expiry"
	}
	return Safe, "the worker checks its claim before any call"
}

// judgeClaim returns the verdict that a claim alone implies, and why, for a Message or a Task. safe and unknown explain
// those verdicts in the usual case. A claim that has not failed gets the verdict Safe even if a call is in progress, so
// the caller must check for such a call.
func judgeClaim(c *claim.Claim, now time.Time, safe, unknown string) (Verdict, string) {
	if c.Restored() {
		return OutcomeUnknown, claim.WhyRestored
	}
	if c.Status == claim.StatusFailed && c.AllCompensated() {
		return Inert, whyCompensated
	}
	if c.Children.Open > 0 && c.Failure != nil {
		return judgeParent(c)
	}
	switch c.Replay(now) {
	case claim.ReplayNeedsAssertion: // a call may have been applied, and the downstream would not deduplicate another
		if c.StoredError() {
			return OutcomeUnknown, whyStoredError(c)
		}
		return OutcomeUnknown, unknown
	case claim.ReplayNeedsHandler:
		return HandlerChanged, whyHandlerChanged(c)
	case claim.ReplayNeedsNewKey:
		return RejectionStored, "the downstream has stored its rejection under the idempotency key, so only a replay with a new key can succeed"
	}
	// The failed call was not applied, or a repeat has the same key, or the handler allows a repeat (at least once).
	verdict, why := judgeHarmless(c)
	return verdict, cmp.Or(why, safe)
}

// refuseCall decides whether the failed call may be repeated, for a Message and a Record alike. doubt is why that call
// may have been applied, or nil. c is the claim, which may be nil.
func refuseCall(c *claim.Claim, doubt error, replay choice) error {
	switch {
	case doubt != nil && !replay.asserted && c != nil && c.StoredError():
		return wire.Fix{Set: wire.FieldAssert + " " + wire.FieldNewKey}.For(errors.New(whyStoredError(c)))
	case doubt != nil && !replay.asserted:
		return wire.Fix{Set: wire.FieldAssert}.For(doubt)
	case replay.newKey && (c == nil || !c.PermitsNewKey(replay.asserted)): // the old key may be all that prevents a second effect
		return errNewKey
	}
	return nil
}

// refuseCall adds what only a message needs: no execution shows whether its claim is held, or its rejection is stored.
func (m Message) refuseCall(c choice) error {
	var doubt error
	switch {
	case m.OfAnotherRun(): // its replay makes no call: see RecreatesLetter
	case m.workerDecides() && !c.newKey:
	case m.Verdict == OutcomeUnknown && m.Claim != nil && !m.failed():
		return fmt.Errorf("%s until its lease has expired", m.Why)
	case m.Verdict == OutcomeUnknown, m.Verdict == HorizonExpired:
		doubt = errors.New(m.Why + ", so a replay needs the assertion that nothing was applied")
	case m.Verdict == RejectionStored && !c.newKey:
		return wire.Fix{Set: wire.FieldNewKey}.For(errors.New(m.Why))
	}
	return refuseCall(m.Claim, doubt, c)
}

// refuseOption refuses an option that would cover more than the operator can have checked.
func (m Message) refuseOption(c choice) error {
	switch {
	case m.Inherited && c.newKey:
		return errNewKey
	case m.hasOpenChildren() && c.newKey:
		return wire.Fix{Omit: wire.FieldNewKey}.For(claim.ErrChildrenOpen)
	case m.hasOpenChildren() && c.asserted && m.Verdict != HorizonExpired: // there the assertion only renews the message's age
		return wire.Fix{Omit: wire.FieldAssert}.For(claim.ErrChildrenOpen)
	case m.OfAnotherRun() && (c.asserted || c.newKey):
		return errors.New(m.anotherRunAdvice())
	}
	return nil
}

// refuseAny refuses every replay of the message as it is.
func (m Message) refuseAny(final bool) error {
	switch {
	case final:
		return errors.New(m.Why)
	case m.Verdict == PayloadConflict && m.Repairable() == nil, m.CanStartOver(): // a new key makes the replay a repair: see Repairs
		return wire.Fix{Set: wire.FieldNewKey}.For(errors.New(m.Why))
	case m.Verdict == AlreadyDone, m.Verdict == PayloadConflict:
		return fmt.Errorf("%s, so it can only be discarded", m.Why)
	case m.Claim == nil && m.IsChild() && !m.Inherited:
		return errors.New(m.Why)
	}
	return nil
}

// CheckReplay returns the Decision's refusal of a replay with these options, or nil. It also refuses an assertion or a
// lookup that comes too early, because a call that is still in flight can take effect after either. And it
// refuses to forget signals, or to run out of order, unless the options accept that.
func (m Message) CheckReplay(o ReplayOptions) error {
	err := m.refusal(o)
	if err == nil && m.forgetsSignals(o) && !o.ForgetSignals {
		return ErrForgetsSignals
	}
	if err == nil && m.LostPlace() && !o.OutOfOrder && (!m.RecreatesLetter() || m.Repairs(o)) {
		return ErrOutOfOrder
	}
	if err != nil || !m.failed() {
		return err
	}
	switch wait := m.Claim.ReplayDelay(o.ReplayDelay) - m.claimAge; {
	case wait > 0 && o.IfNotFound:
		return fmt.Errorf("its last call may still take effect after a lookup: repeat the replay in %v", wait)
	case wait > 0 && o.Asserted && !m.hasOpenChildren():
		return fmt.Errorf("its last call may still take effect: check the downstream again in %v", wait)
	}
	return nil
}

// refusal selects the Decision's refusal for the kind of replay that the options request.
func (m Message) refusal(o ReplayOptions) error {
	switch {
	case m.Cancelled():
		return errCancelled
	case o.IfNotFound:
		return m.CheckLookup()
	case m.Repairs(o):
		return m.repairRefusal(o)
	case m.Superseded():
		return ErrSuperseded
	}
	return m.CheckCall(o.Asserted, o.NewKey)
}
