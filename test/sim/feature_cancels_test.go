package sim

import (
	"cmp"
	"net/http"
	"strings"
	"time"
)

const checkCancel = "CANCEL" // after a cancel, only a call that was already authorised runs

func init() {
	register(feature{
		name: "cancels", chance: 0.5, requires: []string{orchestrated}, stage: stageSteps,
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				at := t.At + c.time(second, oneOf(c, 10*second, 90*second, 5*time.Minute))
				switch {
				case strings.HasSuffix(t.ID, ":0") && c.oneIn(2):
					c.add(step{At: at, Kind: cancels, Target: t.Parent})
				case c.oneIn(5):
					c.add(step{At: at, Kind: cancels, Target: t.ID})
				}
			})
		},
		actions: map[string]func(*simulation, step){cancels: inBackground(func(s *simulation, st step) { s.cancel(st.Target) })},
	})
	register(feature{
		name: "cancel-checks", requires: []string{orchestrated}, checks: []string{checkCancel},
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				s.checkCancelled(t.ID)
			}
		},
	})
}

// cancel cancels an execution through the API. It repeats the request after a 503, as the API advises.
func (s *simulation) cancel(id string) {
	since, status := time.Now(), 0
	s.insist("cancelling "+id, func() bool {
		status = s.callAPI(http.MethodPost, "/v1/executions/"+id+"/cancel", `{"reason":"not needed"}`, "*")
		s.note(cancels, id, "", status)
		return status != 0 && status < http.StatusInternalServerError
	})
	if status == http.StatusOK {
		s.cancelSucceeded(id, since)
	}
}

// cancelSucceeded records the time from which the checks treat a task as cancelled. Normally that is the time of the
// first cancel request. If the simulation makes Azure fail, that request may have failed, so the time of the successful
// response is used instead.
func (s *simulation) cancelSucceeded(id string, requested time.Time) {
	if s.plan.causes(azureFails) {
		requested = time.Now()
	}
	s.records.Lock()
	defer s.records.Unlock()
	s.cancelled[id] = cmp.Or(s.cancelled[id], requested)
	for _, task := range s.plan.tasksOf(id) {
		stateOf[halts](s).at[task] = cmp.Or(stateOf[halts](s).at[task], s.hub.Last())
	}
}

// cancelledAt returns when a task or its parent was first cancelled, or the zero time.
func (s *simulation) cancelledAt(id string) time.Time {
	s.records.Lock()
	defer s.records.Unlock()
	parent, _, _ := strings.Cut(id, ":")
	if own := s.cancelled[id]; !own.IsZero() && own.Before(s.cancelled[parent]) {
		return own
	}
	return cmp.Or(s.cancelled[parent], s.cancelled[id])
}

func (s *simulation) cancelledWith(id string) bool { return !s.cancelledAt(id).IsZero() }

// checkCancelled checks that at most one call continues after a task is cancelled. If Azure has no faults, that call
// must have started before the cancel. If Azure has faults, the call may start until the worker's lease expires.
func (s *simulation) checkCancelled(task string) {
	at, faults := s.cancelledAt(task), s.plan.causes(azureFails)
	if at.IsZero() {
		return
	}
	allowed, until := "", at.Add(callTimeout)
	if faults {
		until = until.Add(leaseTime)
	}
	s.checked.exercise(checkCancel)
	// Find the step, if any, whose call was authorised before the cancel but was delayed by middleware or a rate limit.
	waited := ""
	for _, w := range stateOf[unrulyMiddleware](s).history(task, waitsEarly) {
		if !w.at.After(at) {
			waited = originalName(w.step)
		}
	}
	for _, request := range s.vendor.requests(task) {
		if s.plan.typeOf(task).FleetRate.Calls > 0 && waited == "" && request.at.After(at) && request.at.Sub(at) <= tokenLead {
			waited = request.step
		}
		early := !request.at.After(at) || request.delayedSend()
		if early != faults && (early || allowed == "") {
			allowed = request.step
		}
		s.expect(checkCancel, early || (request.step == allowed || request.step == waited) && !request.at.After(until), "%s calls %s %v after its cancel", task, request.step, request.at.Sub(at))
	}
}
