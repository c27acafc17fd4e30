package mutation

// roundHistoryMutants break Continue, WaitForAny and Worker.Signal.
var roundHistoryMutants = []promiseMutant{
	{mutant{
		invariants: only + "HANDOVER", description: "Continue removes a signal that no wait has consumed", file: "core/journal/round.go",
		original: `j.Rounds, j.Signals, j.Resolutions = r, kept, nil`, replacement: `j.Rounds, j.Signals, j.Resolutions = r, kept[:0], nil`,
	}, "continues,signals"},
	{mutant{
		invariants: only + "SIGNAL", description: "a repeat after Continue is another signal", file: "core/journal/round.go",
		original: `if !slices.Contains(kept, s) {`, replacement: `if false {`,
	}, "continues,signal-repeats"},
	{mutant{
		invariants: only + "EARLIER", description: "Continue forgets the effects of its round", file: "core/journal/round.go",
		original: `j.FinalEffect() != EffectNone`, replacement: `false`,
	}, "continues"},
	{mutant{
		invariants: only + "TRAIL", description: "every round has the same idempotency keys", file: "core/journal/journal.go",
		original: `if j.Round() > 1 {`, replacement: `if false {`,
	}, "continues"},
	{mutant{
		invariants: only + "OLDEST", description: "WaitForAny prefers the name that arrived last", file: "core/journal/wait.go",
		original: `signals = append(signals, s)`, replacement: `signals = slices.Insert(signals, 0, s)`,
	}, "wait-for-any,signal-streams"},
	{mutant{
		invariants: only + "SIGNAL", description: "a message overwrites the signals that have preceded it", file: "core/claim/acquire.go",
		original: `c.Signals = early.Signals`, replacement: `c.Signals = nil`,
	}, "worker-signals"},
	{mutant{
		invariants: only + "REPEAT", description: "a finished task rejects the repeat of a signal", file: "tasks/queues/signal.go",
		original: `c.FindSignal(s.ID) != nil, ""`, replacement: `c.FindSignal(s.ID) != nil && c.Status == claim.StatusInProgress, ""`,
	}, "worker-signals,signal-repeats"},
	{mutant{
		invariants: only + "REACHED", description: "a waiting claim is not in the key index", file: "core/worker/workflow_wakeup.go",
		original: `return a.indexBusinessKey(ctx, a.task.ExecutionID, retention)`, replacement: `return nil`,
	}, "worker-signals,type-from,envelopes,signal-streams"},
	{mutant{
		invariants: only + "TWINS", description: "a finished task hides a sleeping one with its key", file: "tasks/queues/former_signal.go",
		original: `isReceptive(task) || !l.unknown ||`, replacement: `true ||`,
	}, "twins"},
	{mutant{
		invariants: only + "TWINS", description: "a repeated signal reaches a second task with its key", file: "tasks/queues/former_signal.go",
		original: `if stored == nil || running &&`, replacement: `if true || running &&`,
	}, "twins"},
	{mutant{
		invariants: only + "TWINS", description: "two tasks consume their copies of one signal", file: "core/worker/former.go",
		original: `return first.ClaimID, nil`, replacement: `return "", nil`,
	}, "twins"},
}
