package deadletter

import (
	"errors"

	"oneeffect/internal/core/delivery"
)

// A Decision is about one dead letter that an operator has looked at. An action on a selection is more careful: it
// skips every dead letter that the operator should have looked at, and has not named.

// Scope is how an operator has selected the Messages of an action.
type Scope struct {
	Named  bool // by their IDs
	Filter Filter
}

// ExcludedError explains why an action on a selection skips a dead letter, which must be selected explicitly.
type ExcludedError string

func (e ExcludedError) Error() string { return string(e) }

// OnlyInherited reports whether the replay has an assertion about a selection (deadletter/O10).
func (s Scope) OnlyInherited(o ReplayOptions) bool { return o.Asserted && !s.Named }

// ReplayIn is Replay for a dead letter that s has selected. started is the run that the same action has already
// requested for m's task, or 0.
func (m Message) ReplayIn(s Scope, o ReplayOptions, started int) (delivery.Dead, error) {
	out, err := m.Replay(o)
	switch {
	case m.refusals == nil: // it was not judged, so err refuses it, and it must not join a run either
	case s.Named:
	case m.resend().Kind == ResendFound: // err names the earlier claim
	case s.OnlyInherited(o) && !m.Inherited:
		err = ExcludedError("an assertion about a selection covers only inherited dead letters")
	case o.SameDownstream && !m.Claim.FailedAsMoved() && started == 0:
		err = errNotMoved
	case errors.Is(err, ErrSuperseded), errors.As(err, new(NoLookupError)):
		err = ExcludedError(err.Error())
	case m.unwanted(s, o) != nil:
		err = m.unwanted(s, o)
	case errors.Is(err, ErrOutOfOrder):
		err = errSkipsOutOfOrder
	case s.OnlyInherited(o):
	case (err == nil || errors.Is(err, ErrForgetsSignals)) && s.Filter.Key == "" && m.forgetsSignals(o):
		err = ExcludedError("their tasks have received signals, which they would forget if they started over, so they are replayed only one by one")
	case m.CanStartOver() && o.NewKey:
	case m.CanStartOver() && s.Filter.Verdict == "":
		err = ExcludedError("what they have read or passed to Continue may be outdated, so they start again only in a replay with a new key")
	case started > 0 && !m.Claim.HasStaleRead(): // a plain replay that overtook the repair would fail its run
		return m.JoinRun(started, o), nil
	case s.Filter.Verdict == "" && !o.IfNotFound && !o.SameDownstream && !s.Filter.Replays(m.Verdict):
		err = ExcludedError("only safe ones are replayed, unless others are selected one by one or by their verdict")
	case err == nil && m.HasReplacedPayload && m.Repairs(o):
		err = ExcludedError("a repair has replaced their payloads, and only a replay of one by itself undoes that")
	}
	return out, err
}

// unwanted returns an ExcludedError if something suggests that the task should not run from this dead letter.
func (m Message) unwanted(s Scope, o ReplayOptions) error {
	switch {
	case m.resend().Kind == ResendOrOther:
		return ExcludedError("their keys have tasks with other payloads, so they may be resends, and are replayed only one by one")
	case m.Lapsed() && !s.Filter.NamesFailure():
		return ExcludedError("they expired before a worker ran them, so they are replayed only if selected one by one or by their failure")
	case m.Inherited && s.Filter.Verdict == "" && !o.Asserted:
		return ExcludedError("another consumer may have applied them, so their replay needs an assertion")
	case m.OfDiscardedTask():
		return ExcludedError("an operator has discarded a message of their tasks, whose work may have been done in another way, so they are replayed only one by one")
	case m.RunQueued() && m.Repairs(o):
		return ExcludedError("their tasks have a queued run, which may have another payload, so they are replayed only one by one")
	}
	return nil
}

// CheckDiscard is the one decision on a discard. It returns why m must stay, or nil. A dead letter whose call may have
// succeeded is discarded only if s selects it explicitly.
func (m Message) CheckDiscard(s Scope) error {
	const onlyByFailure = ", so they are discarded only if selected one by one or by their failure"
	switch {
	case m.belongsToHolder():
		return ErrKeepsKey
	case s.Named, s.Filter.Discards(m.Verdict, m.NeedsCheck() || m.MayBeResend()):
		return nil
	case m.MayBeResend():
		return ExcludedError("they may be resends or separate events, so they are discarded only if selected one by one, by their verdict or by their failure")
	case m.Compensation.NeedsCheck() && m.Compensation.Remaining:
		return ExcludedError("their remaining compensations have not run" + onlyByFailure)
	case m.Compensation.Unverified:
		return ExcludedError("a compensation acted on the value that an operator supplied, and may have undone nothing" + onlyByFailure)
	case m.Verdict == Safe:
		return ExcludedError("a call may have succeeded" + onlyByFailure)
	}
	return ExcludedError("a call may have succeeded, so they are discarded only if selected one by one, by their verdict or by their failure")
}
