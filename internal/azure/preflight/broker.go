package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/azure/watchdog"
)

// broker is the Service Bus queue that the probes test, with its clients.
type broker struct {
	options  servicebus.Options
	client   *azservicebus.Client
	watchdog *watchdog.Watchdog // abandons a call into the SDK that blocks
	sender   *azservicebus.Sender
	receiver *azservicebus.Receiver
	dead     *azservicebus.Receiver
	manager  *servicebus.Manager // nil unless this run created the queue
	nonce    string
	queue    string
	supplied bool // the caller supplied the queue, so an application may be using it

	throttled atomic.Bool // Service Bus has throttled a request since the current probe started
}

func openBroker(ctx context.Context, o Options, nonce string) (_ *broker, err error) {
	b := &broker{options: o.Broker, nonce: nonce, queue: cmp.Or(o.Queue, "preflight-"+nonce), supplied: o.Queue != "", watchdog: watchdog.New()}
	if b.supplied {
		err = b.checkSettings(ctx, o)
	} else {
		err = b.make(ctx, o)
	}
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			b.close(ctx)
		}
	}()
	if b.client, err = b.dial(retries); err != nil {
		return nil, err
	}
	if b.sender, err = b.client.NewSender(b.queue, nil); err != nil {
		return nil, err
	}
	if b.receiver, err = b.client.NewReceiverForQueue(b.queue, nil); err != nil {
		return nil, err
	}
	if b.dead, err = b.client.NewReceiverForQueue(b.queue, &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter}); err != nil {
		return nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := b.watchdog.Call(bounded, func() error { return b.checkEmpty(bounded) }); err != nil {
		return nil, err
	}
	return b, nil
}

// make creates a temporary queue for the probes.
func (b *broker) make(ctx context.Context, o Options) error {
	manager, err := servicebus.Manage(o.Broker)
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err = manager.MakeQueue(bounded, servicebus.Entity{
		Name: b.queue, Lock: LockFor, MaxDelivery: MaxDelivery, TTL: 5 * time.Minute,
		DeadLetterExpired: true, DetectsDuplicates: true, DuplicateWindow: 20 * time.Second,
	})
	if err == nil {
		b.manager = manager
	} else if servicebus.WhyUnavailable(err) == "" {
		err = fmt.Errorf("%w (without permission to manage the namespace, specify an existing queue for the probes)", err)
	}
	return err
}

// retries makes the SDK give up after about ten seconds. Its default retries would outlast a probe, which could then
// report only a timeout instead of the cause.
var retries = azservicebus.RetryOptions{MaxRetries: 5, RetryDelay: 250 * time.Millisecond, MaxRetryDelay: 4 * time.Second}

func (b *broker) dial(retries azservicebus.RetryOptions) (*azservicebus.Client, error) {
	o := b.options
	o.Throttled = func() { b.throttled.Store(true) }
	return o.NewSDKClient(o.OpenConn, retries)
}

func (b *broker) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	if b.client != nil {
		_ = b.watchdog.Call(ctx, func() error { return b.client.Close(ctx) })
	}
	if b.manager != nil { // errors are ignored, because Service Bus deletes these entities once they are idle
		_ = errors.Join(b.manager.DeleteQueue(ctx, b.queue), b.manager.DeleteTopic(ctx, b.queue+plainTopic), b.manager.DeleteTopic(ctx, b.queue+sessionTopic))
	}
}

const maxCloses = 3

// receiveNow receives the message with the given id, without peeking first. It removes any messages that other probes
// have left behind.
func (b *broker) receiveNow(ctx context.Context, from *azservicebus.Receiver, id string, within time.Duration) (*azservicebus.ReceivedMessage, error) {
	bounded, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for closes := 0; closes < maxCloses; {
		found, err := from.ReceiveMessages(bounded, 1, nil)
		switch {
		case len(found) > 0 && found[0].MessageID == id:
			return found[0], nil
		case len(found) > 0 && !isProbe(found[0]):
			return nil, errors.Join(b.unusable("it delivered message %q, which no probe sent, and which was abandoned", found[0].MessageID), from.AbandonMessage(ctx, found[0], nil))
		case len(found) > 0:
			if err := from.CompleteMessage(ctx, found[0], nil); err != nil {
				return nil, err
			}
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case bounded.Err() != nil:
			return nil, nil
		case err != nil:
			return nil, err
		default: // the SDK reports a closed link by returning no messages and no error
			closes++
		}
	}
	return nil, fmt.Errorf("the receiving link was closed %d times by Service Bus", maxCloses)
}

var brokerProbes = []probe[*trial]{
	{
		"lock-expiry", "a message is redelivered after its lock expires",
		"a message, settled after its lock expired", "the settlement is rejected, and the message is redelivered", lockExpiry,
	},
	{
		"lock-renewal", "renewing a lock extends it",
		"a message whose lock is renewed once, settled after the original expiry time", "the message is settled and not redelivered", lockRenewal,
	},
	{
		"delivery-count", "every failed delivery is counted, and the last one dead-letters the message with a reason",
		"a message that is abandoned three times, with MaxDeliveryCount 3", "deliveries 1, 2 and 3, then the dead-letter queue with MaxDeliveryCountExceeded", deliveryCount,
	},
	{
		"lock-expiry-counted", "an expired lock counts as a failed delivery",
		"a message whose lock is left to expire", "the delivery count increases by one", expiryCounted,
	},
	{
		"duplicate-window", "duplicate detection drops a repeated MessageID within its window, which saves work",
		"two messages with the same MessageID", "one is delivered", duplicateWindow,
	},
	{
		"scheduled-copy", "a scheduled message is delivered at its scheduled time, by the Service Bus clock, unless it is cancelled",
		"a message scheduled 5 s ahead, and another that is peeked and cancelled", "no delivery for 3 s; then the first, enqueued at its scheduled time; the other is gone", scheduledCopy,
	},
	{
		"dead-letter-reason", "a dead letter retains its reason, description and added properties",
		"a message, dead-lettered with a reason, a description and a property", "all in the dead-letter queue", deadLetterReason,
	},
	{
		"peek-current", "a peek shows every message that a receiver has locked, on which the order of tasks rests",
		"eight messages at once, with a peek after each receive", "each peek shows all that were received, and skips none", peekIsCurrent,
	},
	{
		"peek", "a receiver checks its connection by peeking beyond the last message",
		"peeks from the largest sequence numbers, in a queue with one message", "no message before those numbers, and no error", peekBeyondEnd,
	},
	{
		"dead-letter-peek", "dead letters can be listed without locking them",
		"a dead letter, peeked and then received", "the peek finds it, under the sequence number it is received with", peekDeadLetter,
	},
	{
		"release-uncounted", "a message that arrives between receive calls is released without spending a delivery",
		"a message, sent to a receiver with unused credit", "delivery 1 at the next receive call", releaseUncounted,
	},
	{
		"batch-send", "concurrent sends can share one batch",
		"two messages in one batch", "both arrive", batchSend,
	},
	{
		"settle-by-token", "the dead-letter tools, and a receiver that lost its link, settle a message by its lock token",
		"a message that is abandoned, dead-lettered and completed by token", "a redelivery, then a dead letter", settleByToken,
	},
	{
		"subscription", "events are sent to topics and received from subscriptions, whose settings can be read",
		"reads of the settings, then the requests of settle-by-token on a subscription", "a redelivery, then a dead letter", subscription,
	},
	{
		"sessions", "a worker accepts the next session of an entity that requires sessions, and renews its lock",
		"a message with a session id, received and completed under a renewed session lock; then an accept by that id", "the message's session", sessions,
	},
}

func lockExpiry(ctx context.Context, t *trial) (string, bool, error) {
	id, m := t.sent(ctx, "lock-expiry")
	t.pause(ctx, LockFor+time.Second)
	if t.err != nil {
		return "", false, t.err
	}
	late := t.receiver.CompleteMessage(ctx, m, nil)
	refused := safesdk.CodeOf(late) == azservicebus.CodeLockLost
	again := t.arrives(ctx, id, 5*time.Second)
	if t.err == nil && refused && !again && t.supplied {
		t.err = t.taken(id)
	}
	return fmt.Sprintf("rejected as lock lost: %t; redelivered: %t", refused, again), refused && again, t.err
}

func lockRenewal(ctx context.Context, t *trial) (string, bool, error) {
	id, m := t.sent(ctx, "lock-renewal")
	t.pause(ctx, LockFor-2*time.Second)
	t.step(func() error { return t.receiver.RenewMessageLock(ctx, m, nil) })
	t.pause(ctx, 3500*time.Millisecond)
	if t.err != nil {
		return "", false, t.err
	}
	settled := t.receiver.CompleteMessage(ctx, m, nil) == nil
	again := t.arrives(ctx, id, 2*time.Second)
	return fmt.Sprintf("settled: %t; redelivered: %t", settled, again), settled && !again, t.err
}

func deliveryCount(ctx context.Context, t *trial) (string, bool, error) {
	id, m := t.sent(ctx, "delivery-count")
	var counts []uint32
	for m != nil && len(counts) <= MaxDelivery {
		counts = append(counts, m.DeliveryCount)
		t.step(func() error { return t.receiver.AbandonMessage(ctx, m, nil) })
		m = t.receive(ctx, t.receiver, id, 3*time.Second)
	}
	if m != nil {
		t.complete(ctx, t.receiver, m)
		return fmt.Sprintf("deliveries %v, then another delivery", counts), false, t.err
	}
	dead := t.take(ctx, t.dead, id)
	reason := nullable.Value(dead.DeadLetterReason)
	return fmt.Sprintf("deliveries %v, then the dead-letter queue with %q", counts, reason),
		slices.Equal(counts, []uint32{1, 2, 3}) && reason == "MaxDeliveryCountExceeded", t.err
}

func expiryCounted(ctx context.Context, t *trial) (string, bool, error) {
	id, m := t.sent(ctx, "lock-expiry-counted")
	t.pause(ctx, LockFor+time.Second)
	again := t.take(ctx, t.receiver, id)
	return fmt.Sprintf("delivery %d, then %d", m.DeliveryCount, again.DeliveryCount), again.DeliveryCount == m.DeliveryCount+1, t.err
}

func duplicateWindow(ctx context.Context, t *trial) (string, bool, error) {
	id, m := t.sent(ctx, "duplicate-window")
	t.complete(ctx, t.receiver, m)
	t.send(ctx, id, nil)
	delivered := t.arrives(ctx, id, 3*time.Second)
	return fmt.Sprintf("duplicate delivered: %t", delivered), !delivered, t.err
}

const scheduleAhead = 5 * time.Second

func scheduledCopy(ctx context.Context, t *trial) (string, bool, error) {
	// Send and receive a message first, to learn the broker's time from it.
	_, m := t.sent(ctx, "scheduled-clock")
	received := time.Now()
	t.complete(ctx, t.receiver, m)
	if m.EnqueuedTime == nil {
		return "a message without an enqueued time", false, t.err
	}
	at := m.EnqueuedTime.Add(scheduleAhead)
	id := "preflight-scheduled-copy-" + t.nonce
	t.send(ctx, id, &at)
	early := t.arrives(ctx, id, 3*time.Second-time.Since(received))
	if early {
		return "delivered before its scheduled time", false, t.err
	}
	due := t.take(ctx, t.receiver, id)
	if due.EnqueuedTime == nil {
		return "no early delivery; then a message without an enqueued time", false, t.err
	}
	off := due.EnqueuedTime.Sub(at)
	seen := fmt.Sprintf("no early delivery; enqueued %v after its scheduled time", off)
	if off <= -time.Second || off >= 10*time.Second {
		return seen, false, t.err
	}
	failure := t.unschedule(ctx, due.EnqueuedTime.Add(2*scheduleAhead))
	return cmp.Or(failure, seen), failure == "", t.err
}

func deadLetterReason(ctx context.Context, t *trial) (string, bool, error) {
	id, m := t.sent(ctx, "dead-letter-reason")
	options := &azservicebus.DeadLetterOptions{Reason: new("Preflight"), ErrorDescription: new("a probe"), PropertiesToModify: map[string]any{"probe": id}}
	t.step(func() error { return t.receiver.DeadLetterMessage(ctx, m, options) })
	dead := t.take(ctx, t.dead, id)
	reason, description := nullable.Value(dead.DeadLetterReason), nullable.Value(dead.DeadLetterErrorDescription)
	property := dead.ApplicationProperties["probe"] == id
	return fmt.Sprintf("%q, %q; property: %t", reason, description, property), reason == "Preflight" && description == "a probe" && property, t.err
}
