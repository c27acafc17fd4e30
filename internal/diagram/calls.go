package diagram

import (
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/claim"
)

// recorded draws the calls that an attempt recorded, and reports whether it has any.
func (s *story) recorded(w who, m Moment) bool {
	s.omittedCalls(m)
	for _, c := range m.Calls {
		request := s.call()
		switch {
		case c.Kind != "":
			request = c.Kind + s.stepLabel(c.Step)
		case c.Step != "":
			request = s.t.Type + s.stepLabel(c.Step)
		case s.newKey:
			request = s.t.Type + " · new idempotency key"
		}
		if kind, _ := kindOfStep(s.workflow(), c.Step); kind == kindRead && c.Error == "" {
			c.Effect = "no effect"
		}
		reply := Arrow{Reply: true, Label: fmt.Sprintf("%s · %d ms%s", c.Effect, c.Ms, detail("", c.Error))}
		if c.Status != 0 {
			reply.Label = fmt.Sprintf("HTTP %d · %s", c.Status, reply.Label)
		}
		if c.Error != "" {
			reply.Mark = Failure
		}
		s.add(w, downstream, Arrow{Label: request})
		s.add(downstream, w, reply)
	}
	return len(m.Calls) > 0
}

// fold replaces the attempts that repeat entry i with one remark, and returns their number.
func (s *story) fold(i int) int {
	rest := s.t.Entries[i:]
	n := 0
	for n+1 < len(rest) && repeats(rest[n], rest[n+1]) {
		n++
	}
	if n > 0 {
		s.before = &rest[n]
		s.remark(downstream, rest[n].At, "repeated "+times(n)+" with the same result"+s.until(s.t.Claim != nil && s.last(i+n)))
	}
	return n
}

func repeats(a, b Moment) bool {
	return a.End == claim.EndReleased && b.End == claim.EndReleased && b.Fence == a.Fence+1 && len(a.Calls) > 0 &&
		slices.EqualFunc(a.Calls, b.Calls, func(x, y claim.CallRecord) bool {
			return x.Step == y.Step && x.Kind == y.Kind && x.Status == y.Status && x.Effect == y.Effect && x.Error == y.Error
		})
}

// changesKey reports whether a history entry is a replay under a new idempotency key.
func changesKey(m Moment) bool { return strings.Contains(m.What, "under a new key") }
