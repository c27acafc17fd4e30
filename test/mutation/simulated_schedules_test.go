package mutation

// scheduleHistoryMutants break the order and the conditions of the writes that start a task, from code or for a schedule.
var scheduleHistoryMutants = []promiseMutant{
	{mutant{
		invariants: only + "NAMED", description: "a schedule replaces its item unconditionally", file: "azure/cosmos/schedule.go",
		original: `document, item.ETag)`, replacement: `document, "*")`,
	}, "cron-schedule"},
	{mutant{
		invariants: only + "NAMED", description: "a schedule records a time before it starts the task", file: "core/schedule/runner.go",
		original: `next.Last.Claim, err = r.Start(`,
		replacement: `next.Last.Claim = Key(r.Type, due)
	if err = r.write(ctx, next, ""); err != nil {
		return 0, err
	}
	_, err = r.Start(`,
	}, "cron-schedule"},
	{mutant{
		invariants: only + "DUE", description: "a schedule names a time by the worker's clock", file: "core/schedule/runner.go",
		original: `now, last := r.item.Now, r.item.Last`, replacement: `now, last := time.Now(), r.item.Last`,
	}, "cron-schedule,server-clock-jumps"},
	{mutant{
		invariants: only + "ADOPTED", description: "a schedule runs the earlier times of a new expression", file: "core/schedule/change.go",
		original: `from = message.Latest(i.Through, from)`, replacement: `from = i.Through`,
	}, "cron-schedule"},
	{mutant{
		invariants: only + "ADOPTED", description: "a schedule is taken from a consumer with a live worker", file: "core/schedule/runner.go",
		original: `return o.Consumer == r.item.Consumer`, replacement: `return o.Consumer == r.Own.Consumer && o.Consumer == r.item.Consumer`,
	}, "cron-schedule"},
	{mutant{
		invariants: only + "SERIAL", description: "a schedule does not wait for its previous task", file: "core/schedule/wait.go",
		original: `(!w.Running || !now.Before(w.Until))`, replacement: `true`,
	}, "cron-schedule"},
	{mutant{
		invariants: only + "RENAMED", description: "a renamed schedule is not held", file: "core/schedule/hold.go",
		original: `HeldBeside: beside}`, replacement: `HeldBeside: beside[:0]}`,
	}, "renamed-schedule"},
	{mutant{
		invariants: only + "RENAMED", description: "a renamed schedule does not continue after the old one's last time", file: "core/schedule/accept.go",
		original: `own.unused() || !own.Through.After(old.Through)`, replacement: `false`,
	}, "renamed-schedule"},
	{mutant{
		invariants: only + "C42", description: "a start creates its claim before it sends the message", file: "tasks/queues/start.go",
		original: `err = cmp.Or(o.sendStart(ctx, started, r), noHandler)`, replacement: `err = noHandler; defer func() { _ = o.sendStart(ctx, started, r) }()`,
	}, "started-tasks"},
}
