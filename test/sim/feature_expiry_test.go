package sim

import (
	"time"

	brokeremulator "oneeffect/emulator/servicebus"
)

// expiryPlan has, by task, the time to live of each message that is meant to expire.
type expiryPlan struct{ TimeToLive map[string]time.Duration }

func init() {
	register(feature{
		name: "expiry", chance: 0.3, requires: []string{existingQueue}, stage: stageScripts,
		generate: func(c *choice) {
			lives := map[string]time.Duration{}
			planning[expiryPlan](c).TimeToLive = lives
			c.eachTask(func(c *choice, t *taskSpec) {
				if !t.Fixed && c.oneIn(2) && (!t.Compared || c.oneIn(3)) {
					lives[t.ID], t.MayFail = oneOf(c, 3*second, 3*second, c.time(10*second, 3*time.Minute)), true
					c.shapes(t)
				}
			})
		},
		entities: func(_ *plan, c *brokeremulator.Config) { c.Namespace.Queues[0].DeadLetterExpired = true },
	})
}
