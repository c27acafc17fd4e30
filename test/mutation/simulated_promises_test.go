package mutation

import (
	"slices"
	"strings"
)

// promiseMutant breaks a guarantee that test/sim/promise_* checks. Few random seeds would expose it, so the field
// "with" names the simulation features to force on. Its simulations run with -healthy, which turns off all other
// features that inject faults into Azure.
type promiseMutant struct {
	mutant
	with string
}

const earlierRunIsDeadLettered = "a leftover timer becomes the dead letter of a later run"

var promiseMutants = []promiseMutant{
	{mutant{
		invariants: only + "CONSUMED", description: "a signal is accepted although the claim lacks it", file: "orchestrator/signal.go",
		original: `if stored && err != nil {`, replacement: `if stored || err != nil {`,
	}, "signals,command-faults"},
	{mutant{
		invariants: only + "CONSUMED", description: "a signal that is never consumed leaves no warning", file: "tasks/claim.go",
		original: `t.warnOfSignals(c)`, replacement: ``,
	}, "signals"},
	{mutant{
		invariants: only + "HALTED", description: "a repeated bulk cancel succeeds without marking the claim", file: "orchestrator/cancel_bulk.go",
		original: `c != nil && c.Stopped()`, replacement: `c == nil || true`,
	}, "bulk-cancels,command-faults"},
	{mutant{
		invariants: only + "HALTED", description: "the cancel of a failed task of an existing queue is not stored", file: "core/claim/stop.go",
		original: `wrote = wrote || write`, replacement: `write = write && current.Status != StatusFailed`,
	}, "queue-cancels,stubborn-vendor"},
	{mutant{
		invariants: only + "OUTRANKED", description: "a resubmit of the old payload outranks a recorded repair", file: "core/claim/nextrepair.go",
		original: `r.Run > c.Run && c.RepairExcludes(r.Body)`, replacement: `r.Run > c.Run && !r.Resubmitted && c.RepairExcludes(r.Body)`,
	}, "queue-repairs"},
	{mutant{
		invariants: only + "HARMLESS", description: "a discard withdraws a recorded repair", file: "core/claim/overdue.go",
		original: `next.Waiting = &Waiting{Reason: WaitDiscarded,`, replacement: `next.NextRepair, next.Waiting = nil, &Waiting{Reason: WaitDiscarded,`,
	}, "queue-repairs,overdue-discards"},
	{mutant{
		invariants: only + "STORED", description: "a dead-lettered workflow rejects a signal", file: "tasks/queues/signal.go",
		original: `if err := c.AcceptsSignal(task, s); err != nil {`, replacement: `if err := c.AcceptsSignal(task, s); err != nil || c.Status == claim.StatusFailed {`,
	}, "failed-signals"},
	{mutant{
		invariants: only + "LETTER", description: earlierRunIsDeadLettered, file: "core/claim/mismatch.go",
		original: `a.req.Run < c.Run &&`, replacement: `a.req.Run < c.RepairedIn() &&`,
	}, "signals,stubborn-vendor,dead-letter-backlog"},
	{mutant{
		invariants: only + "OVERTIME", description: "a wake-up carries the deadline of the wait that it ends", file: "orchestrator/extend.go",
		original: `	return e
}`, replacement: `	if c != nil {
		e.Deadline = message.Latest(e.Deadline, c.Deadline)
	}
	return e
}`,
	}, "signals,long-outage"},
	{mutant{
		invariants: only + "RESOLVED", description: "a bulk discard removes a task whose compensation is unverified", file: "tasks/deadletter/task.go",
		original: `|| t.Compensation.NeedsCheck() ||`, replacement: `||`,
	}, "resolved-compensations,orchestrator"},
	{mutant{
		invariants: only + "RESOLVED", description: "a bulk discard on an existing queue removes an unverified compensation", file: "tasks/deadletter/message.go",
		original: ` || m.Compensation.NeedsCheck()`, replacement: ``,
	}, "resolved-compensations,existing-queue"},
	{mutant{
		invariants: only + "RESOLVED", description: "a compensation of an empty value counts as undone", file: "core/journal/workflow.go",
		original: `!step.Expects.Unset([]byte(step.Value))`, replacement: `step.Name != ""`,
	}, "resolved-compensations"},
	{mutant{
		invariants: only + "TAKEOVER", description: "each signal postpones a takeover", file: "core/claim/manager.go",
		original: `next = current.KeepLease(next)`, replacement: `next.HolderWrite = HolderWrite{}`,
	}, "signal-streams,killed-holders"},
	{mutant{
		invariants: only + "UNAPPLIED", description: "a send that the SDK has repeated counts as not applied", file: "../workflow_send.go",
		original: `errors.Is(err, message.ErrUnknown)`, replacement: `false`,
	}, "send-faults"},
	{mutant{
		invariants: only + "ADVICE", description: "a patch is taken after old code has passed its step", file: "core/worker/workflow_patch.go",
		original: `(e.Kind == journal.KindPatch) != inverted`, replacement: `e.Kind == journal.KindPatch || inverted`,
	}, "patches"},
	{mutant{
		invariants: only + "ADVICE", description: "a list with when or compensate cannot correct a resolved value", file: "core/journal/resolve.go",
		original: `w == nil, w.Entries[i].KeepsPath:`, replacement: `w != nil && len(j.Plan.Steps) > 0:
		return false
	case w == nil:`,
	}, "yaml-compensations,mistyped-resolves,unreliable-vendor"},
	{mutant{
		invariants: only + "FINISHES", description: "a claim whose message is lost is never overdue", file: "core/claim/overdue.go",
		original: `.ResumedAt)) > OverdueAfter`, replacement: `.ResumedAt)) > 1000*OverdueAfter`,
	}, "existing-queue,recreated-queue"},
	{mutant{
		invariants: only + "FORMS", description: "when or compensate turns off the hold-back", file: "fleet/admission/tasktype.go",
		original: `; step.Compensates {`, replacement: `; step.Listed {`,
	}, "hold-back"},
	{mutant{
		invariants: only + "RELEASED", description: "a receiver with credit waits for its gate", file: "azure/servicebus/receive.go",
		original: `wait = noWait`, replacement: `wait = ctx`,
	}, "long-pause"},
	{mutant{
		invariants: only + "MESSAGES", description: "a task that waits for its previous handler is resent", file: "core/claim/examine.go",
		original: `age < parkedSilence`, replacement: `false`,
	}, "late-rollback"},
	{mutant{
		invariants: only + "IDLE", description: "a workflow stays idle after its timer is overdue", file: "orchestrator/extend.go",
		original: `until.Add(r.ReconcileAge)`, replacement: `until.Add(2 * r.ReconcileAge)`,
	}, "orchestrator,long-sleep"},
	{mutant{
		invariants: only + "IDLE", description: "a workflow stays idle after a late signal", file: "orchestrator/signal_delivery.go",
		original: `outboxAge(entry, current) < o.ReconcileAge/2`, replacement: `outboxAge(entry, current) < 1000*o.ReconcileAge`,
	}, "stuck-signals,signal-streams"},
	{mutant{
		invariants: only + "LISTED", description: "a list is served after its catch-up has failed", file: "orchestrator/catalog/readers.go",
		original: `err == nil && r.caughtUp != nil {`, replacement: `r.caughtUp != nil {`,
	}, "list-faults"},
	{mutant{
		invariants: only + "LISTED", description: "a catch-up drops the changes that it reads", file: "orchestrator/catalog/changefeed.go",
		original: `			cat.applyChanges(page)
`, replacement: `			if !f.behind {
				cat.applyChanges(page)
			}
`,
	}, "execution-list"},
	{mutant{
		invariants: only + "FINISHES", description: "an idle workflow is never due again", file: "azure/cosmos/due.go",
		original: `c.idleUntil <= @now)`, replacement: `c.idleUntil = 0)`,
	}, "orchestrator,long-sleep,failover"},
	{mutant{
		invariants: only + "FINISHES", description: "a scheduled task is never due", file: "azure/cosmos/due.go",
		original: `c.runAt <= @latestRunAt`, replacement: `c.runAt = @latestRunAt`,
	}, "schedules,failover"},
}

// featureFlags returns the flags that select the features of a mutant's simulations.
func (m mutant) featureFlags() []string {
	for _, p := range slices.Concat(promiseMutants, fleetMutants, roundHistoryMutants, exclusiveHistoryMutants, scheduleHistoryMutants) {
		if p.mutant == m {
			return []string{"-with=" + p.with, "-healthy"}
		}
	}
	switch id, check, _ := strings.Cut(m.invariants, " "); {
	case strictFeatures[check] != "":
		return []string{"-with=" + strictFeatures[check], "-healthy"}
	case slices.Contains(chainHistoryMutants, m):
		return []string{"-with=chain"}
	case slices.Contains(orderedHistoryMutants, m):
		return []string{"-with=ordered-outbox"}
	case id[0] == 'R', id[0] == 'P':
		return []string{"-with=stock"}
	default:
		return []string{"-with=" + rareFeatures[id]}
	}
}

// rareFeatures lists the simulation features to force on for each invariant that few random seeds exercise.
var rareFeatures = map[string]string{
	"C6": "wrong-clocks,replicas", "C7": "forgeries", "C9": "claim-faults", "C11": "mixed-versions", "C14": "orchestrator,short-key-window",
	"D1": "orchestrator,servicebus-faults", "E6": "command-faults,servicebus-faults", "W1": "claim-faults", "W5": "lookups,killed-holders",
}

// strictFeatures lists, by check, the simulation features to force on. These checks are skipped or relaxed if Azure has
// faults, so their mutants also run with -healthy.
var strictFeatures = map[string]string{
	"CANCEL": "cancels,fan-outs,notifications,unreliable-vendor", "NONE": "go-lists,unreliable-vendor", "PARENT": "fan-outs,unreliable-vendor",
	"DEADLINE": "long-outage,orchestrator", "MESSAGES": "late-handler,orchestrator", "PAUSED": "long-pause",
	"STALL": "notifications", "STOP": "graceful-stops", "WINS": "signals",
}
