package sim

import (
	"fmt"
	"time"

	"oneeffect/internal/service/workersvc"
)

// keyMargin is how long before its key expires a call is no longer repeated.
const keyMargin = 15 * time.Minute

var (
	briefStep = vendorStep{name: "brief", idempotent: true, items: 1, window: keyMargin + 2*time.Minute} // it expires within a history
	longStep  = vendorStep{name: "engrave", items: 1, timeout: 2 * leaseTime}                            // it outlasts lease and lock
	postStep  = vendorStep{name: "post", items: 1, lookup: true}
)

func init() {
	vendorSteps = append(vendorSteps, briefStep, longStep, postStep)
	brief := stepFeature("short-key-window", briefStep, []string{goLists, yamlLists}, func(c *choice) []mishap {
		return oneOf(c, nil, []mishap{{throttles, c.time(time.Minute, 3*time.Minute)}}, []mishap{{Does: failsBefore}, {throttles, c.time(time.Minute, 3*time.Minute)}})
	})
	brief.worker = func(_ *simulation, w *workerSetup) {
		w.override = append(w.override, func(c *workersvc.Config) { c.KeyMargin = keyMargin })
	}
	register(brief)
	register(stepFeature("long-calls", longStep, []string{yamlLists}, func(*choice) []mishap {
		return []mishap{{succeedsSlowly, leaseTime + 15*second}}
	}))
	register(stepFeature("lookups", postStep, []string{goLists}, func(c *choice) []mishap {
		return []mishap{{oneOf(c, succeedsSlowly, breaksBefore, breaksAfter, landsLate), c.time(2*second, 20*second)}}
	}))
}

// stepFeature returns a feature with a few tasks whose only step has a script.
func stepFeature(name string, s vendorStep, forms []string, script func(*choice) []mishap) feature {
	return feature{name: name, chance: 0.09, stage: stageTasks, generate: func(c *choice) {
		c.plan.Types[s.name] = &taskType{Form: oneOf(c, forms...), Steps: []vendorStep{s}, Own: true}
		for n := range 2 {
			t := c.submit(fmt.Sprint(s.name, n), s.name, c.time(0, 10*time.Minute))
			t.MayFail, c.plan.Scripts[effectID(t.ID, s.name, 0)] = true, script(c)
		}
	}}
}
