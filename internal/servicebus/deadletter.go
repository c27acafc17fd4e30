package servicebus

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"golang.org/x/sync/errgroup"

	"oneeffect/internal/amqpfilter"
	"oneeffect/internal/amqpvalue"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

const (
	browseTimeout = 20 * time.Second // of one call to Browse
	browsePage    = 100

	discardTimeout = 30 * time.Second
	discardWait    = 2 * time.Second // for the next message, which a non-empty queue delivers at once
	discardPage    = 20
)

// DeadLetterQueue reads and removes dead letters. Each call opens its own link, because calls
// are rare and Service Bus closes idle links. It is safe for concurrent use.
type DeadLetterQueue struct {
	client *Client
	queue  string
}

// DeadLetters returns the dead-letter queue of a queue or of "topic/subscriptions/name".
func (c *Client) DeadLetters(queue string) *DeadLetterQueue {
	return &DeadLetterQueue{client: c, queue: queue}
}

// Browse peeks at up to limit dead letters, in order from a sequence number. It locks nothing
// and changes no delivery count. An error is ErrTransient unless an operator must act.
func (q *DeadLetterQueue) Browse(ctx context.Context, fromSequence int64, limit int) ([]delivery.Dead, error) {
	ctx, cancel := context.WithTimeout(ctx, browseTimeout)
	defer cancel()
	var found []delivery.Dead
	err := q.withReceiver(ctx, func(sdk *sdkReceiver) error {
		for len(found) < limit {
			page, err := sdk.PeekMessages(ctx, min(limit-len(found), browsePage), &azservicebus.PeekMessagesOptions{FromSequenceNumber: &fromSequence})
			if err != nil || len(page) == 0 {
				return err
			}
			for _, m := range page {
				d := deadLetter(m)
				found, fromSequence = append(found, d), max(fromSequence, d.Sequence+1)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// Discard removes the matching dead letters among the first limit. Service Bus cannot receive
// them by sequence number, so the others are received too and then abandoned. After an error
// it still returns the number removed. The caller must tolerate matches that remain.
func (q *DeadLetterQueue) Discard(ctx context.Context, match func(delivery.Dead) bool, limit int) (removed int, err error) {
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	var others []*azservicebus.ReceivedMessage
	err = q.withReceiver(ctx, func(sdk *sdkReceiver) error {
		// A receive issues credit even if ctx is cancelled, and its messages would stay locked.
		for seen := 0; seen < limit && ctx.Err() == nil; {
			page, err := q.receive(ctx, sdk, min(limit-seen, discardPage))
			if err != nil || len(page) == 0 {
				return err
			}
			seen += len(page)
			for _, m := range page {
				if err != nil || !match(deadLetter(m)) {
					others = append(others, &azservicebus.ReceivedMessage{LockToken: m.LockToken}) // also after an error, so that none stays locked
					continue
				}
				if err = sdk.CompleteMessage(ctx, m, nil); err == nil {
					removed++
				}
			}
			if err != nil {
				return err
			}
		}
		return ctx.Err()
	})
	q.abandon(ctx, others)
	return removed, err
}

// receive returns the next messages, or none at the end of the queue.
func (q *DeadLetterQueue) receive(ctx context.Context, sdk *sdkReceiver, limit int) ([]*azservicebus.ReceivedMessage, error) {
	wait, cancel := context.WithTimeout(ctx, discardWait)
	defer cancel()
	page, err := sdk.ReceiveMessages(wait, limit, nil)
	if len(page) == 0 && wait.Err() != nil && ctx.Err() == nil {
		return nil, nil
	}
	return page, err
}

// abandon abandons messages by lock token on a link without credit. Their own link has unused
// credit, and would receive and lock them again at once. Abandoning a dead letter does not
// count as a delivery. After a failure, the lock expires.
func (q *DeadLetterQueue) abandon(ctx context.Context, others []*azservicebus.ReceivedMessage) {
	if len(others) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), DefaultSettleTimeout)
	defer cancel()
	_ = q.withReceiver(ctx, func(sdk *sdkReceiver) error {
		// One at a time until the link exists. In the SDK, concurrent first uses can each
		// create a link, and all but the last leak with their goroutines.
		for attached := false; !attached && len(others) > 0; others = others[1:] {
			attached = sdk.AbandonMessage(ctx, others[0], nil) == nil
		}
		var group errgroup.Group
		group.SetLimit(discardPage)
		for _, m := range others {
			group.Go(func() error { return sdk.AbandonMessage(ctx, m, nil) })
		}
		return group.Wait()
	})
}

func (q *DeadLetterQueue) open() (*sdkReceiver, error) {
	options := &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter}
	if topic, subscription, ok := strings.Cut(q.queue, "/subscriptions/"); ok {
		return q.client.sdk.NewReceiverForSubscription(topic, subscription, options)
	}
	return q.client.sdk.NewReceiverForQueue(q.queue, options)
}

// withReceiver opens a receiver for one use and closes it.
func (q *DeadLetterQueue) withReceiver(ctx context.Context, use func(*sdkReceiver) error) error {
	op := "peek the dead-letter queue of " + q.queue
	sdk, err := q.open()
	if err != nil {
		return translate(op, err)
	}
	defer closeWithin(ctx, DefaultSettleTimeout, sdk)
	if err := translate(op, use(sdk)); err != nil {
		if errors.Is(err, delivery.ErrForwarded) {
			return fmt.Errorf("%s: %w: %w", op, message.ErrRefused, delivery.ErrDeadLettersForwarded)
		}
		if errors.Is(err, message.ErrRefused) || errors.Is(err, message.ErrNotFound) {
			return err
		}
		return fmt.Errorf("%w: %v", message.ErrTransient, err) // every operation here is safe to repeat
	}
	return nil
}

func deadLetter(m *azservicebus.ReceivedMessage) delivery.Dead {
	body, _ := anyBodyOf(m) // an unreadable body is reported as empty
	return delivery.Dead{
		Metadata: metadataOf(m),
		Sequence: value(m.SequenceNumber), MessageID: idOf(m), CorrelationID: correlationIDOf(m), Body: body,
		Reason: textOf(m.DeadLetterReason), Description: textOf(m.DeadLetterErrorDescription),
		EnqueuedAt: value(m.EnqueuedTime), DeliveryCount: int(m.DeliveryCount), Raw: m.RawAMQPMessage,
	}
}

// Resubmit sends a copy of a dead letter that Browse returned, without its expiry. The caller
// may have set oneeffect properties to strings. A zero OriginalEnqueuedAt makes it a new message by age.
func (s *Sender) Resubmit(ctx context.Context, d delivery.Dead) error {
	original, ok := d.Raw.(*azservicebus.AMQPAnnotatedMessage)
	if !ok {
		return fmt.Errorf("resubmit dead letter %d: %w: it was not read from Service Bus", d.Sequence, message.ErrRefused)
	}
	if _, malformed := original.ApplicationProperties[amqpfilter.PropertyUndecodable]; malformed {
		return fmt.Errorf("resubmit dead letter %d: %w: %w", d.Sequence, message.ErrRefused, delivery.ErrUndecodable)
	}
	out := copyOf(original, "replay/"+rand.Text())
	received := amqpvalue.ReadableMap(original.ApplicationProperties)
	for name, v := range d.Properties {
		if text, ok := v.(string); ok && strings.HasPrefix(name, delivery.PropertyPrefix) && received[name] != text {
			out.ApplicationProperties[name] = amqpvalue.Literal(text)
		}
	}
	for _, name := range endedByReplay {
		delete(out.ApplicationProperties, name)
	}
	setOrigin(out.ApplicationProperties, d.Metadata)
	err := s.sendTraced(ctx, out, d.CorrelationID, true)
	if errors.Is(err, message.ErrRefused) && conditionOf(err) == amqp.ErrCondNotAllowed {
		return fmt.Errorf("%w: %w", delivery.ErrNotAllowed, err)
	}
	return err
}

var endedByReplay = []string{
	"DeadLetterReason", "DeadLetterErrorDescription", propertyFailures,
	delivery.PropertyClaim, delivery.PropertyOriginalEnqueuedAt, delivery.PropertyExpiresAt,
}

// maxScanned limits the dead letters that one pass of Remove locks.
const maxScanned = 10_000

// Remove deletes the dead letters with these distinct sequence numbers.
func (q *DeadLetterQueue) Remove(ctx context.Context, sequences []int64) error {
	for left := len(sequences); left > 0; {
		scan, stop := context.WithCancel(ctx)
		found := 0
		removed, err := q.Discard(scan, func(d delivery.Dead) bool {
			if found == left {
				stop() // leave the rest of the queue alone
			}
			if !slices.Contains(sequences, d.Sequence) {
				return false
			}
			found++
			return true
		}, maxScanned)
		stop()
		if removed == 0 {
			return cmp.Or(err, fmt.Errorf("%d dead letters of %s were not removed: they are locked, already gone, or behind %d others", left, q.queue, maxScanned))
		}
		left -= removed
	}
	return nil
}
