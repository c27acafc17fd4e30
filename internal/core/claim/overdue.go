package claim

import (
	"context"
	"fmt"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// No reconciler resends a message of an existing queue. If a failover or a purge deletes it, its
// claim keeps its status. Only a resend by the producer continues the task or, if it has failed,
// recreates its dead letter.

const (
	// OverdueAfter is how late a message must be to count as lost. A worker may postpone a message without recording
	// that in the claim, and OverdueAfter is three times the longest such delay.
	OverdueAfter = 15 * time.Minute
	// MaxBacklog limits how long a message counts as merely late because its queue has a backlog, or because workers
	// are holding back its task type. Otherwise a blocked session, or a rate limit that is always reached, would hide
	// a lost message for ever.
	MaxBacklog = 24 * time.Hour

	// WaitDiscarded is the waiting reason that a claim records after an operator has discarded the task's message.
	WaitDiscarded = "discarded"
)

// Circumstances are facts outside a claim that may explain why its task's message has not been redelivered, such
// as a paused type or a backlog. Only Now is required.
type Circumstances struct {
	Now          time.Time // when the claim was read, by the clock of Cosmos DB
	Types        typestate.States
	Backlog      time.Time // when the source's oldest waiting message started to wait; zero if no message is waiting
	DeadLettered bool      // the task's message is in a dead-letter queue
	AllRead      bool      // the whole dead-letter queue was read; if not, no FAILED claim counts as overdue
}

// Overdue reports whether a task of an existing queue seems to have lost its message: the message should have been
// redelivered or dead-lettered more than OverdueAfter ago. It also returns when the message was due.
func (s *Stored) Overdue(c Circumstances) (due time.Time, overdue bool) {
	task := &s.Claim
	expected := task.Status == StatusInProgress || task.Status == StatusFailed && c.AllRead
	if task.Origin == nil || task.AwaitsMessage() || !expected || task.Discarded() || c.DeadLettered || c.Types.Paused(task.TaskType) {
		return time.Time{}, false
	}
	due = c.Now.Add(-s.Age)
	if waiting := task.WaitingFor(); waiting == nil && task.Status == StatusInProgress {
		due = due.Add(task.lease())
	} else if waiting != nil && waiting.Reason == WaitHandlerChanged {
		// While a task waits for a compatible handler, deliveries do not write its claim. So up to HandlerWait without
		// a write is no sign of a lost message.
		due = due.Add(HandlerWait)
	}
	due = message.Latest(due, task.NotBefore)
	// Lateness is measured up to the time "reached": the workers are assumed to have received every message that was
	// due before it. That time is c.Now, unless the workers hold back its type or tenant, or have a backlog.
	reached := c.Now
	if task.DeferredBy(c.Types) {
		reached = c.Now.Add(-MaxBacklog)
	} else if !c.Backlog.IsZero() && c.Backlog.Before(c.Now) {
		reached = message.Latest(c.Backlog, c.Now.Add(-MaxBacklog))
	}
	return due, reached.Sub(message.Latest(due, c.Types.Pause(task.TaskType).ResumedAt)) > OverdueAfter
}

// DeferredBy reports whether workers may be holding the task back, for its type or its tenant. A repair that has not run
// yet may give the task another tenant.
func (c *Claim) DeferredBy(types typestate.States) bool {
	if c.PendingRepair() != nil {
		return types.Defers(c.TaskType)
	}
	return types.DefersTenant(c.TaskType, c.TenantTag)
}

// Candidates are the claims of a consumer that a search has found, such as those that may be overdue.
type Candidates struct {
	Circumstances // the search sets only Now and Types
	Claims        []Stored
	// Unsearched is set if the search reached its limit. Claims whose last write precedes this time may be missing
	// from Claims.
	Unsearched time.Time
}

// Discarded reports whether an operator has discarded the task's message since a worker last acquired its claim. That
// only keeps the task off the list of overdue claims: it can still run.
func (c *Claim) Discarded() bool {
	return c.Waiting != nil && c.Waiting.Reason == WaitDiscarded && c.Waiting.Fence == c.Fence
}

// Discard records in Claim.Waiting that an operator has discarded the message of an unfinished or failed task. It
// records nothing if the claim's fence is newer than the given one, because a worker has then acquired the claim again.
// The next acquisition or resolve makes the record obsolete. The claim's TTL is unchanged.
//
// Setting Waiting is safe on a FAILED claim too, because no version of oneeffect treats such a claim as waiting.
func Discard(current *Claim, age time.Duration, fence int64, p Policy) (next Claim, write bool) {
	if current == nil || current.Status != StatusInProgress && current.Status != StatusFailed || current.Fence > fence || current.leased(age, p) || current.Discarded() && !current.Waiting.Resent {
		return Claim{}, false
	}
	next = *current
	next.Waiting = &Waiting{Reason: WaitDiscarded, Description: "an operator discarded its message; a resend continues it", Fence: next.Fence}
	return next, true
}

// RecordDiscard applies Discard to the stored claim.
func (m *Manager) RecordDiscard(ctx context.Context, id string, fence int64) error {
	_, err := m.update(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		next, write := Discard(current, age, fence, m.Policy)
		return next, write, nil
	})
	if err != nil {
		return fmt.Errorf("record the discard in claim %s: %w", id, err)
	}
	return nil
}
