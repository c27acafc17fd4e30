package mutation

// outcomeMutants break the rules for changed handlers, cancels, reported effects, replays, polls and lookups.
var outcomeMutants = []mutant{
	{
		"C11", "a changed handler continues the task", "claim/acquire.go",
		`if !changed {`, `if !changed || true {`,
		"worker.TestDeploy_IncompatibleHandlerMakesNoCall",
	},
	{
		"C11 W1", "a step may lose its key", "journal/plan.go",
		`next.AtMostOnce() != j.AtMostOnce()`, `false`,
		"worker.TestDeploy_IncompatibleHandlerMakesNoCall",
	},
	{
		"C11", "a finished step of a YAML workflow may change", "worker/workflow.go",
		`e.Digest = step.Digest`, `e.Digest = ""`,
		"worker.TestWorkflow_PinnedStepMustNotChange",
	},
	{
		"W5", "only the first non-idempotent step is known as one", "journal/plan.go",
		`AtMostOnce: several && !s.Idempotent`, `AtMostOnce: several && false`,
		"worker.TestSeveralAtMostOnce_LookupFindsEach",
	},
	{
		"C12", "a cancel leaves a waiting claim alone", "claim/cancel.go",
		`return cancelled(old, owner, p), true`, `return old, false`,
		"worker.TestCancel_WaitingTaskMakesNoCall",
	},
	{
		"C12", "the holder calls after a cancel", "worker/step.go",
		`case a.lease.Claim().CancelRequested:`, `case false:`,
		"worker.TestCancel_RunningCallRecordsItsResultAndIsTheLast",
	},
	{
		"C12", "a cancel cuts off a non-idempotent call", "worker/invoke.go",
		`step.Idempotent || kind != claim.KindCall`, `true`,
		"worker.TestCancel_InterruptsOnlyAnIdempotentCall",
	},
	{
		"C13", "a timeout counts as not applied", "journal/journal.go",
		`if p.NothingApplied {`, `if true {`,
		"worker.TestEffect_AccountsForEveryAttempt",
	},
	{
		"C13", "a conflict after a timeout is a rejection", "journal/decide.go",
		`case o.Cause == handler.Conflict &&`, `case false &&`,
		"worker.TestEffect_AccountsForEveryAttempt",
	},
	{
		"C14", "the key window never restarts", "claim/acquire.go",
		`a.req.Key.Length > 0`, `false`,
		"worker.TestReplay_RunsExactlyWhenReportedSafe",
	},
	{
		"C14", "a replay is safe after its key expired", "claim/replay.go",
		`!now.Before(c.KeyExpiresAt())`, `false`,
		"worker.TestReplay_RunsExactlyWhenReportedSafe",
	},
	{
		"C14", "a new key is used although a call may have applied", "claim/replay.go",
		`req.NewKey && (old.NewKeyAllowed() || req.Asserted)`, `req.NewKey`,
		"worker.TestReplay_NewKeyOnlyIfNothingCanHaveApplied",
	},
	{
		"W4", "an accepted call is repeated", "worker/step.go",
		`case polling:`, `case false:`,
		"worker.TestPoll_NeverRepeatsTheCall",
	},
	{
		"W4", "a throttled poll counts as not applied", "journal/decide.go",
		`if o.Definite() {`, `if o.Kind == handler.NotApplied && o.Cause != handler.NotSent {`,
		"worker.TestPoll_NeverRepeatsTheCall",
	},
	{
		"W5", "a claim acquired for a lookup is called", "worker/step.go",
		`case startedEarlier:`, `case false:`,
		"worker.TestLookup_NeverRepeatsTheCall",
	},
	{
		"W6", "a stopping worker starts the next step", "worker/step.go",
		`why == "" && a.delivery.Stopping()`, `false`,
		"worker.TestShutdown_ReleasesTheClaimBetweenSteps",
	},
	{
		"W6", "a stopping worker sends a call once its token arrives", "yamlhandler/call.go",
		`if x.Barred != nil {`, `if false {`,
		"yamlhandler.TestCall_BarredAfterItsWaitSendsNothing",
	},
	{
		"W7", "a held-back task runs its first step at the deadline", "admission/permit.go",
		`|| p.held && at >= 0 {
		return max(h.left, minDeferral)
	}
	for i, b := range needed {`, `{
		return max(h.left, minDeferral)
	}
	for i, b := range needed[:1] {`,
		"admission.TestDeadline_HeldBackTasksStartNoStep",
	},
	{
		"W9", "a task starts after its message's expiry", "worker/expiry.go",
		`return "the message has expired"`, `return ""`,
		"worker.TestExpiry_StartsNoTask",
	},
	{
		"W9", "an expiry stops a half-finished task", "worker/expiry.go",
		`current.EffectIfNotApplied() != journal.EffectNone`, `current.EffectIfNotApplied() == journal.EffectUnknown`,
		"worker.TestExpiry_StopsNoTaskThatMayHaveAnEffect",
	},
	{
		"S12", "a copy has the original's time to live", "servicebus/copy.go",
		`Priority: m.Header.Priority}`, `Priority: m.Header.Priority, TTL: m.Header.TTL}`,
		"servicebus.TestCopy_KeepsEveryTypeInEverySection",
	},
	{
		"W7", "a late start gets no time to finish", "worker/step.go",
		`a.extendDeadline()`, ``,
		"worker.TestDeadline_RestartsWhenAnOperationIsAcceptedLate",
	},
	{
		"W8", "a former claim is ignored", "worker/former.go",
		`t.ExecutionID = former.ID`, ``,
		"worker.TestFormer_DecidesTheTask",
	},
	{
		"W7", "a pause uses up the deadline", "typestate/typestate.go",
		`return message.Latest(deadline, p.ResumedAt.Add(length))`, `return deadline`,
		"admission.TestPause_UsesUpNoDeadline",
	},
	{
		"W3", "a resent message waits together with its original", "worker/settle.go",
		`a.task.Resent &&`, `false &&`,
		"worker.TestResentMessage_DoesNotWaitWithItsOriginal",
	},
	{
		"C2", "results are read as Cosmos DB rewrote them", "cosmos/claim.go",
		`return claim.NewStored(document.Claim(),`, `document.Exact = nil; return claim.NewStored(document.Claim(),`,
		"worker.TestResults_AreStoredExactly",
	},
}
