package mutation

// outgoingMutants break the order in which an ordered outbox sends its messages.
var outgoingMutants = []mutant{
	{
		"Q1", "a stream continues after a rejected message", "azure/outgoing/stream.go",
		`d.send(ctx, e); err != nil {`, `d.send(ctx, e); err != nil && !errors.Is(err, errRejected) {`,
		"../outbox.TestCommit_SendsASessionInOrder",
	},
	{
		"Q2", "a commit does not increment the counter", "azure/outgoing/counter.go",
		`"/committed", 1)`, `"/committed", 0)`,
		"../outbox.TestOrdered_SendsWhatAnotherProcessLeftFirst",
	},
	{
		"Q3", "earlier entries are read without a session token", "azure/outgoing/stream.go",
		`o.SessionToken = &s.token`, `o.SessionToken = nil`,
		"../outbox.TestOrdered_SendsWhatAnotherProcessLeftFirst",
	},
	{
		"Q3", "a commit that read only its own streams counts all as sent", "azure/outgoing/turn.go",
		`return entries, false, err`, `return entries, true, err`,
		"../outbox.TestOrdered_RejectedMessageBlocksOnlyItsSession",
	},
	{
		"Q5", "a later commit leaves no tombstone", "azure/outgoing/tombstone.go",
		`batch.PatchItem(e.ID, toTombstone(e), nil)`, `batch.DeleteItem(e.ID, nil)`,
		"../outbox.TestOrdered_RepeatIsRecognisedAfterALaterCommit",
	},
}

var orderedHistoryMutants = []mutant{
	{
		invariants: only + "OVERTAKES", description: "an outbox ignores Ordered", file: "../outbox/outbox.go",
		original: `ordered: o.Ordered,`, replacement: `ordered: false,`,
	},
	{
		invariants: only + "OVERTAKES", description: "a projection ignores Ordered", file: "../project_send.go",
		original: `Ordered: ordered}`, replacement: `Ordered: false}`,
	},
	{
		invariants: only + "OVERTAKES", description: "an ordered commit trusts a lagging replica", file: "azure/outgoing/stream.go",
		original: `o.SessionToken = &s.token`, replacement: `o.SessionToken = nil`,
	},
}
