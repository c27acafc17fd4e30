package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// renamed ends the name that the next version of a handler gives to its first step. A handler with
// one call has that step instead. Both changes alter the idempotency key.
const renamed = "-v2"

// versionedTypes are the lists that have two versions.
var versionedTypes = map[string]string{"versioned.payment": "payment", "versioned.order": "order"}

// rollout is which workers run the next version.
type rollout struct {
	rounds atomic.Int32 // 0: the first worker; odd: all; even: none
	last   time.Time
}

func init() {
	register(feature{
		name: "mixed-versions", chance: 0.1, causes: tasksFail, stage: stageTasks,
		generate: func(c *choice) {
			c.plan.Workers = max(c.plan.Workers, 2)
			for n, name := range slices.Sorted(maps.Keys(versionedTypes)) {
				c.plan.Types[name] = &taskType{Form: yamlLists, Steps: listTypes[versionedTypes[name]], Own: true}
				for k := range 2 {
					t := c.submit(fmt.Sprint("mixed", 2*n+k), name, c.time(0, 10*time.Minute))
					t.MayFail, c.plan.Scripts[effectID(t.ID, chargeStep.name, 0)] = true, []mishap{{oneOf(c, succeeds, breaksAfter, failsAfter), second}}
				}
			}
		},
		worker: func(s *simulation, w *workerSetup) {
			if rounds := stateOf[rollout](s).rounds.Load(); rounds%2 == 1 || rounds == 0 && w.slot == "worker-1" {
				for _, name := range slices.Sorted(maps.Keys(versionedTypes)) {
					w.config.HandlersYAML = append(w.config.HandlersYAML, nextVersion(name, w.types[name])...)
					delete(w.types, name)
				}
			}
		},
		round: (*simulation).rollOut,
	})
}

func nextVersion(name string, t *taskType) string {
	first, file := t.Steps[0], yamlList(name, t)
	if len(t.Steps) == 1 {
		head, _, _ := strings.Cut(file, "  request:")
		return fmt.Sprintf("%s  steps:\n    - name: %s\n%s", head, first.name+renamed, first.yaml("      ", "null"))
	}
	return strings.NewReplacer("name: "+first.name, "name: "+first.name+renamed, ".steps."+first.name, fmt.Sprintf(".steps[%q]", first.name+renamed)).Replace(file)
}

// originalNames returns the steps by their names in the first version.
func originalNames(steps []string) (names []string) {
	for _, step := range steps {
		names = append(names, strings.TrimSuffix(step, renamed))
	}
	return names
}

// rollOut puts all workers on each version in turn while a versioned task is unfinished. The
// broker may otherwise deliver a waiting task to the wrong version until its deadline.
func (s *simulation) rollOut() (pending bool) {
	r := stateOf[rollout](s)
	waiting := slices.ContainsFunc(s.tasks(), func(t *taskSpec) bool {
		return versionedTypes[t.Type] != "" && !s.ended(s.report(t.ID)) && !s.cancelledWith(t.ID)
	})
	if waiting && s.recovered.Load() && time.Since(r.last) > 8*time.Minute { // longer than any retry delay
		r.rounds.Add(1)
		s.stopAll()
		s.restart(s.plan.processes())
		r.last = time.Now()
	}
	return false
}
