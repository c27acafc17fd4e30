package diagram

import (
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// noted draws an entry of the execution's history.
func (s *story) noted(i int, m wire.Moment) {
	switch {
	case m.What == "created":
		s.remark(orchestrator, m.At, "created"+prefixed(" by ", m.By)+" · RUNNING · "+s.id+" to be sent")
	case m.By != "":
		s.decided(m)
	case m.What == "completed" || m.What == "recovered":
		s.event(m, "completion for "+s.id)
		label := fmt.Sprintf("transition %s → %s (ETag)", m.From, m.To)
		if m.What == "recovered" {
			label += ": recovered from the claim"
		}
		s.add(orchestrator, store, Arrow{At: m.At, Label: label, Mark: Success})
	case m.What == "failed" && m.To == execution.Failed:
		s.event(m, "failure of "+s.id+detail(m.Detail))
		s.add(orchestrator, store, Arrow{At: m.At, Label: fmt.Sprintf("transition %s → %s (ETag)", m.From, m.To), Mark: Failure})
	case strings.HasPrefix(m.What, "part "):
		s.add(orchestrator, store, Arrow{At: m.At, Label: m.What + detail(m.Detail)})
	case m.From != m.To:
		s.add(orchestrator, store, Arrow{At: m.At, Label: fmt.Sprintf("transition %s → %s", m.From, m.To), Mark: statusMarks[m.To]})
	default: // the event was recorded in the history but changed no status
		s.add(broker, orchestrator, Arrow{At: m.At, Reply: true, Label: m.What + detail(m.Detail), Mark: Duplicate})
		s.add(store, orchestrator, Arrow{At: m.At, Reply: true, Label: fmt.Sprintf("%s: state unchanged, message settled", s.standing(i)), Mark: Duplicate})
	}
}

// event draws the worker's event that probably caused history entry m. The arrow is marked as inferred, because there
// may have been no event: the reconciler writes the same entry after it reads the claim. Nothing is drawn for a parent
// execution, which gets no events from workers.
func (s *story) event(m wire.Moment, label string) {
	if s.t.Type != execution.TypeOrchestration {
		s.add(broker, orchestrator, Arrow{At: m.At, Reply: true, Label: label, Inferred: true})
	}
}

// statusMarks has the mark of a transition to each final status. Other transitions are Plain.
var statusMarks = map[execution.Status]Mark{execution.Completed: Success, execution.Failed: Failure, execution.Cancelled: Decision}

// standing returns the execution's status just before entry i.
func (s *story) standing(i int) execution.Status {
	state := execution.Running
	for _, earlier := range s.t.Entries[:i] {
		if earlier.Source == wire.FromExecution && earlier.To != "" {
			state = earlier.To
		}
	}
	return state
}

// decided draws an operator's action and the status change that it caused.
func (s *story) decided(m wire.Moment) {
	if !s.asked {
		s.add(operator, orchestrator, Arrow{At: m.At, Label: m.What + prefixed(" by ", m.By) + detail(m.Detail), Mark: Decision})
	}
	s.asked = false
	if m.To == "" {
		return // a discard changes no status
	}
	label := fmt.Sprintf("transition %s → %s (ETag)", m.From, m.To)
	if m.To == execution.Running {
		label += fmt.Sprintf(" · run %d, to be sent", m.Run)
	}
	s.add(orchestrator, store, Arrow{At: m.At, Label: label, Mark: statusMarks[m.To]})
}

// byOperator draws the operator's request that caused the claim change at entry i. The history records that
// request after the change, but the diagram must show it first.
func (s *story) byOperator(i int, what string) {
	rest := s.t.Entries[i+1:]
	if at := slices.IndexFunc(rest, func(m wire.Moment) bool { return m.Source == wire.FromExecution && m.What == what }); at >= 0 {
		m := rest[at]
		s.add(operator, orchestrator, Arrow{At: m.At, Label: m.What + prefixed(" by ", m.By) + detail(m.Detail), Mark: Decision})
		s.asked = true
	}
}

// seen draws an entry that the orchestrator observed but did not store: an event that changed nothing, or a
// worker's report that its write to the claim was rejected.
func (s *story) seen(m wire.Moment) {
	if m.What == wire.Refused {
		w := s.worker(s.ownerOf(m.Fence))
		s.add(w, claims, Arrow{Label: fmt.Sprintf("write under fence %d → rejected: claim taken over", m.Fence), Mark: Fenced})
		settles := "complete message"
		if m.Detail == message.TypeFailed {
			settles = "dead-letter message"
		}
		s.add(w, broker, Arrow{Reply: true, Label: m.Detail + " again · " + settles, Mark: Duplicate})
		return
	}
	label := fmt.Sprintf("already %s → no-op, message settled", m.To)
	mark := Duplicate
	if m.What == wire.Contradiction {
		label, mark = fmt.Sprintf("%s with a different result: unchanged, event dead-lettered", m.To), Failure
	}
	s.add(store, orchestrator, Arrow{At: m.At, Reply: true, Label: label + detail(m.Detail), Mark: mark})
}
