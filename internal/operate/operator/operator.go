package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/queue/decoder"
)

// Operator lists, replays, resolves and discards the dead letters of a standalone worker, and signals
// its workflows, for taskctl and the console. It is safe for concurrent use.
//
// A Service Bus failure is returned as a QueueError, and a wrong dead-letter ID as a SelectionError.
type Operator struct {
	Source     decoder.Source
	Consumer   string // the worker's consumer name; empty: the source's default
	ErrorQueue string // the queue to which the source forwards dead letters; if empty, the source's settings name it
	Name       string // the operator's name, which is recorded in the claims that they change
	Announce   bool   // the worker publishes completion events
	Confined   bool   // ignore a claim that a dead letter names, unless the Operator owns it

	Fleet registry.Fleet // Fleet is optional. It lists the registered workers, with the entities they read and how they decode messages.

	FinishingQueue string // replaces Fleet.FinishingQueue for a caller that sets no Fleet

	Bus     Bus
	Claims  Claims
	Records Records       // optional; without it, receipts are not read and concurrent repairs are not prevented
	Timeout time.Duration // limits one write to a claim
	Warn    func(string)  // may be nil

	Removals *Removals // keeps Operators that share it from removing one queue's dead letters at the same time; may be nil

	found    sync.Map // caches the deadletter.Queue of each entity
	removals Removals // used if Removals is nil
}

// Bus is the part of Service Bus that an Operator uses.
type Bus interface {
	delivery.Unscheduler
	// FindDeadLetters returns the queue that holds the dead letters of an entity. That is errorQueue if it is set, or
	// else the entity's dead-letter queue or the queue to which it forwards dead letters.
	FindDeadLetters(ctx context.Context, entity, errorQueue string) (delivery.DeadLetterQueue, error)
	// Resubmit sends a copy of a dead letter to a queue.
	Resubmit(ctx context.Context, queue string, d delivery.Dead) error
	// SendStored sends a copy of a message that a worker has stored, with further properties.
	SendStored(ctx context.Context, queue string, encoded []byte, properties map[string]string) error
	// SendStart sends the message of a started task to a queue, which is the source or its retry queue.
	SendStart(ctx context.Context, source, queue string, s delivery.Start) error
	// ReadStored decodes the copy of a message that a worker has saved in Cosmos DB for a waiting workflow.
	ReadStored(encoded []byte) (delivery.Dead, error)
	// CheckResubmit predicts whether Resubmit would reject a dead letter, and sends nothing.
	CheckResubmit(ctx context.Context, queue string, d delivery.Dead) error
	// Oldest returns when the oldest message in the entities started to wait, or the zero time if no message waits.
	Oldest(ctx context.Context, entities ...string) (time.Time, error)
}

// Claims reads, writes and searches claims.
type Claims interface {
	claim.Store
	Finder
	// Message reads the message that a worker has stored for a waiting workflow.
	Message(ctx context.Context, id string) ([]byte, error)
	// KeyEntries reads the index entries that map a message's key to its claims, from the primary replica.
	KeyEntries(ctx context.Context, consumer, key string) ([]claim.BusinessKeyEntry, error)
	// IndexBusinessKey adds an entry to that index, which retains it for at least the given time.
	IndexBusinessKey(ctx context.Context, consumer, key string, entry claim.BusinessKeyEntry, retention time.Duration) error
	// CheckFormat returns message.ErrUpgradeRequired if the database would reject a write. An action calls it before it
	// sends or removes a message, which it may do without a write.
	CheckFormat(ctx context.Context) error
}

// Records reads receipts, reserves repairs, and searches for overdue and waiting claims in Cosmos DB.
type Records interface {
	FindStore
	ChildFinder
	RecentStore
	ClaimPages
	delivery.Bookmarks
	// LastScopes returns what Scopes returned last, or nil. It does no I/O.
	LastScopes() []registry.Scope
	// AddScopes adds to the list that Scopes returns.
	AddScopes(ctx context.Context, scopes []registry.Scope) error
	// ReserveRepair stores the digest of a dead letter's new body, unless a digest is already stored for that
	// dead letter. It returns the stored digest.
	ReserveRepair(ctx context.Context, deadLetter, digest string) (string, error)
	// Late searches for a consumer's claims that have the given status and may be overdue.
	Late(ctx context.Context, consumer string, status claim.Status) (claim.Candidates, error)
	// Circumstances reads the Cosmos DB clock, and the pauses and outages of all task types.
	Circumstances(ctx context.Context) (claim.Circumstances, error)
	// Waiting searches for a consumer's claims whose workflows are still waiting for a signal. limit is approximate.
	Waiting(ctx context.Context, consumer string, limit int) (claim.Candidates, error)
	// Parked searches for a consumer's claims that wait for a missing or changed handler. limit is approximate.
	Parked(ctx context.Context, consumer string, limit int) (claim.Candidates, error)
	// Unfinished searches for a consumer's running and failed tasks that have the given business key.
	Unfinished(ctx context.Context, consumer, key string) (claim.Candidates, error)
	// Endings returns a consumer's completed and failed tasks of the period that ends now. Its cost has a limit, which may shorten the period.
	Endings(ctx context.Context, consumer string, period time.Duration) (claim.Endings, error)
	// Schedules returns the store of the schedules' items.
	Schedules() schedule.Store
	// KeyHolder returns the id of the claim that took an exclusive key last, or "". key is an exclusive.Hash.
	KeyHolder(ctx context.Context, key string) (string, error)
}

// QueueError is a failure to read the dead letters of an entity, or to send to it.
type QueueError struct {
	Entity string
	Send   bool
	Err    error
}

func (e QueueError) Error() string {
	if e.Send {
		return fmt.Sprintf("send to queue %q: %v", e.Entity, e.Err)
	}
	return fmt.Sprintf("read the dead letters of %q: %v", e.Entity, e.Err)
}

func (e QueueError) Unwrap() error { return e.Err }

// Target returns the queue that receives replays, repairs, resolves and wake-ups, or "" if there is none. That is never
// the source while a worker has -finish-only: the consumer that takes over would mistake them for new messages.
func (o *Operator) Target() string {
	return cmp.Or(o.FinishingQueue, o.Fleet.FinishingQueue(o.Source.Entity()), o.Source.Queue, o.Source.RetryQueue)
}

// ConsumerName returns the worker's consumer name, from which its claim ids are derived.
func (o *Operator) ConsumerName() string { return cmp.Or(o.Consumer, o.Source.Consumer()) }

// Claim reads the claim of a message key. The error is message.ErrNotFound if none is stored.
func (o *Operator) Claim(ctx context.Context, messageType, key string) (claim.Stored, error) {
	return o.Claims.Record(decoder.ClaimID(o.ConsumerName(), messageType, key)).Read(ctx)
}

// Owns reports whether a claim is of the source's consumer, or of another that its workers have registered.
func (o *Operator) Owns(c *claim.Claim) bool {
	return c.Origin != nil && (c.Origin.Consumer == o.ConsumerName() ||
		slices.ContainsFunc(o.Fleet.Of(o.Source.Entity()), func(r registry.Registration) bool { return r.Consumer == c.Origin.Consumer }))
}

// LogAction logs who has acted on a task. count is how many claims the action has changed.
func (o *Operator) LogAction(ctx context.Context, log *slog.Logger, action, claimID string, count int, reason string) {
	o.logOperation(ctx, log, action, claimID, claimID, count, reason)
}

// LogLetterAction logs who has acted on a dead letter. For a discard, nothing else records that. If the
// dead letter has a key but no claim yet, it logs the id that the claim would get.
func (o *Operator) LogLetterAction(ctx context.Context, log *slog.Logger, action string, m deadletter.Message, reason string) {
	if u := m.Unclaimed; m.ClaimID == "" && u.Key != "" {
		m.ClaimID = decoder.ClaimID(o.ConsumerName(), u.MessageType, u.Key)
	}
	o.logOperation(ctx, log, action, m.ID, m.ClaimID, 1, reason)
}

func (o *Operator) logOperation(ctx context.Context, log *slog.Logger, action, id, claimID string, count int, reason string) {
	log.LogAttrs(ctx, slog.LevelInfo, "operation", slog.String("operation", action), slog.String("source", strings.ToLower(o.Source.Entity())),
		slog.String("id", id), slog.String("claim", claimID), slog.Int("count", count), slog.String("by", o.Name), slog.String("reason", reason))
}

func (o *Operator) warn(format string, args ...any) {
	if o.Warn != nil {
		o.Warn(fmt.Sprintf(format, args...))
	}
}

// entityQueue holds the dead letters of the source or of its retry queue.
type entityQueue struct {
	deadletter.Queue
	entity   string
	prefix   string // the prefix of this queue's dead-letter IDs: "" or RetryPrefix
	removals *Removals
}

func (q entityQueue) Browse(ctx context.Context, from int64, limit int) ([]delivery.Dead, error) {
	page, err := q.Queue.Browse(ctx, from, limit)
	if err != nil {
		return nil, QueueError{Entity: q.entity, Err: err}
	}
	return page, nil
}

// queues returns the dead-letter queue of the source, followed by that of the retry queue, if there is one.
func (o *Operator) queues(ctx context.Context) ([]entityQueue, error) {
	queues := []entityQueue{{entity: o.Source.Entity()}}
	if o.Source.RetryQueue != "" {
		queues = append(queues, entityQueue{entity: o.Source.RetryQueue, prefix: RetryPrefix})
	}
	for i, q := range queues {
		known, _ := o.found.Load(q.entity)
		found, ok := known.(deadletter.Queue)
		if !ok {
			var err error
			if found, err = o.findQueue(ctx, q); err != nil {
				return nil, QueueError{Entity: q.entity, Err: err}
			}
			o.found.Store(q.entity, found)
		}
		queues[i].Queue, queues[i].removals = found, cmp.Or(o.Removals, &o.removals)
	}
	return queues, nil
}

// findQueue returns the queue that holds q's dead letters. For the retry queue, it uses ErrorQueue only if the
// retry queue forwards its dead letters.
func (o *Operator) findQueue(ctx context.Context, q entityQueue) (deadletter.Queue, error) {
	if q.prefix == RetryPrefix {
		found, err := o.Bus.FindDeadLetters(ctx, q.entity, "")
		if o.ErrorQueue == "" || !errors.Is(err, delivery.ErrDeadLettersForwarded) {
			return found, err
		}
	}
	return o.Bus.FindDeadLetters(ctx, q.entity, o.ErrorQueue)
}

// Removals serialises the removals of dead letters from each queue, because concurrent removals would lock each
// other's messages. It also lets concurrent erases share their peeks.
type Removals struct {
	turns  sync.Map
	sweeps deadletter.Sweeps
}

// Remove removes dead letters once the other removals from that queue have finished.
func (q entityQueue) Remove(ctx context.Context, refs []delivery.Ref) (left []delivery.Ref, err error) {
	queue := strings.ToLower(q.entity)
	if q.Forwarded() {
		queue = "" // all error queues share one lock, because several sources can forward to the same queue
	}
	stored, _ := q.removals.turns.LoadOrStore(queue, make(chan struct{}, 1))
	turn := stored.(chan struct{})
	turn <- struct{}{}
	defer func() { <-turn }()
	return q.Queue.Remove(ctx, refs)
}
