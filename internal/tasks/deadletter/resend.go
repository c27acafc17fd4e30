package deadletter

import (
	"strings"

	"oneeffect/internal/message"
)

// Resend is what is known about an earlier task with the key of a message that a worker has refused (worker/W17). The
// message has no claim, and its replay or repair would get a new one, so nothing else prevents a second effect.
type Resend struct {
	Kind ResendKind
	Why  string // names the earlier claim, if there is one, and what to do
}

// ResendKind is how likely a refused message is a resend. A greater kind allows less.
type ResendKind int

// The kinds of Resend (deadletter/O15).
const (
	NoResend        ResendKind = iota
	ResendOrOther              // its key has a task with another payload, so it is replayed or repaired only by itself
	ResendUnchecked            // its key may have a task that cannot be found, so a replay needs an assertion
	ResendFound                // its task exists, so it can only be discarded
)

// resend returns m.Resend, or what the worker has put into the description if that allows less.
func (m Message) resend() Resend {
	if m.Claim != nil || m.Reason != message.InvalidMessage {
		return Resend{}
	}
	var described Resend
	switch why, _, _ := strings.Cut(m.Description, message.RejectedBecause); {
	case strings.HasPrefix(why, message.SamePayload):
		described = Resend{ResendFound, why}
	case strings.HasPrefix(why, message.OtherPayload):
		described = Resend{ResendOrOther, why}
	}
	if described.Kind > m.Resend.Kind {
		return described
	}
	return m.Resend
}

// MayBeResend reports whether m has no task of its own, and another task may have had its effect.
func (m Message) MayBeResend() bool { return m.resend().Kind != NoResend }
