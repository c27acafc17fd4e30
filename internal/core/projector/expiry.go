package projector

import (
	"encoding/json/jsontext"
	"errors"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// untilExpiry wraps a projection's state update, so that it rejects the event once the message has expired. An expired
// duplicate of an applied event is not dead-lettered: the recorder finds the event's receipt before it reports the
// rejection, so the message is completed.
func untilExpiry(d delivery.Delivery, effect receipt.Effect) receipt.Effect {
	if d.ExpiresAt.IsZero() {
		return effect
	}
	return func(state jsontext.Value) (jsontext.Value, error) {
		if d.Expired() {
			return nil, &receipt.Rejection{Reason: message.MessageExpired, Err: errors.New(d.ExpiredAdvice())}
		}
		return effect(state)
	}
}
