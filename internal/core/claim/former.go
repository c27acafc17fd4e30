package claim

import (
	"context"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The files former*.go serve tasks that began under other settings, above all before -type-from was set, and so have a
// former claim id (worker/W8). The pattern does not depend on them.

// HasTypeFrom reports whether the claim was created under -type-from. c may be nil.
func (c *Claim) HasTypeFrom() bool { return c != nil && c.Origin != nil && c.Origin.TypeFrom }

// IsFormerOf reports whether the entry shows that a task still runs under a former claim id. presentID is the id that
// the current worker settings derive for that task.
func (e BusinessKeyEntry) IsFormerOf(presentID string) bool {
	return e.TaskID == presentID && e.ClaimID != presentID
}

// Supersede cancels a task because a resend of its message has completed under another claim id (worker/W8). The
// parameter "by" is that other id. It is recorded in the cancelled claim's warning. The task is then no longer listed
// as waiting or overdue.
//
// Supersede returns the cancelled claim. It returns nil, and changes nothing, if the task must run to its end (see
// mustFinish).
func (m *Manager) Supersede(ctx context.Context, id, by string) (*Claim, error) {
	c, err := m.update(ctx, id, func(current *Claim, age time.Duration, owner string) (Claim, bool, error) {
		switch {
		case current == nil:
			return Claim{}, false, message.ErrNotFound
		case current.Stopped(), current.mustFinish():
			return *current, false, nil
		case current.leased(age, m.Policy):
			return Claim{}, false, ErrLeased
		}
		next := cancelled(*current, owner, m.Policy)
		next.Warning = fmt.Sprintf("cancelled, because a resend of its message has completed as claim %s", by)
		if next.Effect() != journal.EffectNone {
			next.Warning += ": check whether the downstream has the effects of both"
		}
		return next, true, nil
	})
	if err != nil {
		return nil, fmt.Errorf("cancel claim %s, whose duplicate has completed: %w", id, err)
	}
	if c.Status != StatusCancelled {
		return nil, nil
	}
	return &c, nil
}

// mustFinish reports whether Supersede must let the task continue, although a duplicate has completed under another
// claim id. That applies once the task waits for children, has started its compensations, or has accepted a signal,
// such as a refund request. A signal does not protect a failed task, whose replay could repeat the duplicate's effects.
func (c *Claim) mustFinish() bool {
	return c.Children.Open > 0 || c.Workflow != nil && c.Workflow.Undoing != "" || c.SignalCount() > 0 && c.Status != StatusFailed
}
