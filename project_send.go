package oneeffect

import (
	"encoding/json/jsontext"
	"fmt"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/core/receipt"
)

const (
	// maxOutgoing limits an event's messages. A transactional batch has 100 operations, and the receipt and state use two.
	maxOutgoing = 98
	// maxOutgoingSize limits one message. It leaves room for the trace context within the Standard tier's 256 KB.
	maxOutgoingSize = 255 << 10
)

// Outgoing is a message for a queue or topic of the worker's namespace.
type Outgoing struct {
	Entity  string
	Message *azservicebus.Message
}

// ProjectAndSend is like [Project], but for a function that also returns messages. The messages are stored as outbox
// entries (see package outbox) in the same transactional batch as the state and the receipt. [Worker.Run] then
// sends each message at least once. The messages of one event reach a session in order; see also
// [Projection.Ordered]. A duplicate or stale event sends nothing.
//
// A message without a MessageID gets one that is derived from the event and from the message's position in the
// returned slice. The messages are not modified.
//
// An event may send 98 messages of up to 255 KiB each, or 97 with Ordered. If any message is invalid, nothing is
// written and the event is dead-lettered.
//
// If the destination queue or topic does not exist, or the worker lacks the role Azure Service Bus Data Sender, the
// worker logs an error. The messages stay in the container until that is fixed.
func ProjectAndSend[S, E any](w *Worker, p Projection[E], apply func(state S, event E) (S, []Outgoing, error)) *States[S] {
	if apply == nil {
		return Project[S](w, p, nil)
	}
	return project[S](w, p, true, func(payload jsontext.Value) (receipt.Event, error) {
		var last []receipt.Outgoing
		e, err := p.event(payload, effectOf(func(state S, event E) (S, error) {
			state, messages, err := apply(state, event)
			if err == nil {
				last, err = encodeOutgoing(messages, p.Ordered)
			}
			return state, err
		}, payload))
		e.Outgoing = func() []receipt.Outgoing { return last }
		return e, err
	})
}

func encodeOutgoing(messages []Outgoing, ordered bool) (encoded []receipt.Outgoing, err error) {
	limit := maxOutgoing
	if ordered {
		limit-- // the batch also writes the counter that orders the messages
	}
	if len(messages) > limit {
		return nil, fmt.Errorf("the function returned %d messages, and one batch can store %d: send one message that its consumer splits", len(messages), limit)
	}
	for i, o := range messages {
		m, err := outgoing.Encode(o.Entity, o.Message)
		if err == nil && ordered {
			err = m.CheckOrdered()
		}
		if err == nil && len(m.AMQP) > maxOutgoingSize {
			err = fmt.Errorf("message for %q: has %d bytes, and the limit is %d: send a reference to the data", o.Entity, len(m.AMQP), maxOutgoingSize)
		}
		if err != nil {
			return nil, fmt.Errorf("outgoing[%d]: %w", i, err)
		}
		encoded = append(encoded, receipt.Outgoing{Entity: m.Entity, ID: ownID(o.Message), AMQP: m.AMQP, Session: m.Session, Ordered: ordered})
	}
	return encoded, nil
}

// ownID returns the MessageID that the user has set, or "".
func ownID(m *azservicebus.Message) string {
	if m.MessageID == nil {
		return ""
	}
	return *m.MessageID
}
