package decoder

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// MaxState limits a projection's state, in bytes of JSON.
const MaxState = 512 << 10

// maxEventKey limits the key that a receipt stores, in bytes.
const maxEventKey = 2048

// invalidEntity stands in for the partition key of an event that has no valid one. If an operator repairs that event,
// the repair is recorded in this partition.
const invalidEntity = "oneeffect:invalid"

// Projection is a user's projection, with its Go types erased.
type Projection struct {
	Type             string // the message type; empty for all messages that no handler or other projection matches
	Container        string
	PartitionKeyPath string
	CreateContainer  bool
	OwnKey           bool // the Event function sets the key, so the message needs none
	Sends            bool // its events have outgoing messages
	// Event decodes a payload, and sets the fields Entity, Version and Effect of the event that it returns.
	Event func(payload jsontext.Value) (receipt.Event, error)
}

// Layout describes the projection's documents.
func (p Projection) Layout() receipt.Layout {
	return receipt.Layout{Container: p.Container, KeyField: strings.TrimPrefix(p.PartitionKeyPath, "/"), StateField: "state", Custom: true}
}

var (
	keyPath        = regexp.MustCompile(`^/[A-Za-z]\w*$`)
	reservedFields = strings.Fields("id state exactState version ttl key digest digits outcome found gap delta w delivery trace v")
)

func (p Projection) validate() error {
	switch {
	case p.Container == "":
		return errors.New("projection: Container is required")
	case !keyPath.MatchString(p.PartitionKeyPath):
		return fmt.Errorf("projection %s: PartitionKeyPath %q must name one top-level field, such as /accountId", p.Container, p.PartitionKeyPath)
	case slices.Contains(reservedFields, p.Layout().KeyField), p.Sends && p.Layout().KeyField == "oneeffectOutbox":
		return fmt.Errorf("projection %s: PartitionKeyPath %s is a field of the stored state or receipts: use a container with another partition key", p.Container, p.PartitionKeyPath)
	case p.Event == nil:
		return fmt.Errorf("projection %s: PartitionKey and the apply function are required", p.Container)
	}
	return nil
}

// event builds the receipt.Event for a payload. key is ignored if the projection computes its own keys. If the event is
// valid except for its partition key, it is returned along with the error, with Entity set to invalidEntity.
func (p Projection) event(payload jsontext.Value, messageType, key string) (receipt.Event, error) {
	e, err := guard(func() (receipt.Event, error) { return p.Event(payload) })
	if err != nil {
		return e, err
	}
	if p.OwnKey {
		key = e.Key
	}
	e.Key, e.Effect = ScopedKey(messageType, key), checked(e.Effect)
	switch {
	case e.Key == "":
		return e, errors.New("the message has no key: the result of EventKey is empty")
	case len(e.Key) > maxEventKey || !utf8.ValidString(e.Key):
		return e, fmt.Errorf("the event's type and key must be UTF-8 and at most %d bytes", maxEventKey)
	}
	if e, err = receipt.WithContent(e, payload); err != nil {
		return e, err
	}
	if err = message.CheckText("the partition key", e.Entity, message.MaxName); e.Entity == "" {
		err = errors.New("the event's partition key is empty")
	}
	if err != nil {
		e.Entity = invalidEntity
	}
	return e, err
}

// checked wraps a user's projection function. It returns a receipt.Rejection if the function fails or panics, or
// if the new state is invalid or too large.
func checked(effect receipt.Effect) receipt.Effect {
	return func(state jsontext.Value) (jsontext.Value, error) {
		next, err := guard(func() (jsontext.Value, error) { return effect(state) })
		if err == nil {
			err = message.CheckCanonical(next)
		}
		switch {
		case err != nil:
			return nil, &receipt.Rejection{Reason: message.ProjectionFailed, Err: err}
		case len(next) > MaxState:
			return nil, &receipt.Rejection{Reason: message.StateTooLarge, Err: fmt.Errorf("the new state has %d bytes; the limit is %d", len(next), MaxState)}
		case message.TooDeep(next):
			return nil, &receipt.Rejection{Reason: message.StateTooLarge, Err: fmt.Errorf("the new state is nested more than %d levels", message.MaxDepth)}
		}
		return next, nil
	}
}
