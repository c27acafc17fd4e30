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

func (m Message) refuseLookup() error {
	if m.OfAnotherRun() {
		return NoLookupError{errors.New("only the dead letter of the task's last run is replayed after a lookup")}
	}
	return checkLookup(m.Verdict, m.Claim)
}
