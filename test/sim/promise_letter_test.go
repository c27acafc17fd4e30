package sim

import (
	"slices"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

const checkLetter = "LETTER" // every FAILED task that is not discarded has a dead letter with its current verdict

// backlog names the feature in which the operator ignores some failed tasks until the simulation has checked that
// they have dead letters.
const backlog = "dead-letter-backlog"

// letterDelay is the longest allowed time until a failed task has a dead letter, while Azure is healthy.
const letterDelay = 8 * time.Minute

// backlogPlan holds, for each task, the first run whose failure the simulated operator ignores.
type backlogPlan struct{ FromRun map[string]int }

// letterWatch is the state of checkLetter. Only the operator's goroutine uses it.
type letterWatch struct {
	seen    map[string]taskReport // by task: the first report, after the faults, that shows its latest failure
	checked map[string]bool
	// prompt has, for each task, the latest run that got a stricter check: its dead letter must exist within seconds of
	// the failure, not just within letterDelay. That check runs only if no faults are injected into Azure.
	prompt map[string]int
}

func init() {
	register(feature{
		name: backlog, chance: 0.3, stage: stageSteps,
		generate: func(c *choice) {
			p := planning[backlogPlan](c)
			p.FromRun = map[string]int{}
			c.eachTask(func(c *choice, t *taskSpec) { p.FromRun[t.ID] = oneOf(c, 1, 2, 2, 2, 3, 1000) })
		},
		attend: func(o *advisedOperator, r taskReport) bool {
			leaves := r.status == "FAILED" && r.run >= planned[backlogPlan](o.plan).FromRun[r.id] && !stateOf[letterWatch](o.simulation).checked[r.id]
			if leaves {
				o.actedOn(backlog, r.id)
				o.leaves[r.id] = true
			}
			return leaves
		},
	})
	register(feature{
		name: "promise-letter", checks: []string{checkLetter},
		start: func(s *simulation) {
			*stateOf[letterWatch](s) = letterWatch{map[string]taskReport{}, map[string]bool{}, map[string]int{}}
		},
		observe: (*simulation).observeLetter,
		atRest: func(s *simulation) {
			for _, t := range s.tasks() {
				if r := s.report(t.ID); r.status == "FAILED" && time.Since(s.operator.replayed[t.ID]) > 5*time.Minute {
					s.checkLetter(r)
				}
			}
		},
	})
}

func (s *simulation) observeLetter(r taskReport) {
	w := stateOf[letterWatch](s)
	first, known := w.seen[r.id]
	if r.status == "FAILED" && s.plan.Specs[r.id] != nil && !s.plan.causes(azureFails) && w.prompt[r.id] < r.run && s.untouchedFailure(r) {
		w.prompt[r.id] = r.run
		s.checkLetter(r)
	}
	switch {
	case r.status != "FAILED" || s.plan.Specs[r.id] == nil || !s.recovered.Load() || w.checked[r.id] || !s.operator.leaves[r.id]:
	case !known || first.run != r.run:
		w.seen[r.id] = r
	case r.at.Sub(first.at) >= letterDelay:
		w.checked[r.id] = s.checkLetter(r)
	}
}

// untouchedFailure reports whether a run failed more than five seconds ago, and no replay or resolve has followed.
func (s *simulation) untouchedFailure(r taskReport) bool {
	versions := s.claimsOf(r.id)
	n := slices.IndexFunc(versions, func(v claimVersion) bool { return v.Status == "FAILED" && v.Run == r.run })
	return n >= 0 && n == len(versions)-1 && r.at.Sub(versions[n].at) > 5*second && !s.operator.replayed[r.id].After(versions[n].at)
}

// checkLetter checks that a failed task has a dead letter for its current run. It returns false if it could not read
// the dead letters.
func (s *simulation) checkLetter(r taskReport) bool {
	letters, ok := s.console.deadLetters(r.id)
	if !ok || r.discarded {
		return ok
	}
	current := slices.ContainsFunc(letters, func(l listedLetter) bool {
		// On an existing queue, a worker that lacks the handler dead-letters a replay without starting its run. That
		// dead letter then has a later run than the claim.
		replayed := s.plan.has(existingQueue) && l.run > r.run && l.reason == message.UnknownTaskType
		// A resend replaces a discarded dead letter only if a worker receives it before it expires.
		expired := l.reason == "TTLExpiredException" && s.failureDiscarded(r.id)
		return l.current && (l.verdict == r.verdict || s.plan.has(existingQueue)) || l.unidentified && l.run == r.run || replayed || expired
	})
	if current || !s.messageDeleted(r.id) && !s.replayQueued(r.id) {
		s.expect(checkLetter, current, "%s is FAILED in run %d (%s, verdict %q), and its dead letters are %+v", r.id, r.run, r.reason, r.verdict, letters)
	}
	return true
}

// messageDeleted reports whether a fault deleted the message of a task's last attempt, before or after it was
// dead-lettered.
func (s *simulation) messageDeleted(task string) bool {
	var acquired claimVersion
	versions := s.claimsOf(task)
	for n, c := range versions {
		if c.held() && (n == 0 || versions[n-1].Fence != c.Fence) {
			acquired = c
		}
	}
	s.keepEvents()
	// Find the delivery of the message to the claim's last holder. That delivery can be much older than the last
	// acquisition, because a worker may keep a message locked and acquire the claim again for each retry.
	var since uint64
	for _, e := range s.h.events[:acquired.seq] {
		if e.Kind == "delivered" && e.CorrelationID == task && e.Client == pod(acquired.Owner) {
			since = e.Seq
		}
	}
	return slices.ContainsFunc(s.h.events[since:], func(e control.Event) bool {
		return isLoss(e) || e.Kind == "settled" && e.Client == "test" && e.CorrelationID == task && e.Disposition == "completed" && s.plan.has(thieves)
	})
}
