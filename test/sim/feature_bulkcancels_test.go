package sim

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"oneeffect/client"
)

const bulkCancels = "bulk-cancels"

const cancelsType = "an operator cancels a type"

func init() {
	register(feature{
		name: bulkCancels, chance: 0.3, requires: []string{orchestrated}, stage: stageSteps, counts: []string{cancelsType},
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				if !t.Fixed && c.oneIn(6) {
					c.add(step{At: t.At + c.time(second, oneOf(c, 5*second, 30*second, 3*time.Minute)), Kind: cancelsType, Target: t.ID})
				}
			})
		},
		actions: map[string]func(*simulation, step){cancelsType: inBackground((*simulation).cancelType)},
	})
}

// cancelType cancels in bulk all tasks with the same type as st.Target, and repeats the request until it succeeds.
// It then records as cancelled each such task that was submitted earlier and has not finished meanwhile.
func (s *simulation) cancelType(st step) {
	selection := client.Cancellation{Type: s.plan.Tasks[st.Target], Until: time.Now().Add(time.Millisecond), Reason: "recalled"}
	covered, since := slices.DeleteFunc(s.tasks(), func(t *taskSpec) bool { return t.Type != selection.Type }), s.hub.Last()
	s.insist("cancelling the type "+selection.Type, func() bool { return s.cancelPages(&selection) })
	s.count(cancelsType)
	for _, t := range covered {
		if !s.finishedSince(t.ID, since) {
			s.actedOn(st.Feature, t.ID)
			s.cancelSucceeded(t.ID, time.Now())
		}
	}
}

func (s *simulation) cancelPages(next *client.Cancellation) (done bool) {
	for done = true; next != nil; {
		var page client.CancellationPage
		body, _ := json.Marshal(next)
		status, response := s.exchange(http.MethodPost, "/v1/cancellations", string(body), "")
		s.note(cancelsType, next.Type, string(response), status)
		if status != http.StatusOK || json.Unmarshal(response, &page) != nil {
			return false
		}
		done = done && !slices.ContainsFunc(page.Results, func(r client.CancelResult) bool { return r.Result == "failed" })
		next = page.Next
	}
	return done
}

// finishedSince reports whether an execution was FAILED or COMPLETED at any time since position seq of the event log.
func (s *simulation) finishedSince(id string, seq uint64) (finished bool) {
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			if v.container == "executions" && v.id == id && v.doc != nil {
				finished = finished && c.seq >= seq || v.doc.Status == "FAILED" || v.doc.Status == "COMPLETED"
			}
		}
	}
	return finished
}
