package mutation

// identityMutants let a deployment run a task twice.
var identityMutants = []mutant{
	{
		"I1", "a worker that starts in an outage never reads its identity", "wiring/workersvc/service.go",
		`if err := s.awaitIdentity(running); err != nil`, `if err := error(nil); err != nil`,
		"../test/identity.TestWorker_AwaitsItsIdentity",
	},
	{
		"I1", "the flags change freely although the consumer has claims", "tasks/queues/identity.go",
		`if err != nil || !unused {`, `if err != nil && !unused {`,
		"../test/identity.TestWorker_ExitsWithOtherFlags",
	},
	{
		"I1", "a worker starts although it has lost its consumer", "tasks/queues/identity.go",
		`if last == "" {`, `if last != "" {`,
		"../test/identity.TestWorker_ExitsWithoutItsConsumer",
	},
	{
		"I2", "new ids are accepted beside a live worker", "tasks/queues/accept.go",
		`if w.Live(fleet.Now) && w.Reading() != next`, `if false && w.Reading() != next`,
		"../test/identity.TestAccept_NewIDsNeedAnIdleConsumer",
	},
	{
		"I3", "a restored schedule keeps its position", "core/schedule/restore.go",
		`i.Through = message.Latest(i.Through, now)`, `i.Through = message.Latest(i.Through, after)`,
		"../test/identity.TestRestored_ScheduleContinuesFromNow",
	},
	{
		"C49", "an assertion from before the restore runs a restored task", "core/claim/restore.go",
		`return r.Asserted && !r.Deadlines.QueuedAt.Before(c.RestoredAt)`, `return r.Asserted`,
		"../test/identity.TestRestored_IgnoresAnEarlierAssertion",
	},
	{
		"W23", "a copy forgets that its message was delivered before", "azure/servicebus/metadata.go",
		`if !meta.RedeliveredAt.IsZero() {`, `if false {`,
		"../test/identity.TestInherited_OutlastsACopy",
	},
	{
		"W23", "a message that was delivered before starts its task", "core/worker/inherited.go",
		`if d.RedeliveredAt.IsZero() || a.resumes()`, `if true || a.resumes()`,
		"../test/identity.TestInherited_NeedsAnAssertion",
	},
	{
		"W24", "only a timer needs its claim", "core/worker/inherited.go",
		`if c.HasWaited() || a.task.Source.HasExecution {`, `if true {`,
		"../test/identity.TestRetry_NeverCreatesAClaimAfterAnEffect",
	},
}
