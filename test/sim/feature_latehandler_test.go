package sim

import (
	"fmt"
	"sync/atomic"
	"time"
)

// lateType has no handler until its deployment, which is after the faults at the latest.
const lateType = "late"

const deploysHandler = "a release adds a handler"

// lateHandler is whether the workers that start have the handler.
type lateHandler struct{ deployed atomic.Bool }

func init() {
	register(feature{
		name: "late-handler", chance: 0.3, stage: stageTasks, counts: []string{deploysHandler},
		generate: func(c *choice) {
			late := *c.plan.Types[c.anyType()]
			late.Own = true
			c.plan.Types[lateType] = &late
			at := c.time(time.Minute, 8*time.Minute)
			for n, latest := range []time.Duration{time.Minute, at} {
				c.submit(fmt.Sprint("late", n), lateType, c.time(0, latest)).MayFail = true
			}
			if !c.oneIn(3) {
				c.deploy(deploysHandler, at)
			}
		},
		actions: map[string]func(*simulation, step){deploysHandler: func(s *simulation, st step) {
			stateOf[lateHandler](s).deployed.Store(true)
			s.count(st.Kind)
		}},
		worker: func(s *simulation, w *workerSetup) {
			if !s.recovered.Load() && !stateOf[lateHandler](s).deployed.Load() {
				delete(w.types, lateType)
			}
		},
	})
}
