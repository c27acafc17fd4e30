package queues

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/decode/former"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// A message may belong to a claim with a former id (see former.go). This file matches such messages and claims, for an
// inspection or an erase.

// otherIDs lists the ids under which a dead letter may have a claim, besides the one that a replay would create.
type otherIDs struct {
	formers []string // the ids of older claims that a replay would continue instead, if they exist
	earlier []string // the claim ids that workers with earlier settings would have used
	typed   []string // the claim ids that workers with -type-from derive
}

// add records the ids of the task that one worker decodes. current is set if that worker may still receive a replay.
func (o *otherIDs) add(t worker.Task, current bool) {
	if t.Origin.TypeFrom {
		o.typed = append(o.typed, t.ExecutionID)
	}
	if current {
		o.formers = append(o.formers, former.Of(t).IDs()...)
	} else {
		o.earlier = append(append(o.earlier, t.ExecutionID), former.Of(t).IDs()...)
	}
}

// excludes reports whether c is another task's: it was created under -type-from, and no worker with that flag derives
// its id from the dead letter.
func (o otherIDs) excludes(c *claim.Claim) bool {
	return c.HasTypeFrom() && !slices.Contains(o.typed, c.ID)
}

// reachable returns the ids of the claims that a replay may create or continue.
func (d derived) reachable() []string { return append([]string{d.id}, d.formers...) }

// reaches reports whether a worker would run t under an erased claim.
func (own *ownership) reaches(ctx context.Context, t worker.Task) bool {
	_, adopted, _ := former.Of(t).Find(ctx, func(_ context.Context, id string) (*claim.Claim, error) { return own.byID[id], nil })
	return own.byID[t.ExecutionID] != nil || adopted != nil
}

// differInType reports whether two origins prove different message types. They do not if only one was derived under
// -type-from.
func differInType(a, b *claim.Origin) bool { return a.Type != b.Type && a.TypeFrom == b.TypeFrom }

// isUnneeded reports whether no other claim of a message can still run, under the given id or a former id of its
// task t.
func (own *ownership) isUnneeded(ctx context.Context, claimID string, t worker.Task) (bool, error) {
	runnable := func(ctx context.Context, id string) (*claim.Claim, error) {
		if own.byID[id] != nil {
			return nil, nil
		}
		c, err := own.manager.ReadPrimary(ctx, id)
		if c == nil || c.Stopped() || c.AwaitsMessage() {
			return nil, err
		}
		return c, nil
	}
	other, err := runnable(ctx, claimID)
	if other == nil && err == nil {
		_, other, err = former.Of(t).Find(ctx, runnable)
	}
	return other == nil && err == nil, err
}

// checkRetyped rejects a repair that changes an event's type, if the event was dead-lettered before -type-from was set.
// A receipt's key includes the type, which -type-from may derive from the body. The worker gets only the repaired body,
// so it cannot compute the key that the original event has now. If the producer resent the original, both the original
// and the repair could be applied (receipt/R13).
func (o *Source) checkRetyped(ctx context.Context, m deadletter.Message, repaired delivery.Dead) error {
	refs := m.Receipts()
	// An event that was dead-lettered as ReceiptConflict needs no check: if it is resent, it conflicts again and is
	// not applied.
	if repaired.NewBody == nil || len(refs) == 0 || m.Reason == message.ReceiptConflict {
		return nil
	}
	for _, w := range o.Fleet.Current(o.From.Entity()) {
		c, err := decoder.NewConsumer(decoder.Options{Format: w.Format, Key: cmp.Or(w.Key, ".messageId"), Type: w.Type, TypeFrom: w.TypeFrom}, slices.Clone(w.Types))
		if err != nil || w.TypeFrom == "" || w.TypeFrom == decoder.NoType {
			continue
		}
		original := delivery.Delivery{Metadata: m.Metadata, MessageID: m.MessageID, CorrelationID: m.CorrelationID, Body: m.Body}
		before, err := c.TypeOf(ctx, original)
		if err != nil || strings.HasPrefix(refs[len(refs)-1].Key, decoder.ScopePrefix(before)) {
			continue
		}
		if after, err := c.TypeOf(ctx, deliveryOf(repaired)); err == nil && after != before {
			return errRetyped
		}
	}
	return nil
}

var errRetyped = errors.New("it was rejected before -type-from was set, and the new body has another type, so a resend could be applied too: replay it unchanged, and repair it if it returns")

// ClaimOf returns the claim that the worker would find for a task, or nil.
func ClaimOf(ctx context.Context, store FindStore, t worker.Task) (*claim.Claim, error) {
	read := func(ctx context.Context, id string) (*claim.Claim, error) {
		stored, err := store.Claim(ctx, id)
		if errors.Is(err, message.ErrNotFound) {
			return nil, nil
		}
		return &stored.Claim, err
	}
	if _, earlier, err := former.Of(t).Find(ctx, read); earlier != nil || err != nil {
		return earlier, err
	}
	return read(ctx, t.ExecutionID)
}
