package mutation

// progressMutants break the invariants of progress.
var progressMutants = []mutant{
	{
		"P1", "a value that the claim cannot store is accepted", "core/progress/value.go",
		`err != nil || text.Format() != nil`, `err != nil`,
		"core/progress.TestSet_DropsAnInvalidValue",
	},
	{
		"P2", "each value causes a write", "core/progress/tracker.go",
		`r.timer == nil && `, ``,
		"core/progress.TestSet_LimitsWrites",
	},
	{
		"P3", "an ended call still reports", "core/progress/tracker.go",
		`r.state = ended; `, ``,
		"core/progress.TestSet_DropsOlderValues",
	},
	{
		"P3", "a retried first step stores the value before it again", "core/worker/progress.go",
		` && current.Progress == ""`, ``,
		"../test/library.TestProgress_DoesNotGoBackWhenAWorkflowRunsAgain",
	},
	{
		"P3", "a patch makes the value before a retried step new", "core/worker/progress.go",
		` && !f.mayRetryAfterPatch()`, ``,
		"../test/library.TestProgress_FollowsAPatchInFrontOfARetriedStep",
	},
}
