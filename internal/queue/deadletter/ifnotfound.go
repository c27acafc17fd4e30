package deadletter

import (
	"errors"
	"fmt"

	"oneeffect/internal/core/claim"
)

// ErrIfNotFoundAlone rejects a replay that depends on a lookup and has another option.
var ErrIfNotFoundAlone = errors.New("a replay that depends on a lookup accepts no assertion, new key or other payload")

// NoLookupError explains why a lookup cannot settle a dead letter's outcome. A bulk replay skips that dead letter.
type NoLookupError struct{ error }

// checkLookup returns a NoLookupError unless a task with this verdict and claim can be replayed if not found.
func checkLookup(v Verdict, c *claim.Claim) error {
	err := c.CheckIfNotFound()
	if v != OutcomeUnknown {
		err = fmt.Errorf("a lookup is used only for the verdict %q", OutcomeUnknown)
	}
	if err != nil {
		return NoLookupError{err}
	}
	return nil
}

// CheckLookup returns a NoLookupError unless the failed execution can be replayed if not found, once Delay has passed.
func (r Record) CheckLookup() error {
	verdict, _ := r.verdict()
	return checkLookup(verdict, r.Claim)
}

// CheckLookup returns nil if the dead letter can be replayed if not found, once the delay has passed. After Judge, any
// other result is a NoLookupError.
func (m Message) CheckLookup() error { return m.check(choice{lookup: true}) }

func (m Message) refuseLookup() error {
	if m.OfAnotherRun() {
		return NoLookupError{errors.New("only the dead letter of the task's last run is replayed after a lookup")}
	}
	return checkLookup(m.Verdict, m.Claim)
}
