package mutation

import (
	"encoding/json"
	"maps"
	"os"
)

const failedChildrenRun = "the failed children of a cancelled parent can be replayed"

// adviceMutants each reintroduce a bug that one check of the simulation must detect.
var adviceMutants = []mutant{
	{
		invariants: only + "NONE", description: "a handler's report that nothing was applied is trusted", file: "call/httpcall/call.go",
		original: `doubt != "" && o.Kind == handler.NotApplied`, replacement: `false`,
	},
	{
		invariants: only + "NONE", description: "net/http resends a request on a reused connection", file: "call/httpcall/wire.go",
		original: `w.awaiting.Store(!w.resendable)`, replacement: `w.awaiting.Store(false)`,
	},
	{
		invariants: only + "ONCE", description: "an SDK may repeat an at-most-once request", file: "call/httpcall/call.go",
		original: `c.step.AtMostOnce && r.effectful`, replacement: `false`,
	},
	{
		invariants: only + "ONCE", description: "a new key is offered after an unknown outcome", file: "core/claim/replay.go",
		original: `c.Pending.Accepted == nil && !c.InDoubt()`, replacement: `c.Pending.Accepted == nil`,
	},
	{
		invariants: only + "STEPS", description: "a resolve completes the whole task", file: "core/claim/resolve.go",
		original: `current.AtLastStep()`, replacement: `true`,
	},
	{
		invariants: only + "STEPS", description: "a repeated resolve resolves the next step", file: "core/claim/resolve.go",
		original: `r.Step == "" && c.ResultOf(earlier.Step).Ref == r.Ref`, replacement: `r.Step == "" && earlier.Run == c.Run`,
	},
	{
		invariants: only + "CANCEL", description: failedChildrenRun, file: "orchestrator/cancel.go",
		original: `child.Status == execution.Completed {`, replacement: `child.Status == execution.Completed || child.Status == execution.Failed {`,
	},
	{
		invariants: only + "CANCEL", description: "a cancel waits for its notification", file: "orchestrator/cancel.go",
		original:    `ctx, stop := o.followUp(ctx)`,
		replacement: `o.tryNotice(ctx, queuedNotice{entry: notice, at: time.Now()}); ctx, stop := o.followUp(ctx)`,
	},
	{
		invariants: only + "STALL", description: "a full notification topic delays completions", file: "orchestrator/notify.go",
		original: `s.o.queueNotice(ctx, entry, nil)`, replacement: `s.o.tryNotice(ctx, queuedNotice{entry: entry, at: time.Now()})`,
	},
	{
		invariants: only + "NOTICE", description: "a notification that the topic rejects is dropped", file: "orchestrator/notify.go",
		original: `return fmt.Errorf("publish notification %s: %w", entry.MessageID, err)`, replacement: `return o.Store.DeleteEntry(context.WithoutCancel(ctx), entry)`,
	},
	{
		invariants: only + "PARENT", description: "a parent is FAILED while its replayed child runs", file: "core/execution/join.go",
		original: `|| status == parent.Status {`, replacement: `|| status == parent.Status || status == Running {`,
	},
	{
		invariants: only + "ENDS", description: "a resolve on an existing queue starts no new run", file: "tasks/deadletter/message_actions.go",
		original: `return &out, nil`, replacement: `return nil, nil`,
	},
	{
		invariants: only + "MESSAGES", description: "each resent message waits for a handler", file: "core/worker/settle.go",
		original: `a.task.Resent &&`, replacement: `false &&`,
	},
	{
		invariants: only + "STOP", description: "a stopping worker starts a step and cuts it off", file: "core/worker/step.go",
		original: `why == "" && a.delivery.Stopping()`, replacement: `false`,
	},
	{
		invariants: only + "DEADLINE", description: "a held-back task starts its first step at the deadline", file: "fleet/admission/permit.go",
		original: `|| p.held && at >= 0 {
		return max(h.left, minDeferral)
	}
	for i, b := range needed {`,
		replacement: `{
		return max(h.left, minDeferral)
	}
	for i, b := range needed[:1] {`,
	},
	{
		invariants: only + "PAUSED", description: "a resume leaves the deadline unchanged", file: "core/typestate/typestate.go",
		original: `return message.Latest(deadline, p.ResumedAt.Add(length))`, replacement: `return deadline`,
	},
}

// furtherEdits maps a mutant's description to its edits in other files. If several files prevent the same bug, the
// mutant must change them all to bring the bug back.
var furtherEdits = map[string][]mutant{
	earlierRunIsDeadLettered: {{file: "core/worker/settle.go", original: `s.Run = c.Run`, replacement: `s.Run = a.task.Run`}},
	signalSkipsWaitingClaim:  {{file: "orchestrator/signal_delivery.go", original: `case stored == nil:`, replacement: "case stored == nil && why == nil:\n\t\treturn c, nil\n\tcase stored == nil:"}},
	failedChildrenRun: {
		{file: "orchestrator/replay.go", original: `return o.parentCancelled(ctx, e)`, replacement: `return false, nil`},
		{file: "orchestrator/join.go", original: `err != nil || parent.Status != execution.Cancelled`, replacement: `true || parent.Status != execution.Cancelled`},
	},
}

// writeAll writes a Go build overlay with the mutant's own edit and its entries in furtherEdits. It returns the path
// of the overlay file.
func (m mutant) writeAll(dir string) (overlay string, err error) {
	merged := map[string]string{}
	for _, edit := range m.edits() {
		if overlay, err = edit.write(dir); err != nil {
			return "", err
		}
		text, err := os.ReadFile(overlay)
		if err != nil {
			return "", err
		}
		var one struct{ Replace map[string]string }
		if err := json.Unmarshal(text, &one); err != nil {
			return "", err
		}
		maps.Copy(merged, one.Replace)
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": merged})
	if err != nil {
		return "", err
	}
	return overlay, os.WriteFile(overlay, text, 0o600)
}
