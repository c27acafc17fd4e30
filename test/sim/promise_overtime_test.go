package sim

import (
	"maps"
	"slices"
	"time"

	"oneeffect/internal/message"
)

const checkOvertime = "OVERTIME" // no task keeps waiting past the deadline that the API shows

// longestBackoff is how long a task may keep waiting after its deadline, because it fails only when its backoff ends.
const longestBackoff = 6 * time.Minute

// resendDelay is how long the reconciler may take, according to the runbook, to resend a task whose message was lost.
const resendDelay = 15 * time.Minute

// heldBack records, for each task, the first report that showed it waiting for its downstream or its handler.
type heldBack struct{ since map[string]taskReport }

func init() {
	register(feature{
		name: "deadlines", chance: 0.3, causes: tasksFail, stage: stageSteps,
		generate: func(c *choice) {
			for _, name := range slices.Sorted(maps.Keys(c.plan.Types)) {
				if t := c.plan.Types[name]; (t.Form == goLists || t.Form == workflows) && (!t.Own || name == lateType) && !c.oneIn(4) {
					t.Deadline = c.time(20*second, 4*time.Minute)
				}
			}
			c.eachTask(func(c *choice, t *taskSpec) {
				if c.plan.typeOf(t.ID).Deadline > 0 {
					c.shapes(t)
				}
			})
			if !c.oneIn(3) {
				c.takeDown(oneOf(c, chargeStep, shipStep, shipStep), c.time(0, 3*time.Minute), c.time(10*time.Minute, 28*time.Minute))
			}
		},
	})
	register(feature{
		name: "promise-overtime", requires: []string{orchestrated}, checks: []string{checkOvertime},
		start:   func(s *simulation) { stateOf[heldBack](s).since = map[string]taskReport{} },
		recover: func(s *simulation) { clear(stateOf[heldBack](s).since) },
		observe: (*simulation).observeOvertime,
	})
}

func (s *simulation) observeOvertime(r taskReport) {
	series := stateOf[heldBack](s).since
	waits := slices.Contains([]string{"breaker-open", "retrying", "polling", "queued", "handler-changed", "no-handler"}, r.waiting)
	if r.status != "RUNNING" || !waits || s.plan.causes(azureFails) && !s.recovered.Load() || r.waiting == "queued" && !s.vendor.anyDown() || s.mayLackMessage(r.id) {
		delete(series, r.id)
		return
	}
	first, ok := series[r.id]
	if !ok || first.run != r.run || !first.deadline.Equal(r.deadline) {
		series[r.id] = r
	} else if over := r.at.Sub(message.Latest(first.at, r.deadline)); over > 0 {
		if s.messageDeleted(r.id) {
			over -= resendDelay
		}
		s.expect(checkOvertime, over <= longestBackoff+s.plan.serverClockError(), "%s still waits (%s) in run %d more than %v after its deadline %s", r.id, r.waiting, r.run, longestBackoff, r.deadline.Format(time.DateTime))
	}
}

// mayLackMessage reports whether the queue has lost its messages since a task's claim was written. Such a task is
// allowed to wait past its deadline. checkFinishes checks that it recovers.
func (s *simulation) mayLackMessage(task string) bool {
	since := s.start
	if c := s.h.claim(task); c != nil {
		since = time.Unix(c.doc.Stamp, 0)
	}
	return s.lostSince(since, "")
}

// anyDown reports whether an endpoint has an outage.
func (v *vendor) anyDown() bool {
	return slices.ContainsFunc(vendorSteps, func(s vendorStep) bool {
		_, down := v.outageAt(s.name, "")
		return down
	})
}
