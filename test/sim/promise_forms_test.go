package sim

import (
	"fmt"
	"slices"
	"time"

	"oneeffect/emulator/control"
)

// checkForms checks that the same steps give the same result in every kind of handler (see allForms), apart from
// documented differences.
const checkForms = "FORMS"

var allForms = []string{goLists, yamlLists, conditionalLists, workflows}

// repeatable lists the downstream behaviours to use for tasks whose results are compared with each other. Their result
// does not depend on the random length of a backoff.
var repeatable = []behaviour{
	breaksBefore, throttles, unavailable, forbids, unauthorised, breaksAfter, failsBefore, failsAfter, storesFailure, storesDecline,
	gatewayFails, gatewayUnavailable, gatewayThrottles, gatewayTimesOut,
}

const (
	queuedType  = "queued"
	queuedTasks = 10
	holdBack    = "hold-back"
)

func init() {
	register(feature{
		name: "four-forms", chance: 0.25, steady: true, stage: stageTasks, checks: []string{checkForms},
		generate: (*choice).sameSteps, check: (*simulation).compareForms,
	})
	register(feature{
		name: holdBack, chance: 0.1, steady: true, causes: tasksFail, stage: stageTasks,
		generate: func(c *choice) {
			c.plan.Types[queuedType] = c.anyList(listTypes["parcel"])
			c.takeDown(mailStep, 0, 8*time.Minute)
			for n := range time.Duration(queuedTasks) {
				c.submit(fmt.Sprint("queued", int(n)), queuedType, n*20*second).Fixed = true
			}
		},
		check: (*simulation).checkHoldBack,
	})
}

// anyList returns a task type with the given steps, as a Go list, a YAML list or a YAML list with compensations.
func (c *choice) anyList(steps []vendorStep) *taskType {
	t := oneOf(c, c.conditional(steps), c.conditional(steps), &taskType{Form: goLists, Steps: steps}, &taskType{Form: yamlLists, Steps: steps})
	t.Own = true
	return t
}

// sameSteps plans four tasks with the same steps, one for each kind of handler in allForms. The downstream fails
// only one of the steps. Otherwise the results would differ, because a list of steps limits the tries of the whole
// task, and a workflow limits the tries of each step.
func (c *choice) sameSteps() {
	steps := listTypes[oneOf(c, "order", "parcel", "invite")]
	at, troubled := c.time(0, 8*time.Minute), c.IntN(len(steps))
	var script []mishap
	for range 1 + c.IntN(4) {
		script = append(script, c.comparableMishap(repeatable))
	}
	for _, form := range allForms {
		declared, item := &taskType{Form: form, Steps: steps, Own: true}, 0
		switch form {
		// Give only the last step a compensation. A compensation runs when a later step fails, so this one never runs,
		// and cannot make the result differ from that of the other forms.
		case conditionalLists:
			declared.Undo, declared.SkipsBefore = append(make([]vendorStep, len(steps)-1), refundStep), c.IntN(len(steps)+1)
		case workflows:
			declared.Steps, item = nil, troubled
		}
		c.plan.Types["same."+form] = declared
		t := c.submit("same-"+form, "same."+form, at)
		t.Compared, t.MayFail, t.Program = true, true, nil
		for _, s := range steps {
			if form == workflows {
				t.Program = append(t.Program, instruction{Step: s})
			}
		}
		c.plan.Scripts[effectID(t.ID, steps[troubled].name, item)] = script
	}
}

// compareForms checks that the tasks of sameSteps have the same result in their first run. It does nothing if
// faults other than the scripted downstream responses may have affected them.
func (s *simulation) compareForms() {
	if s.plan.causes(azureFails) || len(s.plan.Outages) > 0 || s.plan.Morning > 0 {
		return
	}
	want := ""
	for _, form := range allForms {
		id := "same-" + form
		versions := s.claimsOf(id)
		n := slices.IndexFunc(versions, func(v claimVersion) bool { return v.Status != "IN_PROGRESS" })
		// Without a retry queue a sleep is limited to an hour, so a workflow with a long sleep fails.
		sleepsInPlace := s.plan.Specs[id].Dormant && s.plan.has(noRetryQueue)
		if n < 0 || sleepsInPlace || s.cancelledWith(id) || s.outlivedMessage(id, versions[n].at) {
			continue
		}
		end := versions[n]
		got := fmt.Sprintf("%s with the effect %s", end.Status, end.effect)
		if end.Failure != nil {
			got += fmt.Sprintf(", %s, replay %v", end.Failure.Reason, end.replay(end.at))
		}
		for _, request := range s.comparedRequests(id) {
			if request.seq < end.seq {
				got += "; " + string(request.did)
			}
		}
		if want == "" {
			want = got
		}
		s.expect(checkForms, got == want, "%s ends %s, and another form %s", id, got, want)
	}
}

// checkHoldBack checks that tasks do not start their first step while the circuit breaker of a later step is open.
// Each worker has its own breaker, which opens after three failures.
func (s *simulation) checkHoldBack() {
	end := s.start.Add(8 * time.Minute)
	// Skip the check after a restart or a delay. A new worker starts with closed circuit breakers, and after a delay
	// many tasks may start at once.
	disturbed := slices.ContainsFunc(s.h.events, func(e control.Event) bool {
		delays := e.Kind == "rule-reached" && e.Entity != notifyTopic || e.Kind == "cut off" || e.Kind == "throttled" || isLoss(e) || e.Kind == "pause" && e.Key == queuedType
		return e.Kind == "ended" && e.At.Before(end) || delays && e.At.Before(s.start.Add(4*time.Minute))
	})
	if disturbed || s.clockJumped() || slices.ContainsFunc(s.plan.Outages, func(o vendorOutage) bool { return o.Step == chargeStep.name }) {
		return
	}
	started := 0
	for n := range queuedTasks {
		id := fmt.Sprint("queued", n)
		if requests := s.vendor.requests(id); len(requests) > 0 && requests[0].at.Before(end) {
			started++
		}
	}
	s.expect(checkForms, started <= 3*s.plan.Workers+1, "%d of %d tasks (%s) start behind an open breaker", started, queuedTasks, s.plan.Types[queuedType].Form)
}
