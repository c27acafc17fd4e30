package servicebus

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus/amqpfilter"
	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/azure/watchdog"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/message"
)

const (
	browseTimeout = 45 * time.Second // limits one peek, including its retries
	browsePage    = 100
)

// DeadLetterQueue reads and removes dead letters. Each call opens its own link, because calls
// are rare and Service Bus closes idle links. It is safe for concurrent use.
type DeadLetterQueue struct {
	client *Client
	queue  string

	// These fields are set if queue is an error queue: an ordinary queue to which dead letters are forwarded.
	source      string // the entity that forwards its dead letters there
	maxDelivery int
}

// DeadLetters returns the dead-letter queue of a queue or of "topic/subscriptions/name".
func (c *Client) DeadLetters(queue string) *DeadLetterQueue {
	return &DeadLetterQueue{client: c, queue: queue}
}

// Browse peeks at up to limit dead letters, in order from a sequence number. It locks nothing
// and changes no delivery count. An error is ErrTransient unless an operator must act.
func (q *DeadLetterQueue) Browse(ctx context.Context, fromSequence int64, limit int) ([]delivery.Dead, error) {
	var found []delivery.Dead
	err := q.withReceiver(ctx, func(sdk *safesdk.Receiver) error {
		for len(found) < limit {
			page, err := q.client.peek(ctx, sdk, fromSequence, min(limit-len(found), browsePage))
			if err != nil || len(page) == 0 {
				return err
			}
			for _, m := range page {
				d := deadLetter(m)
				d.Forwarded = q.Forwarded()
				d.Foreign = d.Forwarded && !strings.EqualFold(nullable.Value(m.DeadLetterSource), q.source)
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

func (q *DeadLetterQueue) open() (*safesdk.Receiver, error) {
	options := &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter}
	if q.Forwarded() {
		options = nil
	}
	return q.client.sdk.NewReceiver(q.queue, options)
}

// withReceiver opens a receiver for one use and closes it.
func (q *DeadLetterQueue) withReceiver(ctx context.Context, use func(*safesdk.Receiver) error) error {
	op := "access the dead letters of " + q.queue
	sdk, err := q.open()
	if err != nil {
		return safesdk.Translate(op, err)
	}
	defer watchdog.CloseWithin(ctx, DefaultSettleTimeout, sdk)
	throttled := q.client.throttled.Load()
	if err := safesdk.Translate(op, use(sdk)); err != nil {
		if errors.Is(err, delivery.ErrForwarded) {
			return fmt.Errorf("%s: %w: %w", op, message.ErrRefused, delivery.ErrDeadLettersForwarded)
		}
		if errors.Is(err, message.ErrRefused) || errors.Is(err, message.ErrNotFound) {
			return err
		}
		if q.client.throttled.Load() > throttled && WhyUnavailable(err) == "" {
			err = fmt.Errorf("%w: %w", ErrThrottled, err)
		}
		repeatable := repeatableError(strings.ReplaceAll(err.Error(), message.ErrTransient.Error()+": ", ""))
		if WhyUnavailable(err) != "" {
			// %.0w wraps err without repeating its text. A command can then still find the cause and print its fix.
			return fmt.Errorf("%w%.0w", repeatable, err)
		}
		return repeatable
	}
	return nil
}

// repeatableError matches ErrTransient, because every operation on a dead-letter queue is safe to repeat. It omits
// the text of ErrTransient, "not applied", which an operator would take as a statement about the task.
type repeatableError string

func (e repeatableError) Error() string { return string(e) }
func (repeatableError) Unwrap() error   { return message.ErrTransient }

func deadLetter(m *azservicebus.ReceivedMessage) delivery.Dead {
	body, _ := anyBodyOf(m) // an unreadable body is reported as empty
	meta := metadataOf(m)
	// UnverifiedID means that another tool may have resubmitted the message under a new MessageId. metadataOf infers
	// that from a DeadLetterReason, but every dead letter has one. So use only the application property here.
	meta.UnverifiedID = meta.Text(delivery.PropertyUnverifiedID) == "true"
	return delivery.Dead{
		Metadata: meta,
		Sequence: nullable.Value(m.SequenceNumber), MessageID: idOf(m), CorrelationID: correlationIDOf(m), Body: body,
		Reason: textOf(m.DeadLetterReason), Description: textOf(m.DeadLetterErrorDescription),
		EnqueuedAt: nullable.Value(m.EnqueuedTime), DeliveryCount: int(m.DeliveryCount), Raw: m.RawAMQPMessage,
	}
}

// Resubmit sends a copy of a dead letter that Browse returned, without its expiry. The copy includes any oneeffect-*
// string properties that the caller has added to d.Properties or changed there. If d.OriginalEnqueuedAt is zero, the
// copy's age counts from this send instead of from the producer's.
func (s *Sender) Resubmit(ctx context.Context, d delivery.Dead) error {
	out, err := resubmission(d)
	if err != nil {
		return err
	}
	err = s.sendTraced(ctx, out, d.CorrelationID, true)
	if errors.Is(err, message.ErrRefused) && safesdk.ConditionOf(err) == amqp.ErrCondNotAllowed {
		return fmt.Errorf("%w: %w", delivery.ErrNotAllowed, err)
	}
	return err
}

// Resubmit sends a dead letter to the named queue with Sender.Resubmit. It stays within the client's share of the
// namespace's throttling credits, and retries while it is throttled. Cancelling ctx stops only the retries: a
// started send always finishes, so that it is known whether the message was sent.
func (c *Client) Resubmit(ctx context.Context, queue string, d delivery.Dead) error {
	s, err := c.Sender(queue)
	if err != nil {
		return err
	}
	attempt := context.WithoutCancel(ctx)
	if err := c.Pace(attempt, 1); err != nil {
		return err
	}
	return untilAdmitted(ctx, func() (bool, error) {
		t := NewThrottle()
		defer c.watchBusy(t)()
		err := s.Resubmit(attempt, d)
		return errors.Is(err, message.ErrUnknown) && len(t.signals) > 0, err
	})
}

// WhenThrottled calls report, in another goroutine, the first time that a send gets a server-busy error. report is
// not called after stop has returned.
func (c *Client) WhenThrottled(report func(cause error)) (stop func()) {
	t, stopped, wg := NewThrottle(), make(chan struct{}), new(sync.WaitGroup)
	unwatch := c.watchBusy(t)
	wg.Go(func() {
		select {
		case cause := <-t.signals:
			report(cause)
		case <-stopped:
		}
	})
	return func() {
		unwatch()
		close(stopped)
		wg.Wait()
	}
}

// CheckResubmit predicts whether Resubmit would reject a dead letter, and sends nothing.
func (c *Client) CheckResubmit(ctx context.Context, queue string, d delivery.Dead) error {
	out, err := resubmission(d)
	if err != nil {
		return err
	}
	s, err := c.Sender(queue)
	if err != nil {
		return err
	}
	return s.checkSize(ctx, out)
}

func resubmission(d delivery.Dead) (*azservicebus.AMQPAnnotatedMessage, error) {
	original, ok := d.Raw.(*azservicebus.AMQPAnnotatedMessage)
	if !ok {
		return nil, fmt.Errorf("resubmit dead letter %d: %w: it was not read from Service Bus", d.Sequence, message.ErrRefused)
	}
	if _, malformed := original.ApplicationProperties[amqpfilter.PropertyUndecodable]; malformed {
		return nil, fmt.Errorf("resubmit dead letter %d: %w: %w", d.Sequence, message.ErrRefused, delivery.ErrUndecodable)
	}
	out := copyOf(original, "replay/"+rand.Text())
	if d.NewBody != nil {
		replaceBody(out, d.NewBody)
	}
	received := amqpvalue.ReadableMap(original.ApplicationProperties)
	for name, v := range d.Properties {
		if text, ok := v.(string); ok && strings.HasPrefix(name, delivery.PropertyPrefix) && received[name] != text {
			out.ApplicationProperties[name] = amqpvalue.Literal(text)
		}
	}
	for _, name := range delivery.RepairProperties {
		if d.Text(name) == "" {
			delete(out.ApplicationProperties, name)
		}
	}
	for _, name := range endedByReplay {
		delete(out.ApplicationProperties, name)
	}
	setOrigin(out.ApplicationProperties, d.Metadata)
	return out, nil
}

var endedByReplay = []string{
	"DeadLetterReason", "DeadLetterErrorDescription", propertyFailures, propertyHops,
	delivery.PropertyClaim, delivery.PropertyFailedRun, delivery.PropertyOriginalEnqueuedAt, delivery.PropertyExpiresAt,
	delivery.PropertyType, delivery.PropertyKey, delivery.PropertyUnverifiedID,
}

// attachForCommand opens the receiver's link by peeking. Each attempt has a timeout, and is repeated if Service
// Bus throttles it.
func attachForCommand(ctx context.Context, sdk *safesdk.Receiver) error {
	return untilAdmitted(ctx, func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, browseTimeout)
		defer cancel()
		err := sdk.Ping(ctx)
		return safesdk.Busy(err), err
	})
}

// LastSequence is the highest sequence number of an unpartitioned entity.
const LastSequence = safesdk.LastSequence
