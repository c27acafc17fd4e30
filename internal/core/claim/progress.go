package claim

import "oneeffect/internal/core/progress"

// NoteProgress adds an update of the task's progress to every later write of the claim.
func (l *Lease) NoteProgress(u progress.Update) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.progress = l.progress.Then(u)
}

// ProgressUnsaved reports whether the stored claim lacks the newest value from NoteProgress.
func (l *Lease) ProgressUnsaved() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.progress.Value != "" && l.progress.Value != l.claim.Progress
}

// RenewEarly renews the lease now, to store its progress. It gives up after the time of one operation, because the write
// of a call's outcome may be waiting for it.
func (l *Lease) RenewEarly() { l.renewWithin(l.manager.Timeout) }
