package sim

import "time"

// lateType has no handler until its deployment, after the faults.
const lateType = "late"

func init() {
	register(feature{
		name: "late-handler", chance: 0.3, stage: stageTasks,
		generate: func(c *choice) {
			late := *c.plan.Types[c.anyType()]
			late.Own = true
			c.plan.Types[lateType] = &late
			c.submit("late", lateType, c.time(0, time.Minute)).MayFail = true
		},
		worker: func(s *simulation, w *workerSetup) {
			if !s.recovered.Load() {
				delete(w.types, lateType)
			}
		},
	})
}
