package exclusive

import (
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// yieldTo decides for a task whose key another task has: it waits, or fails once its wait has ended (X6).
func (t *Turn) yieldTo(held Item, c *claim.Claim) journal.Decision {
	wait, now := c.Exclusion.Wait, t.Delivery.BrokerNow()
	if t.startsWait(c) {
		wait = journal.ExclusionWait{Run: c.Run, Since: now}
	}
	wait.Holder, wait.At, wait.Until, wait.InLine = held.Holder, now, t.waitEnd(wait, held), t.arrival != nil
	if now.Before(wait.Until) {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{ExclusionWait: &wait}}
	}
	advice := "let that task finish or cancel it, then replay this one"
	if now.Sub(held.Since) < t.Handler.DeadlineLength() {
		advice = "the key keeps changing hands, so replay this task once fewer wait for it"
	}
	return failWithoutKey(*c, message.DeadlinePassed, fmt.Sprintf("waited %v, and %s: %s",
		now.Sub(wait.Since).Round(time.Second), wait.Describe(), advice))
}

// startsWait reports whether the claim has no wait that this delivery continues. A waiter whose message has expired or
// is lost has not failed, so its replay or resend continues the same run. A resend can be told from a duplicate only if
// it comes after the end of the wait.
func (t *Turn) startsWait(c *claim.Claim) bool {
	wait := c.Exclusion.Wait
	replayed := len(c.Replays) > 0 && c.Replays[len(c.Replays)-1].At.After(wait.Since)
	return wait.Run != c.Run || replayed || t.Delivery.OriginalEnqueuedAt.After(wait.Until)
}

// waitEnd returns when a wait ends if the holder keeps the key: after the handler's deadline behind that holder, or after
// a day in all, unless that deadline is longer. Both start again when a paused type is resumed.
//
// The holder's time comes from the item, because a waiter does not record every holder of a busy key, and a 0.7.0
// worker records another holder without moving the end.
func (t *Turn) waitEnd(wait journal.ExclusionWait, held Item) time.Time {
	now, pause, limit := t.Delivery.BrokerNow(), t.Attempt.PausedDeadlines().Pause, t.Handler.DeadlineLength()
	total := max(limit, message.DefaultDeadline)
	end := pause.Deadline(message.Latest(wait.Since, held.Since).Add(limit), now, limit)
	if last := pause.Deadline(wait.Since.Add(total), now, total); last.Before(end) {
		end = last
	}
	return message.Latest(wait.Until, end)
}
