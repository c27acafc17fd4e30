package mutation

// workflowMutants break the claim of a workflow.
var workflowMutants = []mutant{
	{
		"C16", "a takeover replaces the pending step by its own first step", "claim/workflow.go",
		`if a.req.Plan.Workflow &&`, `if false &&`,
		"claim.TestWorkflow_TakeoverIsBoundToTheRecordedStep",
	},
	{
		"C16", "a staged change is applied again after an unconfirmed write", "claim/stage.go",
		`s.number > c.Workflow.Changes`, `s.number >= c.Workflow.Changes`,
		"claim.TestStage_IsSavedOnceAfterAnUnconfirmedWrite",
	},
	{
		"C17", "a repeated signal is stored again", "claim/signal.go",
		` || next.FindSignal(s.ID) != nil`, ``,
		"claim.TestSignal_IsStoredOnceDespiteLostResponses",
	},
	{
		"C17", "a release overlooks a new signal", "claim/update.go",
		`p.Suspended && c.Signalled() &&`, `false &&`,
		"claim.TestSignal_DuringTheReleasingWriteKeepsTheLease",
	},
	{
		"C18", "a wait does not extend the retention", "claim/workflow.go",
		`p.ttl()+seconds(w.Until.Sub(now))`, `p.ttl()`,
		"claim.TestWorkflow_ClaimOutlastsItsLastTimer",
	},
	{
		"C18", "a timer accepts a claim that a signal has recreated", "claim/request.go",
		` || current.Fence == 0`, ``,
		"claim.TestWorkflow_TimerNeverStartsTheTaskAgain",
	},
	{
		"C18", "a message is dropped while the claim is held", "claim/workflow.go",
		`c.Released && now.Before(c.NotBefore)`, `!c.Released || now.Before(c.NotBefore)`,
		"claim.TestSuperseded_KeepsEveryMessageThatMayBeTheLast",
	},
	{
		"C19", "a resolve completes a workflow that is compensating", "claim/resolve.go",
		`case r.All && current.Workflow != nil && current.Workflow.Undoing != "":`, `case false:`,
		"claim.TestResolve_CompensationNeverCompletesAWorkflow",
	},
}
