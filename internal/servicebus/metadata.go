package servicebus

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/delivery"
)

// metadataOf reads what a message carries in addition to its body.
func metadataOf(m *azservicebus.ReceivedMessage) delivery.Metadata {
	meta := delivery.Metadata{
		Subject: value(m.Subject), ContentType: value(m.ContentType), SessionID: value(m.SessionID),
		Properties: m.ApplicationProperties, OriginalID: idOf(m), OriginalEnqueuedAt: value(m.EnqueuedTime),
	}
	if id, ok := m.ApplicationProperties[delivery.PropertyOriginalID].(string); ok {
		meta.OriginalID = id
	}
	if text, ok := m.ApplicationProperties[delivery.PropertyOriginalEnqueuedAt].(string); ok {
		// The property can make a message older, never younger.
		if at, err := time.Parse(time.RFC3339Nano, text); err == nil && at.Before(meta.OriginalEnqueuedAt) {
			meta.OriginalEnqueuedAt = at
		}
	}
	return meta
}

// setOrigin records the original id and enqueue time in application properties. Both
// are strings, the one type that every tool that resubmits messages preserves.
func setOrigin(properties map[string]any, meta delivery.Metadata) {
	properties[delivery.PropertyOriginalID] = meta.OriginalID
	if !meta.OriginalEnqueuedAt.IsZero() {
		properties[delivery.PropertyOriginalEnqueuedAt] = meta.OriginalEnqueuedAt.UTC().Format(time.RFC3339Nano)
	}
}

// idOf returns the MessageId as text. AMQP also allows a number, a UUID or bytes,
// which the SDK reports as empty.
func idOf(m *azservicebus.ReceivedMessage) string {
	if m.MessageID != "" || m.RawAMQPMessage == nil || m.RawAMQPMessage.Properties == nil {
		return m.MessageID
	}
	switch id := m.RawAMQPMessage.Properties.MessageID.(type) {
	case nil:
		return ""
	case []byte:
		return fmt.Sprintf("%x", id)
	default:
		return fmt.Sprint(id)
	}
}

// anyBodyOf is bodyOf for other producers' messages. It also accepts an empty body,
// and an AMQP value that is a string or bytes.
func anyBodyOf(m *azservicebus.ReceivedMessage) ([]byte, error) {
	body, err := bodyOf(m)
	if err == nil || len(m.RawAMQPMessage.Body.Sequence) > 0 {
		return body, err
	}
	switch v := m.RawAMQPMessage.Body.Value.(type) {
	case nil:
		return nil, nil
	case string:
		return []byte(v), nil
	case []byte:
		return v, nil
	}
	return nil, err
}

// bodyOf joins the data sections of a message. AMQP values and sequences are an error.
func bodyOf(m *azservicebus.ReceivedMessage) ([]byte, error) {
	if m.RawAMQPMessage == nil || len(m.Body) > 0 {
		return m.Body, nil
	}
	raw := m.RawAMQPMessage.Body
	if whole := bytes.Join(raw.Data, nil); len(whole) > 0 {
		return whole, nil
	}
	if raw.Value != nil || len(raw.Sequence) > 0 {
		return nil, errors.New("the body is an AMQP value or sequence: send the event's bytes, as a data section")
	}
	return nil, errors.New("there is no body: send the event's bytes, as a data section")
}
