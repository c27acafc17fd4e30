package diagram

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
)

// recorded draws the calls that an attempt recorded, and reports whether it has any.
func (s *story) recorded(w who, m wire.Moment) bool {
	s.omittedCalls(m)
	for _, c := range m.Calls {
		if kind, _ := kindOfStep(s.workflow(), c.Step); kind == tasks.EntryRead && c.Error == "" {
			c.Effect = "no effect"
		}
		reply := Arrow{Reply: true, Label: fmt.Sprintf("%s · %d ms%s", c.Effect, c.Ms, detail(c.Error))}
		if c.Status != 0 {
			reply.Label = fmt.Sprintf("HTTP %d · %s", c.Status, reply.Label)
		}
		if c.Error != "" {
			reply.Mark = Failure
		}
		s.steps = append(s.steps, step{from: w, to: downstream, Arrow: Arrow{Label: cmp.Or(c.Kind, s.t.Type) + s.stepLabel(c.Step)}, key: wire.DescribeKey(c.Sent)})
		s.add(downstream, w, reply)
	}
	return len(m.Calls) > 0
}

// possibleCall draws the call that an attempt may have made without recording it.
func (s *story) possibleCall(w who, m wire.Moment) {
	sent := s.unrecorded(m)
	call := Arrow{Label: s.t.Type + s.stepLabel(sent.Step), Inferred: true}
	s.steps = append(s.steps, step{from: w, to: downstream, Arrow: call, key: wire.DescribeKey(sent.Sent), doubt: "possibly not sent"})
}

// unrecorded returns the step and idempotency key of a call that attempt m may have made without recording it. It
// returns the zero value unless m used the claim's current keys and one of these holds:
//   - The handler has only one step, and the task has not been replayed since m.
//   - m is the newest attempt, and the claim records the step that m was about to call (StepSent.Unconfirmed).
func (s *story) unrecorded(m wire.Moment) (none wire.StepSent) {
	c := s.t.Claim
	if c == nil || len(c.Sent) == 0 || m.KeyRun != c.KeyRun {
		return none
	}
	newest := !slices.ContainsFunc(s.t.Entries, func(later wire.Moment) bool { return later.Source == wire.FromClaim && later.Fence > m.Fence })
	if sent := c.Sent[len(c.Sent)-1]; sent.Step == "" && !s.replayedSince(m) || newest && sent.Unconfirmed {
		return sent
	}
	return none
}

// replayedSince reports whether a new run started after attempt m. While a call's outcome is unknown, only a new run
// can change the format of its idempotency key (claim/C11). So without a new run, the key in the claim is still the key
// that m used.
func (s *story) replayedSince(m wire.Moment) bool {
	attempts := slices.DeleteFunc(s.attempts(), func(e wire.Moment) bool { return e.Fence < m.Fence || e.End == claim.EndResolved })
	return slices.ContainsFunc(attempts[:max(len(attempts)-1, 0)], func(e wire.Moment) bool { return strings.HasPrefix(e.End, claim.EndFailed) })
}

// fold shortens the diagram: if the attempts after timeline entry i repeat its calls and results, it draws one
// remark in their place. It returns the number of those attempts.
func (s *story) fold(i int) int {
	rest := s.t.Entries[i:]
	n := 0
	for n+1 < len(rest) && repeats(rest[n], rest[n+1]) {
		n++
	}
	if n > 0 {
		s.remark(downstream, rest[n].At, "repeated "+times(n)+" with the same result"+s.until(s.t.Claim != nil && s.last(i+n)))
	}
	return n
}

func repeats(a, b wire.Moment) bool {
	return a.End == claim.EndReleased && b.End == claim.EndReleased && b.Fence == a.Fence+1 && len(a.Calls) > 0 &&
		slices.EqualFunc(a.Calls, b.Calls, func(x, y wire.Call) bool {
			return x.Step == y.Step && x.Kind == y.Kind && x.Status == y.Status && x.Effect == y.Effect && x.Error == y.Error && x.Sent == y.Sent
		})
}
