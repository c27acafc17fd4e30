package sim

import "time"

const gracefulStops = "graceful-stops"

// checkStop names the check that no task fails only because processes were shut down gracefully.
const checkStop = "STOP"

func init() {
	register(feature{
		name: gracefulStops, chance: 0.4, steady: true, stage: stageSteps, checks: []string{checkStop},
		generate: func(c *choice) {
			for range c.IntN(3) {
				c.stopWorker(c.time(0, 14*time.Minute))
			}
			c.eachTask((*choice).stopDuringCalls)
		},
		actions: map[string]func(*simulation, step){terminates: (*simulation).disturbProcess},
		observe: func(s *simulation, r taskReport) {
			if s.spared(r.id) && s.plan.Morning == 0 && !s.cancelledWith(r.id) {
				s.expect(checkStop, r.status != "FAILED", "%s failed with %s after nothing but graceful stops", r.id, r.reason)
			}
		},
	})
}

// stopDuringCalls slows a task's calls, and stops a worker meanwhile. It prefers tasks that have no other reason
// to fail.
func (c *choice) stopDuringCalls(t *taskSpec) {
	if t.MayFail && !c.oneIn(4) || t.Fixed || t.Compared {
		return
	}
	c.script(t, func(s vendorStep, script []mishap) []mishap {
		if s.items > 1 { // this step makes several requests, which would exceed its timeout if they were slow
			return script
		}
		return append(script, mishap{succeedsSlowly, c.time(15*second, callTimeout-second)})
	})
	c.stopWorker(t.At + c.time(0, 30*second))
}

func (c *choice) stopWorker(at time.Duration) {
	c.add(step{At: at, For: c.time(second, 20*second), Kind: terminates, Target: c.anyWorker()})
}

// disturbProcess injects a fault into the process st.Target. For the statistics, it records that the fault affects
// the tasks whose claims that process holds.
func (s *simulation) disturbProcess(st step) {
	s.mu.Lock()
	process := s.slots[st.Target].id
	s.mu.Unlock()
	s.actedOn(st.Feature, s.heldBy(process)...)
	s.inject(st)
}
