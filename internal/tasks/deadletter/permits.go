package deadletter

import (
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// Permits lists the actions on a dead letter that its Decision allows, and that can succeed. It does not cover a
// discard. It ignores ReplayOptions.ReplayDelay: CheckReplay states how long to wait.
type Permits struct {
	Replay       bool // without an assertion; with a new key if the verdict is RejectionStored, or Message.CanStartOver
	NewKey       bool // a replay accepts a new key
	Assert       bool // a call may have been applied, and a replay accepts the assertion that it was not
	AssertNewKey bool // that assertion needs a new key
	IfNotFound   bool // the step's lookup can take the place of that assertion
	Repair       bool
	Resolve      bool
}

// Permits returns the actions to offer to an operator.
func (m Message) Permits() (p Permits) {
	c := m.Claim
	if c != nil && c.Stopped() {
		return Permits{Resolve: m.resolvable()}
	}
	p.Repair, p.Resolve = m.Repairable() == nil, m.resolvable()
	if m.Compensation.OnlyCheckLeft() || c != nil && c.Effect() == journal.EffectCompensated && !c.ReplaysChildren() {
		return p // a replay may be accepted, but has nothing left to run
	}
	allows := func(asserted, newKey bool) bool {
		return m.refusal(ReplayOptions{Asserted: asserted, NewKey: newKey}) == nil
	}
	asserts := m.callsForAssertion() && (allows(true, false) || allows(true, true))
	p.Replay = allows(false, m.Verdict == RejectionStored && !m.OfAnotherRun() || m.CanStartOver())
	p.NewKey = allows(false, true) || asserts && allows(true, true)
	// With a changed handler, an assertion helps only if a call is in doubt.
	if asserts && (m.Verdict != HandlerChanged || inDoubt(c)) {
		p.Assert, p.AssertNewKey, p.IfNotFound = true, c != nil && c.StoredError(), m.CheckLookup() == nil
	}
	return p
}

// callsForAssertion reports whether an operator has a reason to assert that nothing was applied.
func (m Message) callsForAssertion() bool {
	return NeedsCheck(m.Verdict) && !m.workerDecides() || rejectedInDoubt(m.Claim)
}

// resolvable reports whether PlanResolve accepts a resolve of the failed step, or of all steps.
func (m Message) resolvable() bool {
	resolves := func(r claim.ResolveRequest) bool {
		r.Ref, r.Value = "any", []byte("{}")
		_, err := m.PlanResolve(r)
		return err == nil
	}
	return m.failed() && (resolves(claim.ResolveRequest{All: true, Force: true}) || resolves(claim.ResolveRequest{Step: m.Claim.StepToResolve()}))
}
