package receipt

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"

	"oneeffect/internal/message"
)

// Effect applies an event to an entity's state, and returns the next state. state is nil if the entity has no item.
// The function may run several times for one event and must not modify its argument.
type Effect func(state jsontext.Value) (jsontext.Value, error)

// Replace returns an Effect that overwrites the item's state with the given one.
func Replace(state jsontext.Value) Effect {
	return func(jsontext.Value) (jsontext.Value, error) { return state, nil }
}

// ErrNoItem is wrapped by the error of an Effect that requires an item which does not exist.
var ErrNoItem = errors.New("the item does not exist")

// Rejection is the error of an Effect that cannot be applied to the current state.
// Nothing is written.
type Rejection struct {
	Reason string // the dead-letter reason
	Err    error  // the cause; it may quote the event or the state, so it is not safe to log
}

// WriteRefused is the Rejection.Reason when Cosmos DB refuses a write because of its content. Unlike an outage or a
// missing role, such a failure affects only one entity or event, and retrying does not help.
const WriteRefused = "WriteRefused"

// ErrUniqueKey is the Rejection of a write that violates a unique key of the container. It is also returned if two long
// partition key values collide, because the two failures cannot be distinguished.
var ErrUniqueKey error = &Rejection{Reason: WriteRefused, Err: errors.New(
	"the write violates a unique key of the container: use a container without unique keys, because an entity's receipts share its partition; " +
		"if it has none, two long partition key values collide: use a container with partition key version 2")}

// Error omits Err, so that it is safe to log.
func (r *Rejection) Error() string { return "event rejected: " + r.Reason }

func (r *Rejection) Unwrap() error { return r.Err }

func rejected(err error) bool {
	var r *Rejection
	return errors.As(err, &r)
}

// WithContent returns e with the digest of content's canonical JSON form.
func WithContent[T any](e Event, content T) (Event, error) {
	text, err := json.Marshal(content)
	if err != nil {
		return Event{}, fmt.Errorf("%w: digest: %w", message.ErrPoison, err)
	}
	canonical, err := message.Canonical(text)
	if err != nil {
		return Event{}, fmt.Errorf("%w: digest: %w", message.ErrPoison, err)
	}
	sum := sha256.Sum256(canonical)
	e.Digest = "sha256:" + hex.EncodeToString(sum[:])
	if digits := message.Digits(text); digits != message.AllDigits {
		e.Digits = digits
	}
	return e, nil
}

// FromWebhook converts a webhook's change to an event. The event's key and entity join their parts with colons.
// That is unambiguous, because neither source nor c.Resource contains a colon.
func FromWebhook(source string, c message.Change) (Event, error) {
	entity := source + ":" + c.Resource
	return WithContent(Event{
		Key: "webhook:" + entity + ":" + c.RequestID, Entity: entity,
		Version: c.Version, Effect: Replace(c.State),
	}, c)
}
