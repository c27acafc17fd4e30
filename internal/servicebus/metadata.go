package servicebus

import (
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
