package mutation

import (
	"encoding/json"
	"maps"
	"os"
)

// advice starts the promises of a mutant that advice histories must catch. The name of
// the check follows, and no other check counts.
const advice = "ADVICE "

const failedChildrenRun = "the failed children of a cancelled parent can be replayed"

// ofAdviceHistories revert the fix that each check guards.
var ofAdviceHistories = []variant{
	{
		promises: advice + "NONE", says: "a handler is believed that nothing was applied", file: "httpcall/call.go",
		good: `doubt != "" && o.Kind == handler.NotApplied`, broken: `false`,
	},
	{
		promises: advice + "NONE", says: "net/http resends a request on a reused connection", file: "httpcall/wire.go",
		good: `w.awaiting.Store(!w.resendable)`, broken: `w.awaiting.Store(false)`,
	},
	{
		promises: advice + "ONCE", says: "an SDK may repeat an at-most-once request", file: "httpcall/call.go",
		good: `c.step.AtMostOnce && r.effectful`, broken: `false`,
	},
	{
		promises: advice + "ONCE", says: "a new key is offered after an unknown outcome", file: "claim/replay.go",
		good: `c.Pending.Accepted == nil && !c.InDoubt()`, broken: `c.Pending.Accepted == nil`,
	},
	{
		promises: advice + "STEPS", says: "a resolve completes the whole task", file: "claim/resolve.go",
		good: `len(current.Unfinished()) == 1`, broken: `true`,
	},
	{
		promises: advice + "STEPS", says: "a repeated resolve resolves the next step", file: "claim/resolve.go",
		good: `r.Step == "" && c.Steps[earlier.Step].Ref == r.Ref`, broken: `r.Step == "" && earlier.Run == c.Run`,
	},
	{
		promises: advice + "CANCEL", says: failedChildrenRun, file: "orchestrator/cancel.go",
		good: `child.Status == execution.Completed {`, broken: `child.Status == execution.Completed || child.Status == execution.Failed {`,
	},
	{
		promises: advice + "CANCEL", says: "a cancel waits for its notification", file: "orchestrator/cancel.go",
		good:   `ctx, stop := o.followUp(ctx)`,
		broken: `o.tryNotice(ctx, queuedNotice{entry: notice, at: time.Now()}); ctx, stop := o.followUp(ctx)`,
	},
	{
		promises: advice + "STALL", says: "a full notification topic delays completions", file: "orchestrator/notify.go",
		good: `s.o.queueNotice(ctx, entry, nil)`, broken: `s.o.tryNotice(ctx, queuedNotice{entry: entry, at: time.Now()})`,
	},
	{
		promises: advice + "NOTICE", says: "a notification that the topic rejects is dropped", file: "orchestrator/notify.go",
		good: `return fmt.Errorf("publish notification %s: %w", entry.MessageID, err)`, broken: `return o.Store.DeleteEntry(context.WithoutCancel(ctx), entry)`,
	},
	{
		promises: advice + "PARENT", says: "a parent is FAILED while its replayed child runs", file: "execution/join.go",
		good: `|| status == parent.Status {`, broken: `|| status == parent.Status || status == Running {`,
	},
	{
		promises: advice + "ENDS", says: "a resolve on an existing queue starts no new run", file: "deadletter/message_actions.go",
		good: `return &out, nil`, broken: `return nil, nil`,
	},
	{
		promises: advice + "MESSAGES", says: "each copy from the reconciler waits for a handler", file: "worker/settle.go",
		good: `a.task.Resent &&`, broken: `false &&`,
	},
	{
		promises: advice + "STOP", says: "a stopping worker starts a step and cuts it off", file: "worker/step.go",
		good: `why == "" && a.delivery.Stopping()`, broken: `false`,
	},
	{
		promises: advice + "DEADLINE", says: "a held-back task starts its first step at the deadline", file: "admission/permit.go",
		good: `|| p.held {
		return max(h.left, minDeferral)
	}
	for i, b := range p.breakers[pending:] {`,
		broken: `{
		return max(h.left, minDeferral)
	}
	for i, b := range p.breakers[pending : pending+1] {`,
	},
	{
		promises: advice + "PAUSED", says: "a resume leaves the deadline unchanged", file: "typestate/typestate.go",
		good: `return message.Latest(deadline, p.ResumedAt.Add(message.DeadlineAfter))`, broken: `return deadline`,
	},
}

// furtherEdits are needed to revert a fix that has several defences, each in another file.
var furtherEdits = map[string][]variant{
	failedChildrenRun: {
		{file: "orchestrator/replay.go", good: `return o.parentCancelled(ctx, e)`, broken: `return false, nil`},
		{file: "orchestrator/join.go", good: `err != nil || parent.Status != execution.Cancelled`, broken: `true || parent.Status != execution.Cancelled`},
	},
}

// writeAll is write for the variant and its further edits.
func (v variant) writeAll(folder string) (overlay string, err error) {
	merged := map[string]string{}
	for _, edit := range append([]variant{v}, furtherEdits[v.says]...) {
		if overlay, err = edit.write(folder); err != nil {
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
