package sim

// checkUnapplied checks that a task that reports the effect "none" has applied nothing, not even a wf.Send.
const checkUnapplied = "UNAPPLIED"

func init() {
	register(feature{
		name: "promise-unapplied", checks: []string{checkUnapplied},
		observe: func(s *simulation, r taskReport) {
			if r.status != "RUNNING" && r.effect == "none" {
				s.expect(checkUnapplied, len(r.applied()) == 0, "%s is %s with the effect none, but the ledger has %v", r.id, r.status, r.applied())
			}
		},
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				s.checkStaysUnapplied(t.ID)
			}
		},
	})
}

// checkStaysUnapplied checks every finished version of a claim that reports the effect "none", including versions
// that the operator never saw. The downstream must apply nothing before the claim is written again.
func (s *simulation) checkStaysUnapplied(task string) {
	versions := s.claimsOf(task)
	for n, v := range versions {
		if v.Status == "IN_PROGRESS" || v.effect != "none" {
			continue
		}
		s.checked.exercise(checkUnapplied)
		for _, e := range s.vendor.entries(task) {
			later := e.byHand || n+1 < len(versions) && e.seq >= versions[n+1].seq
			s.expect(checkUnapplied, later, "run %d of %s is %s with the effect none, but the ledger has %s", v.Run, task, v.Status, e.step)
		}
	}
}
