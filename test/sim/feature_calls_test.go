package sim

import (
	"slices"
	"time"

	"oneeffect/internal/wiring/workersvc"
)

// keyMargin is a safety margin: a worker stops repeating a call this long before its idempotency key expires.
const keyMargin = 15 * time.Minute

var (
	// briefStep has a key window that expires within one simulation run.
	briefStep = vendorStep{name: "brief", idempotent: true, items: 1, window: keyMargin + 2*time.Minute}
	// longStep has a call that may outlast the lease and the message lock.
	longStep = vendorStep{name: "engrave", items: 1, timeout: 2 * leaseTime}
	postStep = vendorStep{name: "post", items: 1, lookup: true}

	// fleetingStep replaces briefStep in workflows. Its key window can be shorter than keyMargin, because in a
	// workflow the safety margin is at most a quarter of the window.
	fleetingStep = vendorStep{name: "fleeting", idempotent: true, items: 1, window: 3 * time.Minute}
)

// keyMargin returns the safety margin: the step's calls must end this long before their idempotency key expires.
func (s vendorStep) keyMargin(form string) time.Duration {
	if form == workflows || form == conditionalLists {
		return min(keyMargin, s.window/4)
	}
	return keyMargin
}

func init() {
	vendorSteps = append(vendorSteps, briefStep, fleetingStep, longStep, postStep)
	brief := stepFeature("short-key-window", briefStep, fleetingStep, func(c *choice) []mishap {
		return oneOf(c, nil, []mishap{{throttles, c.time(time.Minute, 3*time.Minute)}}, []mishap{{Does: failsBefore}, {throttles, c.time(time.Minute, 3*time.Minute)}})
	})
	brief.worker = func(_ *simulation, w *workerSetup) {
		w.override = append(w.override, func(c *workersvc.Config) { c.KeyMargin = keyMargin })
	}
	register(brief)
	register(stepFeature("long-calls", longStep, longStep, func(*choice) []mishap {
		return []mishap{{succeedsSlowly, leaseTime + 15*second}}
	}))
	lookups := stepFeature("lookups", postStep, postStep, func(c *choice) []mishap {
		return []mishap{{oneOf(c, succeedsSlowly, breaksBefore, breaksAfter, landsLate), c.time(2*second, 20*second)}}
	})
	lookups.counts = []string{leavesToLookup}
	register(lookups)
}

// stepFeature returns a feature that exercises the step s. The feature submits a task with only that step, and inserts
// the step into existing Go and YAML handlers. Into half of the workflows, it inserts the step that is passed as
// inWorkflow. The callback chooses the downstream's responses to the step.
func stepFeature(name string, s, inWorkflow vendorStep, script func(*choice) []mishap) feature {
	return feature{name: name, chance: 0.09, stage: stageTasks, generate: func(c *choice) {
		c.plan.Types[s.name] = &taskType{Form: oneOf(c, goLists, yamlLists), Steps: []vendorStep{s}, Own: true}
		c.submit(s.name, s.name, c.time(0, 10*time.Minute))
		byForm := c.plan.commonTypes()
		for _, form := range []string{goLists, yamlLists, conditionalLists} {
			if byForm[form] != nil {
				c.insertStep(c.plan.Types[oneOf(c, byForm[form]...)], s)
			}
		}
		c.eachTask(func(c *choice, t *taskSpec) {
			switch {
			case slices.Contains(c.plan.typeOf(t.ID).Steps, s):
				t.MayFail, c.plan.Scripts[effectID(t.ID, s.name, 0)] = true, script(c)
				c.shapes(t)
			case t.Type == workflowType && c.oneIn(2):
				i := c.call()
				i.Step, i.Lookup = inWorkflow, false
				if inWorkflow.atLeastOnce {
					i.Undo = vendorStep{}
				}
				n := c.insert(t, i)
				t.MayFail, c.plan.Scripts[effectID(t.ID, inWorkflow.name, n)] = true, script(c)
			}
		})
	}}
}

// insertStep inserts s at a random position in a task type's steps.
func (c *choice) insertStep(t *taskType, s vendorStep) {
	// Do not combine these steps. A worker rejects the handler if longStep's call does not fit into briefStep's key
	// window.
	if s == briefStep && slices.Contains(t.Steps, longStep) {
		return
	}
	n := c.IntN(len(t.Steps) + 1)
	t.Steps = slices.Insert(slices.Clone(t.Steps), n, s)
	if t.Undo != nil {
		t.Undo = slices.Insert(slices.Clone(t.Undo), n, oneOf(c, refundStep, vendorStep{}))
		if s.atLeastOnce {
			t.Undo[n] = vendorStep{}
		}
	}
}
