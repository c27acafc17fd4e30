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
		"T7", "a new schedule is not held", "core/schedule/hold.go",
		`HeldBeside: beside}`, `HeldBeside: beside[:0]}`,
		"../test/library.TestScheduleRename_RunsEachTimeOnce",
	},
	{
		"T7", "a schedule repeats the times of a rename that release 0.8.0 has begun", "core/schedule/hold.go",
		`case missed || next.Held():`, `case missed && next.Held():`,
		"../test/library.TestScheduleRename_BegunByTheLastReleaseRepeatsNoTime",
	},
	{
		"T7", "a schedule lapses although no worker ran", "core/schedule/hold.go",
		`!registered && othersRan &&`, `!registered && (othersRan || true) &&`,
		"../test/library.TestScheduleHold_LapsesWhileOthersRun",
	},
	{
		"T10", "a replaced schedule still names its times", "core/schedule/hold.go",
		`return len(i.HeldBeside) > 0 || i.ReplacedBy != ""`, `return len(i.HeldBeside) > 0`,
		"../test/library.TestScheduleRename_InterruptedAcceptanceLosesNoTime",
	},
	{
		"T10", "an interrupted acceptance releases the new schedule", "core/schedule/hold.go",
		` && !all[i.ReplacedBy].TookOver[taskType].Before(i.Replaced.At)`, ``,
		"../test/library.TestScheduleRename_InterruptedAcceptanceLosesNoTime",
	},
	{
		"T10", "an interrupted start is finished under the new name", "core/schedule/accept.go",
		`cmp.Or(old.Last.Type, r.OldType)`, `cmp.Or(old.Last.Type, r.NewType)`,
		"../test/library.TestScheduleRename_FinishesAnInterruptedStartUnderTheOldName",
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
