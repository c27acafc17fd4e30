package claim

import (
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/message"
)

// Continue ends the round of a workflow that has nothing pending, and starts the next (C28). The task's
// lifetime starts again. So does the history of attempts, because the new round's steps have the same names.
func (c *Claim) Continue(payload string, now time.Time) {
	if ignored := c.Ignored(); len(ignored) > 0 { // warn now, because NextRound removes the record of these signals
		c.Warning = fmt.Sprintf("signal %q was accepted but not consumed in round %d: its value does not decode into the type that the workflow expects", ignored[len(ignored)-1], c.Round())
	}
	c.NextRound(payload, now)
	c.NotAfter, c.Starts = message.Latest(c.NotAfter, now.Add(message.TaskLifetime)), 1
	if n := len(c.Attempts); n > 0 {
		c.Attempts = slices.Clone(c.Attempts[n-1:])
		c.Attempts[0].Calls = nil
	}
}

// Continue ends the workflow's round with the holder's next write: see Claim.Continue. If a signal is stored
// first, that write conflicts, and the change is then applied to the claim that has the signal.
func (l *Lease) Continue(payload string, now time.Time) {
	l.mu.Lock()
	l.calls = nil
	l.mu.Unlock()
	l.Stage(func(c *Claim) { c.Continue(payload, now) })
}
