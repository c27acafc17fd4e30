package claim

import (
	"oneeffect/internal/journal"
	"oneeffect/internal/wire"
)

// Expected describes the value of the signal that the workflow waits for, or else of the step that
// a resolve applies to. It is nil if the claim records no example. c may be nil.
func (c *Claim) Expected() *wire.Expected {
	if c == nil || c.Status != StatusInProgress && c.Status != StatusFailed {
		return nil
	}
	var e wire.Expected
	var example journal.Example
	if w := c.Workflow; w != nil && w.Wait != nil {
		e.Signal, example = w.Wait.Name, w.Wait.Expects
	} else if c.Status == StatusFailed {
		e.Step = c.StepToResolve()
		example = c.Expects(e.Step)
	}
	if example.JSON == "" {
		return nil
	}
	e.Example, e.CaseSensitive, e.Nullable = []byte(example.JSON), example.CaseSensitive, example.Nullable
	return &e
}

// checkValue rejects a value that later steps would read as empty (C26).
func (c *Claim) checkValue(step string, r ResolveRequest) error {
	if err := c.Expects(step).CheckResult(r.Value); err != nil && !r.Force {
		return cannotResolve("the result of step %q would be read as empty, because %v, or force the resolve", step, err)
	}
	return nil
}
