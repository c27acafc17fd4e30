package sim

import (
	"slices"
	"time"
)

// The feature "four-forms" submits the same steps as a Go list, a YAML list, a YAML list with compensations and a
// workflow, and checks that the four first runs have the same result. The helpers in this file let other features
// disturb these "compared" tasks in ways that keep the results equal.

// harmlessHabits are the middleware behaviours that do not use up one of a call's tries.
var harmlessHabits = []string{postponesCall, blocksLate}

// comparableMishap chooses a downstream failure that has the same result for a list of steps and for a workflow.
func (c *choice) comparableMishap(behaviours []behaviour) mishap {
	m := mishap{Does: oneOf(c, slices.DeleteFunc(slices.Clone(behaviours), func(b behaviour) bool { return !slices.Contains(repeatable, b) })...)}
	if m.Does == throttles {
		m.Takes = 5 * second
	}
	return m
}

// scriptCompared changes the scripted downstream responses of the tasks that "four-forms" compares. It computes the
// change once and applies it to each of them, so that they all still get the same responses.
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

// harmless adapts a workflow instruction so that inserting it cannot change the workflow's result. It also returns
// the first position at which the instruction may be inserted. An inserted call must come after the first original
// step. Otherwise a failure of that step would report the effect "partial" instead of "none".
func harmless(program []instruction, i instruction) (_ instruction, from int) {
	i.Added, i.Optional, i.Undo = true, true, vendorStep{}
	if i.Op == opCall {
		from = 1 + slices.IndexFunc(program, func(i instruction) bool { return !i.Added })
	}
	return i, from
}

// comparedRequests returns a task's downstream requests, except those of steps that were added only to the
// workflow.
func (s *simulation) comparedRequests(id string) []arrival {
	program := s.plan.Specs[id].Program
	return slices.DeleteFunc(s.vendor.requests(id), func(a arrival) bool { return program != nil && program[a.Item].Added })
}

// outlivedMessage reports whether a task's message may have exceeded its time to live at the given time.
func (s *simulation) outlivedMessage(id string, at time.Time) bool {
	ttl := planned[expiryPlan](s.plan).TimeToLive[id]
	return ttl > 0 && !at.Before(s.start.Add(s.plan.Specs[id].At+ttl))
}
