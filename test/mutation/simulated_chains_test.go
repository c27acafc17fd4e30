package mutation

var chainHistoryMutants = []mutant{
	{
		invariants: only + "DELIVERED", description: "a user's entry is deleted before its message is sent", file: "azure/outgoing/dispatcher.go",
		original: `	m, err := e.Decode()`, replacement: `	_ = d.delete(ctx, e)
	m, err := e.Decode()`,
	},
	{
		invariants: only + "DELIVERED", description: "a worker runs no relay for its projections", file: "wiring/workersvc/send.go",
		original: `relays.Go(func() { box.Run(ctx) })`, replacement: `relays.Go(func() { <-ctx.Done(); box.Close() })`,
	},
	{
		invariants: only + "PHANTOM", description: "a batch sends its messages before it commits", file: "../outbox/commit.go",
		original: `b.keyPath, b.entries = keyPath, entries`, replacement: `b.keyPath, b.entries = keyPath, entries
	b.box.dispatcher.Dispatch(ctx, entries, nil)`,
	},
	{
		invariants: only + "ONCE", description: "a user's entry gets a new MessageId for every send", file: "azure/outgoing/message.go",
		original: `MessageID: &m.ID,`, replacement: `MessageID: new(rand.Text()),`,
	},
	{
		invariants: only + "ONCE", description: "a workflow's message gets a new MessageId in every attempt", file: "../workflow_send.go",
		original: `message.DeriveID(c.Key)`, replacement: `message.DeriveID(c.Key, time.Now().String())`,
	},
}
