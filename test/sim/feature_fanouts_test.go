package sim

import (
	"fmt"
	"slices"
	"time"
)

const fanOuts = "fan-outs"

// checkParent names the check that a fan-out is not FAILED while a replayed child runs.
const checkParent = "PARENT"

func init() {
	register(feature{
		name: fanOuts, chance: 0.5, requires: []string{orchestrated}, stage: stageTasks, checks: []string{checkParent},
		generate: func(c *choice) {
			for n := range 1 + c.IntN(2) {
				id, at := fmt.Sprint("fan", n), c.time(0, 8*time.Minute)
				c.add(step{At: at, Kind: submits, Target: id})
				for i := range 2 + c.IntN(3) {
					child := c.addTask(fmt.Sprint(id, ":", i), c.anyType(), at)
					child.Parent, c.plan.Children[id] = id, append(c.plan.Children[id], child.ID)
				}
			}
		},
		observe: (*simulation).observeParent,
		check:   (*simulation).checkParentsEnded,
	})
}

// observeParent checks a fan-out's reported status against its children. It reads the children later than that status,
// but no child can restart in between. Only the simulated operator replays, and it waits for this check to finish.
func (s *simulation) observeParent(r taskReport) {
	children := s.plan.Children[r.id]
	if children != nil && r.status != "RUNNING" && r.effect == "none" {
		s.expect(checkNone, len(r.applied()) == 0, "%s is %s with the effect none, but the ledger has %v", r.id, r.status, r.applied())
	}
	for _, id := range children {
		switch {
		case r.status == "COMPLETED":
			s.checkAllSteps(r.id, id)
		case r.status == "FAILED" && !s.plan.causes(azureFails):
			child, _ := s.console.get(id)
			s.expect(checkParent, child.status != "RUNNING", "%s is FAILED while its child %s runs", r.id, id)
		}
	}
}

func (s *simulation) checkParentsEnded() {
	for _, id := range s.executions() {
		children := s.plan.Children[id]
		if children == nil || s.cancelledWith(id) {
			continue
		}
		want := "COMPLETED"
		if slices.ContainsFunc(children, func(child string) bool { return s.report(child).status != want }) {
			want = "FAILED"
		}
		s.expect(checkEnds, s.report(id).status == want, "%s is %s, want %s", id, s.report(id).status, want)
	}
}
