package sim

import (
	"slices"
	"time"
)

// longSleep is the feature in which workflows sleep for days, possibly past notAfter and the retention of claims.
// The simulation skips that time in its epilogue, when all other work has finished.
const longSleep = "long-sleep"

type longSleepPlan struct{ Night time.Duration }

func init() {
	register(feature{
		name: longSleep, chance: 0.15, requires: []string{workflows}, stage: stagePrograms,
		generate: func(c *choice) {
			// A sleep must still count as dormant after a long pause, which takes up to 60 hours.
			night := max(c.time(2*24*time.Hour, 70*24*time.Hour), 4*24*time.Hour)
			if c.plan.has(largeValues) {
				night = 300 * 24 * time.Hour
			}
			planning[longSleepPlan](c).Night = night
			c.eachProgram(func(c *choice, t *taskSpec) {
				if !c.oneIn(3) {
					t.Dormant = true
					// Without a retry queue, a sleeping workflow keeps its message locked, and may sleep for at most an
					// hour. This longer sleep then fails the task.
					t.MayFail = t.MayFail || c.plan.has(noRetryQueue)
					t.Program[c.insert(t, instruction{Op: opSleep, Wait: night + c.time(0, 5*time.Minute)})].Branch = false
				}
			})
		},
		epilogue: func(s *simulation) {
			for range maxNights {
				s.sleepOneNight()
				if !slices.ContainsFunc(s.executions(), func(id string) bool { return !s.isClosed(id) && s.dormant(s.report(id)) }) {
					return
				}
			}
		},
	})
}

// maxNights limits how many long workflow sleeps the simulation waits for at its end. One is not enough, because
// an operator's repair restarts a workflow, which then sleeps again.
const maxNights = 5

// sleepOneNight lets the time of one long sleep pass, so that the sleeping workflows wake up and finish. It first
// marks the reports of all other tasks as final, because their claims may expire meanwhile.
func (s *simulation) sleepOneNight() {
	for _, id := range s.executions() {
		closed := s.isClosed(id) || !slices.ContainsFunc(s.plan.tasksOf(id), func(task string) bool { return s.dormant(s.report(task)) })
		s.records.Lock()
		s.closed[id] = closed
		s.records.Unlock()
	}
	s.stopAll()
	s.sleepDisconnected(planned[longSleepPlan](s.plan).Night)
	s.restart(s.plan.processes())
	s.settle()
}

// dormant reports whether a task is in a sleep with more than a day left, or a running fan-out has such a child.
func (s *simulation) dormant(r taskReport) bool {
	if children := s.plan.Children[r.id]; children != nil {
		return r.status == "RUNNING" && slices.ContainsFunc(children, func(id string) bool { return s.dormant(s.report(id)) })
	}
	if r.status != "RUNNING" || !s.plan.Specs[r.id].Dormant {
		return false
	}
	c := s.h.claim(s.claimID(r.id))
	return c != nil && c.doc != nil && c.doc.Workflow.Wait.Until.After(time.Now().Add(24*time.Hour)) && c.doc.Workflow.Wait.Kind == "sleep"
}
