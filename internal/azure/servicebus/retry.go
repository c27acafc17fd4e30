package servicebus

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

const (
	// sendPause is how long the worker stops scheduling retry messages after a failed send. Otherwise every retry
	// could occupy a slot until its own send timed out. Meanwhile, messages stay locked and wait in this process.
	sendPause    = 30 * time.Second
	maxSendPause = 8 * time.Minute
	// completionPause is the first pause after an original message could not be completed. It is short, because one
	// closed link causes that too.
	completionPause = 2 * time.Second
)

// resumePoll is how often a waiting message checks whether its retry can be scheduled. The jitter spreads the sends of a
// thousand such messages over several seconds of the namespace's credits.
var resumePoll = backoff.Policy{Min: 4 * time.Second, Max: 4 * time.Second, Early: 0.5}

// schedulingPause is a period in which no retries are scheduled, and messages wait locked in this process instead.
// After it, one retry is scheduled as a probe.
//
// A pause starts when a retry cannot be sent. It also starts when the retry is sent but the original message cannot be
// completed, which leaves a duplicate in the queue. The pause doubles with each such duplicate, and with each retry
// that may have arrived although its send failed. Otherwise a throttled queue could gain duplicates as fast as workers
// remove them.
type schedulingPause struct {
	since  time.Time
	length time.Duration
}

// propertyFailures counts the unsuccessful deliveries before a scheduled retry. It determines the
// backoff and nothing else. Queued messages carry this name, so it cannot change.
const propertyFailures = "oneeffect-in-vain"

// propertyHops counts the workers that have passed a task to another worker because they lack its handler.
const propertyHops = "oneeffect-hops"

// retryQueue is the queue that scheduled retries go to, if any. It is never the topic,
// whose other subscribers would receive them.
func (r *receiveLoop) retryQueue() string { return cmp.Or(r.RetryQueue, r.Queue) }

// scheduleRetry sends a scheduled retry and reports whether Service Bus has it.
func (r *receiveLoop) scheduleRetry(ctx context.Context, d *lockedMessage, s delivery.Settlement) bool {
	pause := r.pause.Load()
	if d.tooLarge || pause != nil && !r.startProbe(pause) {
		return false
	}
	err := r.sendRetry(ctx, d, s)
	// If scheduling is paused, this send was the probe. Double the pause if the retry may have arrived, even after a
	// successful send: completing the original message can still fail, which would leave a duplicate. If the completion
	// succeeds, recordOriginal ends the pause.
	if pause != nil && (err == nil || errors.Is(err, message.ErrUnknown)) {
		r.pause.Store(&schedulingPause{time.Now(), min(max(2*pause.length, sendPause), maxSendPause)})
	} else if pause != nil && pause.length < sendPause {
		r.pause.Store(&schedulingPause{time.Now(), sendPause})
	}
	if err != nil {
		level := slog.LevelDebug
		// An oversized message is no sign that other sends will fail, so it does not pause scheduling.
		d.tooLarge = errors.Is(err, delivery.ErrTooLarge)
		if d.tooLarge || r.pauseScheduling(sendPause) {
			level = slog.LevelWarn
		}
		r.Log.LogAttrs(ctx, level, "retrying in place", append(d.logAttrs(), slog.String("remedy", sendRemedy(err)), slog.Any("err", err))...)
	}
	return err == nil
}

// longestFallback is how often the handler is called for a message whose retry cannot be scheduled.
const longestFallback = 10 * time.Minute

// scheduleOrWait schedules a message's retry. While that is impossible, the message waits locked. It is scheduled as soon
// as that works again, because too many waiting messages stop the receiver (servicebus/S4). due reports that the handler
// must be called again instead. If neither result is true, the wait was cut short, such as by shutdown.
func (r *receiveLoop) scheduleOrWait(ctx context.Context, d *lockedMessage, s delivery.Settlement) (scheduled, due bool) {
	left := min(s.Delay, longestFallback)
	for end := time.Now().Add(s.Delay); !r.scheduleRetry(ctx, d, s); s.Delay = time.Until(end) {
		start, wait := time.Now(), min(left, resumePoll.Delay(0))
		if !d.slot.ParkUntil(ctx, wait, s.Wake) {
			return false, false
		}
		woken := time.Since(start) < wait
		if left -= wait; woken || left <= 0 || time.Until(end) <= 0 {
			return false, true
		}
	}
	return true, false
}

// startProbe reports whether the pause in scheduling retry messages has elapsed, so that the caller may schedule one
// to test whether that works again. It restarts the pause, so that only one caller gets true.
func (r *receiveLoop) startProbe(pause *schedulingPause) bool {
	return time.Since(pause.since) >= pause.length && r.pause.CompareAndSwap(pause, &schedulingPause{time.Now(), pause.length})
}

// pauseScheduling pauses the scheduling of retry messages. It returns false if scheduling was already paused.
func (r *receiveLoop) pauseScheduling(length time.Duration) bool {
	return r.pause.CompareAndSwap(nil, &schedulingPause{time.Now(), length})
}

// recordOriginal records the result of completing a message whose retry was scheduled. A failure leaves both messages
// in Service Bus, so scheduling is paused to avoid more such duplicates. A success resumes it.
func (r *receiveLoop) recordOriginal(ctx context.Context, d *lockedMessage, err error) {
	switch {
	case err != nil && r.pauseScheduling(completionPause):
		r.Log.LogAttrs(ctx, slog.LevelWarn, "retrying in place", append(d.logAttrs(), slog.String("remedy", noSendRemedy), slog.Any("err", err))...)
	case err == nil && r.pause.Swap(nil) != nil:
		r.Log.LogAttrs(ctx, slog.LevelInfo, "scheduling retries again")
	}
}

const noSendRemedy = "none needed: retries are scheduled again when Service Bus accepts them"

func sendRemedy(err error) string {
	switch {
	case errors.Is(err, delivery.ErrTooLarge):
		return "send smaller messages, or raise the queue's size limit (Premium tier): a scheduled retry adds a few hundred bytes of properties"
	case safesdk.Full(err):
		return "the queue is full: increase its size, or remove dead letters, which count towards it"
	case errors.Is(err, message.ErrNotFound):
		return "create the retry queue, or correct its name"
	case errors.Is(err, message.ErrRefused):
		return "grant this identity the right to send to the queue (Azure Service Bus Data Sender), and check that the queue does not require sessions"
	}
	return noSendRemedy
}

// sendRetry sends a scheduled retry message while the original is still locked. The scheduled time is computed
// from the clock of Service Bus.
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
	for name, count := range map[string]int{propertyFailures: s.ConsecutiveFailures, propertyHops: s.Hops} {
		if delete(properties, name); count > 0 {
			properties[name] = int64(count)
		}
	}
	if s.Position != "" {
		properties[delivery.PropertyPosition] = s.Position
	}
	if !s.NotAfter.IsZero() {
		properties[delivery.PropertyNotAfter] = timeText(s.NotAfter)
	}
	if err := sender.sendTraced(context.WithoutCancel(ctx), out, d.CorrelationID, true); err != nil {
		return fmt.Errorf("schedule retry: %w", err)
	}
	return nil
}

// retryID returns a new MessageId for a scheduled retry. For an orchestrator's task, it includes the execution id. That
// id is read from the body, because the message's own ids may be missing or unrelated.
func (d *lockedMessage) retryID() string {
	task, err := message.ParseTask(d.Body)
	if err != nil {
		return "copy/" + rand.Text()
	}
	return message.CopyMessageID(task.ExecutionID, rand.Text())
}
