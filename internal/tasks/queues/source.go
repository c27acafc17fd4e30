package queues

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/fleet/sweeper"
	"oneeffect/internal/tasks"
)

// Source is the tasks.Source of an existing queue or subscription. It is safe for concurrent use.
//
// A Service Bus failure is returned as a QueueError.
type Source struct {
	From       decoder.Source
	Consumer   string // the worker's consumer name; empty: the source's default
	ErrorQueue string // the queue to which the source forwards dead letters; if empty, the source's settings name it
	Actor      string // the operator's name, which is recorded in the claims that they change
	Announce   bool   // the worker publishes completion events
	Confined   bool   // ignore a claim that a dead letter names, unless the Source owns it

	// Fleet is optional. It lists the registered workers, with the entities they read and how they decode messages.
	Fleet          registry.Fleet
	Setup          *registry.Setup                       // how the workers read messages; nil: as they have registered
	KeyFunc        func(decoder.Message) (string, error) // the workers' key function, if they have one and the caller knows it
	FinishingQueue string                                // replaces Fleet.FinishingQueue for a caller that sets no Fleet

	Bus         Bus // nil if the caller only reads claims
	Claims      Claims
	Records     Records       // optional; without it, receipts are not read and concurrent repairs are not prevented
	Timeout     time.Duration // limits one write to a claim
	ReplayDelay time.Duration // how long after a failure an operator must wait to assert that nothing was applied
	Removals    *Removals     // keeps Sources that share it from removing one queue's dead letters at the same time; may be nil

	Warn func(string) // may be nil
	Log  *slog.Logger // if set, it records who has taken each action

	// A Directory sets these.
	Sample bool  // it belongs to a sample of "oneeffect dev", and not to the user
	Err    error // why it cannot be used

	found    sync.Map // caches the deadletter.Queue of each entity
	removals Removals // used if Removals is nil
}

var _ tasks.Source = (*Source)(nil)

// Bus is the part of Service Bus that a Source uses.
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
	// Backlog is Oldest, with what the same peeks show about postponed messages.
	Backlog(ctx context.Context, entities ...string) (delivery.Backlog, error)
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
	Identities
	sweeper.Store
	delivery.Bookmarks
	// HasClaims reports whether a consumer has any claim.
	HasClaims(ctx context.Context, consumer string) (bool, error)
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
	// Part searches one part of a consumer's claims. limit is approximate.
	Part(ctx context.Context, f claim.PartFilter, limit int) (claim.Candidates, error)
	// Unfinished searches for a consumer's running and failed tasks that have the given business key.
	Unfinished(ctx context.Context, consumer, key string) (claim.Candidates, error)
	// Endings returns a consumer's completed and failed tasks of the period that ends now. Its cost has a limit, which may shorten the period.
	Endings(ctx context.Context, consumer string, period time.Duration) (claim.Endings, error)
	// Schedules returns the store of the schedules' items.
	Schedules() schedule.Store
	// KeyItem returns the item of an exclusive key, or the zero value. key is an exclusive.Hash.
	KeyItem(ctx context.Context, key string) (exclusive.Item, error)
	// KeyItems returns up to limit items of keys that were last taken before a time, by key. If withLine is set, they have a line.
	KeyItems(ctx context.Context, before time.Time, withLine bool, limit int) (map[string]exclusive.Item, error)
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
func (o *Source) Target() string {
	return cmp.Or(o.FinishingQueue, o.Fleet.FinishingQueue(o.From.Entity()), o.From.Queue, o.From.RetryQueue)
}

// ConsumerName returns the worker's consumer name, from which its claim ids are derived.
func (o *Source) ConsumerName() string { return cmp.Or(o.Consumer, o.From.Consumer()) }

// Owns reports whether a claim is of the source's consumer, or of another that its workers have registered.
func (o *Source) Owns(c *claim.Claim) bool {
	return c.Origin != nil && (c.Origin.Consumer == o.ConsumerName() ||
		slices.ContainsFunc(o.Fleet.Of(o.From.Entity()), func(r registry.Registration) bool { return r.Consumer == c.Origin.Consumer }))
}

func (o *Source) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); o.Warn != nil && text != "" {
		o.Warn(text)
	}
}

// Searcher returns a Source for searches in the background, which passes its warnings to warn.
func (o *Source) Searcher(warn func(string)) *Source {
	return &Source{
		From: o.From, Consumer: o.Consumer, ErrorQueue: o.ErrorQueue, Confined: o.Confined, Fleet: o.Fleet,
		Bus: o.Bus, Claims: o.Claims, Records: o.Records, Timeout: o.Timeout, Warn: warn,
	}
}

// logAction records who has acted on a task or dead letter. count is how many claims the action has changed.
func (o *Source) logAction(ctx context.Context, action, id, claimID, taskType string, count int, reason string) {
	if o.Log != nil {
		o.Log.LogAttrs(ctx, slog.LevelInfo, "operation", slog.String("operation", action), slog.String("source", o.Name()),
			slog.String("id", id), slog.String("claim", claimID), slog.String("type", taskType),
			slog.Int("count", count), slog.String("by", o.Actor), slog.String("reason", reason))
	}
}
