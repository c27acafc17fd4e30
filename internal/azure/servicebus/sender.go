package servicebus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/message"
)

// Sender sends to one queue or topic. It is safe for concurrent use.
type Sender struct {
	client    *Client
	entity    string
	telemetry *entityTelemetry

	sdk     *safesdk.Sender
	sending atomic.Int32 // sends in progress

	mu          sync.Mutex // guards the fields below; never held over I/O
	open        *batch     // the batch that further messages may join; nil if there is none
	batchFailed time.Time
}

// contentType is a variable because the SDK needs its address.
var contentType = message.ContentType

// Send returns when Service Bus has accepted the message. It retries until ctx is cancelled or SendTimeout elapses, but
// not after ErrRefused or ErrNotFound. All tries have the same MessageID, but no receiver relies on duplicate
// detection.
//
// If the message may have reached Service Bus, the error matches ErrUnknown. Even a rejection can match ErrUnknown too,
// because the SDK retries silently, and an earlier try may have arrived.
func (s *Sender) Send(ctx context.Context, m message.Message) error {
	return s.SendLater(ctx, m, time.Time{})
}

// SendLater is like Send, but for a message that is enqueued at the given broker time; zero means now.
func (s *Sender) SendLater(ctx context.Context, m message.Message, at time.Time) error {
	out := &azservicebus.AMQPAnnotatedMessage{
		Properties: &azservicebus.AMQPAnnotatedMessageProperties{
			MessageID: amqpvalue.Literal(m.ID), GroupID: optional(m.Session), Subject: optional(m.Subject), ContentType: &contentType,
		},
		Body: azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{m.Body}},
	}
	if m.CorrelationID != "" {
		out.Properties.CorrelationID = amqpvalue.Literal(m.CorrelationID)
	}
	if !at.IsZero() {
		out.MessageAnnotations = map[any]any{annotationScheduled: at}
	}
	return s.sendTraced(ctx, out, m.CorrelationID, false)
}

// sendTraced sends m in its own span, and adds the trace context to m's properties.
func (s *Sender) sendTraced(ctx context.Context, m *azservicebus.AMQPAnnotatedMessage, correlation string, isRetry bool) error {
	began := time.Now()
	id, _ := m.Properties.MessageID.(string)
	ctx, span := s.client.startSend(ctx, s.telemetry, id, correlation)
	defer span.End()
	if isRetry && span.IsRecording() {
		span.SetAttributes(keyRetry.Bool(true))
	}
	m.ApplicationProperties = s.client.inject(ctx, m.ApplicationProperties)
	err := s.transmit(ctx, m, isRetry)
	recordError(span, err)
	s.client.countSent(ctx, s.telemetry, err)
	s.client.recordDuration(ctx, s.telemetry, opSend, began, err)
	return err
}

// transmit retries until m is sent, rejected or out of time. isRetry means that m is a task's scheduled retry message.
// A full queue then fails the send at once: waiting would occupy a slot that the worker needs to drain that queue.
func (s *Sender) transmit(ctx context.Context, m *azservicebus.AMQPAnnotatedMessage, isRetry bool) error {
	ctx, cancel := message.Within(ctx, s.client.sendTimeout)
	defer cancel()
	var before error // the error of the previous attempt
	s.sending.Add(1)
	defer s.sending.Add(-1)
	batchErr := s.sendBatched(ctx, m)
	switch {
	case batchErr == nil:
		return nil
	case errors.Is(batchErr, message.ErrUnknown), errors.Is(batchErr, message.ErrTransient):
		before = batchErr
	} // another message may have caused the batch to fail, so send this one alone
	for retries := 0; ; retries++ {
		err := s.attempt(ctx, m)
		if err == nil {
			return nil
		}
		permanent := errors.Is(err, message.ErrRefused) || errors.Is(err, message.ErrNotFound) || isRetry && safesdk.Full(err)
		if permanent && before == nil {
			if safesdk.IsUntransferred(err) && (errors.Is(batchErr, errNotBatched) || safesdk.IsUntransferred(batchErr)) {
				return err
			}
			return fmt.Errorf("%w (%w, because an earlier try may have arrived)", err, message.ErrUnknown)
		}
		if permanent || message.Pause(ctx, reconnect.Delay(retries)) != nil {
			return s.unknown(err, before)
		}
		before = err
	}
}

// attempt sends the messages with a single SDK call.
func (s *Sender) attempt(ctx context.Context, messages ...*azservicebus.AMQPAnnotatedMessage) error {
	op := "send to " + s.entity
	err := transfer(ctx, s.sdk, messages)
	if safesdk.Busy(err) {
		s.client.reportBusy(err)
	}
	if safesdk.DeadLink(err) { // the error is about the closed link, and does not show whether the send succeeded
		return fmt.Errorf("%s: %w: %w", op, message.ErrUnknown, err)
	}
	if safesdk.IsUntransferred(err) {
		return safesdk.Untransferred(safesdk.Translate(op, err))
	}
	return safesdk.Translate(op, err)
}

// unknown returns the ErrUnknown for a send that may have arrived. It quotes the errors of the last two attempts,
// since the last may only be a timeout. If Service Bus has reported why it is unavailable, the error gives that
// reason instead, and also wraps ErrUnavailable.
func (s *Sender) unknown(last, before error) error {
	latest := last
	if errors.Is(last, context.DeadlineExceeded) || errors.Is(last, context.Canceled) {
		latest = before
	}
	if response, ok := errors.AsType[*amqp.Error](latest); ok && unavailable[response.Condition] != "" {
		return fmt.Errorf("send to %s: %w: %s (%w, because an earlier attempt may have arrived): %v",
			s.entity, ErrUnavailable, unavailable[response.Condition], message.ErrUnknown, response)
	}
	if before != nil {
		return fmt.Errorf("%w: %v; before that: %v", message.ErrUnknown, last, before)
	}
	if errors.Is(last, message.ErrUnknown) {
		return last
	}
	return fmt.Errorf("%w: %v", message.ErrUnknown, last)
}

// optional returns nil for an empty string, which the SDK then omits.
func optional(s string) *string { return literal(nullable.Of(s)) }
