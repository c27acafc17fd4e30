package sim

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"time"

	"oneeffect/internal/message"
)

const (
	shortOutage = "outage"
	longOutage  = "long-outage" // an outage past the tasks' deadline or, on an existing queue, their key window
)

// checkDeadline names the check that a task does not start if an outage has delayed it past its deadline.
const checkDeadline = "DEADLINE"

// heldBackType is a task type that gets so many tasks during a long outage that its circuit breaker is sure to
// open.
const heldBackType = "held-back"

func init() {
	register(feature{
		name: shortOutage, chance: 0.3, causes: tasksFail, stage: stageSteps, counts: []string{string(isDown)},
		generate: func(c *choice) {
			s, from := oneOf(c, chargeStep, shipStep, mailStep, refundStep), oneOf(c, 0, c.time(0, 5*time.Minute))
			if !c.oneIn(4) { // usually take down an endpoint that a task is about to call
				t := c.plan.Specs[oneOf(c, slices.Sorted(maps.Keys(c.plan.Specs))...)]
				s, from = oneOf(c, c.plan.formOf(t.ID).effects(c.plan, t)...).step, max(t.At-c.time(0, time.Minute), 0)
			}
			c.takeDown(s, from, c.time(time.Minute, 10*time.Minute))
		},
	})
	register(feature{
		name: longOutage, chance: 0.08, steady: true, causes: tasksFail, stage: stageForms, checks: []string{checkDeadline},
		generate: func(c *choice) {
			c.plan.Morning = 24*time.Hour - c.time(4*time.Minute, 8*time.Minute)
			c.takeDown(oneOf(c, shipStep, mailStep), 0, 24*time.Hour+c.time(15*time.Minute, 35*time.Minute))
			c.plan.Types[heldBackType] = c.anyList(listTypes["parcel"])
			if !c.plan.causes(azureFails) {
				c.plan.Workers, c.plan.Slots = 1, 1+c.IntN(2)
				for n := range 12 {
					c.submit(fmt.Sprint("held", n), heldBackType, c.time(0, 3*time.Minute)).Fixed = true
				}
			}
		},
		start:   func(s *simulation) { stateOf[unstarted](s).deadlines = map[string]time.Time{} },
		observe: (*simulation).observeHeldBack,
	})
}

func (c *choice) takeDown(s vendorStep, from, d time.Duration) {
	status := oneOf(c, 0, http.StatusServiceUnavailable, http.StatusTooManyRequests)
	c.plan.Outages = append(c.plan.Outages, vendorOutage{Feature: c.feature, Step: s.name, Status: status, From: from, Until: from + d})
}

var refusedCall = regexp.MustCompile(`//(\w+)\.example[^{}]*connection refused`)

// refusedBy returns the features whose downstream outages gave a task the error "connection refused". It searches
// the task's claim for that error, because the downstream saw no request.
func (s *simulation) refusedBy(task string) (features []string) {
	c := s.h.claim(s.claimID(task))
	if c == nil {
		return nil
	}
	for _, match := range refusedCall.FindAllSubmatch(c.text, -1) {
		outages := slices.DeleteFunc(slices.Clone(s.plan.Outages), func(o vendorOutage) bool { return o.Status != 0 || o.Step != string(match[1]) })
		if len(outages) == 1 {
			features = append(features, outages[0].Feature)
		}
	}
	return features
}

// unstarted records each task's deadline as last reported before the task's first downstream request. A later report
// may show another deadline, because an applied step extends it.
type unstarted struct{ deadlines map[string]time.Time }

func (s *simulation) observeHeldBack(r taskReport) {
	requests, deadlines := s.vendor.requests(r.id), stateOf[unstarted](s).deadlines
	if len(requests) == 0 {
		deadlines[r.id] = r.deadline
		return
	}
	deadline := deadlines[r.id]
	if r.run != 1 || deadline.IsZero() || requests[0].at.After(r.at) || s.plan.causes(azureFails) || s.plan.has(longPause) || s.plan.Specs[r.id].Program != nil || s.plan.typeOf(r.id).Deadline > 0 {
		return
	}
	first := requests[0].at
	doomed := r.reason == message.DeadlinePassed || s.plan.Tasks[r.id] == heldBackType && first.Before(s.start.Add(s.plan.Outages[0].Until))
	s.expect(checkDeadline, !doomed || !first.After(deadline), "%s starts its first step after its deadline, although it cannot finish", r.id)
}
