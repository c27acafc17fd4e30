package oneeffecttest

import (
	"slices"

	"oneeffect/internal/core/claim"
)

// deployCases returns the faults that replace the worker with the scenario's next deployment, if it has one.
func deployCases(clean *observation) []fault {
	if clean.scenario.Deploy == nil && clean.scenario.DeployYAML == nil {
		return nil
	}
	var cases []fault
	for _, when := range []string{"before", "after"} {
		f := inject("deploy_"+when, crashLabel, when, "hold", (*System).crash)
		f.deploysAfter = clean
		cases = append(cases, f)
	}
	return cases
}

// deploy makes later workers run the scenario's next deployment, once every task of the run without faults has begun its
// last round. Before that, a task would rightly get the changed handler, whose effects the test does not know.
func (s *System) deploy(scenario Scenario, clean *observation) {
	claims := s.claims()
	if slices.ContainsFunc(clean.claims, func(want claim.Claim) bool {
		c := findClaim(claims, want.ID)
		return c.ID == "" || c.Status == claim.StatusInProgress && (c.Round() < want.Round() || !c.NeedsPrevious(""))
	}) {
		return
	}
	if scenario.Deploy != nil {
		s.options.Register = scenario.Deploy
	}
	if scenario.DeployYAML != nil {
		s.options.Config.HandlersYAML = scenario.DeployYAML
	}
}
