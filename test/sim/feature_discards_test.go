package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

const (
	discards        = "an operator discards the dead letters"
	discardsClaim   = "an operator discards an unfinished task"
	discardsLetter  = "an operator discards the dead letter of an unfinished task"
	discardsFailed  = "an operator discards the dead letter of a failed task"
	overdueDiscards = "overdue-discards"
	checkHarmless   = "HARMLESS" // on an existing queue, a discard changes nothing but the task's place in the overdue list
	checkDiscard    = "DISCARD"  // checks that discardAll empties the dead-letter queue
	deadLetterSweep = "discards"
)

func init() {
	// This feature discards dead letters in bulk. The general invariants check that no execution or claim changes.
	register(feature{
		name: deadLetterSweep, chance: 0.2, requires: []string{orchestrated}, stage: stageSteps, checks: []string{checkDiscard}, counts: []string{discards},
		generate: func(c *choice) { c.add(step{At: c.time(5*time.Minute, faultPhase), Kind: discards}) },
		actions: map[string]func(*simulation, step){discards: inBackground(func(s *simulation, st step) {
			for _, t := range s.tasks() {
				if s.report(t.ID).status == "FAILED" {
					s.actedOn(st.Feature, t.ID)
				}
			}
			s.discardByVerdict()
			s.count(st.Kind)
		})},
		epilogue: func(s *simulation) {
			// If Service Bus throttles (the feature "credits"), message locks can expire during a discard. Allow a
			// second discard then, but only if the API reported that the first one failed.
			if failed := s.discardAll(); failed && s.plan.has("credits") {
				time.Sleep(lastingThrottle)
				s.discardAll()
			}
			left := s.deadLettersLeft()
			s.expect(checkDiscard, len(left) == 0, "%d dead letters are left after discarding all", len(left))
		},
	})
	// This feature discards unfinished and failed tasks. Resending such a task must continue it, or recreate its dead
	// letter, without repeating an effect.
	register(feature{
		name: overdueDiscards, chance: 0.25, requires: []string{existingQueue}, stage: stageSteps,
		checks: []string{checkHarmless}, counts: []string{discardsClaim, discardsLetter, discardsFailed},
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				for range c.IntN(3) {
					at := t.At + c.time(0, oneOf(c, 10*second, 2*time.Minute))
					c.add(step{At: at, For: oneOf(c, 0, 0, c.time(second, 2*time.Minute)), Kind: discardsClaim, Target: t.ID})
					if c.oneIn(2) {
						c.add(step{At: at, Kind: submits, Target: t.ID})
					}
				}
			})
		},
		actions: map[string]func(*simulation, step){discardsClaim: inBackground((*simulation).discardClaim)},
		// The simulation expects every task to finish, but a discarded task may have no message left, and is never
		// listed as overdue. So send its message again after the faults.
		resume: func(s *simulation) {
			for _, t := range s.tasks() {
				if c := s.h.claim(s.claimID(t.ID)); c != nil && c.doc.Waiting.Reason == "discarded" {
					s.insist("resending "+t.ID, func() bool { return s.resend(t.ID) })
				}
			}
		},
		round: (*simulation).discardLetters,
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				s.checkDiscardWrites(t.ID)
			}
		},
	})
}

// discard requests a bulk discard of dead letters. It reports whether the request or any single discard failed.
func (s *simulation) discard(filter string) (failed bool) {
	status, body := s.exchange(http.MethodPost, "/v1/dead-letters/discard", `{"reason":"given up","filter":`+filter+`}`, "")
	s.note(discards, "", filter, status)
	if status != http.StatusOK {
		return true
	}
	var response wire.BulkResponse
	if err := json.Unmarshal(body, &response); err != nil {
		s.reportProblem(err.Error())
	}
	return response.Failed > 0
}

// discardByVerdict discards with an empty filter, and then by each verdict that is not safe. The empty filter is not
// enough, because it skips dead letters whose tasks may have had an effect.
func (s *simulation) discardByVerdict() (failed bool) {
	failed = s.discard(`{}`)
	for _, verdict := range []string{"outcome unknown", "horizon expired", "handler changed", "inert"} {
		failed = s.discard(fmt.Sprintf(`{"verdict":%q}`, verdict)) || failed
	}
	return failed
}

// discardAll tries once to discard every dead letter, with as many filters as that takes.
func (s *simulation) discardAll() (failed bool) {
	failed = s.discardByVerdict()
	// Some dead letters are safe to replay although their call may have succeeded. A filter on the verdict "safe" skips
	// them unless it also names their failure reason.
	for _, d := range s.deadLettersLeft() {
		failed = s.discard(fmt.Sprintf(`{"verdict":"safe","reason":%q}`, d.Reason)) || failed
	}
	return failed
}

func (s *simulation) deadLettersLeft() []delivery.Dead {
	left, err := s.bus.DeadLetters(message.Tasks).Browse(s.t.Context(), 0, 100)
	if err != nil {
		s.reportProblem(err.Error())
	}
	return left
}

// discardClaim marks an unfinished or failed claim as discarded, as an operator does for an overdue task. It waits
// for st.For between its read and its write, so the claim may have changed in between.
func (s *simulation) discardClaim(st step) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout+st.For)
	defer cancel()
	seen, err := s.db.Finder().Claim(ctx, s.claimID(st.Target))
	if err != nil || seen.Claim.Status == claim.StatusCompleted {
		return
	}
	time.Sleep(st.For)
	s.note(st.Kind, st.Target, "", 0)
	if err := s.taskOperator().RecordDiscard(ctx, &seen.Claim); err != nil && !s.plan.causes(azureFails) {
		s.reportProblem(err.Error())
	}
	if after := s.h.claim(seen.Claim.ID); after != nil && after.doc != nil && after.doc.Waiting.Reason == "discarded" {
		s.count(st.Kind)
		s.checkStillWaiting(ctx, after.doc)
	}
}

// failureDiscarded reports whether a task's claim has failed and records a discard.
func (s *simulation) failureDiscarded(task string) bool {
	c := s.h.claim(s.claimID(task))
	return c != nil && c.doc != nil && c.doc.Status == "FAILED" && c.doc.Waiting.Reason == "discarded"
}

// checkStillWaiting checks that a discarded workflow that waits for a signal is still listed as waiting.
func (s *simulation) checkStillWaiting(ctx context.Context, d *document) {
	wait := d.Workflow.Wait
	if d.Status != "IN_PROGRESS" || !d.Released || wait.Kind != "signal" || len(d.Signals) > 0 || wait.Until.Sub(s.hub.Now()) < 5*time.Minute || s.plan.claimsLag() {
		return
	}
	waits, err := s.taskOperator().Waiting(ctx, tasks.Filter{Limit: 100})
	waiting := waits.Tasks
	if err == nil && s.h.claim(d.ID).doc == d {
		listed := slices.ContainsFunc(waiting, func(w claim.Stored) bool { return w.Claim.ID == d.ID })
		s.expect(checkHarmless, listed, "%s waits for a signal, and its discard hides that", d.task())
	}
}

// checkDiscardWrites checks that the writes that record a discard change no field on which a decision depends.
func (s *simulation) checkDiscardWrites(task string) {
	versions := s.claimsOf(task)
	for n := 1; n < len(versions); n++ {
		if old, next := versions[n-1], versions[n]; next.Waiting.Reason == "discarded" && old.Waiting.Reason != "discarded" {
			before, after := old.fields(), next.fields()
			for _, name := range slices.Concat(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after))) {
				bookkeeping := name == "waiting" || name == "holderWrite" || strings.HasPrefix(name, "_")
				s.expect(checkHarmless, bookkeeping || reflect.DeepEqual(before[name], after[name]), "a discard of %s changes %s from %v to %v", task, name, before[name], after[name])
			}
		}
	}
}

// fields returns the claim's JSON by top-level field.
func (c claimVersion) fields() (fields map[string]any) {
	stored := c.versions[slices.IndexFunc(c.versions, func(v version) bool { return v.doc == c.document })]
	_ = json.Unmarshal(stored.text, &fields) // the witness has already decoded it
	return fields
}

// discardLetters discards the dead letters of unfinished tasks and of some failed ones, and resends those tasks. It
// does so only while the simulation is still injecting faults.
func (s *simulation) discardLetters() (pending bool) {
	if s.ctx.Err() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	op := s.taskOperator()
	// Ignore an error, because the simulation calls this function repeatedly.
	letters, _ := firstLetters(ctx, op, deadletter.Filter{}, 100)
	for _, l := range letters {
		// Skip a task whose payload was edited at random. No resend has that payload, so none could continue the task.
		if l.Claim == nil || s.plan.Specs[l.CorrelationID] == nil || slices.Contains(stateOf[meddler](s).edited, l.CorrelationID) {
			continue
		}
		kind := map[claim.Status]string{claim.StatusInProgress: discardsLetter, claim.StatusFailed: discardsFailed}[l.Claim.Status]
		if kind == "" || kind == discardsFailed && s.operator.random.IntN(3) > 0 {
			continue
		}
		s.note(kind, l.CorrelationID, l.ID, 0)
		if done, _ := op.Discard(ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}}); done.Done > 0 {
			s.count(kind)
		}
		s.insist("resending "+l.CorrelationID, func() bool { return s.resend(l.CorrelationID) })
	}
	return false
}
