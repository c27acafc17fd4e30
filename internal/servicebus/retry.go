package servicebus

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// sendPause is how long retries stay in place after one could not be scheduled, so
// that not every message spends a send timeout in its slot. It also follows a retry whose
// original could not be completed.
const sendPause = 30 * time.Second

// inVain is the property of a scheduled retry that counts consecutive unsuccessful
// deliveries. It determines the backoff and nothing else.
const inVain = "oneeffect-in-vain"

// process calls the handler until the message can be settled. It returns the handler's
// last decision and the action that remains: CopyLater means that the retry is
// scheduled and the original must be completed.
func (p *pump) process(ctx context.Context, d *lockedMessage) (delivery.Settlement, delivery.Action, error) {
	current := d.Delivery
	for {
		s := p.call(ctx, d, current)
		if s.Action != delivery.ScheduleRetry {
			return s, s.Action, nil
		}
		d.slot.Reoccupy()
		switch {
		case d.slot.LockExpired(): // Service Bus redelivers it: a retry would be a duplicate
			return s, delivery.Leave, errLockOver
		case s.InPlace:
		case p.retryQueue() == "" && !p.RetryInPlace:
			d.slot.Park(ctx, min(s.Delay, 2*d.Lock))
			return s, delivery.Abandon, nil
		case p.retryQueue() != "" && d.session == nil && p.schedule(ctx, d, s):
			return s, delivery.ScheduleRetry, nil
		}
		if !d.slot.Park(ctx, s.Delay) {
			if d.slot.LockExpired() {
				return s, delivery.Leave, errLockOver
			}
			return s, delivery.Abandon, nil
		}
		current.LockedAt, current.Received = d.BrokerNow(), time.Now()
		current.ConsecutiveFailures = s.ConsecutiveFailures
		current.Retries++
	}
}

// call runs the handler once. No code of the receiver runs on its behalf until it returns.
func (p *pump) call(ctx context.Context, d *lockedMessage, current delivery.Delivery) delivery.Settlement {
	p.handlerOnce.Do(func() { p.handle = p.newHandler(ctx, d.Lock) })
	d.slot.Enter()
	defer d.slot.Exit()
	if current.Retries > 0 && p.isStopping() {
		return delivery.Redeliver()
	}
	defer p.hasProcessed(ctx, time.Now())
	return p.handle(ctx, current)
}

// retryQueue is the queue that scheduled retries go to, if any. It is never the topic,
// whose other subscribers would receive them.
func (p *pump) retryQueue() string { return cmp.Or(p.RetryQueue, p.Queue) }

// schedule sends a scheduled retry and reports whether Service Bus has it.
func (p *pump) schedule(ctx context.Context, d *lockedMessage, s delivery.Settlement) bool {
	if at := p.sendFailed.Load(); at != nil && time.Since(*at) < sendPause {
		return false
	}
	if err := p.copyLater(ctx, d, s); err != nil {
		level := slog.LevelDebug
		if p.sendFailed.Swap(new(time.Now())) == nil {
			level = slog.LevelWarn
		}
		p.Log.LogAttrs(ctx, level, "retrying in place", append(d.names(), slog.String("remedy", sendRemedy(err)), slog.Any("err", err))...)
		return false
	}
	if p.sendFailed.Swap(nil) != nil {
		p.Log.LogAttrs(ctx, slog.LevelInfo, "scheduling retries again")
	}
	return true
}

func sendRemedy(err error) string {
	switch {
	case full(err):
		return "the queue is full: increase its size, or remove dead letters, which count towards it"
	case errors.Is(err, message.ErrNotFound):
		return "create the retry queue, or correct its name"
	case errors.Is(err, message.ErrRefused):
		return "grant this identity the right to send to the queue (Azure Service Bus Data Sender), and check that the queue does not require sessions"
	}
	return "none needed: retries are scheduled again when Service Bus accepts them"
}

// copyLater schedules a retry, by the broker's clock, while the original is still
// locked. The retry needs a new MessageId to pass duplicate detection.
func (p *pump) copyLater(ctx context.Context, d *lockedMessage, s delivery.Settlement) error {
	sender, err := p.Client.Sender(p.retryQueue())
	if err != nil {
		return err
	}
	id := d.copyID()
	at := d.BrokerNow().Add(s.Delay)
	properties := make(map[string]any, len(d.Properties)+3)
	maps.Copy(properties, d.Properties)
	setOrigin(properties, d.Metadata)
	delete(properties, inVain)
	if s.ConsecutiveFailures > 0 {
		properties[inVain] = int64(s.ConsecutiveFailures)
	}
	err = sender.traced(context.WithoutCancel(ctx), &azservicebus.Message{
		MessageID:             &id,
		CorrelationID:         d.sdk.CorrelationID,
		Subject:               d.sdk.Subject,
		ContentType:           d.sdk.ContentType,
		SessionID:             d.sdk.SessionID,
		To:                    d.sdk.To,
		ReplyTo:               d.sdk.ReplyTo,
		ReplyToSessionID:      d.sdk.ReplyToSessionID,
		Body:                  d.Body,
		ApplicationProperties: properties,
		ScheduledEnqueueTime:  &at,
	}, d.CorrelationID, true)
	if err != nil {
		return fmt.Errorf("schedule retry: %w", err)
	}
	return nil
}

// copyID returns the MessageId of a retry. A task's retry is named after the execution
// in its body, because the transport's ids may be missing or unrelated.
func (d *lockedMessage) copyID() string {
	task, err := message.ParseTask(d.Body)
	if err != nil {
		return "copy/" + rand.Text()
	}
	return message.CopyMessageID(task.ExecutionID, rand.Text())
}
