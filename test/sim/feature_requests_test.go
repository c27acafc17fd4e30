package sim

import (
	"fmt"
	"strings"
	"time"
)

func init() {
	register(feature{
		name: "schedules", chance: 0.25, requires: []string{orchestrated}, stage: stageScripts,
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				if id, first := t.execution(); first && !t.Fixed && c.oneIn(3) {
					runAt := t.At + c.time(time.Minute, 6*time.Minute)
					for _, task := range c.plan.tasksOf(id) {
						c.plan.Specs[task].RunAt = runAt
						c.shapes(c.plan.Specs[task])
					}
				}
			})
		},
	})
	// These payloads are so large that each is stored in a separate Cosmos DB document.
	register(feature{
		name: "large-payloads", chance: 0.15, stage: stageScripts,
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				if c.oneIn(2) {
					c.plan.Payloads[t.ID] = strings.TrimSuffix(c.plan.payload(t.ID), "}") + `,"price":10.50,"text":"` + strings.Repeat("x", 9000) + `"}`
					c.shapes(t)
				}
			})
		},
	})
	// This fan-out is so large that its parent is stored in several Cosmos DB documents.
	register(feature{
		name: "large-fan-outs", chance: 0.2, requires: []string{fanOuts}, stage: stageTasks,
		generate: func(c *choice) {
			const parent = "fan0"
			for range 10 {
				child := c.addTask(fmt.Sprint(parent, ":", len(c.plan.Children[parent])), c.anyType(), c.plan.Specs[parent+":0"].At)
				child.Parent, c.plan.Children[parent] = parent, append(c.plan.Children[parent], child.ID)
			}
		},
	})
}

// runAtTime converts a taskSpec.RunAt, an offset from the start, to a time. Virtual time starts in the year 2000.
func runAtTime(runAt time.Duration) time.Time {
	return time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC).Add(runAt.Truncate(second))
}

// runAtField returns the JSON field "runAt" with a trailing comma, or "" if the execution is not scheduled.
func (p *plan) runAtField(id string) string {
	runAt := p.Specs[p.tasksOf(id)[0]].RunAt
	if runAt == 0 {
		return ""
	}
	return fmt.Sprintf(`"runAt":%q,`, runAtTime(runAt).Format(time.RFC3339))
}
