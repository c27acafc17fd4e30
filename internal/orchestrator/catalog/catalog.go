package catalog

import (
	"cmp"
	"context"
	"sync"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks"
)

// Views are the queries for lists and timelines. Every error wraps one of the message.Err values.
type Views interface {
	// Changed reads one page of the change feed. It continues at the token "after" or, if that is empty, starts at
	// the time "since". It returns the latest version of each execution. A page may be short or empty. The result
	// "end" is true once the feed has been read up to the present.
	Changed(ctx context.Context, since time.Time, after string, limit int) (page []execution.Summary, next string, end bool, err error)
	// Older returns one page of the executions that were created before the given time, which must be a whole second.
	// They are in no particular order. A page may be short or empty. The returned continuation token is empty after the
	// last page. An invalid token in the parameter "after" causes message.ErrRefused.
	Older(ctx context.Context, below time.Time, f execution.Filter, after string, limit int) (page []execution.Summary, next string, err error)
	// Latest returns a context with which queries, including those of the outbox, see every write committed so far.
	Latest(ctx context.Context) (context.Context, error)
	// Callers returns the names of API callers that have submitted with an idempotency key.
	Callers(ctx context.Context) ([]string, error)
	// IndexedUnder returns the IDs of up to limit executions with the given idempotency key. It omits the usual
	// executions, whose ID can be computed from the key and one of the names that Callers returns.
	IndexedUnder(ctx context.Context, key string, limit int) ([]string, error)
	// Outbox returns the unsent outbox entries of one execution.
	Outbox(ctx context.Context, id string) ([]execution.Entry, error)
}

// Options are the dependencies and limits of a Catalog.
type Options struct {
	Views Views
	Types TypeStore

	Workers registry.Monitor // the server sets Workers.Tasks itself

	FollowPeriod time.Duration // the interval between reads of the change feed
	FollowWindow time.Duration // how far back the in-memory index of executions is loaded at startup, at most
	MessageTTL   time.Duration // the task queue's message TTL, used to warn that a paused task type's messages will expire

	MaxWaiters int // the most concurrent long polls; 0 means DefaultWaiters

	// Stalled returns a row for the list of workers while this orchestrator is stalled. Orchestrators do not register,
	// so the list would not show it otherwise. It may be nil.
	Stalled func(context.Context) []registry.WorkerRow
}

// Catalog lists and describes the executions of one orchestrator.
type Catalog struct {
	Options
	Orchestrator *orchestrator.Orchestrator

	// Changed receives the executions that the change feed reports. An empty page means that
	// the index was reloaded, so any may have changed. It must not block, and may be nil.
	Changed func(page []execution.Summary)

	// Watched reports whether any subscriber is waiting for the calls of Changed. While one is, the change feed is
	// not suspended. If Watched is nil and Changed is set, a subscriber is always assumed.
	Watched func() bool

	index       index
	readers     readers
	backlog     backlog
	waiters     waiters
	rowDetails  cache[tasks.RowDetails]
	olderRows   cache[[]execution.Summary]
	expiries    cache[[]wire.Expiry]
	typeCache   cache[typestate.States]
	fleetCache  cache[registry.Fleet]
	workerCache cache[registry.Report]
}

// New returns the catalog of an orchestrator. It sets o.Wake, so call it before the orchestrator is used.
func New(o *orchestrator.Orchestrator, options Options) *Catalog {
	options.MaxWaiters = cmp.Or(options.MaxWaiters, DefaultWaiters)
	s := &Catalog{Options: options, Orchestrator: o}
	s.readers.start() // a request can arrive before Follow has begun
	s.backlog.wanted = make(chan struct{}, 1)
	o.Wake = s.waiters.wake
	return s
}

const maxCached = 5000

// cache keeps values for a while, so that open dashboards share their reads. The zero
// value is ready.
type cache[T any] struct {
	mu      sync.Mutex
	entries map[string]cacheEntry[T]
}

type cacheEntry[T any] struct {
	value   T
	expires time.Time
}

// get returns the cached value, or loads it and keeps it for ttl.
func (c *cache[T]) get(key string, ttl time.Duration, load func() (T, error)) (T, error) {
	c.mu.Lock()
	entry := c.entries[key]
	c.mu.Unlock()
	if time.Now().Before(entry.expires) {
		return entry.value, nil
	}
	value, err := load()
	if err == nil {
		c.set(key, ttl, value)
	}
	return value, err
}

// last returns the value that was loaded last, even if it has expired.
func (c *cache[T]) last(key string) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[key].value
}

func (c *cache[T]) set(key string, ttl time.Duration, value T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[string]cacheEntry[T]{}
	}
	c.entries[key] = cacheEntry[T]{value, time.Now().Add(ttl)}
}
