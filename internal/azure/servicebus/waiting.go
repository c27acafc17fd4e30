package servicebus

import (
	"context"
	"errors"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/azure/watchdog"
	"oneeffect/internal/core/delivery"
)

// ErrPeekNeedsSession reports that the SDK can peek at an entity only within a session that it has locked.
var ErrPeekNeedsSession = errors.New("it requires sessions, and a peek would have to lock them")

// PeekWaiting visits the first limit messages of a queue or of "topic/subscriptions/name", including scheduled ones,
// and reports whether there are more. It locks nothing and changes no delivery count.
func (c *Client) PeekWaiting(ctx context.Context, entity string, limit int, visit func(delivery.Waiting) error) (more bool, err error) {
	sdk, err := c.sdk.NewReceiver(entity, nil)
	if err != nil {
		return false, safesdk.Translate("peek "+entity, err)
	}
	defer watchdog.CloseWithin(ctx, DefaultSettleTimeout, sdk)
	for from := int64(0); ; {
		page, err := c.peek(ctx, sdk, from, min(limit+1, browsePage))
		if safesdk.ConditionOf(err) == amqp.ErrCondNotAllowed && !safesdk.Forwards(err) {
			return false, ErrPeekNeedsSession
		}
		if err != nil || len(page) == 0 {
			return false, safesdk.Translate("peek "+entity, err)
		}
		for _, m := range page {
			if limit--; limit < 0 {
				return true, nil
			}
			p := waitingOf(m)
			if err := visit(p); err != nil {
				return false, err
			}
			from = max(from, p.Sequence+1)
		}
	}
}

func waitingOf(m *azservicebus.ReceivedMessage) delivery.Waiting {
	w := delivery.Waiting{Deferred: m.State == azservicebus.MessageStateDeferred, Scheduled: m.State == azservicebus.MessageStateScheduled, Delivery: delivery.Delivery{
		Metadata: metadataOf(m), MessageID: idOf(m), CorrelationID: correlationIDOf(m), Count: int(m.DeliveryCount), Sequence: nullable.Value(m.SequenceNumber),
		EnqueuedAt: nullable.Value(m.EnqueuedTime),
	}}
	if w.BodyErr = undecodable(m); w.BodyErr == nil {
		w.Body, w.BodyErr = anyBodyOf(m)
	}
	return w
}
