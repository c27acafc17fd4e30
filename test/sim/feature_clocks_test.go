package sim

import "time"

func init() {
	register(feature{
		name: "wrong-clocks", chance: 0.3, ambient: true, causes: azureFails, stage: stageSteps, counts: []string{skews, drifts},
		generate: func(c *choice) {
			for _, process := range c.plan.processes() {
				if !c.oneIn(3) {
					c.plan.Clocks[process] = clockError{Skew: c.time(-10*time.Minute, 10*time.Minute), Drift: c.IntN(501)}
				}
			}
		},
	})
	register(faultFeature("clock-jumps", 0.12, theme{others: []string{jumpsWorker, jumpsAtCall, jumpsAtCall}}, 2, 5))
	register(faultFeature("server-clock-jumps", 0.08, theme{others: []string{jumpsAhead, jumpsBack}}, 1, 2))
}

// serverClockError returns how far the emulators' clock may be from the true time, in either direction.
func (p *plan) serverClockError() (total time.Duration) {
	for _, s := range p.Steps {
		if s.Kind == jumpsAhead || s.Kind == jumpsBack {
			total += s.Jump.Abs()
		}
	}
	return total
}
