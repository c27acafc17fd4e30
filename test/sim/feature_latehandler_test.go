package sim

import (
	"maps"
	"sync/atomic"
	"time"
)

// lateType is a task type whose handler is deployed during the simulation, at the latest when the faults end.
const lateType = "late"

const deploysHandler = "a release adds a handler"

// lateHandler records whether newly started workers have the handler of lateType.
type lateHandler struct{ deployed atomic.Bool }

func init() {
	register(feature{
		name: "late-handler", chance: 0.3, stage: stageTasks, counts: []string{deploysHandler},
		generate: func(c *choice) {
			late := *c.plan.Types[c.anyType()]
			late.Own, late.Late = true, true
			c.plan.Types[lateType] = &late
			c.submit("late", lateType, c.time(0, time.Minute)).MayFail = true
			if c.oneIn(3) {
				return
			}
			at := c.time(time.Minute, 8*time.Minute)
			c.deploy(deploysHandler, at)
			// Also delay the handler of a task type that other features use. That needs at least three types: two are
			// then late, and a worker without any handler exits.
			if len(c.plan.Types) > 2 {
				c.shareType(at, func(t *taskType) { t.Late = true })
			}
		},
		actions: map[string]func(*simulation, step){deploysHandler: func(s *simulation, st step) {
			stateOf[lateHandler](s).deployed.Store(true)
			s.count(st.Kind)
		}},
		worker: func(s *simulation, w *workerSetup) {
			if !s.recovered.Load() && !stateOf[lateHandler](s).deployed.Load() {
				maps.DeleteFunc(w.types, func(_ string, t *taskType) bool { return t.Late })
			}
		},
	})
}
