package servicebus

import (
	"math"
	"strconv"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/message"
)

// metadataOf reads what a message carries in addition to its body.
func metadataOf(m *azservicebus.ReceivedMessage) delivery.Metadata {
	meta := delivery.Metadata{
		Subject: textOf(m.Subject), ContentType: textOf(m.ContentType), SessionID: textOf(m.SessionID),
		Properties: amqpvalue.ReadableMap(m.ApplicationProperties), OriginalID: idOf(m), OriginalEnqueuedAt: nullable.Value(m.EnqueuedTime),
		TypedCorrelationID: m.CorrelationID == nil && correlationIDOf(m) != "",
	}
	meta.BodyIsText, meta.RedeliveredAt = bodyIsText(m), timeProperty(m, delivery.PropertyRedeliveredAt)
	if id, ok := m.ApplicationProperties[delivery.PropertyOriginalID].(string); ok {
		meta.OriginalID = amqpvalue.Text(id)
		meta.OriginalIDType, _ = m.ApplicationProperties[delivery.PropertyOriginalIDType].(string)
		// This is a retry or replay, whose own time to live is only the queue's default. An application property has the
		// expiry time of the original message.
		meta.ExpiresAt = timeProperty(m, delivery.PropertyExpiresAt)
	} else {
		meta.OriginalIDType, meta.ExpiresAt = idTypeOf(m), expiryOf(m)
		// A DeadLetterReason shows that the message was once a dead letter. If Service Bus forwarded it, it also has a
		// DeadLetterSource and has kept its id. Otherwise a tool resubmitted it, and may have changed its MessageId.
		meta.UnverifiedID = m.DeadLetterReason != nil && m.DeadLetterSource == nil
	}
	meta.UnverifiedID = meta.UnverifiedID || meta.Text(delivery.PropertyUnverifiedID) == "true"
	// Use the recorded first enqueue time only if it is earlier, so that a property cannot make a message younger.
	if at := timeProperty(m, delivery.PropertyOriginalEnqueuedAt); !at.IsZero() && at.Before(meta.OriginalEnqueuedAt) {
		meta.OriginalEnqueuedAt = at
	}
	if meta.FirstEnqueuedAt = timeProperty(m, delivery.PropertyFirstEnqueuedAt); meta.FirstEnqueuedAt.IsZero() {
		meta.FirstEnqueuedAt = meta.OriginalEnqueuedAt
	}
	return meta
}

// textOf returns the text of an optional message field. Package amqpfilter replaces some received values with encoded
// strings, so that go-amqp can read the message. textOf decodes such a string.
func textOf(field *string) string { return amqpvalue.Text(nullable.Value(field)) }

// unlimitedTTL is the largest time to live that fits in an AMQP header, 49 days. A longer TTL arrives as this value.
const unlimitedTTL = math.MaxUint32 * time.Millisecond

// expiryOf returns when a message's time to live expires, or zero if it never does. The time to live may come from the
// producer or from the entity's default; a receiver cannot tell which.
func expiryOf(m *azservicebus.ReceivedMessage) time.Time {
	if ttl := nullable.Value(m.TimeToLive); ttl == 0 || ttl >= unlimitedTTL {
		return time.Time{}
	}
	return nullable.Value(m.ExpiresAt)
}

// idTypeOf returns the AMQP type of the MessageId, or "" for a string.
func idTypeOf(m *azservicebus.ReceivedMessage) string {
	switch nullable.Value(nullable.Value(m.RawAMQPMessage).Properties).MessageID.(type) {
	case uint64:
		return "ulong"
	case amqp.UUID:
		return "uuid"
	case []byte:
		return "binary"
	}
	return ""
}

// timeProperty returns the time in an application property, or zero.
func timeProperty(m *azservicebus.ReceivedMessage, name string) time.Time {
	text, _ := m.ApplicationProperties[name].(string)
	if text == "" {
		return time.Time{}
	}
	at, _ := time.Parse(time.RFC3339Nano, text)
	return at
}

func timeText(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }

// deadLetterProperties returns the application properties to set on a dead letter, in case another tool resubmits it.
// They clear the message's expiry, so that the resubmitted task can run. They also preserve the message's identity, so
// that the task is still deduplicated.
func (d *lockedMessage) deadLetterProperties(s delivery.Settlement) map[string]any {
	properties := map[string]any{}
	setOrigin(properties, d.Metadata)
	if s.Claim != "" {
		properties[delivery.PropertyClaim] = s.Claim
	}
	if s.Receipts != "" {
		properties[delivery.PropertyReceipts] = amqpvalue.Literal(s.Receipts)
	}
	if s.Failed.Run > 0 {
		properties[delivery.PropertyFailedRun] = s.Failed.String()
	}
	if s.Run > 0 {
		properties[delivery.PropertyRun] = strconv.Itoa(s.Run)
	}
	for name, text := range map[string]string{delivery.PropertyType: s.Type, delivery.PropertyKey: s.Key} {
		if text != "" {
			properties[name] = amqpvalue.Literal(message.Line(text))
		}
	}
	for _, name := range []string{delivery.PropertyExpiresAt, delivery.PropertyOutOfOrder} {
		if _, carried := d.Properties[name]; carried {
			properties[name] = ""
		}
	}
	return properties
}

// setOrigin records the original id and enqueue time in application properties. They
// are strings, the one type that every tool that resubmits messages preserves.
func setOrigin(properties map[string]any, meta delivery.Metadata) {
	properties[delivery.PropertyOriginalID] = amqpvalue.Literal(meta.OriginalID)
	if !meta.OriginalEnqueuedAt.IsZero() {
		properties[delivery.PropertyOriginalEnqueuedAt] = timeText(meta.OriginalEnqueuedAt)
	}
	if !meta.FirstEnqueuedAt.IsZero() && !meta.FirstEnqueuedAt.Equal(meta.OriginalEnqueuedAt) {
		properties[delivery.PropertyFirstEnqueuedAt] = timeText(meta.FirstEnqueuedAt)
	}
	if !meta.RedeliveredAt.IsZero() { // a copy starts with a new delivery count
		properties[delivery.PropertyRedeliveredAt] = timeText(meta.RedeliveredAt)
	}
	if meta.UnverifiedID {
		properties[delivery.PropertyUnverifiedID] = "true"
	}
	if meta.OriginalIDType != "" {
		properties[delivery.PropertyOriginalIDType] = meta.OriginalIDType
	}
}
