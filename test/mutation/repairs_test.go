package mutation

// repairMutants break repairs, resubmits and the cancel of an existing queue's task.
var repairMutants = []mutant{
	{
		"C20", "a worker trusts a repair without checking the claim", "core/claim/repair.go",
		`case later && old.Repairable() == nil:`, `case later:`,
		"core/claim.TestRepair_NeedsProofOfNoEffect",
	},
	{
		"C20", "an assertion counts as proof", "core/claim/replay.go",
		`next.ProvenRun = unproven`, `_ = unproven`,
		"core/claim.TestRepair_NeedsProofOfNoEffect",
	},
	{
		"C20", "the repaired run keeps the idempotency key", "core/claim/repair.go",
		`KeyRun: a.req.Run, `, ``,
		"core/claim.TestRepair_StartsAnEmptyJournalUnderNewKeys",
	},
	{
		"C20", "a signal for the replaced payload reaches the repaired run", "core/claim/repair.go",
		`, SignalsFrom: cmp.Or(a.req.Repair.Run, a.req.Run)`, ``,
		"core/claim.TestRepair_WithholdsOnlySignalsOfEarlierRuns",
	},
	{
		"C43", "a repaired task keeps the labels of its old payload", "core/claim/repair.go",
		`next.Labels = nil`, `_ = next.Labels`,
		"core/claim.TestLabels_FollowThePayload",
	},
	{
		"C43", "a refused repair labels the claim", "core/claim/labels.go",
		`if r.hasPayload(c.Fingerprint, c.Digits) {`, `if true {`,
		"core/claim.TestLabels_FollowThePayload",
	},
	{
		"C21", "a late original is dead-lettered as a conflict", "core/claim/repair.go",
		`case req.hasReplacedPayload(&old) && !later && !stillWanted:`, `case req.hasReplacedPayload(&old) && false && !stillWanted:`,
		"core/claim.TestRepair_DecidesOtherMessages",
	},
	{
		"C21", "a resent original is dropped although its repair has failed", "core/claim/repair.go",
		`stillWanted := !req.Source.HasExecution`, `stillWanted := false`,
		"core/claim.TestRepair_DecidesOtherMessages",
	},
	{
		"C22", "a resubmit starts a run that needs an assertion", "core/claim/acquire.go",
		`case req.Resubmitted && old`, `case false && old`,
		"core/claim.TestResubmit_ReopensOnceAndOnlyWithoutAnAssertion",
	},
	{
		"C35", "an erase leaves the fields of a later release", "core/claim/erase.go",
		`Erasure: &e,`, `Erasure: &e, Unknown: c.Unknown,`,
		"core/claim.TestErase_RetainsOnlyWhatADuplicateNeeds",
	},
	{
		"C35", "an erase cancels a waiting task", "core/claim/erase.go",
		`case c.Status == StatusInProgress:`, `case false:`,
		"core/claim.TestErase_RejectsAnUnfinishedTask",
	},
	{
		"C35", "an erase cancels a half-done task", "core/claim/erase.go",
		`case c.HalfDone() && !c.CancelRequested && !c.FailedAfterTries():`, `case false:`,
		"core/claim.TestErase_RejectsAHalfDoneTask",
	},
	{
		"C35", "an erase cancels a half-done execution", "orchestrator/erase.go",
		`if err != nil || halfDone {`, `if err != nil || halfDone && false {`,
		"ui/api.TestErase_RejectsAHalfDoneExecution",
	},
	{
		"C33", "an edited resubmit forgets a signal", "core/claim/repair.go",
		`req.Resubmitted && old.SignalCount() > 0 &&`, `false &&`,
		"../test/advice.TestSignals_EditedResubmitIsAConflict",
	},
	{
		"C44", "an erase by label cancels a half-done task", "core/claim/erase_labels.go",
		`return c.CheckErase()`, `return nil`,
		"core/claim.TestEraseByLabels_LeavesWhatNeedsAPerson",
	},
	{
		"C44", "the write that cancels does not check the task again", "core/claim/erase.go",
		`current.CheckEraseByLabels(labels)`, `current.CheckEraseByLabels(nil)`,
		"../test/library.TestEraseAll_SparesATaskThatChangesBeforeTheWrite",
	},
	{
		"C44", "an erase by label removes the labels before the messages", "core/claim/erase.go",
		`if len(labels) > 0 {`, `if false {`,
		"../test/library.TestEraseAll_RetainsTheLabelsWhileAMessageIsQueued",
	},
	{
		"C35", "a late event writes to an erased execution", "core/execution/next.go",
		` || current.Erasure != nil {`, ` {`,
		"ui/api.TestErase_IgnoresALateCompletion",
	},
	{
		"C32", "a cancel takes the claim from its holder", "core/claim/stop.go",
		`if current.leased(age, p) {`, `if false {`,
		"core/claim.TestStop_OnlyAsksAHolder",
	},
	{
		"C32", "a cancel succeeds once it is requested", "core/claim/stop.go",
		`case !c.Finished():`, `case false:`,
		"wiring/workersvc.TestCancel_WaitsForTheLeaseOfADeadWorker",
	},
	{
		"C32", "a cancel shortens the claim's retention", "core/claim/stop.go",
		`next.TTL = max(next.TTL, current.TTL)`, `_ = current.TTL`,
		"core/claim.TestStop_CancelsEveryUnheldTask",
	},
	{
		"C32", "another payload of a cancelled task is dead-lettered", "core/claim/mismatch.go",
		`case old.Status == StatusCancelled && !req.Source.HasExecution:`, `case false:`,
		"core/claim.TestStop_DropsEveryLaterMessage",
	},
	{
		"C33", "the old payload overtakes a repair", "core/claim/nextrepair.go",
		`return c != nil && r.Run > c.Run && c.RepairExcludes(r.Body)`, `return false`,
		"core/claim.TestChooseRepair_ExcludesOtherBodies",
	},
	{
		"C33", "a repair's record blocks the remaining steps of a resolve", "core/claim/nextrepair.go",
		` || c.Repairable() != nil {`, ` {`,
		"core/claim.TestChooseRepair_EndsWithAResolve",
	},
	{
		"C33", "a repair is sent although its record has failed", "tasks/queues/repair.go",
		`return m.RecordRepair(ctx, o.Claims, o.Timeout, repaired)`, `_ = m.RecordRepair(ctx, o.Claims, o.Timeout, repaired); return nil`,
		"wiring/workersvc.TestRepair_IsNotSentUnlessItIsRecorded",
	},
}
