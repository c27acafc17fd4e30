package oneeffect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// Projection describes how events of type E update entities in a Cosmos DB container.
// Container, PartitionKeyPath and PartitionKey are required.
type Projection[E any] struct {
	// Type is the message type, matched like a handler's. If it is empty, the projection
	// receives every message that has no other handler or projection.
	Type string

	// Container names the Cosmos DB container that stores the projection's state documents, one per partition, and
	// their receipts. Projections that name the same container update the same state documents.
	Container string
	// PartitionKeyPath is the container's partition key, such as "/accountId".
	PartitionKeyPath string
	// CreateContainer creates a missing container at startup. It needs Config.CosmosKey.
	CreateContainer bool

	// PartitionKey returns the id of the entity that an event changes.
	PartitionKey func(E) string
	// EventKey returns the key by which an event is deduplicated. The key must be unique among the events with the
	// same partition key and message type. The default is the message's key; see Config.Key.
	EventKey func(E) string
	// Version returns the entity's version after the event, from 1 to 2^53-1. An event whose version is not above the
	// stored one is skipped. Set it if each event has the whole state, such as a stock count. Leave it nil for changes
	// such as deposits, or a deposit that arrives late is lost. If Version is nil, every event is applied, in any
	// order, and receipts never expire.
	Version func(E) int64

	// Ordered makes [ProjectAndSend] send an entity's messages in the order in which their events were applied, even if
	// different workers applied them. The order holds within each session, so every message needs a SessionID.
	Ordered bool
}

// Project applies each event once to an entity in your own Cosmos DB container. If a deposit of 10 is delivered twice,
// the account's balance rises by 10, because the new state and a receipt for the event commit in one transactional
// batch.
//
// apply receives the entity's state, or the zero S for a new entity. It may run more than once for an event, so an
// email that it sends could arrive twice: return a message from [ProjectAndSend] instead. If apply returns an error,
// panics or returns more than 512 KiB of JSON, nothing is written and the message is dead-lettered.
//
// If S is a struct, the stored state keeps the top-level fields that S lacks, so a worker of your previous release
// deletes nothing that a newer one has added. To delete a field, keep it in S as omitzero and clear it. A map, or a
// type with its own MarshalJSON or UnmarshalJSON, replaces the whole state.
//
// A worker that has only projections defaults to [FormatJSON].
func Project[S, E any](w *Worker, p Projection[E], apply func(state S, event E) (S, error)) *States[S] {
	if apply == nil {
		return project[S](w, p, false, nil)
	}
	return project[S](w, p, false, func(payload jsontext.Value) (receipt.Event, error) { return p.event(payload, effectOf(apply, payload)) })
}

func project[S, E any](w *Worker, p Projection[E], sends bool, event func(jsontext.Value) (receipt.Event, error)) *States[S] {
	w.checkNotStarted()
	projection := decoder.Projection{
		Type: p.Type, Container: p.Container, PartitionKeyPath: p.PartitionKeyPath, CreateContainer: p.CreateContainer, OwnKey: p.EventKey != nil, Sends: sends,
	}
	// Without PartitionKey, leave Event nil, which makes Worker.Run return an error.
	if p.PartitionKey != nil {
		projection.Event = event
	}
	w.projections = append(w.projections, projection)
	return &States[S]{worker: w, container: p.Container}
}

func (p Projection[E]) event(payload []byte, effect receipt.Effect) (receipt.Event, error) {
	var event E
	if err := decode(payload, &event); err != nil {
		return receipt.Event{}, fmt.Errorf("the payload is not a valid %v: %w", reflect.TypeFor[E](), err)
	}
	e := receipt.Event{Entity: p.PartitionKey(event), Effect: effect}
	if p.EventKey != nil {
		e.Key = p.EventKey(event)
	}
	if p.Version == nil {
		return e, nil
	}
	e.Version = p.Version(event)
	return e, message.CheckVersion(e.Version)
}

// effectOf adapts the projection function apply to a receipt.Effect. It decodes the state and the event anew
// for every call, so apply may modify them.
func effectOf[S, E any](apply func(S, E) (S, error), payload []byte) receipt.Effect {
	return func(stored jsontext.Value) (jsontext.Value, error) {
		var event E
		state, err := decodeState[S](stored)
		if err := cmp.Or(err, decode(payload, &event)); err != nil {
			return nil, err
		}
		if state, err = apply(state, event); err != nil {
			return nil, err
		}
		return encodeState(state, stored)
	}
}

// encodeState returns the JSON of state, with the top-level fields of the stored state that S lacks. Those belong to
// another release or another projection.
func encodeState[S any](state S, stored []byte) ([]byte, error) {
	encoded, err := json.Marshal(&state)
	_, custom := any(state).(json.Marshaler)
	_, customPointer := any(&state).(json.Marshaler)
	if err != nil || custom || customPointer || encoded[0] != '{' || jsontext.Value(stored).Kind() != '{' {
		return encoded, err
	}
	var before, after map[string]json.RawMessage
	if err := cmp.Or(json.Unmarshal(stored, &before), json.Unmarshal(encoded, &after)); err != nil {
		return nil, err
	}
	encoded = encoded[:len(encoded)-1]
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if after[name] != nil {
			continue
		}
		if quoted, _ := json.Marshal(name); lacksField[S](quoted) { // a string can always be encoded
			if len(encoded) > 1 {
				encoded = append(encoded, ',')
			}
			encoded = fmt.Appendf(encoded, "%s:%s", quoted, before[name])
		}
	}
	return append(encoded, '}'), nil
}

// lacksField reports whether S is a struct without a field of this quoted name. It asks the decoder, which knows the
// rules for tags, embedded structs and letter case.
func lacksField[S any](quoted []byte) bool {
	probe := fmt.Appendf(nil, "{%s:null}", quoted)
	strict := json.NewDecoder(bytes.NewReader(probe))
	strict.DisallowUnknownFields()
	return strict.Decode(new(S)) != nil && json.Unmarshal(probe, new(S)) == nil
}

func decodeState[S any](stored []byte) (state S, err error) {
	if stored == nil {
		return state, nil
	}
	if err := decode(stored, &state); err != nil {
		return state, fmt.Errorf("the stored state is not a valid %v: %w", reflect.TypeFor[S](), err)
	}
	return state, nil
}

// States reads the states of a projection while its worker runs.
type States[S any] struct {
	worker    *Worker
	container string
}

// Get returns an entity's state, and false if no event has created that entity. The state may not yet include the
// writes of other processes.
func (s *States[S]) Get(ctx context.Context, partitionKey string) (state S, found bool, err error) {
	service := s.worker.running.Load()
	if service == nil {
		return state, false, errors.New("the worker is not running")
	}
	stored, err := service.ProjectionStore(s.container).Item(ctx, partitionKey)
	if errors.Is(err, message.ErrNotFound) {
		return state, false, nil
	}
	if err == nil {
		state, err = decodeState[S](stored.Item.State)
	}
	return state, err == nil, err
}
