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

// checkStaysUnapplied checks that a finished claim is right when it reports that nothing was applied (effect "none").
// The downstream must have no effect for the task until the claim's next write, for example by a replay. Effects that
// the operator applied by hand do not count. Every stored version of the claim is checked, even one that the operator
// never read.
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
