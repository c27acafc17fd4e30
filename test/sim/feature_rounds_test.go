package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// continues is the feature that inserts wf.Continue into the generated workflows. Each round's payload lists the
// outcomes of all earlier instructions. The length of that list is therefore the index of the round's first
// instruction.
const continues = "continues"

// The checks of workflow rounds. checkTrail and checkOnce already show that each round's step has exactly one
// effect.
const (
	// If a step was applied in an earlier round, the task must not report its effect as "none" or "compensated", and
	// must not allow a repair.
	checkEarlier = "EARLIER"
	// Continue removes the signals that the function has received, and no others.
	checkHandover = "HANDOVER"
)

const (
	continuesInPlace = "a workflow continues in the same attempt"
	continuesLater   = "a workflow continues through the queue"
	carriesSignal    = "a signal is left for the next round"
)

func init() {
	register(feature{
		name: continues, chance: 0.4, requires: []string{workflows}, stage: stagePrograms,
		checks: []string{checkEarlier, checkHandover}, counts: []string{continuesInPlace, continuesLater, carriesSignal},
		generate: func(c *choice) {
			c.eachProgram(func(c *choice, t *taskSpec) {
				for range oneOf(c, 0, 1, 1, 2, 3) {
					c.addRound(t)
				}
			})
		},
		observe: (*simulation).observeEarlierEffects,
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				s.checkRounds(t)
			}
		},
	})
}

// addRound inserts a Continue into a workflow. Sometimes it adds a sleep before the Continue, and sometimes the new
// round starts by repeating the previous round's last step.
func (c *choice) addRound(t *taskSpec) {
	n := c.insert(t, instruction{Op: opContinue})
	t.Program[n].Branch = false
	if n > 0 && t.Program[n-1].Op == opCall && !t.Compared && c.oneIn(2) {
		c.insertAt(t, n+1, t.Program[n-1])
	}
	if c.oneIn(3) {
		c.insertAt(t, n, instruction{Op: opSleep, Wait: c.time(0, time.Minute), Added: t.Compared})
	}
}

// roundStart returns the index of the first instruction in the round that contains instruction n.
func roundStart(program []instruction, n int) int {
	for n > 0 && program[n-1].Op != opContinue {
		n--
	}
	return n
}

// journalName returns the name that the workflow function gives to the step or compensation of instruction n. Different
// rounds use the same names on purpose. For example, if instructions 0 and 3 are the charges of the first round, then
// the first two charges of every round are named "charge:0" and "charge:3".
func journalName(program []instruction, s vendorStep, n int) string {
	uses := func(until int) (count int) {
		for _, i := range program[roundStart(program, until) : until+1] {
			if i.Step == s || i.Undo == s {
				count++
			}
		}
		return count
	}
	first := 0
	for want := uses(n); uses(first) != want; {
		first++
	}
	return stepName(s, first)
}

// uniqueName converts a step's name in the journal, which several rounds of a workflow may reuse, to a name that
// is unique in the task. start is the index of the round's first instruction. An unknown name is returned
// unchanged.
func uniqueName(program []instruction, start int, name string) string {
	for n := start; start > 0 && n < len(program) && program[n].Op != opContinue; n++ {
		for _, s := range []vendorStep{program[n].Step, program[n].Undo} {
			if s.name != "" && journalName(program, s, n) == originalName(name) {
				return stepName(s, n)
			}
		}
	}
	return name
}

// readRound decodes the outcomes of a workflow's earlier rounds from the payload of its current round. It also
// gives the claim's steps names that are unique across all rounds.
func (d *document) readRound(program []instruction) error {
	var payload vendorRequest
	if err := json.Unmarshal([]byte(d.Rounds.Payload), &payload); err != nil {
		return fmt.Errorf("the round's payload in claim %s: %w", d.ID, err)
	}
	d.earlier = strings.Fields(payload.After)
	for n, s := range d.Plan {
		d.Plan[n].Name = uniqueName(program, len(d.earlier), s.Name)
	}
	for n, e := range d.Workflow.Entries {
		d.Workflow.Entries[n].Name = uniqueName(program, len(d.earlier), e.Name)
	}
	return nil
}

// appliedEarlier reports whether the workflow function saw the named step succeed in an earlier round.
func (d *document) appliedEarlier(step string) bool {
	_, position, _ := strings.Cut(step, ":")
	n, err := strconv.Atoi(position)
	return err == nil && n < len(d.earlier) && d.earlier[n] == sawApplied
}

// earlierTrail returns the outcomes that a workflow saw in all rounds before the latest round of the given run.
func (s *simulation) earlierTrail(task string, run int) trail {
	for _, v := range slices.Backward(s.claimsOf(task)) {
		if v.Run <= run {
			return v.earlier
		}
	}
	return nil
}

// receivedEarlier reports whether the workflow received the signal in a round that has since ended. A malformed signal
// counts as received if such a round waited for its name, because the wait may have read and ignored it.
func (s *simulation) receivedEarlier(versions []claimVersion, sent sentSignal) bool {
	return slices.ContainsFunc(versions, func(v claimVersion) bool {
		for n, outcome := range v.earlier {
			if outcome == sent.Value || sent.Malformed && outcome != sawSkipped && s.plan.Specs[sent.Task].Program[n].awaits(sent.Name) {
				return true
			}
		}
		return false
	})
}

func hasEffectBefore(ledger []ledgerEntry, position int) bool {
	return slices.ContainsFunc(ledger, func(e ledgerEntry) bool { return e.item < position })
}

func (s *simulation) observeEarlierEffects(r taskReport) {
	if (r.status == "FAILED" || r.status == "CANCELLED") && hasEffectBefore(r.ledger, len(s.earlierTrail(r.id, r.run))) {
		s.expect(checkEarlier, r.effect != "none" && r.effect != "compensated" && !r.repairAllowed,
			"%s had an effect in an earlier round, and is %s with the effect %s (repair allowed: %t)", r.id, r.status, r.effect, r.repairAllowed)
	}
}

// checkRounds checks a workflow's rounds against every stored version of its claim, because the operator's reports
// show only some versions.
func (s *simulation) checkRounds(t *taskSpec) {
	versions := s.claimsOf(t.ID)
	for n := 1; n < len(versions); n++ {
		old, next := versions[n-1], versions[n]
		if slices.Contains(old.earlier, sawApplied) {
			s.expect(checkEarlier, next.effect != "none" && next.effect != "compensated" && next.Fingerprint == old.Fingerprint && next.Rounds.Ended >= old.Rounds.Ended,
				"at event %d, %s has the effect %s and %d repairs, after the rounds %v", next.seq, t.ID, next.effect, len(next.Repairs), old.earlier)
		}
		if next.Rounds.Ended == old.Rounds.Ended {
			continue
		}
		if next.held() || len(next.Workflow.Entries) > 0 || next.Workflow.Wait.Kind != "" {
			s.count(continuesInPlace)
		} else {
			s.count(continuesLater)
		}
		s.checkHandover(t.ID, old, next)
	}
}

func (s *simulation) checkHandover(task string, old, next claimVersion) {
	for _, sent := range stateOf[signalSender](s).all() {
		if sent.Task != task || sent.superseded || old.copiesOf(sent) == 0 {
			continue
		}
		kept, received := next.copiesOf(sent) > 0, s.receivedEarlier([]claimVersion{next}, sent)
		if kept {
			s.count(carriesSignal)
		}
		s.expect(checkHandover, kept != received || kept && sent.Malformed, "at event %d, %s continues after %v, and keeps %s: %t", next.seq, task, next.earlier, sent.Value, kept)
	}
}
