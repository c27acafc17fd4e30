package sim

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"oneeffect/emulator/control"
)

// These checks compare what an operator is told with the downstream's ledger.

// cancelRequested is the write that marks a leased claim.
func (i *inspection) cancelRequested(id string, old, next *document, by string) {
	i.exercise("C12")
	i.claimOf(id).authorised = true
	if !isOrchestrator(by) || next.short() != old.short() || next.W != old.W {
		i.violate("C12", "%s disturbs the holder of claim %s: %s, was %s", by, id, next.short(), old.short())
	}
}

// cancelReturned checks that a successful cancel left no claim that can be acquired.
func (i *inspection) cancelReturned(e *control.Event) {
	for id, x := range i.runs {
		if e.Status != http.StatusOK || id != e.Key && x.doc.Orchestration != e.Key || len(x.doc.Tasks) > 0 || x.doc.Status != "CANCELLED" {
			continue
		}
		i.exercise("C12")
		s := i.claimOf(id)
		s.stopped = true
		if d := s.doc; d != nil && (d.Status == "IN_PROGRESS" && !d.CancelRequested || d.Status == "FAILED" && d.Run < x.doc.Run) {
			i.violate("C12", "the cancel of %s has returned, and its claim is %s", id, d.short())
		}
	}
}

// calledAfterCancel allows the one call that was authorised before a cancel.
func (i *inspection) calledAfterCancel(c *call, s *claimSeen) {
	if (s.stopped || s.doc.CancelRequested) && !s.authorised {
		i.violate("C12", "%s calls for %s after its cancel", c.client, c.task)
	}
	s.authorised = false
}

// reportedEffect checks the effect that a claim reports against a task's ledger.
func (i *inspection) reportedEffect(id string, d *document, effects map[string]int) {
	if d == nil || d.effect != "none" && d.effect != "partial" {
		return
	}
	i.exercise("C13")
	if unrecorded(d, effects) || d.effect == "none" && len(d.Steps) > 0 {
		i.violate("C13", "claim %s reports effect %s, and the downstream has %v: %s", id, d.effect, effects, d.short())
	}
}

// unrecorded reports whether an effect exists whose result is not in the claim.
func unrecorded(d *document, effects map[string]int) bool {
	for where, n := range effects {
		path, key, _ := strings.Cut(where, " ")
		_, step, _ := strings.Cut(key, "/")
		if path == "/letters" {
			step = "letter"
		}
		if n > 0 && (d == nil || !d.hasResult(step)) {
			return true
		}
	}
	return false
}

// safeReplay is the note of a replay that was offered as safe. Its reason is the new run.
const safeReplay = "safe replay"

// replayedSafely notes a safe replay that no fault can keep from running.
func (i *inspection) replayedSafely(e *control.Event) {
	if !i.faultsEnded.IsZero() && e.Status == http.StatusOK {
		i.claimOf(e.Key).mustRun, _ = strconv.Atoi(e.Reason)
	}
}

// replayRan checks, at the end, that such a replay called, completed the task, or failed
// because the handler had changed.
func (i *inspection) replayRan(id string, s *claimSeen) {
	if s.mustRun == 0 {
		return
	}
	i.exercise("C14")
	changed := s.doc != nil && s.doc.Failure != nil && s.doc.Failure.Reason == "HandlerChanged" // C11 forbids the call
	if !s.completed && !changed && !slices.Contains(s.calledIn, s.mustRun) {
		i.violate("C14", "the safe replay of %s made no call: %s", id, s.doc.short())
	}
}
