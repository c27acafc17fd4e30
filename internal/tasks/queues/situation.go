package queues

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// peekTimeout limits the reads for the advice on one task.
const peekTimeout = 10 * time.Second

func (o *Source) now() time.Time { return cmp.Or(o.Fleet.Now, time.Now()) }

// Conditions reads what the advice on all of the source's tasks depends on.
func (o *Source) Conditions(ctx context.Context) tasks.Conditions {
	return o.conditionsAt(o.circumstances(ctx, o.Bus))
}

func (o *Source) conditionsAt(c claim.Circumstances) tasks.Conditions {
	conditions := tasks.Conditions{Circumstances: c, ReplayDelay: o.ReplayDelay}
	if o.From.Entity() != "" {
		conditions.CannotSend = o.checkTarget()
	}
	return conditions
}

// circumstances reads the pauses and outages that may delay the source's messages, and the backlog unless bus is nil. If
// a read fails, it reports the longest backlog, so that no message counts as lost because of that.
func (o *Source) circumstances(ctx context.Context, bus Bus) claim.Circumstances {
	c, err := o.Records.Circumstances(ctx)
	c.Now, c.Types = cmp.Or(c.Now, o.now()), c.Types.Of(o.From.Entity())
	if err == nil && bus != nil {
		c.Backlog, err = bus.Oldest(ctx, o.From.Entity(), o.From.RetryQueue)
	}
	if err != nil {
		c.Backlog = c.Now.Add(-claim.MaxBacklog)
	}
	return c
}

// readSurroundings reads the pauses and outages of a task. If the task may need an operator, it also reads the backlog
// and the task's dead letters.
func (o *Source) readSurroundings(ctx context.Context, stored claim.Stored) (claim.Circumstances, tasks.Letters) {
	c := &stored.Claim
	if c.Stopped() || c.AwaitsSignal() && !c.Discarded() && o.now().Before(c.NotBefore) {
		return claim.Circumstances{Now: o.now()}, tasks.Letters{}
	}
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	if found := o.circumstances(ctx, nil); o.Bus == nil || isHealthy(stored, found) {
		return found, tasks.Letters{}
	}
	found := o.circumstances(ctx, o.Bus)
	letters, err := o.lettersOf(ctx, c, false)
	return found, tasks.Letters{All: letters, Read: err == nil, Err: err}
}

// isHealthy reports whether nothing in a claim suggests that its task has a dead letter, or has lost its message.
func isHealthy(stored claim.Stored, found claim.Circumstances) bool {
	c := &stored.Claim
	_, overdue := stored.Overdue(found)
	// The message of a child or a start may have expired or lacked a handler, and its claim does not show that.
	unstarted := c.Parent != nil && c.Fence == 1 || tasks.WasStarted(c) && c.Fence == 0
	blocking := exclusive.KeepsKey(c) && c.Released && c.NotBefore.Before(found.Now)
	return c.Status != claim.StatusFailed && !overdue && !unstarted && !blocking && !c.NeedsWakeUp() && !c.Discarded()
}

// DescribeLetter returns the task of a dead letter, for its advice.
func (o *Source) DescribeLetter(ctx context.Context, m deadletter.Message) tasks.Task {
	conditions := o.Conditions(ctx)
	t := tasks.OfLetter(m, conditions.Now)
	t.Family, t.Conditions = o.Family(ctx, m.Claim), conditions
	return t
}

// lettersOf returns the dead letters of a claim. Identifying those that Service Bus itself dead-lettered may scan every
// claim. So it does that only if the last run has no other dead letter, or a replay may be among them. Unless all is
// set, it may return tasks.ErrManyLetters with those that it has found.
func (o *Source) lettersOf(ctx context.Context, c *claim.Claim, all bool) (letters []deadletter.Message, err error) {
	r, err := o.read(ctx, tasks.Selection{IDs: []string{c.ID}})
	if r.glance = !all; err == nil {
		err = r.eachExcept(ctx, func(d delivery.Dead) bool { return namedClaim(d) != c.ID }, appendTo(&letters))
	}
	ofLastRun := func(m deadletter.Message) bool { return m.Run == c.Run && !m.NeverRan() }
	if err != nil || c.QueuedRun() == nil && slices.ContainsFunc(letters, ofLastRun) {
		return letters, err
	}
	letters = nil
	err = r.each(ctx, appendTo(&letters))
	return letters, errors.Join(err, r.searchErr)
}
