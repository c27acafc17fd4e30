package queues

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks/deadletter"
)

// Registered decodes messages with the settings that the current and earlier workers of a source have registered.
type Registered struct {
	workers []registeredWorker // the most recently seen first
	// complete is true if every registration is readable, so that no worker is missing from workers.
	complete bool

	onlyProjects bool // the current workers have projections, and no handler
}

type registeredWorker struct {
	registry.Setup
	consumer *decoder.Consumer
	current  bool // the worker may still receive a replayed message
}

// NewRegistered builds a decoder for each worker registration of the source.
func NewRegistered(fleet registry.Fleet, source string) Registered {
	r := Registered{complete: true}
	current := fleet.Current(source)
	r.onlyProjects = len(current) > 0 && !slices.ContainsFunc(current, func(w registry.Registration) bool { return len(w.Types) > 0 || len(w.Projections) == 0 })
	for _, w := range fleet.Of(source) {
		names := slices.Clone(w.Types)
		for _, p := range w.Projections {
			names = append(names, p.Type)
		}
		c, err := readerOf(w.Setup, names)
		if err != nil {
			r.complete = false
			continue
		}
		isCurrent := slices.ContainsFunc(current, func(other registry.Registration) bool { return reflect.DeepEqual(other.Workers[0], w.Workers[0]) })
		r.workers = append(r.workers, registeredWorker{w.Setup, c, isCurrent})
	}
	return r
}

// readerOf returns a Consumer that parses messages in the same way as workers with the registered configuration s.
func readerOf(s registry.Setup, handlers []string) (*decoder.Consumer, error) {
	o := decoder.Options{Format: s.Format, Key: s.Key, Type: s.Type, TypeFrom: s.TypeFrom, Consumer: s.Consumer}
	if s.KeyFunc || len(s.Types) == 0 && s.Key == "" {
		o.Key = ".messageId" // a stand-in for the real key, which is unknown here; callers use only the message's type
	}
	return decoder.NewConsumer(o, handlers)
}

// derived is the result of decoding a dead letter with the settings of every registered worker.
type derived struct {
	taskType, key string // empty if unknown
	messageType   string
	unclaimed     deadletter.Unclaimed

	id string // the id of the claim that a replay would create; empty unless it is certain
	otherIDs

	refused bool // a worker may refuse the message, so a claim with its id may be another message's (worker/W17)
}

// derive decodes a dead letter with the settings of each registered worker, to find its task type, key
// and claim ids.
func (r Registered) derive(ctx context.Context, dead delivery.Dead, consumer string) (d derived) {
	received := asReceived(dead)
	certain := r.complete && dead.Text(delivery.PropertyNotAfter) == ""
	for _, w := range r.workers {
		t, err := w.consumer.Decode(ctx, received)
		if rejected, ok := errors.AsType[*worker.DecodeError](err); ok && rejected.Handlers != nil {
			continue // this worker lacks the handler, so it would have left the message to another worker
		}
		if w.current && err == nil {
			d.messageType = cmp.Or(d.messageType, t.Origin.Type)
			d.taskType, d.unclaimed = cmp.Or(d.taskType, t.Type), cmp.Or(d.unclaimed, w.unclaimed(dead, t.Type, t.Origin))
		}
		switch {
		case err != nil:
			certain = certain && !w.current && !w.KeyFunc
			continue
		// No claim id can be derived. Either the key comes from a Go function that only the worker can run, or the
		// message is for a projection, which has no claim.
		case w.KeyFunc, !slices.Contains(w.Types, t.Type):
			certain = false
			continue
		}
		d.add(t, w.current)
		d.refused = d.refused || t.Refusal != nil
		if !w.current {
			continue
		}
		// A message that continues a task has had a claim before, so it is not certain that a replay would create one.
		continues := t.Run > 1 || t.NeedsClaim || t.Signals > 0 || t.Repair != nil
		certain = certain && !continues && w.Consumer == consumer && cmp.Or(d.id, t.ExecutionID) == t.ExecutionID
		d.key, d.id = cmp.Or(d.key, t.Origin.Key), t.ExecutionID
	}
	if !certain {
		d.id = ""
	}
	return d
}

func asReceived(dead delivery.Dead) delivery.Delivery {
	return delivery.Delivery{Metadata: dead.Metadata, MessageID: dead.MessageID, CorrelationID: dead.CorrelationID, Body: dead.Body}
}

// projects reports whether the current workers pass a message to a projection. taskType is the result of derive, which
// is empty for an event that lacks the handlers' key.
func (r Registered) projects(ctx context.Context, dead delivery.Dead, taskType string) bool {
	return r.onlyProjects || slices.ContainsFunc(r.workers, func(w registeredWorker) bool {
		if !w.current || len(w.Projections) == 0 {
			return false
		}
		messageType, _ := w.consumer.TypeOf(ctx, asReceived(dead)) // an unreadable message has no type
		name := cmp.Or(taskType, w.Type, messageType)
		return name != "" && slices.ContainsFunc(w.Projections, func(p registry.Projection) bool { return p.Type == name })
	})
}

// orders reports whether a current worker would pass a message to an ordered handler. stored is its claim, or nil. If the
// message cannot be read, a repair may give it any handler.
func (r Registered) orders(ctx context.Context, dead delivery.Dead, stored *claim.Stored) bool {
	return slices.ContainsFunc(r.workers, func(w registeredWorker) bool {
		if !w.current || len(w.Ordered) == 0 {
			return false
		}
		t, err := w.consumer.Decode(ctx, asReceived(dead))
		if err == nil {
			return slices.Contains(w.Ordered, t.Type)
		}
		names := []string{w.Type}
		if stored != nil && stored.Claim.TaskType != "" {
			names = []string{stored.Claim.TaskType}
		} else if w.Type == "" {
			messageType, _ := w.consumer.TypeOf(ctx, asReceived(dead)) // an unreadable message has no type
			names = decoder.HandlerNames(w.Format, messageType)
		}
		return slices.ContainsFunc(names, func(name string) bool { return name == "" || slices.Contains(w.Ordered, name) })
	})
}

// unclaimed describes a dead letter from which the worker's settings derive the given task type and origin.
func (w registeredWorker) unclaimed(dead delivery.Dead, taskType string, origin *claim.Origin) (u deadletter.Unclaimed) {
	if u.Handled = slices.Contains(w.Types, taskType); !u.Handled || origin.Type == "" && w.TypeFrom != "" && w.TypeFrom != decoder.NoType || lacksScope(w.Setup, origin.Key) {
		return u
	}
	if u.Key, u.MessageType = origin.Key, origin.Type; w.KeyFunc && dead.StartedClaim() == "" {
		u.Key = dead.Text(delivery.PropertyKey)
	}
	return u
}

// derivedClaim returns the claim that a replay of the message would use, or a claim that was completed under earlier
// worker settings. A nil result does not prove that there is no claim: an unregistered worker may have created one.
// absent reports that no registered worker has.
func (in *Inspector) derivedClaim(ctx context.Context, dead delivery.Dead, d derived) (own *claim.Stored, absent bool) {
	reached := d.reachable()
	inDoubt := d.id == ""
	for _, id := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(reached, d.earlier)))) {
		if id == "" {
			continue
		}
		stored, err := in.read(ctx, id)
		switch {
		case err == nil && (stored == nil || d.excludes(&stored.Claim)):
		case err != nil, d.refused && !stored.Claim.IsOfMessage(decoder.Storable(dead.OriginalID)), !hasPayloadOf(dead, &stored.Claim) && !stored.Claim.CancelledEarly():
			inDoubt = true
		case stored.Claim.Status == claim.StatusCompleted:
			return stored, false
		default:
			own, inDoubt = stored, inDoubt || own != nil || !slices.Contains(reached, id)
		}
	}
	if inDoubt {
		return nil, false
	}
	return own, own == nil
}
