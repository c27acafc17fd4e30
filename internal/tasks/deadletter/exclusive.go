package deadletter

import (
	"errors"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
)

// ErrKeepsKey refuses a discard that would leave an exclusive key blocked, without a dead letter to show that (deadletter/O12).
var ErrKeepsKey = errors.New("its task keeps its exclusive key, and a discard would not free that: finish the task, or cancel it")

// belongsToHolder reports whether m's task keeps its key, and m could continue that task. Unlike CarriesTask, it does not
// trust the claim that another message exists: a wait that is not due yet may have lost its message to this dead letter.
func (m Message) belongsToHolder() bool {
	return exclusive.KeepsKey(m.Claim) && (m.Returned() || !m.replaced() && m.Verdict != PayloadConflict)
}

var errStaleRead = fmt.Errorf("%w: to run it again, send a new message with another business key, or repair it if its payload was wrong", claim.ErrStaleRead)

var whyStartOver = claim.ErrStaleRead.Error() + "; nothing was applied, so a replay under a new key can start it again from its first step"

// CanStartOver reports whether the task has a stale read, and a replay with a new key would start it again with an empty
// journal. That replay is a repair with the same payload (exclusive/X7).
func (m Message) CanStartOver() bool {
	return m.Verdict == Inert && m.Claim.HasStaleRead() && m.Repairable() == nil && !m.NeverRan() && !m.Superseded()
}

// HoldsKey reports whether m is the dead letter of a task that keeps its exclusive key, and so blocks the key's other tasks.
func (m Message) HoldsKey() bool { return errors.Is(m.CheckDiscard(Scope{Named: true}), ErrKeepsKey) }
