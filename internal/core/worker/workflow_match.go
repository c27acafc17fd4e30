package worker

import (
	"cmp"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// match compares the workflow function's next operation, such as a step or a sleep, with the journal, by
// position and name. If they differ, no call may be made (claim/C16). match returns the operation's journal
// entry, if it has one. An empty name means that the function has returned or called Continue.
func (f *flow) match(name string, kind journal.Kind) (e journal.Entry, recorded bool, d journal.Decision) {
	current := f.lease.Claim()
	entries := current.Workflow.Entries
	for f.at < len(entries) && (entries[f.at].Kind == journal.KindPatch || entries[f.at].Kind == journal.KindIgnored) {
		// Skip the entries of ignored signals. Skip those of patches too, because an older or newer workflow function
		// may not call Patched here.
		f.at++
	}
	was, wasKind, binding := current.Binding()
	if recorded = f.at < len(entries); recorded {
		e = entries[f.at]
		was, wasKind, binding = e.Name, e.Kind, true
	}
	switch {
	case binding && (was != name || class(wasKind) != class(kind)):
		return e, false, f.changed("the journal has %s at position %d, but the workflow function %s", describe(was, wasKind), f.at+1, asked(name, kind))
	case recorded:
		f.at++
	case current.Workflow.Undoing != "" && kind != journal.KindUndo:
		return e, false, f.changed("its compensations have started, but the workflow function now %s", asked(name, kind))
	}
	f.matched = !recorded || f.atEnd()
	return e, recorded, proceed
}

// class normalises an entry's kind, so that the entry can be compared with what the workflow function requests. For
// example, a wait for a signal matches its entry whether the signal arrived or the wait timed out.
func class(kind journal.Kind) journal.Kind {
	switch kind {
	case journal.KindRead:
		return journal.KindStep
	case journal.KindTimeout:
		return journal.KindSignal
	}
	return kind
}

var nouns = map[journal.Kind]string{
	journal.KindStep: "step", journal.KindUndo: "compensation", journal.KindSleep: "sleep", journal.KindSignal: "the wait for signal",
}

func describe(name string, kind journal.Kind) string {
	return fmt.Sprintf("%s %q", nouns[class(kind)], name)
}

func asked(name string, kind journal.Kind) string {
	if name == "" {
		return "returns"
	}
	return "asks for " + describe(name, kind)
}

// changed records how the workflow function differs from the journal, and returns a decision that stops the
// function.
func (f *flow) changed(format string, args ...any) journal.Decision {
	f.mismatch = fmt.Sprintf(format, args...)
	return journal.Decision{Action: journal.Wait}
}

// awaitOtherCode makes the task wait for a worker whose workflow function matches the journal (claim/C11). It fails the
// task if no such worker has come in time. After a replay it fails the task at once, because the operator is waiting
// for a result.
func (f *flow) awaitOtherCode() journal.Decision {
	current, now := f.lease.Claim(), f.delivery.BrokerNow()
	description := f.mismatch + ": " + claim.DeployPrevious
	if patch := f.unaskedPatch(); patch != "" {
		description = fmt.Sprintf("%s: the task has passed patch %q, which this function lacks: %s", f.mismatch, patch, claim.DeployPrevious)
	} else if len(f.handler.Steps) == 0 { // a workflow with a declared list of steps cannot call Patched
		description += "; but if tasks have run the changed function under the same version, guard the change with Patched instead"
	}
	since := cmp.Or(current.Workflow.ChangedAt, now)
	if current.Workflow.Replayed || now.After(f.PausedDeadlines().DeadlineFor(claim.WaitHandlerChanged, &current, now)) || !f.task.Source.HasReconciler && now.Sub(since) >= claim.HandlerWait {
		return f.StopWith(message.HandlerChanged, handler.Report{Description: description})
	}
	f.lease.Stage(func(c *claim.Claim) { c.Edit().ChangedAt = since })
	delay := outageBackoff.Delay(current.Pending.Retries)
	return journal.Decision{
		Action: journal.Wait, Outcome: handler.NotApplied, Description: description,
		Pause: journal.Pause{Delay: delay, Until: now.Add(delay), NothingApplied: true, HandlerChanged: true, Description: description},
	}
}
