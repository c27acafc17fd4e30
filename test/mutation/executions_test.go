package mutation

// executionMutants break the invariants of executions, in whichever package enforces them.
var executionMutants = []mutant{
	{
		"E1", "a second completion is a second transition", "core/execution/next.go",
		`			return Change{}, NoOp
		}
		return Change{}, Contradiction
	case Cancelled:`, `			return change, Transition
		}
		return Change{}, Contradiction
	case Cancelled:`,
		"core/execution.TestNext_EveryEventInEveryStatus",
	},
	{
		"E1", "a matching ETag is the only condition", "azure/cosmos/execution.go",
		`		p.where = "c.status = '" + string(change.From) + "'"`, `		p.where = "true"`,
		"azure/cosmos.TestExecutionStore_ChangeChecksStatusAndRun",
	},
	{
		"E1", "a transition is not read back after a lost response", "orchestrator/orchestrator.go",
		`errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrUnknown) ||`, `errors.Is(err, message.ErrConflict) ||`,
		"orchestrator.TestHandle_LostResponseIsOneTransition",
	},
	{
		"E1", "a child is joined twice", "azure/cosmos/children.go",
		` + "' AND " + child + ".status = '" + string(execution.Running) + "'"`, ` + "'"`,
		"azure/cosmos.TestExecutionStore_JoinAppliesOnceWithoutRead",
	},
	{
		"E1", "a repeated join does not finish the parent", "core/execution/join.go",
		`		change, d := Conclude(parent, now)
		return change, d, nil`, `		return Change{}, NoOp, nil`,
		"core/execution.TestJoin_DuplicateFinishesParent",
	},
	{
		"E4", "the reconciler does not finish a parent whose children have finished", "orchestrator/checks.go",
		`	errs := []error{r.conclude(ctx, parent)}`, `	var errs []error`,
		"orchestrator.TestJoin_InterruptedConclusionIsRepaired",
	},
	{
		"E6", "an existing child is assumed to be sent", "orchestrator/fanout.go",
		`	case child.Status == execution.Running && child.Run == entry.Run:
		return o.dispatch(ctx, child, entry, stored.ETag)
`, ``,
		"orchestrator.TestRelay_SendsTaskOfExistingChild",
	},
	{
		"E8", "an unstarted child of a cancelled parent runs", "orchestrator/cancel.go",
		`		if !errors.Is(err, message.ErrNotFound) {
			return stored.Execution, err`, `		if err == nil || errors.Is(err, message.ErrNotFound) {
			return stored.Execution, nil`,
		"orchestrator.TestCancel_DuringFanOutCancelsEveryChild",
	},
	{
		"E8", "children keep running after an interrupted cancel", "orchestrator/checks.go",
		`	if parent.Status != execution.Cancelled {`, `	if parent.Status != execution.Failed {`,
		"orchestrator.TestReconcile_CancelsChildrenOfCancelledParent",
	},
	{
		"E8", "an unrelated execution with a child's id is cancelled", "orchestrator/cancel.go",
		` || child.ParentID != parent.ExecutionID`, ``,
		"orchestrator.TestCancel_SkipsUnrelatedExecutionWithChildID",
	},
	{
		"E7", "a dead letter with another payload is removed too", "orchestrator/clear.go",
		` && deadletter.IsTaskOf(task, h.requests)`, ``,
		"orchestrator.TestClear_RemovesOnlyObsoleteDeadLetters",
	},
	{
		"E2", "a different result counts as a duplicate", "core/execution/next.go",
		`if current.Result != nil && current.Result.Digest == c.ResultDigest {`, `if current.Result != nil {`,
		"core/execution.TestNext_EveryEventInEveryStatus",
	},
	{
		"E2", "a contradicting event is completed, not dead-lettered", "orchestrator/event.go",
		`		return delivery.Reject(ResultChanged, "the execution is completed with another result; its state is unchanged")`,
		`		return delivery.Done()`,
		"orchestrator.TestHandle_SettlesByDecision",
	},
	{
		"E3", "a failure wins over a completion", "core/execution/next.go",
		`		change.Note.What = "recovered" // the claim completed after all, and it is authoritative
		return change, Transition`, `		return Change{}, NoOp`,
		"core/execution.TestNext_EveryEventInEveryStatus",
	},
	{
		"E3", "a failure of an earlier run fails this one", "core/execution/next.go",
		`current.Status == Running && f.Run >= current.Run:`, `current.Status == Running && f.Run > 0:`,
		"core/execution.TestNext_EveryEventInEveryStatus",
	},
	{
		"E3", "a failure of an earlier run fails this one if its ETag matches", "azure/cosmos/execution.go",
		`		if change.FromRun > 0 {`, `		if change.FromRun > 1<<20 {`,
		"orchestrator.TestHandle_EveryEventStatusAndETag",
	},
	{
		"E4", "a dead letter with an unrelated reason fails the execution", "orchestrator/checks.go",
		`if slices.Contains(unrelatedReasons, d.Reason) {`, `if slices.Contains(unrelatedReasons, d.Reason) && d.Body == nil {`,
		"orchestrator.TestReconcile_DeadLetterByClaimState",
	},
	{
		"E4", "a dead letter of an earlier run fails this one", "orchestrator/checks.go",
		`	case task.Run < e.Run:
		return nil
`, ``,
		"orchestrator.TestReconcile_DeadLetterByClaimState",
	},
	{
		"E4", "a dead letter of another payload fails the execution", "orchestrator/checks.go",
		`if !deadletter.IsTaskOf(`, `if false && !deadletter.IsTaskOf(`,
		"orchestrator.TestReconcile_UnrelatedDeadLetterFailsNothing",
	},
	{
		"E4", "an unreadable dead letter fails the execution that it names", "orchestrator/checks.go",
		`		_, err = r.checkClaim(ctx, current, "")
		return err
	case task.Run`, `		_, err = r.checkClaim(ctx, current, deadletter.ReasonOf(d))
		return err
	case task.Run`,
		"orchestrator.TestReconcile_UnrelatedDeadLetterFailsNothing",
	},
	{
		"E4", "an execution fails although its claim can still be acquired", "core/claim/examine.go",
		`	return next, FoundFailed, true`, `	return next, FoundFailed, false`,
		"orchestrator.TestReconcile_DeadLetterByClaimState",
	},
	{
		"E4", "only the first page of failed executions is checked", "orchestrator/reconciler.go",
		`	r.failed = next
`, `	_ = next
`,
		"orchestrator.TestReconcile_PagesThroughFailedExecutions",
	},
	{
		"E4", "a dead letter counts as checked during an outage", "orchestrator/reconciler.go",
		`if err == nil && len(r.checked) < maxRemembered {`, `if len(r.checked) < maxRemembered {`,
		"orchestrator.TestReconcile_RechecksDeadLetterAfterOutage",
	},
	{
		"E4", "dead letters of a later run stop the sweep", "orchestrator/reconciler.go",
		`errors.Is(err, message.ErrRefused) || errors.Is(err, errLaterRun) {`, `errors.Is(err, message.ErrRefused) {`,
		"orchestrator.TestReconcile_ReachesDeepAndLateDeadLetters",
	},
	{
		"E1", "a child's first result bypasses its group", "orchestrator/join.go",
		`Children) > execution.GroupSize`, `Children) > execution.MaxChildren`,
		"orchestrator.TestFanOut_GroupsJoinOnceUnderFaults",
	},
	{
		"E5", "an active task is resent", "orchestrator/checks.go",
		`found != claim.FoundAbandoned || current.At`, `current.At`,
		"orchestrator.TestReconcile_OldExecutionByClaimState",
	},
	{
		"E5", "every replica resends the task", "orchestrator/checks.go",
		`	if errors.Is(err, message.ErrExists) || errors.Is(err, message.ErrConflict) {
		return nil // another process counts it, and sends
	}
	if err != nil {
		return err
	}
	copied`, `	copied`,
		"orchestrator.TestReconcile_OnlyOneReplicaResends",
	},
	{
		"E5", "the wait before a redispatch does not grow", "core/execution/redispatch.go",
		`.Delay(counted.Count - 1)`, `.Delay(0)`,
		"core/execution.TestRedispatch_WaitDoubles",
	},
	{
		"E6", "an outbox entry is deleted although its task was not sent", "orchestrator/dispatch.go",
		`o.sendTask(ctx, e, m); err != nil`, `o.sendTask(ctx, e, m); false`,
		"orchestrator.TestRelay_SendsAfterQueueOutage",
	},
	{
		"E6", "a mark is cleared although its task was not sent", "orchestrator/mark.go",
		`o.clearMarkNow(ctx, mark, entry)`, `o.clearMarkNow(ctx, mark)`,
		"orchestrator.TestMark_OutageLosesNoTask",
	},
	{
		"E6", "the first sweep for marks covers only recent executions", "orchestrator/mark.go",
		`start, most := time.Now(), forever`, `start, most := time.Now(), time.Hour`,
		"orchestrator.TestMark_ReplicasSendWhatACrashLeftOnce",
	},
	{
		"O9", "a shutdown leaves the marks of sent tasks", "orchestrator/mark.go",
		`o.clearEach(ctx, o.marks.close())`, `o.clearEach(ctx, o.marks.close()[:0])`,
		"orchestrator.TestMark_BacklogIsSentOnce",
	},
	{
		"O9", "a scheduled execution is marked", "orchestrator/mark.go",
		`e.RunAt.IsZero()`, `true`,
		"orchestrator.TestMark_IsNotUsed",
	},
	{
		"E6", "the relay always starts at the first page", "core/relay/relay.go",
		`l.cursor = r.drain(ctx, name, l.cursor, &result)`, `_ = r.drain(ctx, name, l.cursor, &result)`,
		"orchestrator.TestRelay_UnsendableEntriesBlockNoOther",
	},
	{
		"E7", "a replay after an unknown outcome needs no assertion", "core/execution/operator.go",
		`case current.Uncertain() && !asserted:`, `case current.Uncertain() && !asserted && current.Run > 1<<20:`,
		"core/execution.TestOperator_EveryActionInEveryStatus",
	},
	{
		"E7", "a replay does not wait for the last call", "core/execution/operator.go",
		`now.Before(current.SettledAt(inFlight)):`, `now.Before(current.EndedAt):`,
		"core/execution.TestReplay_WaitsAfterUncertainFailure",
	},
	{
		"E7", "an execution is resolved and its claim is not", "orchestrator/resolve.go",
		`c, err := r.Claims.Resolve(ctx, id, r.request)`, `c, err := r.claim, error(nil)`,
		"ui/api.TestResolve_CompletesClaimAndExecutionWithoutCall",
	},
	{
		"E7", "the reconciler ignores an interrupted resolve", "orchestrator/checks.go",
		`if c != nil && c.AwaitsRun() != nil {`, `if false {`,
		"orchestrator.TestResolve_InterruptedAfterTheClaimWrite",
	},
	{
		"C15", "a resolve completes a task with remaining steps", "core/claim/resolve.go",
		`current.AtLastStep()`, `true`,
		"orchestrator.TestResolve_LostResponseOfEitherWrite",
	},
	{
		"C15", "a repeated resolve is not recognised", "core/claim/resolve.go",
		`earlier != nil && earlier.Step != current.LackedValue() {`, `earlier != nil && earlier.Step != current.LackedValue() && r.Step != "" {`,
		"orchestrator.TestResolve_InterruptedAfterTheClaimWrite",
	},
	{
		"E8", "a cancel does not require If-Match", "ui/api/operate.go",
		`op.match == nil`, `false`,
		"ui/api.TestCancel_RequiresIfMatch",
	},
	{
		"E8", "a cancelled execution's claim is not marked", "orchestrator/cancel.go",
		`manager.Cancel(ctx, claimFacts(e))`, `manager.Read(ctx, e.ID)`,
		"ui/api.TestCancel_RequiresIfMatch",
	},
	{
		"E8", "a cancelled child stays RUNNING in its parent", "orchestrator/cancel.go",
		`o.joinCancelled(ctx, e)`, ``,
		"orchestrator.TestJoin_AfterResolveAndCancel",
	},
	{
		"E4", "a recovered child is not joined", "orchestrator/checks.go",
		`	return r.joinStored(ctx, event.ExecutionID())`, `	return nil`,
		"orchestrator.TestReconcile_JoinsRecoveredChild",
	},
	{
		"E8", "a cancelled execution is completed after all", "core/execution/next.go",
		`		return record(current, Note{At: now, What: "completed after cancel", Run: c.Run, Fence: c.Fence, Detail: c.ResultRef})`,
		`		return change, Transition`,
		"core/execution.TestNext_EveryEventInEveryStatus",
	},
	{
		"O3", "the list is in reverse order", "orchestrator/catalog/index.go",
		`return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ExecutionID, b.ExecutionID))`, `return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), cmp.Compare(a.ExecutionID, b.ExecutionID))`,
		"ui/api.TestList_NewestFirstWithCurrentStatus",
	},
	{
		"O4", "a dead letter with an unknown outcome gets the verdict safe", "tasks/deadletter/task.go",
		`judgeClaim(c, now, whySafe(e.Failure), unknown)`, `judgeClaim(c, now, whySafe(e.Failure), unknown); if verdict == OutcomeUnknown || e.Uncertain() { return Safe, why }`,
		"ui/api.TestVerdict_PredictsTheReplay",
	},
	{
		"O4", "a dead letter that was not judged is replayed", "tasks/deadletter/decision.go",
		`return errUnjudged`, `return nil`,
		"tasks/deadletter.TestDecision_RefusesEveryReplayUntilJudged",
	},
	{
		"O5", "a final state is written without a notice", "orchestrator/notify.go",
		`s.Reopen(ctx, id, change, entry, unchanged)`, `s.Store.Change(ctx, id, change, unchanged)`,
		"orchestrator.TestNotify_EveryFinalState",
	},
	{
		"O6", "a bulk replay includes unknown outcomes", "tasks/deadletter/filter.go",
		`return v == Safe ||`, `return v != Inert ||`,
		"ui/api.TestBulk_ReplaysOnlyWhatIsSafe",
	},
	{
		"O10", "an inherited dead letter is replayed without an assertion", "tasks/deadletter/exceptions.go",
		`m.Unidentified && !m.Inherited &&`, `m.Unidentified &&`,
		"tasks/queues.TestInherited_NeedsAnAssertion",
	},
	{
		"O10", "another consumer's reason is taken for a worker's", "tasks/queues/inspect.go",
		`return marked &&`, `return (marked || true) &&`,
		"tasks/queues.TestInherited_NeedsAnAssertion",
	},
	{
		"O10", "an assertion about a selection covers tasks with a claim", "tasks/deadletter/scope.go",
		`case s.OnlyInherited(o) && !m.Inherited:`, `case false:`,
		"tasks/queues.TestInherited_OneAssertionCoversASelection",
	},
	{
		"O11", "a partial effect needs no confirmation", "tasks/deadletter/verdict.go",
		`return effect == journal.EffectPartial || effect`, `return effect`,
		"wiring/consolesvc.TestConsole_AsksAboutHalfDoneTasks",
	},
	{
		"O12", "a holder's dead letter is discarded", "tasks/deadletter/scope.go",
		`m.belongsToHolder()`, `false`,
		"../test/advice.TestExclusive_HolderIsNotDiscarded",
	},
	{
		"O13", "a bulk replay forgets a signal", "tasks/deadletter/scope.go",
		`&& m.forgetsSignals(o):`, `&& false:`,
		"../test/advice.TestSignals_BulkReplayLeavesASignalledTask",
	},
	{
		"O13", "a start-over forgets a signal unasked", "tasks/deadletter/decision.go",
		`m.forgetsSignals(o) && !o.ForgetSignals`, `false`,
		"../test/advice.TestSignals_BulkReplayLeavesASignalledTask",
	},
	{
		"O13", "the repair of an execution forgets a signal unasked", "orchestrator/repair.go",
		`r.Signalled() && !req.ForgetSignals`, `false`,
		"ui/api.TestRepair_SaysHowToSendAnEarlierSignalAgain",
	},
	{
		"O13", "a replay forgets a signal that has arrived meanwhile", "core/claim/nextrepair.go",
		`write && current.SignalCount() > signals`, `false`,
		"../test/advice.TestSignals_LaterSignalRejectsTheStartOver",
	},
	{
		"O16", "a replay overtakes later tasks with its ordered key", "tasks/deadletter/decision.go",
		`m.LostPlace() && !o.OutOfOrder`, `false`,
		"tasks/deadletter.TestCheckReplay_RefusesAnOrderedTaskThatHasLostItsPlace",
	},
	{
		"O15", "a bulk replay runs a possible resend", "tasks/deadletter/scope.go",
		`m.resend().Kind == ResendOrOther`, `false`,
		"tasks/deadletter.TestResend_LimitsTheActions",
	},
	{
		"O14", "a caller without the role read gets another caller's execution", "ui/api/withheld.go",
		`name == PrincipalOf(ctx).Name`, `PrincipalOf(ctx).Name != ""`,
		"ui/api.TestWithoutRead_GetsOnlyIDsAndStatuses",
	},
	{
		"O7", "a scheduled task is sent at once", "orchestrator/dispatch.go",
		`!e.RunAt.IsZero()`, `false`,
		"orchestrator.TestSchedule_EverySendIsScheduled",
	},
	{
		"E8", "the relay does not finish a cancel", "orchestrator/notify.go",
		`entry.Lane() != execution.LaneCancels`, `true`,
		"ui/api.TestCancel_FailsUntilEveryClaimIsMarked",
	},
	{
		"E8", "a child of a cancelled parent is replayed", "orchestrator/replay.go",
		`return o.parentCancelled(ctx, e)`, `return false, nil`,
		"orchestrator.TestReplay_RejectsChildOfCancelledParent",
	},
	{
		"E8", "a parent's cancel skips its failed children", "orchestrator/cancel.go",
		`child.Status == execution.Completed {`, `child.Status == execution.Completed || child.Status == execution.Failed {`,
		"orchestrator.TestReplay_RacingWithParentCancelRunsNothing",
	},
	{
		"E9", "a parent stays FAILED while its replayed child runs", "core/execution/join.go",
		`|| status == parent.Status {`, `|| status == parent.Status || status == Running {`,
		"orchestrator.TestParent_FollowsReplayedChild",
	},
	{
		"E9", "a late failure overwrites a child's later run", "azure/cosmos/children.go",
		`".run <= " + strconv.Itoa(j.Child.Run)`, `".run >= 1"`,
		"orchestrator.TestParent_IgnoresFailureThatAReplayOvertook",
	},
	{
		"E9", "a replayed child misses its sibling's result", "orchestrator/join.go",
		`err == nil && grouped && d == execution.Record`, `false`,
		"orchestrator.TestParent_FinishesWhenReplayedChildRacesWithSibling",
	},
	{
		"E10", "a signal leaves the outbox without its wake-up", "orchestrator/signal_delivery.go",
		`err = o.sendWakeUp(`, `_ = o.sendWakeUp(`,
		"orchestrator.TestSignal_SurvivesAServiceBusOutage",
	},
	{
		"E11", "a sleeping workflow's execution expires", "orchestrator/extend.go",
		`execution.Extension{NotAfter: c.NotAfter}`, `execution.Extension{}`,
		"orchestrator.TestReconcile_RetainsEveryDocumentOfASleepingWorkflow",
	},
	{
		"E11", "the index does not exclude idle executions", "azure/cosmos/containers.go",
		`"/idleUntil/?", `, ``,
		"orchestrator.TestReconcile_CostOfWaiting",
	},
	{
		"E11", "replicas that sweep together each check every sleeper", "orchestrator/due.go",
		`r.due.yielded, next = true, ""
			break`, `continue`,
		"orchestrator.TestReconcile_CostOfWaiting",
	},
	{
		"E11", "a task that becomes due waits for a backlog of sleepers", "orchestrator/due.go",
		`p.backlog >= period/2 &&`, `false &&`,
		"orchestrator.TestReconcile_NewSleepersDelayNoLaterTask",
	},
	{
		"E11", "a replay stays idle", "azure/cosmos/execution.go",
		`p.set("/idleUntil", 0)`, ``,
		"orchestrator.TestReconcile_ChecksAReplayOfAnIdleWorkflow",
	},
	{
		"O8", "a completion waits for its notification", "orchestrator/notify.go",
		`s.o.queueNotice(ctx, entry, nil)`, `s.o.tryNotice(ctx, queuedNotice{entry: entry, at: time.Now()})`,
		"orchestrator.TestNotify_FullTopicDelaysNoCancelOrCompletion",
	},
	{
		"O8", "all lanes read the whole outbox", "orchestrator/relay.go",
		`s.o.Store.UnsentIn(ctx, lane, s.o.RelayAge,`, `s.o.Store.Unsent(ctx, s.o.RelayAge,`,
		"orchestrator.TestRelay_StuckLaneDelaysNoOther",
	},
	{
		"O1", "a repeated key creates another execution", "orchestrator/catalog/submit.go",
		`IDForKey(caller, key)`, `IDForKey(caller+rand.Text(), key)`,
		"ui/api.TestSubmit_KeyCreatesOneExecution",
	},
	{
		"O1", "a different request under the same key gets the first response", "orchestrator/submit.go",
		`!stored.Execution.SameRequest(e)`, `false`,
		"ui/api.TestSubmit_KeyCreatesOneExecution",
	},
	{
		"O2", "a failed creation is reported as success", "orchestrator/submit.go",
		`false, errors.Join(cause, message.ErrTransient)`, `true, nil`,
		"ui/api.TestSubmit_LostResponseIsDecidedByStoredExecution",
	},
}
