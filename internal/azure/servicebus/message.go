package servicebus

import (
	"context"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus/amqpfilter"
	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// lockedMessage is a message that is received and not yet settled.
type lockedMessage struct {
	delivery.Delivery
	slot         concurrency.Slot
	taskType     delivery.TaskType
	sdk          *azservicebus.ReceivedMessage
	link         *link   // nil in a session
	linkFailures int64   // the value of link.generation when the message arrived
	renewer      renewer // unused in a session
	bodyErr      error   // set if the body cannot be read
	tooLarge     bool    // a scheduled retry exceeds the size limit
	released     bool    // the message is released; in a session, by closing the session for another receiver to accept
	returned     bool    // the message is given back to Service Bus without being handled
	// sentOnLink is set once a settlement was sent on the link. go-amqp would not send a second settlement of the
	// message, but would still report success.
	sentOnLink bool

	socket  safesdk.Socket // on which the message arrived; unused in a session
	session *session       // nil outside a session
}

// lockedOnLink wraps a message that arrived on the current link; received is its local time of arrival.
// Delivery.BrokerNow later estimates the clock of Service Bus as if the message had been locked at that moment. It was
// locked slightly earlier, so the estimate lags by the transit time, and is never ahead.
func (r *receiveLoop) lockedOnLink(ctx context.Context, m *azservicebus.ReceivedMessage, received time.Time) *lockedMessage {
	r.link.unsettled.Add(1)
	d := r.newLockedMessage(m, received)
	d.link, d.linkFailures, d.socket = r.link, r.link.generation(), r.link.sdk.Socket()
	if m.LockedUntil != nil {
		if m.EnqueuedTime != nil {
			d.LockAtMost = m.LockedUntil.Sub(*m.EnqueuedTime)
		}
		d.Lock = r.observeLock(ctx, d.LockAtMost, m.LockedUntil.Sub(received))
		d.LockedAt = m.LockedUntil.Add(-d.Lock)
	}
	if r.releases() {
		// If the handler is waiting, end its wait as soon as shutdown starts, while the link can still release the
		// message.
		d.slot.Stopping = r.shutdown
	}
	d.slot.Lock.Since, d.slot.Lock.Duration = received, d.Lock
	return d
}

// newLockedMessage wraps a received message. The caller sets the fields that depend on the link or session.
func (r *receiveLoop) newLockedMessage(m *azservicebus.ReceivedMessage, receivedAt time.Time) *lockedMessage {
	d := &lockedMessage{sdk: m, Delivery: delivery.Delivery{
		Metadata:      metadataOf(m),
		Lock:          r.LockDuration,
		MessageID:     idOf(m),
		CorrelationID: correlationIDOf(m),
		Count:         max(int(m.DeliveryCount), 1),
		Entity:        r.entity,
		Sequence:      nullable.Value(m.SequenceNumber),
		EnqueuedAt:    nullable.Value(m.EnqueuedTime),
		LockedAt:      receivedAt,
		Received:      receivedAt,
		Shutdown:      r.shutdown,
	}}
	d.TaskType = &d.taskType
	if d.Count > 1 && d.RedeliveredAt.IsZero() {
		d.RedeliveredAt = nullable.Value(m.EnqueuedTime)
	}
	if n, ok := m.ApplicationProperties[propertyFailures].(int64); ok {
		d.ConsecutiveFailures = int(max(n, 0))
	}
	if n, ok := m.ApplicationProperties[propertyHops].(int64); ok {
		d.Hops = int(max(n, 0))
	}
	if r.AnyBody {
		d.Body, d.bodyErr = anyBodyOf(m)
	} else {
		d.Body, d.bodyErr = bodyOf(m)
	}
	if err := undecodable(m); err != nil {
		d.Body, d.bodyErr = nil, err
	}
	d.slot = concurrency.Slot{Limiter: r.slots, Size: len(d.Body), Stopping: r.stopping}
	d.Slot, d.Message = &d.slot, d
	return d
}

// undecodable returns an error if package amqpfilter has replaced a malformed message.
func undecodable(m *azservicebus.ReceivedMessage) error {
	if cause, ok := m.ApplicationProperties[amqpfilter.PropertyUndecodable].(string); ok {
		return fmt.Errorf("the AMQP message cannot be decoded, because %s: correct its producer", message.Line(cause))
	}
	return nil
}

// queued reports whether the message waited in the entity before its delivery, which suggests a backlog.
func (d *lockedMessage) queued() bool { return d.LockAtMost-d.Lock > backlogAge }
