package mutation

// versionMutants break the rules that keep a task with its handler, and a call in doubt at its place.
var versionMutants = []mutant{
	{
		"C55", "a task gets the current handler although its own is registered", "core/claim/version.go",
		`try(all[max(slices.IndexFunc(all, Handler{Version: c.HandlerVersion}.sameVersion), 0)])`, `try(current)`,
		"core/claim.TestCandidates_PrefersTheTasksOwnHandler",
	},
	{
		"C55", "a new round keeps the previous handler", "core/claim/version.go",
		`if c.beforeFirstStep() {`, `if c.beforeFirstStep() && c.Workflow == nil {`,
		"core/claim.TestCandidates_PrefersTheTasksOwnHandler",
	},
	{
		"W30", "a changed variable replaces the place of a call in doubt", "core/journal/plan.go",
		`p = j.KeepingPlace(p)`, `_ = j.KeepingPlace(p)`,
		"core/claim.TestAdopt_KeepsThePlaceOfACallInDoubt",
	},
	{
		"W30", "the places of an earlier step park a later one", "core/claim/place.go",
		` && p.Call == c.pendingCall() {`, ` {`,
		"core/claim.TestPlacesInDoubt_EndWithTheirDoubt",
	},
}
