package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/emulator/control"
)

// splitTypes is the feature in which only one worker has the handler of certain task types, until the faults end.
const splitTypes = "split-types"

const (
	checkHandOn = "HANDON" // within seconds, a task reaches the worker that has its handler
	checkDeploy = "DEPLOY" // the API does not advise deploying a handler that a live worker has
)

const (
	maxHops    = 5 // a task is passed between workers this many times, once a second, and then backs off
	handOnTime = 10 * second
	missedTime = 45 * second // replaces handOnTime if the worker with the handler is busy, or others get the task
	noticeTime = 15 * second // how long the API may take to learn of a new worker
)

type splitPlan struct {
	Only map[string]string // for each task type, the only worker that has its handler
	Busy bool              // the tasks are slow, and there are five times as many as a worker has slots
}

func (p *plan) isSplit(taskType string) bool { return planned[splitPlan](p).Only[taskType] != "" }

// missingHandlers has the reports of tasks that wait for a handler.
type missingHandlers struct {
	mu      sync.Mutex
	reports []taskReport
}

func init() {
	vendorSteps = slices.Concat(vendorSteps, endpoints(splitTypes))
	register(feature{
		name: splitTypes, chance: 0.12, steady: true, stage: stageTasks, checks: []string{checkHandOn},
		generate: (*choice).splitTypes,
		worker: func(s *simulation, w *workerSetup) {
			for name, slot := range planned[splitPlan](s.plan).Only {
				if w.slot != slot && slices.Contains(s.plan.processes(), w.slot) && !s.recovered.Load() {
					delete(w.types, name)
				}
			}
		},
		check: (*simulation).checkHandOn,
	})
	register(feature{
		name: "promise-deploy", requires: []string{orchestrated}, checks: []string{checkDeploy},
		observe: func(s *simulation, r taskReport) {
			if m := stateOf[missingHandlers](s); r.waiting == "no-handler" {
				m.mu.Lock()
				defer m.mu.Unlock()
				m.reports = append(m.reports, r)
			}
		},
		check: (*simulation).checkDeploy,
	})
}

func (c *choice) splitTypes() {
	c.plan.Workers = max(c.plan.Workers, 2)
	only, owner, from := map[string]string{}, c.anyWorker(), c.time(10*second, 3*time.Minute)
	planning[splitPlan](c).Only = only
	for _, name := range slices.Sorted(maps.Keys(c.plan.Types)) {
		if !c.plan.Types[name].Own && c.oneIn(2) {
			only[name] = c.anyWorker()
		}
	}
	// The last task arrives while no worker has its handler.
	away := from + c.time(2*time.Minute, 5*time.Minute)
	c.add(step{At: away, For: c.time(5*second, 20*second), Kind: terminates, Target: owner})
	busy, times := c.oneIn(3), every(oneOf(c, 0, 2*second, 20*second), 4, from)
	if planning[splitPlan](c).Busy = busy; busy {
		times = every(0, 5*c.plan.Slots, from)
	}
	shared := *c.ownType(oneOf(c, goLists, yamlLists), oneOf(c, endpoints(splitTypes)...), append(times, away+3*second)...)
	for n := range times {
		if busy {
			c.script(c.plan.Specs[fmt.Sprint(splitTypes, n)], func(vendorStep, []mishap) []mishap { return []mishap{{Does: succeedsSlowly, Takes: 4 * second}} })
		}
	}
	// A worker without any handler exits, so add a task type, "everywhere", that all workers can handle.
	only[splitTypes], c.plan.Types["everywhere"] = owner, &shared
}

func (s *simulation) checkHandOn() {
	for _, e := range s.h.events {
		if slot := planned[splitPlan](s.plan).Only[s.plan.Tasks[e.CorrelationID]]; e.Kind == "delivered" && isWorker(e.Client) && slot != "" && slot != slotOf(e.Client) {
			s.actedOn(splitTypes, e.CorrelationID)
		}
	}
	calls := s.callsOf(splitTypes)
	for _, t := range s.tasksOfType(splitTypes) {
		e := s.firstOf(t.ID, "enqueued")
		if e == nil {
			continue
		}
		due := e.At.Add(handOnTime)
		hops, crowded := 0, false
		for _, other := range s.h.events {
			if other.Kind == "delivered" && isWorker(other.Client) && other.Seq > e.Seq && !other.At.After(due) {
				if crowded = crowded || other.CorrelationID != t.ID; other.CorrelationID == t.ID {
					hops++
				}
			}
		}
		// Allow more time if the worker with the handler is busy, or if every delivery of the task went to another
		// worker. Service Bus chooses the receiver, and may keep giving the right worker other messages.
		if planned[splitPlan](s.plan).Busy || hops > maxHops && crowded && s.plan.Workers > 2 {
			due = e.At.Add(missedTime)
		}
		if due.After(s.start.Add(faultPhase)) || s.unhindered(splitTypes, e.At, due).Before(due) {
			continue
		}
		called := slices.ContainsFunc(calls, func(v visit) bool { return v.task == t.ID && !v.sent.After(due) })
		s.expect(checkHandOn, called, "%s is enqueued at %s and not called by %s, although one of %d workers has its handler", t.ID, clockTime(e.At), clockTime(due), s.plan.Workers)
	}
}

// checkDeploy checks that the API does not advise deploying a handler that a running worker has. It skips a report
// if a fault of Cosmos DB may have hidden the workers' registrations.
func (s *simulation) checkDeploy() {
	for _, r := range stateOf[missingHandlers](s).reports {
		from := r.at.Add(-noticeTime)
		faulted := s.firstEvent(from.Add(-longestFault), r.at.Add(second), func(e *control.Event) bool {
			return e.Kind == "cut off" || e.Kind == "rule-reached" && e.Service == "cosmos"
		})
		if !faulted.After(r.at) || s.plan.claimsLag() {
			continue
		}
		for id, l := range s.h.lives {
			if l.types[s.plan.Tasks[r.id]] != nil && l.spans(from, r.at) {
				s.expect(checkDeploy, !strings.Contains(r.waitingText, "deploy"), "%s waits because %q, although %s has had the handler since %s", r.id, r.waitingText, id, clockTime(l.started))
			}
		}
	}
}
