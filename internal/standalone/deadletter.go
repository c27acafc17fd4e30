package standalone

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/receipt"
)

// Verdict is a dead letter's replay eligibility.
type Verdict string

// The verdicts, spelled as in the orchestrator's API.
const (
	Safe            Verdict = "safe"
	Inert           Verdict = "inert"
	AlreadyDone     Verdict = "already done"
	PayloadConflict Verdict = "payload conflict"
	StoredRejection Verdict = "rejection stored"
	HandlerChanged  Verdict = "handler changed"
	OutcomeUnknown  Verdict = "outcome unknown"
	HorizonExpired  Verdict = "horizon expired"
)

// Verdicts lists every verdict.
var Verdicts = []Verdict{Safe, Inert, AlreadyDone, PayloadConflict, StoredRejection, HandlerChanged, OutcomeUnknown, HorizonExpired}

// DeadLetter is a dead-lettered message with its claim, as read at one moment.
type DeadLetter struct {
	delivery.Dead
	ClaimID string       // empty if the message names none and none was found
	Claim   *claim.Claim // nil if none is stored
	Verdict Verdict
	Why     string

	claimAge time.Duration // since the claim's last write, measured by Cosmos DB
	since    time.Time     // the earlier of that write and the first enqueue

	abandoned    *claim.Execution // set if Claim is FAILED only here, and not yet in Cosmos DB
	unidentified bool             // the message may have a claim that could not be found
}

func (l DeadLetter) judge(now time.Time) (Verdict, string) {
	verdict, why := l.judgeClaim(now)
	switch {
	case l.Reason != message.UnknownTaskType || verdict != Safe:
		return verdict, why
	case l.Claim != nil && l.Claim.Effect() != claim.EffectNone:
		return HandlerChanged, "the task has started, and the worker had no handler for it: deploy the handler and replay"
	}
	return Inert, whyInert
}

const whyInert = "a replay fails again unless the worker's configuration has changed"

// judgeClaim returns the verdict for a worker that has the task's handler.
func (l DeadLetter) judgeClaim(now time.Time) (Verdict, string) {
	switch {
	case l.Reason == message.IdempotencyKeyReused, l.Reason == message.ReceiptConflict:
		return PayloadConflict, "its key was first used with a different payload"
	case l.Reason == message.ProjectionFailed, l.Reason == message.StateTooLarge, l.Reason == receipt.WriteRefused:
		return Safe, "the projection wrote nothing"
	case l.Claim != nil && l.Claim.Status == claim.StatusCompleted:
		return AlreadyDone, "its claim is COMPLETED"
	case l.Claim == nil && l.ClaimID != "" && l.Reason != message.UnknownTaskType:
		return HorizonExpired, "no claim is stored for it, so it may already have run"
	case now.After(l.since.Add(MaxAge)), l.Reason == message.TooOld:
		return HorizonExpired, "it is too old to rely on its claim"
	case l.Reason == message.InvalidMessage:
		return Inert, whyInert
	case l.unidentified:
		return OutcomeUnknown, "its claim could not be identified: replay it by ID or --verdict without an assertion, and the worker checks the claim before any call"
	case l.Claim != nil && l.Claim.Status == claim.StatusInProgress && l.Claim.CallStarted:
		return OutcomeUnknown, l.Claim.PendingCall() + " was started, and a worker may still be making it"
	case !l.failed():
		return Safe, "the worker checks its claim before any call"
	}
	switch l.Claim.Replay(now) {
	case claim.ReplaySafe:
		return Safe, cmp.Or(l.Claim.SafeAdvice(), "it failed with "+l.Claim.Failure.Reason)
	case claim.ReplayNeedsHandler:
		return HandlerChanged, l.Claim.HandlerAdvice()
	case claim.ReplayNeedsNewKey:
		return StoredRejection, "the downstream has stored its rejection under the key"
	}
	if l.Claim.StoredError() {
		return OutcomeUnknown, l.Claim.PendingCall() + " may have succeeded, and the downstream repeats its error under this key, so an assertion also needs --new-key"
	}
	return OutcomeUnknown, l.Claim.PendingCall() + " may have succeeded (" + l.Claim.Failure.Reason + ")"
}

// Type returns the claim's task type or, for a message without a handler, the message
// type that the worker put in the description. It is empty if neither is known.
func (l DeadLetter) Type() string {
	if l.Claim != nil {
		return l.Claim.TaskType
	}
	var messageType string
	if rest, ok := strings.CutPrefix(l.Description, "no handler for type "); ok && l.Reason == message.UnknownTaskType {
		_, _ = fmt.Sscanf(rest, "%q", &messageType) // stays empty if the description was truncated
	}
	return messageType
}

func (l DeadLetter) failed() bool {
	return l.Claim != nil && l.Claim.Status == claim.StatusFailed && l.Claim.Failure != nil
}

// ReplayOptions are an operator's input to a replay.
type ReplayOptions struct {
	Reason   string
	Asserted bool          // the operator confirms that nothing was applied
	NewKey   bool          // call with a new idempotency key
	Settle   time.Duration // how long after a failure its last call may still take effect
}

// run returns the run that the message requested.
func (l DeadLetter) run() int {
	run, _ := strconv.Atoi(property(l.Properties, delivery.PropertyRun))
	return max(run, 1)
}

// OfAnotherRun reports whether the claim has failed in another run than the dead letter's.
// An interrupted replay leaves such a dead letter behind, so it accepts no assertion and
// no new key: the operator may have meant them for the earlier failure.
func (l DeadLetter) OfAnotherRun() bool { return l.failed() && l.run() != l.Claim.Run }

func (l DeadLetter) anotherRunAdvice() string {
	return fmt.Sprintf("it belongs to run %d, but the last failure is that of run %d: use the ID of that run's dead letter or, if there is none, replay this one without --assert-not-applied and --new-key to get it", l.run(), l.Claim.Run)
}

// needsOption reports whether the task can run only with an assertion or a new key.
func (l DeadLetter) needsOption() bool {
	return l.Verdict == OutcomeUnknown || l.Verdict == HorizonExpired || l.Verdict == StoredRejection
}

// Replay returns the message to send for a replay. The message reopens only the run
// that Inspect saw, so sending it more than once starts one run.
func (l DeadLetter) Replay(o ReplayOptions) (delivery.Dead, error) {
	if err := l.checkReplay(o); err != nil {
		return delivery.Dead{}, err
	}
	m := l.resubmission(o.Reason)
	switch {
	case l.OfAnotherRun() && l.needsOption():
		setRun(m, l.Claim.Run, ReplayOptions{}) // the worker dead-letters it as that run's, without a call
	case l.failed():
		setRun(m, l.Claim.Run+1, o)
	case o.Asserted && l.Claim != nil: // a new run, so that a repeat cannot assert for its failure
		setRun(m, max(l.run(), l.Claim.Run)+1, ReplayOptions{})
	case o.Asserted:
		setRun(m, l.run()+1, ReplayOptions{})
	}
	m.OriginalEnqueuedAt = l.since
	if o.Asserted {
		m.OriginalEnqueuedAt = time.Time{} // its age restarts
	}
	return m, nil
}

// resubmission copies the message, so that its properties can be changed.
func (l DeadLetter) resubmission(reason string) delivery.Dead {
	m := l.Dead
	m.Properties = map[string]any{}
	maps.Copy(m.Properties, l.Properties)
	m.Properties[delivery.PropertyReplayReason] = message.Line(reason)
	return m
}

func setRun(m delivery.Dead, run int, o ReplayOptions) {
	m.Properties[delivery.PropertyRun] = strconv.Itoa(run)
	m.Properties[delivery.PropertyAsserted] = strconv.FormatBool(o.Asserted)
	m.Properties[delivery.PropertyNewKey] = strconv.FormatBool(o.NewKey)
}

func (l DeadLetter) checkReplay(o ReplayOptions) error {
	switch {
	case l.Verdict == AlreadyDone, l.Verdict == PayloadConflict:
		return fmt.Errorf("%s: discard it", l.Why)
	case l.Reason == message.InvalidMessage && len(l.Body) == 0:
		return errors.New("its body is empty or an AMQP map or list, which a replay cannot copy: have the producer send it again")
	case l.OfAnotherRun() && (o.Asserted || o.NewKey):
		return errors.New(l.anotherRunAdvice())
	case l.OfAnotherRun(), l.Verdict == OutcomeUnknown && l.unidentified && !o.NewKey:
		return nil
	case l.Verdict == OutcomeUnknown && l.Claim != nil && !l.failed():
		return fmt.Errorf("%s: list the dead letters again when its lease has expired", l.Why)
	case (l.Verdict == OutcomeUnknown || l.Verdict == HorizonExpired) && !o.Asserted:
		return fmt.Errorf("%s: check the downstream, and if nothing was applied, replay with --assert-not-applied", l.Why)
	case l.Verdict == StoredRejection && !o.NewKey:
		return fmt.Errorf("%s: replay with --new-key", l.Why)
	case o.NewKey && (!l.failed() || !l.Claim.PermitsNewKey(o.Asserted)):
		return errors.New("--new-key requires a claim that proves that no call was applied or, after a stored error, --assert-not-applied")
	case o.Asserted && l.failed() && l.claimAge < l.Claim.ReplayDelay(o.Settle):
		return fmt.Errorf("its last call may still take effect: check the downstream again in %v", l.Claim.ReplayDelay(o.Settle)-l.claimAge)
	}
	return nil
}
