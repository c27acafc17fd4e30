package queues

import (
	"context"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// Waiting returns up to limit tasks that wait for a signal. Tasks whose signal has arrived, but which no worker has
// continued yet, come first. The others follow in the order of their timeouts. The result more is true if the list
// may be incomplete; the list then has the most recently written claims.
func (o *Source) Waiting(ctx context.Context, limit int) (tasks []claim.Stored, more bool, err error) {
	found, err := o.Records.Waiting(ctx, o.ConsumerName(), limit+1)
	tasks = slices.DeleteFunc(found.Claims, func(s claim.Stored) bool {
		return !s.Claim.AwaitsSignal() || s.Claim.Workflow == nil || s.Claim.Workflow.Wait.Awaited() == nil || s.Claim.Signalled() && !s.Claim.SignalledInTime()
	})
	tasks, more = tasks[:min(len(tasks), limit)], len(tasks) > limit || !found.Unsearched.IsZero()
	slices.SortFunc(tasks, func(a, b claim.Stored) int { return a.Claim.NotBefore.Compare(b.Claim.NotBefore) })
	return tasks, more, err
}

// StoredMessage returns the message of a workflow that waits for a signal, so that an operator can see
// what they approve. The error is message.ErrNotFound if the worker has stored none.
func (o *Source) StoredMessage(ctx context.Context, c *claim.Claim) (delivery.Dead, error) {
	if !c.AwaitsSignal() {
		return delivery.Dead{}, message.ErrNotFound
	}
	return o.lastStoredMessage(ctx, c)
}

// lastStoredMessage is like StoredMessage, but also returns the message of a wait that has ended.
func (o *Source) lastStoredMessage(ctx context.Context, c *claim.Claim) (delivery.Dead, error) {
	if c.Workflow == nil || c.Workflow.Message.ID == "" {
		return delivery.Dead{}, message.ErrNotFound
	}
	return o.readMessage(ctx, c.Workflow.Message.ID)
}

func (o *Source) readMessage(ctx context.Context, id string) (delivery.Dead, error) {
	encoded, err := o.Claims.Message(ctx, id)
	if err != nil {
		return delivery.Dead{}, err
	}
	return o.Bus.ReadStored(encoded)
}
