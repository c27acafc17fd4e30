package mutation

// consoleMutants break the invariants of package consolesvc.
var consoleMutants = []mutant{
	{
		"Q1", "a count that cannot be read is shown as 0", "tasks/overview/counts.go",
		`c.More, c.Note = true, cmp.Or(c.Note, err.Error())`, `c.Note = cmp.Or(c.Note, err.Error())`,
		"wiring/consolesvc.TestSources_ShowsCountsOrWhyTheyAreUnknown",
	},
	{
		"Q2", "every viewer reads the counts", "tasks/overview/board.go",
		`time.Now().Before(previous.expires) {`, `time.Now().Before(previous.at) {`,
		"wiring/consolesvc.TestSources_ViewersShareOneLimitedReading",
	},
	{
		"Q3", "a hosted console serves every source's workers and types", "wiring/consolesvc/hosted.go",
		`return !q.Hosted || slices.ContainsFunc(`, `return q.Hosted || slices.ContainsFunc(`,
		"wiring/consolesvc.TestHosted_ReachesOnlyItsSources",
	},
	{
		"Q4", "a hosted console records its own name", "wiring/consolesvc/queues.go",
		`Actor: q.actor(ctx),`, `Actor: q.Name,`,
		"wiring/consolesvc.TestHosted_RecordsThePrincipal",
	},
	{
		"Q5", "an incomplete search reports that nothing needs a person", "tasks/overview/conditions.go",
		`return AttentionUnknown`, `return AttentionNone`,
		"wiring/consolesvc.TestOverview_IncompleteSearchIsNoAllClear",
	},
	{
		"Q6", "an action has the totals counted again", "tasks/overview/board.go",
		`r.outdated = key.figure != figureEndings`, `r.outdated = key.figure != figures`,
		"wiring/consolesvc.TestOverview_CountsTheTotalsOnceAMinute",
	},
}
