package worker

import (
	"context"
	"log/slog"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// reachProgress tells the function's reporter whether an earlier run has got as far as its newest request (progress/P3).
// The write that records a step or a wait also stores the progress before it. The exception is the first step, which the
// write that acquires the claim records.
func (f *flow) reachProgress() {
	current := f.lease.Claim()
	f.reporter.Reach(f.lease, f.atEnd() && !f.mayRetryAfterPatch() || len(current.Workflow.Entries) == 0 && current.Progress == "")
}

// mayRetryAfterPatch reports whether the function may be returning to a step that an earlier run has tried. The journal
// cannot tell, because the entry of a patch replaces a pending step that had no effect.
func (f *flow) mayRetryAfterPatch() bool {
	kind := f.event.Kind
	return f.at > 0 && f.entries()[f.at-1].Kind == journal.KindPatch &&
		(kind == handler.AskStep || kind == handler.AskPatched || kind == handler.AskCompensate)
}

// logProgressWarning logs an invalid value. The handler's goroutine does not, because a logger may block.
func (a *attempt) logProgressWarning(ctx context.Context) {
	if warning := a.progress.TakeWarning(); warning != "" {
		a.logTask(ctx, slog.LevelWarn, "progress warning", slog.String("warning", warning))
	}
}
