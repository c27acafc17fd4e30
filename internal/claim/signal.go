package claim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// maxSignals and maxSignalBytes keep a claim storable. AcceptsSignal applies the journal's lower limits,
// but release 0.3.0 has accepted signals that are still in the outbox without counting them.
const (
	maxSignals     = 4 * journal.MaxSignals
	maxSignalBytes = 2 * journal.MaxValues
)

// AcceptsSignal returns why the claim shows that a new signal would be of no use, or nil. c may be nil.
func (c *Claim) AcceptsSignal(e Execution, s journal.Signal) error {
	switch {
	case c == nil:
		return nil
	case e.Origin == nil && c.Fingerprint != e.Fingerprint && !e.Repaired:
		return errors.New("its id belongs to the claim of another task, so it will not run: submit it under a new id only if it is a separate task")
	case c.Status == StatusCompleted, c.Status == StatusCancelled:
		return fmt.Errorf("its task is %s, so no workflow would read the signal: check the id", c.Status)
	case c.CancelRequested:
		return errors.New("it or its parent was cancelled, so no workflow would read the signal: check the id")
	case c.Workflow != nil && c.Workflow.Undoing != "" && c.Status == StatusFailed:
		return fmt.Errorf("it is FAILED%s and has started its compensations, so it reads no more signals, even after a replay: check its effect", afterTimeout(c, s.Name))
	case c.Workflow != nil && c.Workflow.Undoing != "":
		return errors.New("its compensations have started, so it reads no more signals, even after a replay: let them finish, then check its effect")
	case c.Run >= e.Run && c.FunctionFailed():
		return fmt.Errorf("its workflow function has returned an error%s, and a replay gives it the same recorded results, so it would not read the signal: "+
			"check its effect, and submit a new execution for what remains", afterTimeout(c, s.Name))
	case c.Run >= e.Run && c.Status == StatusFailed && c.TimedOut(s.Name):
		return fmt.Errorf("it is FAILED%s, which a replay does not undo: the signal is of use only if the workflow waits for it again after a replay", afterTimeout(c, s.Name))
	case c.Workflow == nil && c.Plan.Steps != nil && c.Run >= e.Run:
		return fmt.Errorf("the handler of type %q is not a workflow, so it reads no signals: check the id, or register the type with HandleWorkflow", e.TaskType)
	case !c.RoomForSignal(len(s.Value)) && (!c.endsWait(s) || !c.canStore(s)):
		return fmt.Errorf("it has %d signals, and the limits are %d signals and %d KiB in all: send fewer or smaller signals", len(c.Signals), journal.MaxSignals, journal.MaxValues>>10)
	}
	return nil
}

// endsWait reports whether a new signal would end the pending wait of a later round. Signals that no wait reads
// outlast every round, so they must not exclude such a signal.
func (c *Claim) endsWait(s journal.Signal) bool {
	return c.Round() > 1 && c.Workflow != nil && c.Workflow.Wait.Awaits(s.Name) && !c.Signalled()
}

func (c *Claim) canStore(s journal.Signal) bool {
	size := len(s.Value)
	for _, stored := range c.Signals {
		size += len(stored.Value)
	}
	return len(c.Signals) < maxSignals && size <= maxSignalBytes
}

func afterTimeout(c *Claim, name string) string {
	if !c.TimedOut(name) {
		return ""
	}
	return fmt.Sprintf(" after its wait for signal %q timed out", name)
}

// SignalWarning returns why the workflow may never read a new signal, or "". The claim may already
// have the signal, and may be nil.
func (c *Claim) SignalWarning(s journal.Signal) string {
	if c.AwaitsMessage() {
		return fmt.Sprintf("no worker has received a message with this type and key: the signal waits for one for %d days", earlyRetention/(24*time.Hour))
	}
	if c == nil || c.Workflow == nil {
		return ""
	}
	wait := c.Workflow.Wait
	first := slices.IndexFunc(c.Signals, func(other journal.Signal) bool { return other.Name == s.Name && !c.Withholds(other) })
	const later = "only a later wait for that name would read it"
	next, queued := c.SignalAt(len(c.Workflow.Entries), s.Name)
	awaited := wait.Awaits(s.Name)
	if awaited {
		next, queued = c.Arrived()
	}
	behind := queued && next.ID != s.ID
	switch {
	case awaited && s.At.After(wait.Until) && (!behind || next.At.After(wait.Until)):
		return fmt.Sprintf("this wait will not read the signal, because it timed out at %s: %s", wait.Until.UTC().Format(time.RFC3339), later)
	case awaited && behind && next.Name == s.Name && next.SameValue(s) && c.NeedsWakeUp() && c.Workflow.Message.ID != "":
		return "" // no warning: operators are advised to repeat a signal whose wake-up was lost
	case awaited && behind:
		return fmt.Sprintf("this wait will not read the signal, because it reads an earlier signal %q, unless that does not decode: %s", next.Name, later)
	case behind:
		return fmt.Sprintf("an earlier signal %q is read first, so the next wait for it will not read this one", s.Name)
	case !awaited && wait.Awaited() != nil && !c.Signalled():
		return fmt.Sprintf("the workflow waits for signal %s, not %q, so this wait will not read the signal: %s", wait.Quoted(), s.Name, later)
	case !awaited && first >= 0 && c.Signals[first].ID != s.ID:
		return fmt.Sprintf("the workflow has already read a signal %q, and this one does not replace it: %s", s.Name, later)
	case !awaited && c.TimedOut(s.Name):
		return fmt.Sprintf("the wait for signal %q has timed out, and will not read this one: %s", s.Name, later)
	}
	return ""
}

// Signal decides how to store a signal in the claim of an execution, once (C17). current is
// the stored claim, or nil. As with Cancel, a holder is not fenced: its next write conflicts,
// and it finds the signal when it reads back.
func Signal(current *Claim, e Execution, s journal.Signal, p Policy) (next Claim, write bool) {
	if current != nil {
		next = *current
	} else { // fence 0: no worker has held it. A scheduled task may start long after the signal
		next = Claim{
			ID: e.ID, Status: StatusInProgress, Released: true, Run: e.Run, TaskType: e.TaskType, Fingerprint: e.Fingerprint, Origin: e.Origin,
			TTL: p.ttl() + seconds(max(e.NotAfter.Sub(e.Now)-message.TaskLifetime, 0)), Version: 1,
		}
	}
	if next.Status == StatusCompleted || next.Status == StatusCancelled || next.FindSignal(s.ID) != nil || !next.canStore(s) {
		return next, false
	}
	next.Signals = append(slices.Clip(next.Signals), s)
	if next.NeedsWakeUp() {
		next.NotBefore = time.Time{}
	}
	if next.AwaitsMessage() { // NotBefore lets the index hide it from the search for overdue claims
		next.TTL, next.NotBefore = seconds(earlyRetention), s.At.Add(earlyRetention)
		next.Waiting = &Waiting{Reason: WaitMessage, Description: "a signal has arrived, and no worker has received a message with this type and key"}
	}
	return next, true
}

// earlyRetention is how long a signal waits for its message. That message may be the timer of a
// workflow that sleeps under a former id (C30), so the signal outlasts the longest sleep.
const earlyRetention = journal.MaxDuration + message.TaskLifetime

// AwaitsMessage reports whether the claim only holds signals for a message of an existing queue that no
// worker has received (C29). It proves no more about the task than a missing claim. c may be nil.
func (c *Claim) AwaitsMessage() bool {
	return c != nil && c.Origin != nil && c.Fingerprint == "" && c.Fence == 0 && len(c.Signals) > 0
}

// NeedsWakeUp reports whether the workflow's signal has arrived and no worker has noticed.
// Its timer may be days away, so a message must be sent.
func (c *Claim) NeedsWakeUp() bool { return c.AwaitsSignal() && c.Signalled() }

// AwaitsSignal reports whether the claim is released for a wait for a signal. Discarding the task
// replaces the waiting reason with WaitDiscarded, but does not end the wait.
func (c *Claim) AwaitsSignal() bool {
	waiting, w := c.WaitingFor(), c.Workflow
	return waiting != nil && (waiting.Reason == WaitSignal || waiting.Reason == WaitDiscarded && w != nil && w.Wait.Awaited() != nil)
}

// Signal stores a signal if the claim can take it, and returns the claim. Repeating it is harmless.
// The caller must send a wake-up if the claim NeedsWakeUp.
func (m *Manager) Signal(ctx context.Context, e Execution, s journal.Signal) (*Claim, error) {
	current, err := m.update(ctx, e.ID, func(current *Claim, _ time.Duration, _ string) (Claim, bool, error) {
		next, write := Signal(current, e, s, m.Policy)
		return next, write, nil
	})
	if err != nil {
		return nil, fmt.Errorf("store signal %q in claim %s: %w", s.Name, e.ID, err)
	}
	return &current, nil
}

// CopySignals applies Signal to each signal of early, a claim that only holds signals under another id of the task (C29).
// If current also only holds signals, early has the former id, so its signals are older and are placed first.
func CopySignals(current *Claim, e Execution, early *Claim, p Policy) (next Claim, write bool) {
	if current != nil {
		next = *current
	}
	for _, s := range early.Signals {
		if current != nil && current.MayHaveForgotten(s) { // an earlier delivery has copied it, and a round has consumed it
			continue
		}
		var added bool
		next, added = Signal(current, e, s, p)
		current, write = &next, write || added
	}
	if next.AwaitsMessage() { // a repeated request may have stored one of them already, behind newer ones
		newer := slices.DeleteFunc(slices.Clone(next.Signals), func(s journal.Signal) bool { return early.FindSignal(s.ID) != nil })
		ordered := slices.Concat(early.Signals, newer)
		write = write || !slices.EqualFunc(ordered, next.Signals, func(a, b journal.Signal) bool { return a.ID == b.ID })
		next.Signals = ordered
	}
	return next, write
}

// CopySignals stores the result of the function CopySignals, and returns the claim. Repeating it is harmless.
func (m *Manager) CopySignals(ctx context.Context, e Execution, early *Stored) (Claim, error) {
	current, err := m.update(ctx, e.ID, func(current *Claim, _ time.Duration, _ string) (Claim, bool, error) {
		next, write := CopySignals(current, e, &early.Claim, m.Policy)
		return next, write, nil
	})
	if err == nil {
		err = m.expireCopied(ctx, early)
	}
	if err != nil {
		return Claim{}, fmt.Errorf("copy the signals of claim %s to claim %s: %w", early.Claim.ID, e.ID, err)
	}
	return current, nil
}

// expireCopied makes a claim whose signals were copied expire before the task's own claim does.
// Otherwise a later task with the same key would receive those signals again.
func (m *Manager) expireCopied(ctx context.Context, early *Stored) error {
	next := early.Claim
	if next.TTL = seconds(message.TaskLifetime); next.TTL == early.Claim.TTL {
		return nil
	}
	_, err := m.write(ctx, m.Store.Record(next.ID), early, next)
	if errors.Is(err, message.ErrConflict) {
		return nil // another process has done this, or has added a signal that is copied later
	}
	return err
}

// FindSignal returns the stored signal with the given id, or nil. c may be nil.
func (c *Claim) FindSignal(id string) *journal.Signal {
	if c == nil {
		return nil
	}
	return c.SignalByID(id)
}
