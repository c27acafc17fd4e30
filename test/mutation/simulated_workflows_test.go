package mutation

const signalSkipsWaitingClaim = "a signal is not written into a waiting claim"

var workflowHistoryMutants = []mutant{
	{
		invariants: only + "ONCE", description: "a step that is asked for again forgets its earlier calls", file: "core/worker/workflow.go",
		original: `c.ContinueStep(plan, at.keyWindow, step.Timeout)`, replacement: `c.BeginStep(plan, at.keyWindow, step.Timeout, f.delivery.BrokerNow())`,
	},
	{
		invariants: only + "REJECTED", description: "a rejection after an unknown outcome is returned to the function", file: "core/journal/decide.go",
		original: `reason == message.DownstreamRejected && effect != EffectUnknown {`, replacement: `reason == message.DownstreamRejected {`,
	},
	{
		invariants: only + "UNDO", description: "compensations run in the order of their steps", file: "core/worker/workflow_end.go",
		original: `slices.Backward(f.compensations)`, replacement: `slices.All(f.compensations)`,
	},
	{
		invariants: only + "SIGNAL", description: "a consumed signal ends the next wait too", file: "core/journal/signal.go",
		original: `e.Kind != KindSignal && e.Kind != KindIgnored`, replacement: `e.Kind != KindIgnored`,
	},
	{
		invariants: only + "WINS", description: signalSkipsWaitingClaim, file: "core/claim/signal.go",
		original: `next.FindSignal(s.ID) != nil`, replacement: `next.FindSignal(s.ID) != nil || next.Workflow != nil && next.Workflow.Wait != nil`,
	},
}
