package delivery

import (
	"math/rand/v2"
	"time"

	"oneeffect/internal/concurrency"
)

// Application properties that oneeffect adds to retries and dead letters.
const (
	PropertyOriginalID         = "oneeffect-original-id"
	PropertyOriginalEnqueuedAt = "oneeffect-original-enqueued-at" // RFC 3339
	PropertyClaim              = "oneeffect-claim"
)

// Application properties that a replay adds to a message of an existing queue.
const (
	PropertyRun          = "oneeffect-run"
	PropertyAsserted     = "oneeffect-asserted"
	PropertyNewKey       = "oneeffect-new-key"
	PropertyReplayReason = "oneeffect-replay-reason"
)

// Metadata is what a message carries in addition to its body. A scheduled retry has
// the metadata of its original.
type Metadata struct {
	Subject            string
	ContentType        string
	SessionID          string
	Properties         map[string]any // application properties; read-only
	OriginalID         string         // the producer's MessageId
	OriginalEnqueuedAt time.Time      // when Service Bus enqueued the producer's message
}

// Delivery is one delivery of a message.
type Delivery struct {
	Metadata
	MessageID           string
	CorrelationID       string
	Body                []byte
	Count               int           // 1 on the first delivery
	ConsecutiveFailures int           // of how many deliveries in a row, before this one, nothing came; see Settlement
	Sequence            int64         // the broker's number of this message
	LockedAt            time.Time     // broker time when the lock was taken: LockedUntil less the lock's duration
	Received            time.Time     // this process's clock at that moment, or a little later
	LockAtMost          time.Duration // what the lock lasts at most, by two stamps of the broker's; zero if it gave none
	Lock                time.Duration // the entity's lock duration, as the receiver has observed it
	Retries             int           // how often this delivery has been retried in place

	Slot     *concurrency.Slot // lets the handler free its concurrency slot; may be nil
	Shutdown <-chan struct{}   // closed when the process is asked to stop; may be nil
}

// Stopping reports whether the process has been asked to stop. The handler's context
// is cancelled later, at the end of the grace period.
func (d Delivery) Stopping() bool {
	select {
	case <-d.Shutdown:
		return true
	default:
		return false
	}
}

// BrokerNow is what the broker's clock shows now, by our own clock's rate alone:
// no worker's clock is compared with the broker's.
func (d Delivery) BrokerNow() time.Time {
	return d.LockedAt.Add(time.Since(d.Received))
}

// Settlement says what becomes of a delivered message. Its zero value is none:
// a handler that forgets to decide is found out, and the message's lock expires.
type Settlement struct {
	Action              Action
	Delay               time.Duration // CopyLater: how long from now
	ConsecutiveFailures int           // CopyLater: what the copy's deliveries are told under that name, so that waits can grow
	InPlace             bool          // CopyLater: keep the message locked and call the handler again
	Claim               string        // DeadLetter: if set, stored on the message with its original id and enqueue time
	Reason              string        // DeadLetter: for machines
	Description         string        // DeadLetter: for people
	Private             bool          // DeadLetter: the description may repeat the payload
}

// Public is the description as logs and traces may have it.
func (s Settlement) Public() string {
	if s.Private {
		return "see the dead letter"
	}
	return s.Description
}

// Action is what the broker is asked to do.
type Action int

// The actions. CopyLater schedules a copy under a fresh MessageID and then
// completes the original, so that waiting spends no delivery count; Leave asks
// nothing and lets the lock expire.
const (
	_ Action = iota
	Complete
	Abandon
	DeadLetter
	ScheduleRetry
	Leave
)

func (a Action) String() string {
	switch a {
	case Complete:
		return "complete"
	case Abandon:
		return "abandon"
	case DeadLetter:
		return "dead-letter"
	case ScheduleRetry:
		return "copy later"
	case Leave:
		return "leave"
	}
	return "undecided"
}

// Done settles a message whose work needs nothing more of the broker.
func Done() Settlement { return Settlement{Action: Complete} }

// Redeliver gives the message back at once; the broker counts a delivery.
func Redeliver() Settlement { return Settlement{Action: Abandon} }

// RetryAfter has a copy delivered after a delay, which spends no delivery count.
func RetryAfter(delay time.Duration) Settlement {
	return Settlement{Action: ScheduleRetry, Delay: max(delay, time.Second)}
}

// InPlace calls the handler again after a delay. Meanwhile the lock is renewed and the
// concurrency slot is free. It spends no delivery count.
func InPlace(delay time.Duration) Settlement {
	s := RetryAfter(delay)
	s.InPlace = true
	return s
}

// A subscription cannot schedule copies, so a delay there holds the message and then
// spends one of its deliveries. The waits double, so that the ten that the service
// grants by default outlast an outage of the store of three quarters of an hour, while
// a short one costs seconds.
const (
	firstHold   = 10 * time.Second
	longestHold = 10 * time.Minute // two locks of five minutes, the most that a receiver holds
)

// Hold is Later for a message of a subscription, by how often its deliveries have come
// to nothing: this is the count-th.
func Hold(count int) Settlement {
	wait := longestHold
	if count <= 6 { // 10 s doubled six times is past the longest
		wait = firstHold << (max(count, 1) - 1)
	}
	return RetryAfter(wait - rand.N(wait/10)) // what failed together does not come back together
}

// Reject moves the message to the dead-letter queue.
func Reject(reason, description string) Settlement {
	return Settlement{Action: DeadLetter, Reason: reason, Description: description}
}

// LetExpire leaves the message locked until its lock ends by itself.
func LetExpire() Settlement { return Settlement{Action: Leave} }
