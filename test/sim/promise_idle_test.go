package sim

import (
	"encoding/json"
	"slices"
	"time"
)

// checkIdle names the check of an execution's field idleUntil. The reconciler skips the execution until that time. The
// field may be set only for a wait that the claim has recorded. A signal must clear the field, so that the reconciler
// resends the task if the wake-up is lost. The resend itself is covered by checkFinishes.
const checkIdle = "IDLE"

func init() {
	register(feature{name: "promise-idle", requires: []string{orchestrated}, checks: []string{checkIdle}, check: (*simulation).checkIdleTimes})
}

func (s *simulation) checkIdleTimes() {
	waitEnds, runs := map[string]time.Time{}, map[string]int{}
	// idle is the set of idle executions. signalled maps the id of a signal's outbox entry to its execution.
	idle, signalled := map[string]bool{}, map[string]string{}
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			switch {
			case v.doc == nil && signalled[v.id] != "":
				s.expect(checkIdle, !idle[signalled[v.id]], "%s stays idle after its signal has left the outbox", signalled[v.id])
			case v.doc == nil:
			case isSignalEntry(v):
				signalled[v.id] = v.doc.ExecutionID
			case v.container == "claims" && v.doc.NotBefore.After(waitEnds[v.id]):
				waitEnds[v.id] = v.doc.NotBefore
			case v.container == "executions" && v.doc.Kind == "execution" && len(v.doc.Tasks) == 0:
				var stored struct{ IdleUntil int64 }
				s.expect(checkIdle, json.Unmarshal(v.text, &stored) == nil, "the idleUntil of %s is no number", v.id)
				latest := waitEnds[v.id].Add(s.pace.reconcileAge)
				if v.doc.Run > runs[v.id] || slices.ContainsFunc(c.versions, isSignalEntry) {
					latest = time.Time{}
				}
				runs[v.id], idle[v.id] = v.doc.Run, stored.IdleUntil != 0 && v.doc.Status == "RUNNING"
				until := time.Unix(stored.IdleUntil, 0).UTC()
				s.expect(checkIdle, stored.IdleUntil == 0 || !until.After(latest), "%s is idle until %v in run %d, but is due by %v", v.id, until, v.doc.Run, latest)
			}
		}
	}
}

func isSignalEntry(v version) bool {
	var entry struct{ Signal *struct{} }
	return v.doc != nil && v.doc.Kind == "outbox" && json.Unmarshal(v.text, &entry) == nil && entry.Signal != nil
}
