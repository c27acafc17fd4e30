package sim

import (
	"slices"
	"sync/atomic"
	"time"
)

// strandedType gets its next version when the faults end, while its task is half done.
const strandedType = "stranded"

// rollbackDelay lets the reconciler, which doubles its pauses, resend a task more often than checkMessages allows.
const rollbackDelay = drainTimeout - 30*time.Minute

type lateRollback struct {
	due  time.Time
	done atomic.Bool
}

func init() {
	register(feature{
		name: "late-rollback", chance: 0.03, requires: []string{orchestrated}, stage: stageTasks,
		generate: func(c *choice) {
			c.plan.Types[strandedType] = c.listIn(yamlLists, listTypes["order"])
			t := c.submit(strandedType, strandedType, faultPhase-time.Minute)
			t.MayFail, t.Fixed = true, true
			c.plan.Scripts[effectID(t.ID, shipStep.name, 0)] = slices.Repeat([]mishap{{throttles, 2 * time.Minute}}, 3)
		},
		worker: func(s *simulation, w *workerSetup) {
			if t := w.types[strandedType]; t != nil && s.recovered.Load() && !stateOf[lateRollback](s).done.Load() {
				next := *t
				next.Renamed, w.types[strandedType] = true, &next
			}
		},
		resume: func(s *simulation) { stateOf[lateRollback](s).due = time.Now().Add(rollbackDelay) },
		round: func(s *simulation) (pending bool) {
			if r := stateOf[lateRollback](s); !r.due.IsZero() && time.Now().After(r.due) && !r.done.Swap(true) {
				s.stopAll()
				s.restart(s.plan.processes())
			}
			return false
		},
	})
}
