package sim

import (
	"fmt"
	"sync"
	"time"
)

// The kinds of deployment that change the workflow function. A worker keeps its old code until it is restarted.
const (
	deploysPatch  = "a release adds a step behind Patched"
	revertsPatch  = "the release with the patch is rolled back"
	deploysBroken = "a release contradicts the journals"
	rollsBack     = "a release is rolled back"
)

const replaysRolledBack = "operator: replays after a rollback"

// releases records which version of the workflow function a newly started worker runs.
type releases struct {
	mu     sync.Mutex
	next   release
	canary string
}

// patchPlan optionally names a canary: a worker that runs the patched workflow function from the start.
type patchPlan struct{ Canary string }

func (r *releases) of(slot string) release {
	r.mu.Lock()
	defer r.mu.Unlock()
	code := r.next
	code.patched = code.patched || slot != "" && slot == r.canary
	return code
}

func (r *releases) change(f func(*release)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.next)
}

func init() {
	register(feature{
		name: "patches", chance: 0.3, requires: []string{workflows}, stage: stagePrograms, counts: []string{deploysPatch},
		generate: func(c *choice) {
			c.eachProgram(func(c *choice, t *taskSpec) {
				for range c.IntN(3) {
					i := c.call()
					i.Patch, i.Lead = true, oneOf(c, 0, 0, 1, 2, 4)
					c.insert(t, i)
				}
			})
			for range 1 + c.IntN(5) { // each deployment or rollback reaches only some of the workers
				c.deploy(oneOf(c, deploysPatch, deploysPatch, revertsPatch), c.time(0, 12*time.Minute))
			}
			planning[patchPlan](c).Canary = oneOf(c, "", "worker-1")
		},
		actions: map[string]func(*simulation, step){
			deploysPatch: func(s *simulation, st step) { s.release(st, func(r *release) { r.patched = true }) },
			revertsPatch: func(s *simulation, st step) { s.release(st, func(r *release) { r.patched = false }) },
		},
		start:   func(s *simulation) { stateOf[releases](s).canary = planned[patchPlan](s.plan).Canary },
		recover: func(s *simulation) { stateOf[releases](s).change(func(r *release) { r.patched = true }) },
	})
	register(feature{
		name: "broken-release", chance: 0.2, requires: []string{workflows}, causes: tasksFail, stage: stageSteps, counts: []string{deploysBroken, replaysRolledBack},
		generate: func(c *choice) {
			at := c.time(2*time.Minute, 8*time.Minute)
			c.deploy(deploysBroken, at)
			c.deploy(rollsBack, at+c.time(time.Minute, 5*time.Minute))
		},
		actions: map[string]func(*simulation, step){
			deploysBroken: func(s *simulation, st step) {
				broken := s.breakages(st)
				s.release(st, func(r *release) { r.broken = broken })
			},
			rollsBack: func(s *simulation, st step) { s.release(st, func(r *release) { r.broken = nil }) },
		},
		recover: func(s *simulation) { stateOf[releases](s).change(func(r *release) { r.broken = nil }) },
	})
}

func (c *choice) deploy(kind string, at time.Duration) {
	c.add(step{At: at, Kind: kind, N: c.IntN(3)})
	for range 2 {
		c.stopWorker(at + c.time(second, 30*second))
	}
}

func (s *simulation) release(st step, change func(*release)) {
	stateOf[releases](s).change(change)
	s.note(st.Kind, "", fmt.Sprint(stateOf[releases](s).of("")), 0)
	s.count(st.Kind)
}

// breakages chooses an incompatible code change for each workflow. The change affects the newest applied step, whose
// result may not be recorded yet. Changing a step that has not run yet would be compatible: the workflow would run the
// changed step, and break only when the release is rolled back.
func (s *simulation) breakages(st step) map[string]breakage {
	broken := map[string]breakage{}
	for n, t := range s.tasks() {
		for _, e := range s.vendor.entries(t.ID) {
			if t.Program != nil && !t.Fixed && !t.Compared && e.step == t.Program[e.item].Step.name {
				broken[t.ID] = breakage{e.item, []string{renamesStep, dropsStep, failsAtStep}[(n+st.N)%3]}
				s.actedOn(st.Feature, t.ID)
			}
		}
	}
	return broken
}
