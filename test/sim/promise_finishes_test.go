package sim

import (
	"context"
	"slices"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// checkFinishes names the check that every task finishes once the faults stop. A task whose only message was lost
// must instead be listed as overdue.
const checkFinishes = "FINISHES"

const resendsOverdue = "operator: has an overdue task sent again"

// overdueWatch records when the operator next searches an existing queue for tasks whose messages were lost.
type overdueWatch struct{ next time.Time }

func init() {
	register(feature{
		name: "promise-finishes", checks: []string{checkFinishes}, counts: []string{resendsOverdue},
		round: func(s *simulation) bool {
			return s.recovered.Load() && s.plan.has(existingQueue) && slices.ContainsFunc(s.h.events, isLoss) && s.resendLost(stateOf[overdueWatch](s))
		},
		check: func(s *simulation) {
			for _, id := range s.executions() {
				r := s.report(id)
				s.expect(checkFinishes, r.status != "RUNNING" && r.status != "" || r.verdict != "", "%s has not ended and is not overdue (waiting: %q)", id, r.waiting)
			}
		},
	})
}

func isLoss(e control.Event) bool { return e.Kind == messagesLost }

func (s *simulation) resendLost(w *overdueWatch) (sent bool) {
	if time.Now().Before(w.next) {
		return false
	}
	w.next = time.Now().Add(5 * time.Minute)
	// A lost task that has no claim cannot be listed as overdue, so the producer resends it.
	for _, t := range s.tasks() {
		if c := s.h.claim(s.claimID(t.ID)); s.isClosed(t.ID) || c != nil && !c.doc.awaitsMessage() {
			continue
		}
		if letters, ok := s.console.deadLetters(t.ID); ok && len(letters) == 0 {
			s.console.submit(t.ID)
			sent = true
		}
	}
	s.discardReplaced()
	overdue := s.overdue()
	for _, t := range s.tasks() {
		if !s.isClosed(t.ID) && (slices.Contains(overdue, s.claimID(t.ID)) || s.lostAfterDiscard(t.ID)) {
			s.operator.did(resendsOverdue, t.ID, s.resend(t.ID))
			sent = true
		}
	}
	return sent
}

// discardReplaced discards the dead letters whose payload a repair has replaced, if their task has no better one. They
// cannot be replayed, but keep the task off the overdue list.
func (s *simulation) discardReplaced() {
	if !slices.ContainsFunc(s.executions(), s.strandedAfterRepair) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	op := s.taskOperator()
	letters, _ := firstLetters(ctx, op, deadletter.Filter{}, 100) // after an error, the next search tries again
	for _, l := range letters {
		if l.Verdict == deadletter.Inert && (deadLetter{Message: l}).remoteness() == 2 && s.strandedAfterRepair(l.CorrelationID) {
			_, _ = op.Discard(ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}})
		}
	}
}

// strandedAfterRepair reports whether even the best dead letter of a repaired task cannot continue it.
func (s *simulation) strandedAfterRepair(task string) bool {
	r := s.report(task)
	verdict := deadletter.Verdict(r.verdict)
	return (verdict == deadletter.Inert || verdict == deadletter.PayloadConflict) && r.repairs > 0 && !s.ended(r)
}

// lostAfterDiscard reports whether a failed task that the operator has discarded has no dead letter. Such a task is never
// listed as overdue, so an operator who still wants it must notice that its resend was lost.
func (s *simulation) lostAfterDiscard(task string) bool {
	if !s.failureDiscarded(task) {
		return false
	}
	letters, ok := s.console.deadLetters(task)
	return ok && len(letters) == 0
}

// overdue returns the ids of the claims that "taskctl dead-letters list" shows as overdue.
func (s *simulation) overdue() (claims []string) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	found, err := s.taskOperator().Overdue(ctx)
	if err != nil {
		s.note("taskctl fails", "", err.Error(), 0)
	}
	for _, o := range found {
		claims = append(claims, o.Claim.ID)
	}
	return claims
}
