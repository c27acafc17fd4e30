package servicebus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"golang.org/x/sync/errgroup"
)

const (
	browseTimeout = 20 * time.Second // of one look at dead letters, whatever it finds
	browsePage    = 100

	discardTimeout = 30 * time.Second
	discardWait    = 2 * time.Second // for the next message: a dead-letter queue that has one gives it at once
	discardPage    = 20
)

// DeadLetterQueue is what a queue has given up. Each look makes a link of its own:
// they are far apart, and the service ends links that are idle for so long. It may
// be used by many goroutines.
type DeadLetterQueue struct {
	client *Client
	queue  string
}

// DeadLetters is the dead-letter queue of a queue or of "topic/subscriptions/name".
func (c *Client) DeadLetters(queue string) *DeadLetterQueue {
	return &DeadLetterQueue{client: c, queue: queue}
}

// Browse returns dead letters in the order of their sequence numbers, from a number
// on, at most limit; none is the end. Nothing is locked by that and nothing is
// counted. An error says nothing of what there is: ErrTransient, unless somebody
// must do something first.
func (q *DeadLetterQueue) Browse(ctx context.Context, fromSequence int64, limit int) ([]delivery.Dead, error) {
	ctx, cancel := context.WithTimeout(ctx, browseTimeout)
	defer cancel()
	var found []delivery.Dead
	err := q.on(ctx, func(sdk *azservicebus.Receiver) error {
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

// Discard removes the dead letters that are meant, as far as they are met: a
// dead-letter queue gives its messages in their order and not by number, so at most
// so many are received, and those that are not meant go back. Where it ends early,
// it says how many it has removed; what stays must do no harm.
func (q *DeadLetterQueue) Discard(ctx context.Context, meant func(delivery.Dead) bool, most int) (removed int, err error) {
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	var others []*azservicebus.ReceivedMessage
	err = q.on(ctx, func(sdk *azservicebus.Receiver) error {
		for met := 0; met < most; {
			page, err := q.receive(ctx, sdk, min(most-met, discardPage))
			if err != nil || len(page) == 0 {
				return err
			}
			met += len(page)
			for _, m := range page {
				if err != nil || !meant(deadLetter(m)) {
					others = append(others, &azservicebus.ReceivedMessage{LockToken: m.LockToken}) // also after an error: what is locked goes back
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
		return nil
	})
	q.giveBack(ctx, others)
	return removed, err
}

// receive waits a moment for the next messages; none is the end of the queue.
func (q *DeadLetterQueue) receive(ctx context.Context, sdk *azservicebus.Receiver, most int) ([]*azservicebus.ReceivedMessage, error) {
	bounded, cancel := context.WithTimeout(ctx, discardWait)
	defer cancel()
	page, err := sdk.ReceiveMessages(bounded, most, nil)
	if len(page) == 0 && bounded.Err() != nil && ctx.Err() == nil {
		return nil, nil
	}
	return page, err
}

// giveBack abandons what was received in passing, by its lock token and on a link
// that asks for nothing: the one that brought it has asked for more than there was,
// and would be sent it again at once, and locked. In a dead-letter queue that counts
// no delivery; what the broker cannot be told comes back when its lock ends.
func (q *DeadLetterQueue) giveBack(ctx context.Context, others []*azservicebus.ReceivedMessage) {
	if len(others) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), DefaultSettleTimeout)
	defer cancel()
	_ = q.on(ctx, func(sdk *azservicebus.Receiver) error {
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

func (q *DeadLetterQueue) open() (*azservicebus.Receiver, error) {
	options := &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter}
	if topic, subscription, ok := strings.Cut(q.queue, "/subscriptions/"); ok {
		return q.client.sdk.NewReceiverForSubscription(topic, subscription, options)
	}
	return q.client.sdk.NewReceiverForQueue(q.queue, options)
}

// on makes a receiver for one use and ends it.
func (q *DeadLetterQueue) on(ctx context.Context, use func(*azservicebus.Receiver) error) error {
	op := "peek the dead-letter queue of " + q.queue
	sdk, err := q.open()
	if err != nil {
		return translate(op, err)
	}
	defer (&link{sdk: sdk}).close(ctx, DefaultSettleTimeout)
	if err := translate(op, use(sdk)); err != nil {
		if errors.Is(err, message.ErrRefused) || errors.Is(err, message.ErrNotFound) {
			return err
		}
		return fmt.Errorf("%w: %v", message.ErrTransient, err) // nothing was asked for that could be half done
	}
	return nil
}

func deadLetter(m *azservicebus.ReceivedMessage) delivery.Dead {
	body, _ := anyBodyOf(m) // an unreadable body is reported as empty
	return delivery.Dead{
		Metadata: metadataOf(m),
		Sequence: value(m.SequenceNumber), MessageID: m.MessageID, CorrelationID: value(m.CorrelationID), Body: body,
		Reason: value(m.DeadLetterReason), Description: value(m.DeadLetterErrorDescription),
		EnqueuedAt: value(m.EnqueuedTime), DeliveryCount: int(m.DeliveryCount),
	}
}
