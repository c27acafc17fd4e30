package sim

import (
	"slices"
	"time"
)

// The features that make the downstream fail. Each leaves some tasks undisturbed.
const (
	unreliableVendor = "unreliable-vendor"
	vendorGateway    = "gateway"
)

var scriptedBehaviours = []behaviour{
	breaksBefore, throttles, throttles, unavailable, forbids, forbids, unauthorised,
	succeedsSlowly, breaksAfter, breaksAfter, breaksAfter, landsLate, hangs, failsBefore, failsAfter, storesFailure, storesDecline, storesDecline,
}

var gatewayErrors = []behaviour{gatewayFails, gatewayUnavailable, gatewayThrottles, gatewayTimesOut}

func init() {
	register(feature{
		name: unreliableVendor, chance: 0.75, steady: true, stage: stageScripts,
		counts:   behaviourNames(append([]behaviour{operationFails, keyInUse, repeats}, scriptedBehaviours...)),
		generate: func(c *choice) { c.misbehave(scriptedBehaviours, 0, 0, 1, 1, 2, 3) },
	})
	register(feature{
		name: vendorGateway, chance: 0.35, stage: stageScripts, counts: behaviourNames(gatewayErrors),
		generate: func(c *choice) { c.misbehave(gatewayErrors, 0, 0, 1, 2) },
	})
	// This feature fails a step for several runs, so that the messages of one run arrive during a later run.
	register(feature{
		name: "stubborn-vendor", chance: 0.25, stage: stageScripts,
		generate: func(c *choice) {
			c.eachTask((*choice).failForRuns)
			c.scriptCompared(func(s vendorStep, script []mishap) []mishap {
				if !s.idempotent || c.oneIn(2) {
					return script
				}
				return append(script, slices.Repeat([]mishap{{Does: failsBefore}}, 3*callAttempts)...)
			})
		},
	})
	// In this feature, a task fails again after the operator has resolved its first failure.
	register(feature{
		name: "second-failure", chance: 0.3, stage: stageTasks,
		generate: func(c *choice) {
			c.plan.Types["twice"] = c.listIn(oneOf(c, goLists, yamlLists, conditionalLists), listTypes["invite"])
			c.failTwice(c.submit("twice", "twice", c.time(0, 2*time.Minute)), 0, 0)
			c.eachProgram(func(c *choice, t *taskSpec) {
				if t.Compared || t.Slow || !c.oneIn(4) {
					return
				}
				n := c.insert(t, instruction{Step: mailStep, Undo: oneOf(c, textStep, vendorStep{})})
				t.Program[n].Branch = false
				c.insertAt(t, n+1, instruction{Step: chargeStep, Optional: c.oneIn(3)})
				c.failTwice(t, n, n+1)
			})
		},
	})
}

// failTwice makes a task's step "mail" end with an unknown outcome, and makes the downstream decline the later step
// "charge". The integers are the item numbers of the two effects (see effectID).
func (c *choice) failTwice(t *taskSpec, mail, charge int) {
	t.MayFail = true
	c.plan.Scripts[effectID(t.ID, mailStep.name, mail)] = []mishap{{Does: failsAfter}}
	c.plan.Scripts[effectID(t.ID, chargeStep.name, charge)] = []mishap{{Does: storesDecline}}
}

func behaviourNames(all []behaviour) (names []string) {
	for _, b := range all {
		names = append(names, string(b))
	}
	return names
}

// misbehave plans random downstream failures for three tasks in four. For each call of such a task, the number of
// failures is a random element of numbers.
func (c *choice) misbehave(behaviours []behaviour, numbers ...int) {
	c.eachTask(func(c *choice, t *taskSpec) {
		if t.Fixed || t.Compared || t.Slow || c.oneIn(4) {
			return
		}
		c.script(t, func(s vendorStep, script []mishap) []mishap {
			for range oneOf(c, numbers...) {
				script = slices.Insert(script, c.IntN(len(script)+1), c.mishap(s, behaviours))
				t.MayFail = true
				c.shapes(t)
			}
			return script
		})
	})
	c.scriptCompared(func(_ vendorStep, script []mishap) []mishap {
		if c.oneIn(2) {
			return script
		}
		return slices.Insert(script, c.IntN(len(script)+1), c.comparableMishap(behaviours))
	})
}

// mishap chooses a downstream failure that lasts at most two minutes. An operator must wait longer than that before
// asserting that nothing was applied, so no delayed effect can follow the assertion.
func (c *choice) mishap(s vendorStep, behaviours []behaviour) mishap {
	m := mishap{oneOf(c, behaviours...), c.time(2*second, oneOf(c, 20*second, 20*second, 2*time.Minute))}
	if s.polled && c.oneIn(3) {
		m.Does = oneOf(c, operationFails, succeeds)
	}
	return m
}

// failForRuns fails the last idempotent step of a task for about three runs. It avoids non-idempotent steps, because
// the operator would have to wait and investigate after each of their failures. That would take most of the simulated
// time.
func (c *choice) failForRuns(t *taskSpec) {
	effects := slices.DeleteFunc(c.plan.formOf(t.ID).effects(c.plan, t), func(e plannedEffect) bool { return !e.step.idempotent || e.step.retried })
	if t.Fixed || t.Compared || t.Slow || len(effects) == 0 || c.oneIn(2) {
		return
	}
	e := effects[len(effects)-1]
	id := effectID(t.ID, e.step.name, e.item)
	for range 3 * callAttempts {
		c.plan.Scripts[id] = append(c.plan.Scripts[id], mishap{Does: failsBefore})
		if c.oneIn(3) {
			c.plan.Scripts[id] = append(c.plan.Scripts[id], mishap{throttles, c.time(10*second, time.Minute)})
		}
	}
	t.MayFail = true
	c.shapes(t)
}
