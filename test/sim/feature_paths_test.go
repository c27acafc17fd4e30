package sim

import "time"

// The two ways in which a task reaches a worker. Each simulation has one.
const (
	orchestrated  = "orchestrator"
	existingQueue = "existing-queue"
)

func init() {
	register(feature{
		name: orchestrated, chance: 1, steady: true, excludes: []string{existingQueue}, ambient: true,
		generate: func(c *choice) { c.plan.Orchestrators = 1 },
		start:    func(s *simulation) { s.console = apiConsole{s} },
	})
	register(feature{
		name: existingQueue, chance: 0.33, steady: true, ambient: true,
		start:  func(s *simulation) { s.console = queueConsole{s} },
		worker: (*simulation).consumeSource,
	})
	register(feature{
		name: "resubmissions", chance: 0.5, stage: stageSteps,
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				if id, first := t.execution(); first && c.oneIn(2) {
					c.add(step{At: t.At + c.time(0, oneOf(c, 10*second, 5*time.Minute)), Kind: submits, Target: id})
				}
			})
		},
	})
}
