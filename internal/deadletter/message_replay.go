package deadletter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// ReplayOptions are an operator's input to the replay of a Message.
type ReplayOptions struct {
	Reason   string
	Asserted bool          // the operator confirms that nothing was applied
	NewKey   bool          // call with a new idempotency key
	Settle   time.Duration // how long after a failure its last call may still take effect
}

// Replay returns the message to send for a replay, and changes nothing. The message
// reopens only the run that Judge saw, so sending it more than once starts one run.
func (m Message) Replay(o ReplayOptions) (delivery.Dead, error) {
	if err := m.checkReplay(o); err != nil {
		return delivery.Dead{}, err
	}
	out := m.Resubmission(o.Reason)
	switch {
	case m.OfAnotherRun() && m.needsOption():
		setRun(out, m.Claim.Run, ReplayOptions{}) // the worker dead-letters it as that run's, without a call
	case m.failed():
		setRun(out, m.Claim.Run+1, o)
	case o.Asserted && m.Claim != nil: // a new run, so that a repeat cannot assert for its failure
		setRun(out, max(m.Run, m.Claim.Run)+1, ReplayOptions{})
	case o.Asserted:
		setRun(out, m.Run+1, ReplayOptions{})
	}
	out.OriginalEnqueuedAt = m.since
	if o.Asserted {
		out.OriginalEnqueuedAt = time.Time{} // its age restarts
	}
	return out, nil
}

func (m Message) checkReplay(o ReplayOptions) error {
	switch {
	case m.Verdict == AlreadyDone, m.Verdict == PayloadConflict:
		return fmt.Errorf("%s: discard it", m.Why)
	case m.Reason == message.InvalidMessage && len(m.Body) == 0:
		return errors.New("its body is empty or an AMQP map or list, which a replay cannot copy: have the producer send it again")
	case m.OfAnotherRun() && (o.Asserted || o.NewKey):
		return errors.New(m.anotherRunAdvice())
	case m.OfAnotherRun(), m.Verdict == OutcomeUnknown && m.Unidentified && !o.NewKey:
		return nil
	case m.Verdict == OutcomeUnknown && m.Claim != nil && !m.failed():
		return fmt.Errorf("%s: list the dead letters again when its lease has expired", m.Why)
	case (m.Verdict == OutcomeUnknown || m.Verdict == HorizonExpired) && !o.Asserted:
		return fmt.Errorf("%s: check the downstream, and if nothing was applied, replay with --assert-not-applied", m.Why)
	case m.Verdict == RejectionStored && !o.NewKey:
		return fmt.Errorf("%s: replay with --new-key", m.Why)
	case o.NewKey && (!m.failed() || !m.Claim.PermitsNewKey(o.Asserted)):
		return errors.New("--new-key requires a claim that proves that no call was applied or, after a stored error, --assert-not-applied")
	case o.Asserted && m.failed() && m.claimAge < m.Claim.ReplayDelay(o.Settle):
		return fmt.Errorf("its last call may still take effect: check the downstream again in %v", m.Claim.ReplayDelay(o.Settle)-m.claimAge)
	}
	return nil
}

// Resubmission returns a copy of the message with the operator's reason. If its claim is
// COMPLETED, a worker that receives it publishes the completion event and makes no call.
func (m Message) Resubmission(reason string) delivery.Dead {
	out := m.Dead
	out.Properties = map[string]any{}
	maps.Copy(out.Properties, m.Properties)
	out.Properties[delivery.PropertyReplayReason] = message.Line(reason)
	return out
}

func setRun(out delivery.Dead, run int, o ReplayOptions) {
	out.Properties[delivery.PropertyRun] = strconv.Itoa(run)
	out.Properties[delivery.PropertyAsserted] = strconv.FormatBool(o.Asserted)
	out.Properties[delivery.PropertyNewKey] = strconv.FormatBool(o.NewKey)
}

// FailAbandoned marks the claim FAILED if its worker is gone and left a call with an
// unknown outcome. Call it before sending a replay, whose assertion needs a failed run.
func (m Message) FailAbandoned(ctx context.Context, claims claim.Store, timeout time.Duration, operator string) error {
	if m.abandoned == nil {
		return nil
	}
	manager := &claim.Manager{Store: claims, Process: operator, Timeout: timeout, Policy: m.policy()}
	_, c, err := manager.Examine(ctx, *m.abandoned)
	if err == nil && c.Fence != m.Claim.Fence {
		return claim.ResolveError("a worker has acquired its claim since it was read: list the dead letters again")
	}
	return err
}
