package queues

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Several tasks may have one address (see former.go). This file chooses the one that gets a signal, and moves to it
// the signals that a placeholder has stored meanwhile (claim/C30).

// taskToSignal returns the started task that gets a signal, or nil if a placeholder gets it. In order of precedence:
//
//  1. the started task that already has the signal,
//  2. a running task,
//  3. a placeholder claim, if a matching task may be running but could not be identified (l.unknown),
//  4. a stopped task, which will reject the signal,
//  5. a placeholder.
func (l *locator) taskToSignal(ctx context.Context, s journal.Signal) (*claim.Stored, error) {
	if receiver := l.receiver(s); receiver != nil {
		return receiver, l.withdraw(ctx, s) // remove the placeholder's copy of s, or another task could get it too
	}
	err := l.searchIfNeeded(ctx)
	if err != nil || len(l.tasks) == 0 {
		return nil, err
	}
	switch task := l.choose(s); {
	case task.Claim.ID == l.presentID && l.unknown && !isReceptive(task) && !task.Claim.Stopped():
		e := cannotSignal(decoder.Storable(l.to.Key), errors.New("its task reads no signals now, and an older task with its key may be running: repeat the signal later, or signal that task by its claim id"))
		e.Kind = tasks.Later
		return nil, e
	case task.Claim.ID == l.presentID:
		return task, nil
	case isReceptive(task) || !l.unknown || l.presentStarted():
		prepared, err := l.prepare(ctx, &task.Claim, s)
		return &prepared, err
	}
	return nil, nil
}

// receiver returns the started task whose claim already contains s, or nil. It skips a task that has failed without
// consuming s, if another task is running. The running task should get s, because the failed one may never be replayed.
func (l *locator) receiver(s journal.Signal) *claim.Stored {
	running := slices.ContainsFunc(l.tasks, func(f Found) bool { return isReceptive(f.Claim) })
	for _, f := range l.tasks {
		c := &f.Claim.Claim
		stored := c.FindSignal(s.ID)
		if stored == nil || running && c.Status == claim.StatusFailed && slices.Contains(c.Unconsumed(), *stored) {
			continue
		}
		return f.Claim
	}
	return nil
}

// choose returns the one of l.tasks, which must not be empty, that gets a new signal.
func (l *locator) choose(s journal.Signal) *claim.Stored {
	// Tasks of equal rank are ordered by claim id. The present id is trimmed to "", so that it sorts first.
	order := func(f Found) string {
		return strings.TrimPrefix(f.Claim.Claim.ID, l.presentID)
	}
	return slices.MinFunc(l.tasks, func(a, b Found) int {
		return cmp.Or(cmp.Compare(rank(a.Claim, s), rank(b.Claim, s)), cmp.Compare(order(a), order(b)))
	}).Claim
}

// rank orders the tasks that share a key and message type. The task with the lowest rank gets the new signal s.
func rank(task *claim.Stored, s journal.Signal) int {
	switch c := &task.Claim; {
	case isReceptive(task) && c.Workflow != nil && c.Workflow.Wait.Awaits(s.Name) && !c.Signalled():
		return 0
	case isReceptive(task) && c.SignalCount() > 0: // so that successive signals reach the same task
		return 1
	case isReceptive(task):
		return 2
	case !c.Stopped(): // the task reads no signals now, but may after a replay
		return 3
	}
	return 4
}

// isReceptive reports whether a task is running, and may still wait for a signal.
func isReceptive(task *claim.Stored) bool {
	c := &task.Claim
	if c.Status != claim.StatusInProgress || c.Stopped() {
		return false
	}
	if c.Workflow == nil {
		return c.Plan.Steps == nil // no worker with its handler has run the task yet, so it may be a workflow
	}
	return c.Workflow.Undoing == ""
}

// prepare readies a task with a former claim id for the new signal s. It lists the task in the key index (see
// claim.BusinessKeyEntry), and moves the placeholder claim's signals to the task, so that s cannot overtake them. It returns
// the task's claim or, if a started task already has s, that task's claim.
func (l *locator) prepare(ctx context.Context, task *claim.Claim, s journal.Signal) (none claim.Stored, _ error) {
	if !l.indexed(task.ID) && !task.Stopped() {
		err := l.keepFindable(ctx, task.ID)
		if err != nil {
			return none, err
		}
	}
	if l.present == nil || l.presentStarted() {
		return l.currentClaim(ctx, task.ID)
	}
	err := l.manager().MoveSignals(ctx, l.presentID, task.ID)
	// The task will reject s. Remove s from the placeholder, or a later task could get the rejected signal.
	if err == nil && task.Stopped() {
		err = l.withdraw(ctx, s)
	}
	// If s was already in the placeholder, a worker may have moved it to another task. Read the tasks again to find it.
	if err == nil && l.present.Claim.FindSignal(s.ID) != nil {
		err = l.survey(ctx)
	}
	if err != nil {
		return none, err
	}
	if receiver := l.receiver(s); receiver != nil {
		return *receiver, nil
	}
	return l.currentClaim(ctx, task.ID)
}

// withdraw removes s from the placeholder claim, if s is stored there.
func (l *locator) withdraw(ctx context.Context, s journal.Signal) error {
	if l.present == nil || l.presentStarted() || l.present.Claim.FindSignal(s.ID) == nil {
		return nil
	}
	return l.manager().WithdrawSignal(ctx, l.presentID, s.ID)
}

// forward is called after s was stored in a placeholder claim, and returns the claim that has s now. It handles a race:
// a worker that continues the task under a former id may have fetched the placeholder's signals just before s was
// stored. That worker has already added the task to the key index (see claim.BusinessKeyEntry). So forward reads the index
// again and, if the task is there, moves s to it.
func (l *locator) forward(ctx context.Context, placeholder *claim.Claim, s journal.Signal) (*claim.Claim, error) {
	// If the task is running but was not identified, s may stay in the placeholder for a while. The caller's next
	// signal could reach the task first, if it is sent by claim id. Signals are sorted by their time of acceptance, in
	// whole seconds, so wait a second to give the next signal a later time.
	if l.unknown {
		if err := message.Pause(ctx, time.Second); err != nil {
			return nil, err
		}
	}
	entries, err := l.Claims.KeyEntries(ctx, l.ConsumerName(), l.to.Key)
	if !slices.ContainsFunc(entries, func(e claim.BusinessKeyEntry) bool { return e.IsFormerOf(l.presentID) }) {
		return placeholder, err
	}
	task, err := l.find(ctx, s)
	if err == nil && task.Claim.FindSignal(s.ID) == nil {
		err = errors.New("the task has just finished, or has no room for it")
	}
	return &task.Claim, err
}

func (l *locator) shared() bool { return l.setup.TypeFrom != "" }
