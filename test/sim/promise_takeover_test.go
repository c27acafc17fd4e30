package sim

import (
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

const checkTakeover = "TAKEOVER" // a takeover happens within the documented time, whatever else writes the claim

// takeoverTime is what the manual allows after the lease.
const takeoverTime = 7 * second

const killsHolder = "a worker is killed while it holds a claim"

func init() {
	register(feature{
		name: "killed-holders", chance: 0.3, causes: azureFails, stage: stageFaults, counts: []string{killsHolder},
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				if t.Fixed || !c.oneIn(3) {
					return
				}
				c.script(t, func(_ vendorStep, script []mishap) []mishap {
					return append(script, mishap{succeedsSlowly, c.time(3*second, 8*second)})
				})
				c.add(step{At: t.At + oneOf(c, 0, c.time(0, 2*time.Minute)), For: c.time(second, 20*second), Kind: killsHolder, Target: t.ID})
			})
		},
		actions: map[string]func(*simulation, step){killsHolder: inBackground((*simulation).killHolder)},
	})
	register(feature{
		name: "promise-takeover", checks: []string{checkTakeover},
		check: func(s *simulation) {
			for _, e := range s.h.events {
				if e.Kind == "ended" && e.Reason != terminates && isWorker(e.Key) && !s.clockJumped() && !s.plan.has(replicaLag) {
					for _, t := range s.tasks() {
						s.checkTakeover(t, e)
					}
				}
			}
		},
	})
}

// killHolder kills the next worker that is seen to hold the claim of the step's task.
func (s *simulation) killHolder(st step) {
	for ; s.ctx.Err() == nil && time.Since(s.start) < st.At+3*time.Minute; time.Sleep(2 * second) {
		c := s.h.claim(s.claimID(st.Target))
		if c == nil || !c.doc.held() || !isWorker(pod(c.doc.Owner)) {
			continue
		}
		s.mu.Lock()
		r := s.slots[slotOf(pod(c.doc.Owner))]
		generation, alive := r.generation, r.id == pod(c.doc.Owner)
		s.mu.Unlock()
		if alive {
			s.endProcess(r, generation, killsHolder, st.For)
			return
		}
	}
}

// checkTakeover checks a claim whose holder was killed, if nothing kept the other workers from it.
func (s *simulation) checkTakeover(t *taskSpec, kill control.Event) {
	versions := s.claimsOf(t.ID)
	then := claimAt(versions, kill.Seq)
	if !then.held() || pod(then.Owner) != kill.Key {
		return
	}
	var written, delivered time.Time // by the holder; to another worker
	for _, e := range s.h.events {
		switch {
		case e.Client == kill.Key && e.Entity == "claims" && e.Key == then.ID && e.ETagAfter != e.ETagBefore && e.Status < 300:
			written = e.At
		case e.Seq > kill.Seq && delivered.IsZero() && e.Kind == "delivered" && e.CorrelationID == t.ID && isWorker(e.Client):
			delivered = e.At
		}
	}
	due := message.Latest(written.Add(time.Duration(then.Lease)*second+takeoverTime), delivered.Add(second))
	if delivered.IsZero() || !s.undisturbed(t, kill, due) {
		return
	}
	taken := slices.IndexFunc(versions, func(v claimVersion) bool { return v.seq >= kill.Seq && (v.Fence != then.Fence || !v.held()) })
	s.expect(checkTakeover, taken >= 0 && !versions[taken].at.After(due), "%s was last written by %s at %s, and is not taken over by %s",
		t.ID, kill.Key, written.Format(time.TimeOnly), due.Format(time.TimeOnly))
}

// undisturbed reports whether a worker was free to run a task from a kill until a time.
func (s *simulation) undisturbed(t *taskSpec, kill control.Event, until time.Time) bool {
	if len(s.plan.Outages) > 0 || s.plan.has(shortPauses) || s.plan.has(longPause) || until.After(s.start.Add(faultPhase)) {
		return false
	}
	for _, e := range s.h.events {
		recent, failed := e.At.After(kill.At.Add(-3*time.Minute)), e.Status == 0 || e.Status >= 400
		switch {
		case e.At.After(until):
		case recent && (e.Kind == "rule-reached" && e.Entity != notifyTopic && isWorker(e.Client) || e.Kind == "throttled" || isLoss(e) || e.Kind == "cut off"),
			recent && e.Service == "vendor" && failed && s.plan.Tasks[e.CorrelationID] == t.Type, // its type may be held back
			recent && strings.HasPrefix(e.Kind, "middleware") && s.plan.Tasks[e.Key] == t.Type,
			e.Seq > kill.Seq && (e.Kind == "ended" || e.Kind == "delivered" && e.Client == "test"):
			return false
		}
	}
	running := 0 // tasks that may have filled the slots
	for _, other := range s.tasks() {
		versions := s.claimsOf(other.ID)
		for n, v := range versions {
			if v.held() && pod(v.Owner) != kill.Key && !v.at.After(until) && other != t && (n == len(versions)-1 || versions[n+1].at.After(until.Add(-takeoverTime))) {
				running++
				break
			}
		}
	}
	return running < s.plan.Slots
}
