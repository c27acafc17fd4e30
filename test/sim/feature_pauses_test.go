package sim

import (
	"maps"
	"slices"
	"time"
)

const (
	shortPauses = "pauses"
	longPause   = "long-pause" // a pause that lasts past the tasks' deadline
)

const checkPaused = "PAUSED" // a pause alone fails no task

func init() {
	register(feature{
		name: shortPauses, chance: 0.4, requires: []string{orchestrated}, stage: stageSteps,
		generate: func(c *choice) {
			for range 1 + c.IntN(2) {
				at, paused := c.time(0, 8*time.Minute), c.plan.Tasks[oneOf(c, slices.Sorted(maps.Keys(c.plan.Tasks))...)]
				c.add(step{At: at, Kind: pausesType, Target: paused})
				c.add(step{At: at + c.time(30*second, 6*time.Minute), Kind: resumesType, Target: paused})
			}
		},
		actions: map[string]func(*simulation, step){
			pausesType:  inBackground(func(s *simulation, st step) { s.setPause(st, "pause") }),
			resumesType: inBackground(func(s *simulation, st step) { s.setPause(st, "resume") }),
		},
		resume: func(s *simulation) { s.resumeTypes(shortPauses) },
	})
	register(feature{
		name: longPause, chance: 0.12, steady: true, requires: []string{orchestrated}, stage: stageSteps, checks: []string{checkPaused},
		generate: (*choice).pauseOverDeadline,
		resume:   func(s *simulation) { s.resumeTypes(longPause) },
		observe: func(s *simulation, r taskReport) {
			// Skip simulations that also have short pauses, because resuming from one may end the long pause early.
			if s.spared(r.id) && !s.plan.has(shortPauses) && !s.cancelledWith(r.id) {
				s.expect(checkPaused, r.status != "FAILED", "%s failed with %s after nothing but a pause", r.id, r.reason)
			}
		},
	})
}

func (c *choice) pauseOverDeadline() {
	c.plan.Morning, c.plan.ResumeFirst = c.time(25*time.Hour, 60*time.Hour), c.oneIn(2)
	for i, outage := range c.plan.Outages {
		if outage.Feature == longOutage {
			c.plan.Outages[i].Until = c.plan.Morning + c.time(5*time.Minute, 15*time.Minute)
		}
	}
	at := c.time(time.Minute, 5*time.Minute)
	for _, name := range slices.Sorted(maps.Keys(c.plan.Types)) {
		c.add(step{At: at, Kind: pausesType, Target: name})
	}
	c.eachTask(func(c *choice, t *taskSpec) {
		c.script(t, func(s vendorStep, script []mishap) []mishap {
			// Throttle only steps with a single request. If a step's second request is throttled, its first was
			// applied, so its outcome is unknown. The task could then fail because its key window expires during the
			// pause.
			if !t.Fixed && s.idempotent && s.items == 1 && c.oneIn(2) {
				return slices.Insert(script, 0, mishap{throttles, c.time(second, time.Minute)})
			}
			return script
		})
	})
}

func (s *simulation) setPause(st step, action string) {
	s.note(action+" requested", st.Target, "", 0)
	body := map[string]string{"pause": `{"reason":"maintenance","early":true}`, "resume": `{"reason":"maintenance"}`}[action] // faults may keep every worker from registering
	s.insist(action, func() bool { return apiConsole{s}.post("/v1/types/"+st.Target+"/"+action, body) })
	s.note(action, st.Target, "", 0)
	for _, t := range s.tasks() {
		if t.Type == st.Target && !s.ended(s.report(t.ID)) {
			s.actedOn(st.Feature, t.ID)
		}
	}
}

func (s *simulation) resumeTypes(feature string) {
	for _, st := range s.plan.Steps {
		if st.Kind == pausesType && st.Feature == feature {
			s.setPause(st, "resume")
		}
	}
}
