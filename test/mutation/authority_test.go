package mutation

// authorityMutants break rules under which the claim takes precedence over a message, an execution or a handler's
// declaration.
var authorityMutants = []mutant{
	{
		"C23", "a signal extends a dead worker's lease", "claim/manager.go",
		`next = current.KeepLease(next)`, `next.HolderWrite = HolderWrite{}`,
		"claim.TestLease_IsNotExtendedByOtherWriters",
	},
	{
		"C23", "a note of an earlier write shortens a live worker's lease", "claim/store.go",
		`c.HolderWrite.Nonce != c.Nonce`, `false`,
		"claim.TestLease_IsNotExtendedByOtherWriters",
	},
	{
		"C24", "a leftover timer acquires a later run", "claim/acquire.go",
		`a.req.Run < c.Run &&`, `a.req.Run < c.RepairedIn() &&`,
		"worker.TestLeftover_ChangesNothingInALaterRun",
	},
	{
		"C28", "a round forgets the effect of those before it", "journal/round.go",
		`j.FinalEffect() != EffectNone`, `slices.ContainsFunc(j.entries(), Entry.Applied)`,
		"claim.TestContinue_EarlierEffectIsNeverNoneOrCompensated",
	},
	{
		"C30", "copied signals outlast their task", "claim/placeholder.go",
		`return target.FindSignal(s.ID) != nil })`, `return false })`,
		"claim.TestMoveSignals_RemovesOnlyWhatTheTargetHas",
	},
	{
		"C30", "a finished task swallows the signals of another", "claim/placeholder.go",
		`return target.FindSignal(s.ID) != nil })`, `return true })`,
		"claim.TestMoveSignals_RemovesOnlyWhatTheTargetHas",
	},
	{
		"C30", "a new task gets signals that are being moved to another", "claim/manager.go",
		`if old != nil && old.MovingTo != "" {`, `if false {`,
		"claim.TestMoveSignals_InterruptedMoveKeepsItsTarget",
	},
	{
		"C31", "a task consumes a signal whose repeat another task has consumed", "claim/consumption.go",
		`(c.Shared || s.Shared)`, `s.Shared`,
		"claim.TestConsumption_Excludes",
	},
	{
		"C29", "a message drops the signals that preceded it", "claim/acquire.go",
		`c.Signals = early.Signals`, `c.Signals = nil`,
		"claim.TestAcquire_TakesTheSignalsThatPrecedeItsMessage",
	},
	{
		"C27", "a resend is dropped, although the wake-up may be lost", "claim/wakeup.go",
		`return r.Schedule.QueuedAt.Before(c.Carrier.Since)`, `return true`,
		"claim.TestAcquire_DropsOnlyMessagesThatAWakeUpHasReplaced",
	},
	{
		"C24", "a dead letter names an earlier run than its failure", "worker/settle.go",
		`s.Run = c.Run`, `s.Run = a.task.Run`,
		"worker.TestLeftover_OnAnExistingQueueReportsTheClaimsRun",
	},
	{
		"C18", "a failure of the reconciler drops the task's only message", "claim/examine.go",
		`if next.Workflow != nil {`, `if false {`,
		"worker.TestLeftover_ReportsAFailureOfTheReconciler",
	},
	{
		"C18", "the due message is dropped after another has overtaken it and failed", "claim/workflow.go",
		` && !w.Overtook`, ``,
		"worker.TestLeftover_IsDroppedAfterAFailureOnlyIfTheDueMessageReportsIt",
	},
	{
		"C17", "a wait times out without a write", "worker/workflow_wait.go",
		`for saved := false; ; {`, `for saved := true; ; {`,
		"worker.TestWorkflow_SignalDuringAStepEndsAWaitWithoutTimeout",
	},
	{
		"W10", "a recorded patch is always taken", "worker/workflow_patch.go",
		` && !slices.Contains(f.declined, name)`, ``,
		"worker.TestWorkflow_PatchedSurvivesAnyAlternationOfCode",
	},
	{
		"C20", "an edited resubmit repairs below format 3", "claim/repair.go",
		`m.RequireFormat == nil ||`, `true ||`,
		"claim.TestRepair_IsAConflictBelowFormat3",
	},
	{
		"E10", "a signal succeeds before the claim has it", "orchestrator/signal.go",
		`if stored && err != nil {`, `if stored || err != nil {`,
		"api.TestSignal_RepeatedKeySignalsOnce",
	},
	{
		"E8", "a bulk cancel misses children that do not exist yet", "orchestrator/cancel_bulk.go",
		`child.Type != taskType`, `true`,
		"api.TestCancelAll_CoversChildrenThatDoNotExistYet",
	},
	{
		"E8", "a repeated bulk cancel misses an unmarked claim", "orchestrator/cancel_bulk.go",
		`c != nil && c.Stopped()`, `c == nil || true`,
		"api.TestCancelAll_RepeatFinishesAnInterruptedCancel",
	},
	{
		"E8", "a bulk cancel lists a lagging replica", "cosmos/summary.go",
		`, SessionToken: latestToken(ctx)`, ``,
		"api.TestCancelAll_CoversWhatAReplicaDoesNotShowYet",
	},
	{
		"W7", "a list with when or compensate is not held back", "admission/tasktype.go",
		`; step.Compensates {`, `; step.Listed {`,
		"admission.TestHoldBack_DoesNotDependOnHowAListIsDeclared",
	},
}
