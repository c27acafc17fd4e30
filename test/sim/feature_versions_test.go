package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// renamed is the suffix that the second version of a handler adds to the name of its first step. If the handler has
// no named steps, its second version has one step with this suffix. Both changes alter the idempotency key.
const renamed = "-v2"

// rollout records which workers run the next version of the handlers.
type rollout struct {
	// rounds counts the redeployments. At 0, only the first worker runs the next version. After that, all workers
	// run it if the count is odd, and none if it is even.
	rounds atomic.Int32
	last   time.Time
}

func init() {
	register(feature{
		name: "mixed-versions", chance: 0.1, causes: tasksFail, stage: stageTasks,
		generate: func(c *choice) {
			c.plan.Workers = max(c.plan.Workers, 2)
			last := c.listIn(yamlLists, listTypes["order"])
			if c.plan.has(workflows) {
				last = &taskType{Form: workflows, Own: true}
			}
			for n, declared := range []*taskType{
				c.listIn(yamlLists, listTypes[oneOf(c, "payment", "order", "invite")]),
				c.listIn(goLists, listTypes[oneOf(c, "payment", "order", "invite")]),
				c.listIn(conditionalLists, listTypes[oneOf(c, "order", "invite")]),
				last,
			} {
				name := fmt.Sprint("versioned.", n)
				c.plan.Types[name], declared.Versioned = declared, true
				t := c.submit(fmt.Sprint("mixed", n), name, c.time(0, 10*time.Minute))
				first := c.plan.formOf(t.ID).effects(c.plan, t)[0]
				t.MayFail, c.plan.Scripts[effectID(t.ID, first.step.name, first.item)] = true, []mishap{{oneOf(c, succeeds, breaksAfter, failsAfter), second}}
			}
			c.shareType(faultPhase, func(t *taskType) { t.Versioned = true })
		},
		worker: func(s *simulation, w *workerSetup) {
			if rounds := stateOf[rollout](s).rounds.Load(); rounds%2 == 1 || rounds == 0 && w.slot == "worker-1" {
				for name, t := range w.types {
					if t.Versioned {
						next := *t
						next.Renamed, w.types[name] = true, &next
					}
				}
			}
		},
		round: (*simulation).rollOut,
	})
}

// inVersion returns the given YAML declaration of the type, with its first step renamed if t.Renamed is set.
func (t *taskType) inVersion(file string) string {
	if t.Previous {
		file = strings.Replace(file, "\n", "\n  previous: true\n", 1)
	}
	if !t.Renamed {
		return file
	}
	first := t.Steps[0]
	if len(t.Steps) == 1 {
		head, _, _ := strings.Cut(file, "  request:")
		return fmt.Sprintf("%s  steps:\n    - name: %s\n%s", head, first.name+renamed, first.yaml("      ", "null"))
	}
	return strings.NewReplacer("name: "+first.name, "name: "+first.name+renamed, ".steps."+first.name, fmt.Sprintf(".steps[%q]", first.name+renamed)).Replace(file)
}

// renamedInWorkflow returns the next version's name for a workflow's step. It replaces the colon, because a name with a
// colon is hashed in the idempotency key, and checkIdempotentCall must find the suffix "-v2" there.
func renamedInWorkflow(name string) string { return strings.Replace(name, ":", ".", 1) + renamed }

// originalName returns a step's name in the first version of its handler, without the suffix "-v2".
func originalName(step string) string {
	if name, ok := strings.CutSuffix(step, renamed); ok {
		return strings.Replace(name, ".", ":", 1)
	}
	return step
}

// originalNames returns the names that the steps have in the first version of their handler.
func originalNames(steps []string) (names []string) {
	for _, step := range steps {
		names = append(names, originalName(step))
	}
	return names
}

// rollOut switches all workers back and forth between the two handler versions while a task of such a handler is
// unfinished. Otherwise Service Bus might deliver that task only to the wrong version until its deadline.
func (s *simulation) rollOut() (pending bool) {
	r := stateOf[rollout](s)
	waiting := slices.ContainsFunc(s.tasks(), func(t *taskSpec) bool {
		return s.plan.typeOf(t.ID).Versioned && !s.ended(s.report(t.ID)) && !s.dormant(s.report(t.ID)) && !s.cancelledWith(t.ID)
	})
	// Run each version for eight minutes, which is longer than any retry delay, so that every waiting task meets it.
	if waiting && s.recovered.Load() && time.Since(r.last) > 8*time.Minute {
		r.rounds.Add(1)
		s.stopAll()
		s.restart(s.plan.processes())
		r.last = time.Now()
	}
	return false
}
