package mutation

// tryMutants break the rules of TryStep.
var tryMutants = []mutant{
	{
		"W15", "a TryStep returns before its outcome is stored", "core/worker/workflow_try.go",
		`if fresh {`, `if fresh && false {`,
		"../test/library.TestTryStep_ReturnsTheSameAfterACrash",
	},
	{
		"W15", "a crash during a TryStep fails the task", "core/journal/plan.go",
		`s.Lookup != nil || s.Try`, `s.Lookup != nil`,
		"../test/library.TestTryStep_ReturnsTheSameAfterACrash",
	},
	{
		"W15", "an unknown outcome of a TryStep is none", "core/worker/workflow_try.go",
		`if o.Kind == handler.NotApplied {`, `if o.Kind != handler.Applied {`,
		"../test/library.TestTryStep_ContinuesAfterAnyOutcome",
	},
	{
		"W15", "a TryStep's failure reaches the circuit breaker", "fleet/admission/permit.go",
		`if step.Try {`, `if step.Try && false {`,
		"../test/library.TestTryStep_HoldsNothingBack",
	},
	{
		"W15", "a TryStep does not count as applied", "core/journal/workflow.go",
		`if effect == EffectNone && j.Workflow.Undoing == "" {`, `if false {`,
		"../test/library.TestTryStep_EffectOfAFailedWorkflow",
	},
	{
		"W22", "a TryStep alone blocks an exclusive key", "core/worker/workflow_end.go",
		`current.Exclusion.Key != "" || current.Parent != nil`, `current.Parent != nil`,
		"../test/library.TestTryStep_ExclusiveTaskFreesItsKey",
	},
	{
		"W22", "a TryStep alone keeps a parent waiting", "core/worker/workflow_end.go",
		`current.Exclusion.Key != "" || current.Parent != nil`, `current.Exclusion.Key != ""`,
		"../test/library.TestTryStep_RejectedChildGivesItsParentAnError",
	},
	{
		"W22", "a TryStep lets any half-done task be erased", "core/journal/try.go",
		`e.Applied() && !e.IsTry() ||`, ``,
		"../test/library.TestTryStep_OtherTaskIsReplayedOrErased",
	},
}
