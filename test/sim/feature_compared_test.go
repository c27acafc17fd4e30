package sim

import (
	"slices"
	"time"
)

// The tasks of the feature "four-forms" have the same steps, and FORMS compares their first runs.
// Other features act on them in the ways that must leave those results equal.

// harmlessHabits of the middleware spend no try.
var harmlessHabits = []string{postponesCall, blocksLate}

// comparableMishap returns a mishap that has the same result in every form.
func (c *choice) comparableMishap(behaviours []behaviour) mishap {
	m := mishap{Does: oneOf(c, slices.DeleteFunc(slices.Clone(behaviours), func(b behaviour) bool { return !slices.Contains(repeatable, b) })...)}
	if m.Does == throttles {
		m.Takes = 5 * second
	}
	return m
}

// scriptCompared makes one change to the script that the compared tasks share.
func (c *choice) scriptCompared(change func(vendorStep, []mishap) []mishap) {
	var changed []mishap
	c.eachTask(func(_ *choice, t *taskSpec) {
		if !t.Compared {
			return
		}
		c.script(t, func(s vendorStep, script []mishap) []mishap {
			if script == nil {
				return nil
			}
			if changed == nil {
				changed = change(s, slices.Clone(script))
			}
			if len(changed) > len(script) {
				c.shapes(t)
			}
			return slices.Clone(changed)
		})
	})
}

// harmless returns an instruction that cannot change the result of a compared workflow, and its
// first valid position. An effect before the first step would turn "none" into "partial".
func harmless(program []instruction, i instruction) (_ instruction, from int) {
	i.Added, i.Optional, i.Undo = true, true, vendorStep{}
	if i.Op == opCall {
		from = 1 + slices.IndexFunc(program, func(i instruction) bool { return !i.Added })
	}
	return i, from
}

// comparedRequests returns a task's requests for the steps that every form has.
func (s *simulation) comparedRequests(id string) []arrival {
	program := s.plan.Specs[id].Program
	return slices.DeleteFunc(s.vendor.requests(id), func(a arrival) bool { return program != nil && program[a.Item].Added })
}

// outlivedMessage reports whether a task's message may have expired by a time.
func (s *simulation) outlivedMessage(id string, at time.Time) bool {
	ttl := planned[expiryPlan](s.plan).TimeToLive[id]
	return ttl > 0 && !at.Before(s.start.Add(s.plan.Specs[id].At+ttl))
}
