package servicebus

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// sendPause is how long retries stay in place after one could not be scheduled, so
// that not every message spends a send timeout in its slot. It also follows a retry whose
// original could not be completed.
const sendPause = 30 * time.Second

// propertyFailures counts the unsuccessful deliveries before a scheduled retry. It determines the
// backoff and nothing else. Queued messages carry this name, so it cannot change.
const propertyFailures = "oneeffect-in-vain"

// retryQueue is the queue that scheduled retries go to, if any. It is never the topic,
// whose other subscribers would receive them.
func (r *receiveLoop) retryQueue() string { return cmp.Or(r.RetryQueue, r.Queue) }

// scheduleRetry sends a scheduled retry and reports whether Service Bus has it.
func (r *receiveLoop) scheduleRetry(ctx context.Context, d *lockedMessage, s delivery.Settlement) bool {
	if at := r.sendFailed.Load(); d.tooLarge || at != nil && time.Since(*at) < sendPause {
		return false
	}
	if err := r.sendRetry(ctx, d, s); err != nil {
		level := slog.LevelDebug
		d.tooLarge = errors.Is(err, delivery.ErrTooLarge) // which does not pause the retries of others
		if d.tooLarge || r.sendFailed.Swap(new(time.Now())) == nil {
			level = slog.LevelWarn
		}
		r.Log.LogAttrs(ctx, level, "retrying in place", append(d.logAttrs(), slog.String("remedy", sendRemedy(err)), slog.Any("err", err))...)
		return false
	}
	if r.sendFailed.Swap(nil) != nil {
		r.Log.LogAttrs(ctx, slog.LevelInfo, "scheduling retries again")
	}
	return true
}

func sendRemedy(err error) string {
	switch {
	case errors.Is(err, delivery.ErrTooLarge):
		return "send smaller messages, or raise the queue's size limit (Premium tier): a scheduled retry adds a few hundred bytes of properties"
	case full(err):
		return "the queue is full: increase its size, or remove dead letters, which count towards it"
	case errors.Is(err, message.ErrNotFound):
		return "create the retry queue, or correct its name"
	case errors.Is(err, message.ErrRefused):
		return "grant this identity the right to send to the queue (Azure Service Bus Data Sender), and check that the queue does not require sessions"
	}
	return "none needed: retries are scheduled again when Service Bus accepts them"
}

// sendRetry schedules a retry, by the broker's clock, while the original is still
// locked.
func (r *receiveLoop) sendRetry(ctx context.Context, d *lockedMessage, s delivery.Settlement) error {
	sender, err := r.Client.Sender(r.retryQueue())
	if err != nil {
		return err
	}
	id := d.retryID()
	out := copyOf(d.sdk.RawAMQPMessage, id)
	out.MessageAnnotations[annotationScheduled] = d.BrokerNow().Add(s.Delay)
	properties := out.ApplicationProperties
	setOrigin(properties, d.Metadata)
	if !d.ExpiresAt.IsZero() {
		properties[delivery.PropertyExpiresAt] = timeText(d.ExpiresAt)
	}
	delete(properties, propertyFailures)
	if s.ConsecutiveFailures > 0 {
		properties[propertyFailures] = int64(s.ConsecutiveFailures)
	}
	if !s.NotAfter.IsZero() {
		properties[delivery.PropertyNotAfter] = timeText(s.NotAfter)
	}
	if err := sender.sendTraced(context.WithoutCancel(ctx), out, d.CorrelationID, true); err != nil {
		return fmt.Errorf("schedule retry: %w", err)
	}
	return nil
}

// retryID returns the MessageId of a retry. A task's retry is named after the execution
// in its body, because the transport's ids may be missing or unrelated.
func (d *lockedMessage) retryID() string {
	task, err := message.ParseTask(d.Body)
	if err != nil {
		return "copy/" + rand.Text()
	}
	return message.CopyMessageID(task.ExecutionID, rand.Text())
}
