package mutation

// outcomeMutants break the rules for changed handlers, cancels, reported effects, replays, polls and lookups.
var outcomeMutants = []mutant{
	{
		"W13", "an at-least-once call gets a key", "core/worker/invoke.go",
		`if step.HasKey() {`, `if step.HasKey() || step.AtLeastOnce {`,
		"core/worker.TestAtLeastOnce_OutlastsTheKeyWindow",
	},
	{
		"W14", "an at-least-once call spends no try in an outage", "core/journal/decide.go",
		`if step.AtLeastOnce && o.Kind`, `if false && o.Kind`,
		"core/worker.TestAtLeastOnce_EveryUnknownOutcomeSpendsATry",
	},
	{
		"W14", "an at-least-once call spends no try in a crash", "core/journal/decide.go",
		`return lost > 0 && `, `return false && `,
		"core/worker.TestAtLeastOnce_EveryUnknownOutcomeSpendsATry",
	},
	{
		"W14", "an at-least-once step gets the tries of an idempotent one", "core/handler/handler.go",
		`return min(r.Attempts, fewAttempts)`, `return r.Attempts`,
		"core/worker.TestAtLeastOnce_HasAtMostEightEffects",
	},
	{
		"W18", "an at-least-once call is repeated after a page", "core/journal/decide.go",
		`case step.AtLeastOnce && o.Cause == handler.Unproven:`, `case false:`,
		"core/worker.TestAtLeastOnce_UnprovenResponseIsNotRepeated",
	},
	{
		"W19", "a first 409 is a rejection", "core/journal/decide.go",
		`case observed.firstConflict:`, `case false:`,
		"core/worker.TestConflict_IsAskedAgainAfterTheTimeout",
	},
	{
		"W19", "a second 409 removes the doubt of a crash", "core/claim/conflict.go",
		` && c.ConflictFence == c.Fence-1`, ``,
		"core/worker.TestConflict_SecondRemovesOnlyTheDoubtOfTheFirst",
	},
	{
		"W20", "a 429 fails a call that declares that it waits", "core/journal/decide.go",
		` && !step.Waits(o) {`, ` {`,
		"core/worker.TestRetryIfNotApplied_RepeatsOnlyAWait",
	},
	{
		"W20", "an unknown outcome is retried as not applied", "core/handler/handler.go",
		`s.RetryIfNotApplied && o.Kind == NotApplied &&`, `s.RetryIfNotApplied &&`,
		"../test/library.TestRetryIfNotApplied_DoubtIsFinal",
	},
	{
		"W21", "a compensation undoes exclusive children", "core/worker/children_undo.go",
		`step.Children.Count == 0 || current.UndoBegun(index)`, `true`,
		"../test/library.TestCompensate_NeverUndoesExclusiveChildren",
	},
	{
		"W21", "a compensation that has begun is stopped", "core/worker/children_undo.go",
		` || current.UndoBegun(index)`, ``,
		"../test/library.TestCompensate_BegunCompensationFinishes",
	},
	{
		"C11", "a changed handler continues the task", "core/claim/acquire.go",
		`if !changed {`, `if !changed || true {`,
		"core/worker.TestDeploy_IncompatibleHandlerMakesNoCall",
	},
	{
		"C11 W1", "a step may lose its key", "core/journal/plan.go",
		`next.AtMostOnce() != j.AtMostOnce()`, `false`,
		"core/worker.TestDeploy_IncompatibleHandlerMakesNoCall",
	},
	{
		"C11", "a finished step of a YAML workflow may change", "core/worker/workflow.go",
		`e.Digest = step.Digest`, `e.Digest = ""`,
		"core/worker.TestWorkflow_PinnedStepMustNotChange",
	},
	{
		"W5", "only the first non-idempotent step is known as one", "core/journal/plan.go",
		`AtMostOnce: several && !s.Idempotent`, `AtMostOnce: several && false`,
		"core/worker.TestSeveralAtMostOnce_LookupFindsEach",
	},
	{
		"C12", "a cancel leaves a waiting claim alone", "core/claim/cancel.go",
		`return cancelled(old, owner, p), true`, `return old, false`,
		"core/worker.TestCancel_WaitingTaskMakesNoCall",
	},
	{
		"C12", "the holder calls after a cancel", "core/worker/step.go",
		`case a.lease.Claim().CancelRequested:`, `case false:`,
		"core/worker.TestCancel_RunningCallRecordsItsResultAndIsTheLast",
	},
	{
		"C12", "a cancel cuts off a non-idempotent call", "core/worker/invoke.go",
		`step.Idempotent || kind != claim.KindCall`, `true`,
		"core/worker.TestCancel_InterruptsOnlyAnIdempotentCall",
	},
	{
		"C13", "a timeout counts as not applied", "core/journal/journal.go",
		`if p.NothingApplied {`, `if true {`,
		"core/worker.TestEffect_AccountsForEveryAttempt",
	},
	{
		"C13", "a conflict after a timeout is a rejection", "core/journal/decide.go",
		`case o.Cause == handler.Conflict &&`, `case false &&`,
		"core/worker.TestEffect_AccountsForEveryAttempt",
	},
	{
		"C14", "the key window never restarts", "core/claim/acquire.go",
		`a.req.KeyWindow.Length > 0`, `false`,
		"core/worker.TestReplay_RunsExactlyWhenReportedSafe",
	},
	{
		"C14", "a replay is safe after its key expired", "core/claim/replay.go",
		`!now.Before(c.KeyExpiresAt())`, `false`,
		"core/worker.TestReplay_RunsExactlyWhenReportedSafe",
	},
	{
		"C14", "a new key is used although a call may have applied", "core/claim/replay.go",
		`req.NewKey && (old.NewKeyAllowed() || req.Asserted)`, `req.NewKey`,
		"core/worker.TestReplay_NewKeyOnlyIfNothingCanHaveApplied",
	},
	{
		"W4", "an accepted call is repeated", "core/worker/step.go",
		`case polling:`, `case false:`,
		"core/worker.TestPoll_NeverRepeatsTheCall",
	},
	{
		"W4", "a throttled poll counts as not applied", "core/journal/decide.go",
		`if o.Definite() {`, `if o.Kind == handler.NotApplied && o.Cause != handler.NotSent {`,
		"core/worker.TestPoll_NeverRepeatsTheCall",
	},
	{
		"W5", "a claim acquired for a lookup is called", "core/worker/step.go",
		`case before.Pending.CallStarted:`, `case false:`,
		"core/worker.TestLookup_NeverRepeatsTheCall",
	},
	{
		"W6", "a stopping worker starts the next step", "core/worker/step.go",
		`why == "" && a.delivery.Stopping()`, `false`,
		"core/worker.TestShutdown_ReleasesTheClaimBetweenSteps",
	},
	{
		"W6", "a stopping worker sends a call once its token arrives", "call/yamlhandler/call.go",
		`if x.Barred != nil {`, `if false {`,
		"call/yamlhandler.TestCall_BarredAfterItsWaitSendsNothing",
	},
	{
		"W7", "a held-back task runs its first step at the deadline", "fleet/admission/permit.go",
		`|| p.held && at >= 0 {
		return max(h.left, minDeferral)
	}
	for i, b := range needed {`, `{
		return max(h.left, minDeferral)
	}
	for i, b := range needed[:1] {`,
		"fleet/admission.TestDeadline_HeldBackTasksStartNoStep",
	},
	{
		"W9", "a task starts after its message's expiry", "core/worker/expiry.go",
		`return "the message has expired"`, `return ""`,
		"core/worker.TestExpiry_StartsNoTask",
	},
	{
		"W9", "an expiry stops a half-finished task", "core/worker/expiry.go",
		`current.EffectIfNotApplied() != journal.EffectNone`, `current.EffectIfNotApplied() == journal.EffectUnknown`,
		"core/worker.TestExpiry_StopsNoTaskThatMayHaveAnEffect",
	},
	{
		"S12", "a copy has the original's time to live", "azure/servicebus/copy.go",
		`Priority: m.Header.Priority}`, `Priority: m.Header.Priority, TTL: m.Header.TTL}`,
		"azure/servicebus.TestCopy_KeepsEveryTypeInEverySection",
	},
	{
		"W7", "a late start gets no time to finish", "core/worker/step.go",
		`a.extendDeadline()`, ``,
		"core/worker.TestDeadline_RestartsWhenAnOperationIsAcceptedLate",
	},
	{
		"W17", "another message's claim admits a refused message", "core/claim/firstmessage.go",
		`c.Origin.MessageID == id ||`, `c.Origin.MessageID != "" ||`,
		"../test/library.TestRefusal_SparesOnlyTheMessageOfAClaim",
	},
	{
		"W17", "a refused message becomes a scheduled retry in an outage", "core/worker/refusal.go",
		`s.InPlace = true`, `s.InPlace = false`,
		"../test/library.TestRefusal_OutlastsAnOutage",
	},
	{
		"W8", "the claim of another type counts as a former one", "decode/former/claim.go",
		`stored.AwaitsMessage(), stored.HasTypeFrom():`, `stored.AwaitsMessage():`,
		"../test/sim.TestTypeFrom_TakesNoClaimOfAnotherType",
	},
	{
		"W8", "a task takes the early signals of another type", "decode/former/claim.go",
		`(id == present || !c.HasTypeFrom())`, `present != ""`,
		"../test/model.TestFormerID_IsNeverAClaimOfAnotherType",
	},
	{
		"W8", "a replaced payload runs under an unused former claim", "decode/former/claim.go",
		`return is(r.Fingerprint, r.Digits)`, `return false`,
		"../test/sim.TestTypeFrom_UnusedFormerClaimRunsNoReplacedPayload",
	},
	{
		"W8", "a former claim is ignored", "decode/former/claim.go",
		`t.ExecutionID = former.ID`, ``,
		"core/worker.TestFormer_DecidesTheTask",
	},
	{
		"W7", "a pause uses up the deadline", "core/typestate/typestate.go",
		`return message.Latest(deadline, p.ResumedAt.Add(length))`, `return deadline`,
		"fleet/admission.TestPause_UsesUpNoDeadline",
	},
	{
		"W3", "a resent message waits together with its original", "core/worker/settle.go",
		`a.task.Resent &&`, `false &&`,
		"core/worker.TestResentMessage_DoesNotWaitWithItsOriginal",
	},
	{
		"C2", "results are read as Cosmos DB rewrote them", "azure/cosmos/claim.go",
		`return document.Stored(`, `document.Exact = nil; return document.Stored(`,
		"core/worker.TestResults_AreStoredExactly",
	},
}
