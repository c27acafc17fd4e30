package mutation

// retentionMutants break -keep and -forget.
var retentionMutants = []mutant{
	{
		"C45", "a completed claim expires", "core/claim/retention.go",
		`return !c.CancelledEarly() || c.DoneElsewhere()`, `return c.DoneElsewhere()`,
		"../test/retention.TestKeep_RemovesTheDataAndLeavesTheProof",
	},
	{
		"C45", "a marker leaves its attachments behind", "core/claim/upkeep.go",
		`if attached && err == nil {`, `if false {`,
		"../test/retention.TestKeep_RemovesTheDataAndLeavesTheProof",
	},
	{
		"C45", "a child becomes a marker before its parent", "core/claim/upkeep.go",
		`parent != nil && !parent.Claim.Expired() {`, `false && parent != nil {`,
		"../test/retention.TestKeep_LeavesAHalfDoneTaskWhole",
	},
	{
		"C46", "a half-done task is cancelled without a discard", "core/claim/upkeep.go",
		`|| c.Discarded() && !c.Waiting.Resent`, `|| !c.Discarded() || !c.Waiting.Resent`,
		"../test/retention.TestKeep_LeavesAHalfDoneTaskWhole",
	},
	{
		"C46", "a discarded task is cancelled although its dead letter is back", "core/claim/upkeep.go",
		`next.Waiting.Resent = true`, `next.Waiting.Resent = false`,
		"../test/retention.TestKeep_SparesADiscardedTaskThatWasSentAgain",
	},
	{
		"C47", "a reused key finds the children of the forgotten task", "core/claim/upkeep.go",
		`number > 0 && err == nil;`, `number > 0 && err == nil && chore != ChoreDelete;`,
		"../test/retention.TestForget_LetsAKeyBeUsedAgain",
	},
	{
		"C48", "an extension restarts -keep", "core/claim/upkeep.go",
		`next = keepingAge(&next, s.Age)`, `_ = next`,
		"../test/retention.TestKeep_ExtendsClaimsThatWouldExpire",
	},
}
