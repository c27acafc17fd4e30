package servicebus

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/message"
)

// SendMessage is like Send, but for a user's message, which it does not modify. The error wraps
// delivery.ErrTooLarge if the message exceeds a limit, and ErrUnauthorized if a role is missing.
func (s *Sender) SendMessage(ctx context.Context, m *azservicebus.Message) error {
	ctx = s.client.extract(ctx, m.ApplicationProperties) // continue the trace in the message's properties, if any
	err := s.sendTraced(ctx, annotated(m), nullable.Value(m.CorrelationID), false)
	switch {
	case safesdk.ConditionOf(err) == amqp.ErrCondMessageSizeExceeded:
		return fmt.Errorf("%w: %w", delivery.ErrTooLarge, err)
	case safesdk.CodeOf(err) == azservicebus.CodeUnauthorizedAccess, safesdk.ConditionOf(err) == amqp.ErrCondUnauthorizedAccess:
		return fmt.Errorf("%w: %w", ErrUnauthorized, err)
	case safesdk.ConditionOf(err) == amqp.ErrCondNotAllowed && nullable.Value(m.SessionID) == "" && strings.Contains(err.Error(), "SessionId"):
		return fmt.Errorf("%w, so set the message's SessionID: %w", delivery.ErrNeedsSession, err)
	}
	return err
}

// SendWithProperties is like SendMessage, for callers that do not use the SDK's types.
func (s *Sender) SendWithProperties(ctx context.Context, m message.Message, properties map[string]any) error {
	return s.SendMessage(ctx, &azservicebus.Message{
		MessageID: &m.ID, Subject: nullable.Of(m.Subject), SessionID: nullable.Of(m.Session), CorrelationID: nullable.Of(m.CorrelationID),
		ContentType: &contentType, ApplicationProperties: properties, Body: m.Body,
	})
}

// ErrUnauthorized means that this process may not send to an entity.
var ErrUnauthorized = errors.New("assign this identity the role Azure Service Bus Data Sender on the queue or topic")

// annotated returns m in the form that the SDK would send.
func annotated(m *azservicebus.Message) *azservicebus.AMQPAnnotatedMessage {
	out := &azservicebus.AMQPAnnotatedMessage{
		Properties: &azservicebus.AMQPAnnotatedMessageProperties{
			ContentType: m.ContentType, GroupID: literal(m.SessionID), Subject: literal(m.Subject),
			To: literal(m.To), ReplyTo: literal(m.ReplyTo), ReplyToGroupID: literal(m.ReplyToSessionID),
		},
		MessageAnnotations: map[any]any{},
		Body:               azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{m.Body}},
	}
	if m.MessageID != nil {
		out.Properties.MessageID = *literal(m.MessageID)
	}
	if m.CorrelationID != nil {
		out.Properties.CorrelationID = *literal(m.CorrelationID)
	}
	if m.TimeToLive != nil {
		out.Header = &azservicebus.AMQPAnnotatedMessageHeader{TTL: *m.TimeToLive}
	}
	if m.PartitionKey != nil {
		out.MessageAnnotations["x-opt-partition-key"] = *literal(m.PartitionKey)
	}
	if m.ScheduledEnqueueTime != nil {
		out.MessageAnnotations[annotationScheduled] = *m.ScheduledEnqueueTime
	}
	if len(m.ApplicationProperties) > 0 {
		out.ApplicationProperties = make(map[string]any, len(m.ApplicationProperties))
	}
	for name, value := range m.ApplicationProperties {
		if text, ok := value.(string); ok {
			value = amqpvalue.Literal(text)
		}
		out.ApplicationProperties[amqpvalue.Literal(name)] = value
	}
	return out
}

// literal escapes a user's string. Package amqpfilter passes some AMQP values through the SDK as specially marked
// strings, and must not mistake user text for one of those.
func literal(s *string) *string {
	if s == nil {
		return nil
	}
	return new(amqpvalue.Literal(*s))
}

// Link is a Service Bus sender without retries or telemetry, for a caller that provides both itself.
type Link struct{ *safesdk.Sender }

// Link opens a link to a queue or topic without any I/O.
func (c *Client) Link(entity string) (Link, error) {
	sdk, err := c.sdk.NewSender(entity, nil)
	return Link{sdk}, err
}

// SendMessage sends m, and returns the SDK's error without translating it.
func (l Link) SendMessage(ctx context.Context, m *azservicebus.Message, _ *azservicebus.SendMessageOptions) error {
	return l.SendAMQPAnnotatedMessage(ctx, annotated(m), nil)
}
