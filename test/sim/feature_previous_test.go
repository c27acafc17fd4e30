package sim

import "strings"

const (
	previousHandlers = "previous-handlers"

	checkPrevious = "PREVIOUS" // a worker with both versions keeps a task with the handler that has started it (claim/C55)
)

func init() {
	// Some workers of "mixed-versions" also get the other version, as a previous handler. The others stand for those
	// that a rolling deployment has not reached.
	register(feature{
		name: previousHandlers, chance: 0.6, requires: []string{"mixed-versions"}, stage: stageScripts, checks: []string{checkPrevious},
		worker: func(s *simulation, w *workerSetup) {
			for name, t := range w.types {
				if strings.HasPrefix(name, "versioned.") {
					both := *t
					both.Beside, both.Numbered = t.Renamed || stateOf[rollout](s).rounds.Load() > 0, t.Form == workflows
					w.types[name] = &both
				}
			}
		},
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				s.checkKeepsHandler(t)
			}
		},
	})
}

// versions returns the declarations that a worker registers for the type.
func (t *taskType) versions() []*taskType {
	if !t.Beside {
		return []*taskType{t}
	}
	previous := *t
	previous.Previous, previous.Renamed = true, !t.Renamed
	return []*taskType{t, &previous}
}

func (s *simulation) checkKeepsHandler(t *taskSpec) {
	claims := s.claimsOf(t.ID)
	for n := 1; n < len(claims); n++ {
		old, next := claims[n-1], claims[n]
		writer := s.h.lives[pod(next.Owner)]
		if writer == nil || writer.types[t.Type] == nil || !writer.types[t.Type].Beside || old.Handler == "" || next.Handler == "" {
			continue
		}
		s.actedOn(previousHandlers, t.ID)
		restarts := next.Fingerprint != old.Fingerprint || next.Rounds.Ended > old.Rounds.Ended || old.Rounds.Ended > 0 && len(old.Workflow.Entries) == 0 || len(old.Plan) == 0 && len(old.Workflow.Entries) == 0
		s.expect(checkPrevious, next.Handler == old.Handler || restarts, "%s moves %s from handler %s to %s", pod(next.Owner), t.ID, old.Handler, next.Handler)
	}
}
