package queues

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

const markConcurrency = 16

// MarkRequest lists the keys of one message type that another consumer has processed.
type MarkRequest struct {
	Setup       registry.Setup // how the workers read messages; without Types, every message type counts as handled
	Unconfirmed bool           // no worker runs, so the next one may have another Setup
	MessageType string
	Untyped     bool // see tasks.Ref
	Keys        []string
	Reason      string
	DryRun      bool
	OnProgress  func(done, total int) // may be nil; calls do not overlap
}

// Marks is the result of MarkDone. It counts each distinct key once.
type Marks struct {
	DryRun          bool             `json:"dryRun"`
	Marked          int              `json:"marked"`
	Existing        int              `json:"existing"` // already completed, cancelled or marked
	Unfinished      int              `json:"unfinished"`
	UnfinishedTasks []UnfinishedTask `json:"unfinishedTasks,omitempty"`
}

// UnfinishedTask is a running or failed task that MarkDone has left as it is.
type UnfinishedTask struct {
	Key    string `json:"key"`
	Status string `json:"status"` // see claim.Status.Name
	Claim  string `json:"claim"`
}

// MarkDone records keys as done elsewhere, so that workers drop their messages. It never changes a started task, and
// can be repeated. After an error, the result counts the keys that were handled before it.
func (o *Source) MarkDone(ctx context.Context, r MarkRequest) (Marks, error) {
	r.Keys = slices.Compact(slices.Sorted(slices.Values(r.Keys)))
	m := &marker{
		MarkRequest: r, l: o.locate(r.Setup, tasks.Ref{MessageType: r.MessageType, Untyped: r.Untyped}, marking),
		claims: o.manager(), result: Marks{DryRun: r.DryRun},
	}
	m.claims.Process += "/" + claim.Nonce()
	err := outlastThrottling(ctx, func() error { return m.prepare(ctx) })
	if err == nil {
		m.spared, err = m.l.endangeredByMark(ctx, o.Records, r.Keys)
	}
	if err == nil && !r.DryRun { // otherwise each of the first concurrent writes would check the format
		err = outlastThrottling(ctx, func() error { return o.Claims.CheckFormat(ctx) })
	}
	if err == nil && r.Unconfirmed && !r.DryRun {
		err = outlastThrottling(ctx, func() error { return o.recordMarked(ctx, r.Setup) })
	}
	if err != nil {
		return m.result, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	_ = concurrency.ForEach(len(r.Keys), markConcurrency, func(i int) error { // the first error is the context's cause
		if ctx.Err() != nil {
			return nil
		}
		if err := outlastThrottling(ctx, func() error { return m.mark(ctx, r.Keys[i]) }); err != nil {
			stop(err)
		}
		return nil
	})
	slices.SortFunc(m.result.UnfinishedTasks, func(a, b UnfinishedTask) int { return cmp.Compare(a.Key, b.Key) })
	return m.result, context.Cause(ctx)
}

// recordMarked makes the consumer's next worker exit unless it finds the marks that are written with the setup.
func (o *Source) recordMarked(ctx context.Context, setup registry.Setup) error {
	var replaced bool
	err := o.Records.UpdateIdentity(ctx, o.From.Entity(), o.ConsumerName(), func(id *registry.Identity, fleet registry.Fleet) error {
		id.Adopt(fleet)
		replaced, id.Marked = id.Marked != nil && !setup.Reading().Finds(*id.Marked), new(setup.Reading())
		return o.changeFreely(ctx, id, fleet, setup.Types, setup.Reading())
	})
	if replaced {
		o.warn("an earlier mark-done had other flags, so its marks may protect nothing: before you start the worker, run taskctl peek with the worker's flags, " +
			"and mark every key again under the type and spelling that it shows")
	}
	return err
}

// marker is the state of one call of MarkDone.
type marker struct {
	MarkRequest
	l       *locator
	claims  *claim.Manager          // its Process is unique, to recognise a mark whose response was lost
	pattern claim.Claim             // a new claim, apart from its id and key
	spared  map[string]*claim.Claim // by stored key: the unfinished tasks whose key must not be marked

	mu     sync.Mutex
	result Marks
}

// prepare checks the type and the keys as an early cancel does.
func (m *marker) prepare(ctx context.Context) (err error) {
	l := m.l
	if len(m.Keys) == 0 || slices.ContainsFunc(m.Keys, func(key string) bool { return strings.TrimSpace(key) == "" }) {
		return l.reject("the key is empty: pass the key of the task's message")
	}
	l.to.Key = m.Keys[0]
	if l.namesScheduledTimes(m.Keys) { // their type is the handler's name, whatever producers send
		m.pattern = l.earlyClaim(l.messageType)
		return nil
	}
	if container := m.projection(); container != "" {
		return l.reject("projection %s applies its messages, and reads no marks: have its function ignore old events, or pass a handler's type", container)
	}
	if l.scopes, err = l.Records.Scopes(ctx); err == nil && l.messageType == "" && l.setup.TypeFrom != decoder.NoType {
		err = l.checkUntyped(ctx)
	}
	if err != nil {
		return err
	}
	// newClaim may cost a read, so it gets only the keys that it could reject: one without an event's source, and a child's.
	short := max(0, slices.IndexFunc(m.Keys, func(key string) bool { return !strings.Contains(key, " ") }))
	for i, key := range m.Keys {
		if i != short && !IsChildKey(key) {
			continue
		}
		l.to.Key = key
		early, err := l.newClaim(ctx)
		if m.pattern = early.Claim; err != nil {
			return err
		}
	}
	if recorded, _ := l.knownTypes(l.scopes); l.setup.TypeFrom != decoder.NoType && !slices.Contains(recorded, l.messageType) {
		l.warn("no worker has recorded the message type %q yet: check that taskctl peek lists exactly this type, because messages of any other still run", l.messageType)
	}
	return nil
}

// projection returns the container of the projection to which workers route the message type, or "".
func (m *marker) projection() string {
	for _, name := range append(m.l.handlersOf(m.l.messageType), "") { // a projection without a type gets the rest
		if slices.Contains(m.Setup.Types, name) {
			return ""
		}
		for _, p := range m.Setup.Projections {
			if p.Type == name || len(m.Setup.Types) == 0 {
				return p.Container
			}
		}
	}
	return ""
}

// mark handles one key, and counts it unless it returns an error.
func (m *marker) mark(ctx context.Context, key string) (err error) {
	absent, origin := m.pattern, *m.pattern.Origin
	absent.ID, absent.Origin, origin.Key = decoder.ClaimID(origin.Consumer, m.l.messageType, key), &origin, decoder.Storable(key)
	stored := m.spared[origin.Key]
	switch {
	case stored != nil:
	case m.DryRun:
		stored, err = m.claims.Read(ctx, absent.ID)
	default:
		stored = new(claim.Claim)
		*stored, err = m.claims.MarkDone(ctx, absent, claim.Cancellation{By: m.l.Actor, Reason: message.Line(m.Reason), At: time.Now().UTC()})
	}
	if err == nil {
		m.count(key, stored)
	}
	return err
}

func (m *marker) count(key string, c *claim.Claim) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &m.result
	switch {
	case c.Markable(), strings.HasPrefix(c.Owner, m.claims.Process):
		r.Marked++
	case c.Status == claim.StatusCompleted, c.Status == claim.StatusCancelled:
		r.Existing++
	default:
		r.Unfinished++
		r.UnfinishedTasks = append(r.UnfinishedTasks, UnfinishedTask{Key: key, Status: c.Status.Name(), Claim: c.ID})
	}
	if m.OnProgress != nil {
		m.OnProgress(r.Marked+r.Existing+r.Unfinished, len(m.Keys))
	}
}
