package sim

import (
	"encoding/json/v2"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// checkSent checks that the downstream really received the idempotency key that a claim records for an applied step
// (claim/C25).
const checkSent = "SENT"

func init() {
	register(feature{
		name: "promise-sent", checks: []string{checkSent},
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				s.checkSentKeys(t.ID)
			}
		},
	})
}

func (s *simulation) checkSentKeys(task string) {
	versions := s.claimsOf(task)
	if len(versions) == 0 {
		return
	}
	last := versions[len(versions)-1]
	stored := last.versions[slices.IndexFunc(last.versions, func(v version) bool { return v.doc == last.document })]
	var c claim.Claim
	if err := json.Unmarshal(stored.text, &c); err != nil {
		s.expect(checkSent, false, "the claim of %s cannot be read: %v", task, err)
		return
	}
	s.h.mu.Lock()
	calls := s.h.calls
	s.h.mu.Unlock()
	for _, sent := range c.Sent() {
		if sent.Key != "" && sent.KeyIn != "MessageID" && appliedByWorker(&c, sent.Step) {
			received := slices.ContainsFunc(calls, func(r call) bool { return r.key == sent.Key && r.For == task })
			s.expect(checkSent, received, "%s shows the key %q for step %q, which no request had", task, sent.Key, sent.Step)
		}
	}
}

func appliedByWorker(c *claim.Claim, step string) bool {
	_, finished := c.Steps[step]
	if c.Workflow != nil {
		finished = slices.ContainsFunc(c.Workflow.Entries, func(e journal.Entry) bool { return e.Name == step && e.IsStep() && e.Rejection == nil })
	}
	if c.Status == claim.StatusCompleted {
		return c.Attempts[len(c.Attempts)-1].End != claim.EndResolved && !c.Resolved(step)
	}
	return finished && !c.Resolved(step)
}
