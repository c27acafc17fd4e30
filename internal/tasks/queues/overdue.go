package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// maxMatched limits how many dead letters of each queue a search for overdue claims peeks at. The limit depends on the
// status of the claims. The search peeks because a claim that has a dead letter has not lost its message. On the
// Standard tier, each peeked message costs a throttling credit.
var maxMatched = map[claim.Status]int{claim.StatusInProgress: 500, claim.StatusFailed: 10_000}

// Overdue is a claim whose message seems lost: it is unfinished and its next delivery is long overdue, or it is
// FAILED and has no dead letter.
type Overdue struct {
	Claim claim.Claim
	Due   time.Time
}

// OverdueTask summarises an Overdue.
type OverdueTask struct {
	tasks.Relative
	MessageType string    `json:"messageType,omitzero"`
	Due         time.Time `json:"due"`
}

// Summary returns what a list shows of the task.
func (o Overdue) Summary() OverdueTask {
	return OverdueTask{tasks.RelativeOf(&o.Claim), o.Claim.Origin.Type, o.Due.UTC()}
}

// Overdue returns the source's claims whose message seems lost, the unfinished ones first. If only the search for
// FAILED claims fails, it returns the unfinished claims together with the error.
func (o *Source) Overdue(ctx context.Context) ([]Overdue, error) {
	unfinished, err := o.OverdueWith(ctx, claim.StatusInProgress)
	if err != nil {
		return nil, err
	}
	failed, err := o.OverdueWith(ctx, claim.StatusFailed)
	return append(unfinished, failed...), err
}

// OverdueWith returns the overdue claims with the given status, the longest overdue first. It warns if
// the list may be incomplete, or may contain tasks that still have a message.
func (o *Source) OverdueWith(ctx context.Context, status claim.Status) ([]Overdue, error) {
	late, err := o.Records.Late(ctx, o.ConsumerName(), status)
	if err != nil {
		return nil, err
	}
	if !late.Unsearched.IsZero() {
		o.warn("the search for overdue %s claims reached its limit, and may have missed those last written before %s: taskctl doctor shows whether the claims container lacks an index",
			status, late.Unsearched.UTC().Format(time.RFC3339))
	}
	var dead deadLettered
	// A FAILED claim counts as overdue only if all dead letters were read, and none belongs to it. Set AllRead before
	// reading any, so that the first call of judge finds every candidate. If the read fails, deadErr is returned below.
	late.AllRead = true
	judge := func() (found []Overdue) {
		for _, s := range late.Claims {
			late.DeadLettered = dead.claims[s.Claim.ID] || s.Claim.Origin != nil && dead.messages[s.Claim.Origin.MessageID]
			if due, is := s.Overdue(late.Circumstances); is {
				found = append(found, Overdue{s.Claim, due})
			}
		}
		return found
	}
	if len(judge()) == 0 { // usually no claim can be overdue, so the queues need not be peeked
		return nil, nil
	}
	var backlogErr, deadErr error
	late.Backlog, backlogErr = o.Bus.Oldest(ctx, o.From.Entity(), o.From.RetryQueue)
	if errors.Is(backlogErr, delivery.ErrPartitioned) {
		late.Backlog = late.Now.Add(-claim.MaxBacklog) // the backlog may be of any age
		o.warn("a lost message is reported up to %.0f hours late: %v", claim.MaxBacklog.Hours(), backlogErr)
		backlogErr = nil
	}
	dead, deadErr = o.deadLettered(ctx, maxMatched[status])
	if deadErr != nil && status == claim.StatusFailed {
		return nil, fmt.Errorf("check that every FAILED claim has a dead letter: %w", deadErr)
	}
	if err := errors.Join(backlogErr, deadErr); err != nil {
		o.warn("the message of an overdue claim may still be queued or dead-lettered: %v", err)
	}
	return slices.SortedFunc(slices.Values(judge()), func(a, b Overdue) int {
		return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(a.Claim.Origin.Key, b.Claim.Origin.Key))
	}), nil
}

// RecordDiscard notes in a claim that an operator has discarded its message, so that the claim is not reported as
// overdue. It records nothing if the task has run since c was read.
func (o *Source) RecordDiscard(ctx context.Context, c *claim.Claim) error {
	return o.manager().RecordDiscard(ctx, c.ID, c.Fence)
}

// deadLettered identifies the tasks that have a dead letter. A message that Service Bus itself dead-lettered carries
// no claim id, so it is identified by its original MessageId.
type deadLettered struct{ claims, messages map[string]bool }

func (o *Source) deadLettered(ctx context.Context, limit int) (deadLettered, error) {
	found := deadLettered{map[string]bool{}, map[string]bool{}}
	queues, err := o.queues(ctx)
	for _, q := range queues {
		err = errors.Join(err, found.read(ctx, q, limit))
	}
	return found, err
}

func (found deadLettered) read(ctx context.Context, q entityQueue, limit int) (incomplete error) {
	read := 0
	for page, err := range deadletter.Pages(ctx, q, 0) {
		if err != nil {
			return err
		}
		for _, d := range page {
			if d.Sequence>>48 != 0 { // the top 16 bits of a sequence number identify the partition
				incomplete = fmt.Errorf("%s is partitioned, so a peek may skip dead letters", q.entity)
			}
			switch id := namedClaim(d); {
			// Ignore a dead letter of another source, or with one of these reasons: replaying it would not continue a
			// task.
			case d.Foreign, d.Reason == message.IdempotencyKeyReused, d.Reason == message.RepairRejected, d.Reason == message.InvalidMessage:
			case id != "":
				found.claims[id] = true
			case d.OriginalID != "":
				found.messages[decoder.Storable(d.OriginalID)] = true
			}
		}
		if read += len(page); read >= limit {
			return fmt.Errorf("only the first %d dead letters of %s were read: clear them", read, q.entity)
		}
	}
	return incomplete
}

// Task describes the task.
func (o Overdue) Task() tasks.Task { return tasks.OfClaim(claim.Stored{Claim: o.Claim}, time.Now()) }
