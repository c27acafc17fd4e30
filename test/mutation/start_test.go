package mutation

// startMutants break the invariants of starts and schedules.
var startMutants = []mutant{
	{
		"C42", "a queued claim drops the signals that came before it", "core/claim/start.go",
		`next.Signals = current.Signals`, `next.Signals = nil`,
		"../test/library.TestStart_KeepsAnEarlySignal",
	},
	{
		"C42", "a claim is created although the send has failed", "tasks/queues/start.go",
		`return QueueError{Entity: o.startQueue(), Send: true, Err: err}`, `return nil`,
		"../test/library.TestStart_RepeatFinishesAnInterruptedOne",
	},
	{
		"C42", "a repeat sends the message under another handler", "tasks/queues/start.go",
		`started.Type == r.Type && `, ``,
		"../test/library.TestStart_RepeatAcrossARenameSendsNothing",
	},
	{
		"T1", "the item is written unconditionally", "azure/cosmos/schedule.go",
		`item.ETag, err = s.d.saveVersion(ctx, o, document, item.ETag)`, `if !o.create { item.ETag = "*" }; item.ETag, err = s.d.saveVersion(ctx, o, document, item.ETag)`,
		"azure/cosmos.TestSchedules_WritesAreConditional",
	},
	{
		"T2", "the worker's own clock decides", "azure/cosmos/schedule.go",
		`ETag: document.ETag, Now: o.serverTime()}`, `ETag: document.ETag, Now: (&operation{}).serverTime()}`,
		"../test/library.TestSchedule_IgnoresTheWorkersClock",
	},
	{
		"T2", "a later time overtakes an unrecorded one", "core/schedule/runner.go",
		`if last.Unrecorded() {`, `if last.Unrecorded() && last.Due.Equal(r.named) {`,
		"../test/library.TestSchedule_AnotherWorkerFinishesAStart",
	},
	{
		"T3", "a time does not wait for the previous task", "core/schedule/wait.go",
		`(!w.Running || !now.Before(w.Until))`, `true`,
		"../test/library.TestSchedule_CatchesUpOnMissedTimes",
	},
	{
		"T4", "a named time starts however late it is", "core/schedule/runner.go",
		`r.item.Now.Sub(due) > MaxLate`, `r.item.Now.Sub(due) > 100*MaxLate`,
		"../test/library.TestSchedule_SkipsTimesThatAreTooLate",
	},
	{
		"T5", "an older worker restores its expression", "core/schedule/runner.go",
		`newest < 0 || live[newest] == r.Own`, `true`,
		"../test/library.TestSchedule_FollowsADeploymentAndItsRollback",
	},
	{
		"T5", "a worker that restores its expression drops the time for which it has woken", "core/schedule/change.go",
		`own, r.yielded, r.item.Now)`, `own, r.item.Now, r.item.Now)`,
		"../test/library.TestSchedule_LosesNoTimeOfBothExpressionsInARollback",
	},
	{
		"T5", "a rewrite with the same times skips the missed ones", "core/schedule/item.go",
		`!own.Equal(times)`, `!own.Equal(times) || o.Cron != i.Cron`,
		"../test/library.TestSchedule_RewriteWithTheSameTimesIsNoChange",
	},
	{
		"T6", "another consumer takes a live schedule", "core/schedule/runner.go",
		`return o.Consumer == r.item.Consumer`, `return o.Consumer == r.item.Consumer && o == r.Own`,
		"../test/library.TestSchedule_BelongsToOneConsumer",
	},
	{
		"T7", "a rollback repeats the times of the renamed schedule", "core/schedule/rename.go",
		`return c != nil && !c.AwaitsMessage(), err`, `return c != nil && false, err`,
		"../test/library.TestScheduleRename_RollbackRepeatsNoTime",
	},
	{
		"T7", "an older schedule counts as a rename", "core/schedule/rename.go",
		`since.After(r.item.lastTime())`, `!since.IsZero()`,
		"../test/library.TestScheduleRename_IsNotInferredForAnOlderSchedule",
	},
	{
		"T7", "the second attempt at an abandoned rename repeats the times in between", "core/schedule/rename.go",
		`slices.Contains(r.Handlers, other)`, `false`,
		"../test/library.TestScheduleRename_AbandonedAttemptRepeatsNoTime",
	},
	{
		"T7", "a time that is not missed is skipped", "core/schedule/rename.go",
		`if !r.punctual ||`, `if true ||`,
		"../test/library.TestScheduleRename_PunctualTimeAlwaysRuns",
	},
	{
		"T8", "a time that is moved to later runs twice", "core/schedule/change.go",
		`c.new.Number(c.period, t) <= ran`, `c.new.Number(c.period, t) < ran`,
		"core/schedule.TestChange_Examples",
	},
	{
		"T8", "a time that is moved to earlier does not run", "core/schedule/change.go",
		`if has && !own.After(from) {`, `if has && own.IsZero() {`,
		"../test/library.TestSchedule_MovedTimeGivesTheDayOneRun",
	},
	{
		"T9", "a time that has had an effect starts under another key", "tasks/queues/schedules.go",
		`case c.Effect() != journal.EffectNone:`, `case c.Effect() == journal.EffectUnknown:`,
		"../test/library.TestSchedule_TimeStartsUnderAnotherKeyOnlyAgain",
	},
}
