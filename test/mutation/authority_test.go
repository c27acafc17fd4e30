package mutation

// authorityMutants break rules under which the claim takes precedence over a message, an execution or a handler's
// declaration.
var authorityMutants = []mutant{
	{
		"W11", "a task that keeps crashing runs beside other tasks", "core/worker/attempt.go",
		`Shared: a.delivery.Slot.Shared(),`, ``,
		"core/worker.TestAlone_IsRequestedWithoutAWrite",
	},
	{
		"W11", "a task's last attempt runs beside other tasks", "core/claim/alone.go",
		`next.Starts >= p.MaxStarts`, `next.Starts > p.MaxStarts`,
		"core/worker.TestAlone_IsRequestedWithoutAWrite",
	},
	{
		"S16", "a message does not wait for the others to leave", "core/concurrency/room.go",
		`r.held.Load() == 1`, `r.held.Load() >= 1`,
		"core/concurrency.TestRoom_WaitIsBounded",
	},
	{
		"C23", "a signal extends a dead worker's lease", "core/claim/manager.go",
		`next = current.KeepLease(next)`, `next.HolderWrite = HolderWrite{}`,
		"core/claim.TestLease_IsNotExtendedByOtherWriters",
	},
	{
		"C23", "a note of an earlier write shortens a live worker's lease", "core/claim/store.go",
		`c.HolderWrite.Nonce != c.Nonce`, `false`,
		"core/claim.TestLease_IsNotExtendedByOtherWriters",
	},
	{
		"C24", "a leftover timer acquires a later run", "core/claim/mismatch.go",
		`a.req.Run < c.Run &&`, `a.req.Run < c.RepairedIn() &&`,
		"core/worker.TestLeftover_ChangesNothingInALaterRun",
	},
	{
		"C28", "a round forgets the effect of those before it", "core/journal/round.go",
		`j.FinalEffect() != EffectNone`, `slices.ContainsFunc(j.entries(), Entry.Applied)`,
		"core/claim.TestContinue_EarlierEffectIsNeverNoneOrCompensated",
	},
	{
		"C30", "copied signals outlast their task", "core/claim/former_move.go",
		`return target.FindSignal(s.ID) != nil })`, `return false })`,
		"core/claim.TestMoveSignals_RemovesOnlyWhatTheTargetHas",
	},
	{
		"C30", "a finished task swallows the signals of another", "core/claim/former_move.go",
		`return target.FindSignal(s.ID) != nil })`, `return true })`,
		"core/claim.TestMoveSignals_RemovesOnlyWhatTheTargetHas",
	},
	{
		"C30", "a new task gets signals that are being moved to another", "core/claim/acquirer.go",
		`case current != nil && current.Claim.MovingTo != "":`, `case false:`,
		"core/claim.TestMoveSignals_InterruptedMoveKeepsItsTarget",
	},
	{
		"C31", "a task consumes a signal whose repeat another task has consumed", "core/claim/former_consumption.go",
		`(c.Shared || s.Shared)`, `s.Shared`,
		"core/claim.TestConsumption_Excludes",
	},
	{
		"C29", "a message drops the signals that preceded it", "core/claim/acquire.go",
		`c.Signals = early.Signals`, `c.Signals = nil`,
		"core/claim.TestAcquire_TakesTheSignalsThatPrecedeItsMessage",
	},
	{
		"C27", "a resend is dropped, although the wake-up may be lost", "core/claim/wakeup.go",
		`return r.Deadlines.QueuedAt.Before(c.Carrier.Since)`, `return true`,
		"core/claim.TestAcquire_DropsOnlyMessagesThatAWakeUpHasReplaced",
	},
	{
		"C24", "a dead letter names an earlier run than its failure", "core/worker/settle.go",
		`s.Run = c.Run`, `s.Run = a.task.Run`,
		"core/worker.TestLeftover_OnAnExistingQueueReportsTheClaimsRun",
	},
	{
		"C18", "a failure of the reconciler drops the task's only message", "core/claim/examine.go",
		`if next.Workflow != nil {`, `if false {`,
		"core/worker.TestLeftover_ReportsAFailureOfTheReconciler",
	},
	{
		"C18", "the due message is dropped after another has overtaken it and failed", "core/claim/workflow.go",
		` && !w.Overtook`, ``,
		"core/worker.TestLeftover_IsDroppedAfterAFailureOnlyIfTheDueMessageReportsIt",
	},
	{
		"C17", "a wait times out without a write", "core/worker/workflow_wait.go",
		`for saved := false; ; {`, `for saved := true; ; {`,
		"core/worker.TestWorkflow_SignalDuringAStepEndsAWaitWithoutTimeout",
	},
	{
		"W10", "a recorded patch is always taken", "core/worker/workflow_patch.go",
		`(e.Kind == journal.KindPatch) != inverted`, `e.Kind == journal.KindPatch || inverted`,
		"core/worker.TestWorkflow_PatchedSurvivesAnyAlternationOfCode",
	},
	{
		"W10", "a patch without an entry is never taken", "core/worker/workflow_patch.go",
		`(e.Kind == journal.KindPatch) != inverted`, `e.Kind == journal.KindPatch && !inverted`,
		"core/worker.TestWorkflow_PatchedContinuesTasksOfTheUnguardedChange",
	},
	{
		"E10", "a signal succeeds before the claim has it", "orchestrator/signal.go",
		`if stored && err != nil {`, `if stored || err != nil {`,
		"ui/api.TestSignal_RepeatedKeySignalsOnce",
	},
	{
		"E8", "a bulk cancel misses children that do not exist yet", "orchestrator/cancel_bulk.go",
		`child.Type != taskType`, `true`,
		"ui/api.TestCancelAll_CoversChildrenThatDoNotExistYet",
	},
	{
		"E8", "a repeated bulk cancel misses an unmarked claim", "orchestrator/cancel_bulk.go",
		`c != nil && c.Stopped()`, `c == nil || true`,
		"ui/api.TestCancelAll_RepeatFinishesAnInterruptedCancel",
	},
	{
		"E8", "a bulk cancel lists a lagging replica", "azure/cosmos/summary.go",
		`, SessionToken: latestToken(ctx)`, ``,
		"ui/api.TestCancelAll_CoversWhatAReplicaDoesNotShowYet",
	},
	{
		"W7", "a list with when or compensate is not held back", "fleet/admission/tasktype.go",
		`; step.Compensates {`, `; step.Listed {`,
		"fleet/admission.TestHoldBack_DoesNotDependOnHowAListIsDeclared",
	},
}
