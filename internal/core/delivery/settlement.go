package delivery

import (
	"context"
	"time"

	"oneeffect/internal/core/backoff"
)

// Settlement tells the receiver what to do with a message. Given the zero value, the receiver logs an error and lets
// the message's lock expire.
type Settlement struct {
	Action              Action
	Delay               time.Duration   // ScheduleRetry: the time from now until the retry
	ConsecutiveFailures int             // ScheduleRetry: passed to the next delivery, for backoff
	Hops                int             // ScheduleRetry: how many workers in a row lacked the handler; passed to the next delivery
	NotAfter            time.Time       // ScheduleRetry: if set, becomes Delivery.NotAfter of the later deliveries
	Yield               bool            // ScheduleRetry: another worker can run the task now
	Wake                <-chan struct{} // ScheduleRetry: if the message waits locked, closing this channel ends the wait
	Watch               Watch           // ScheduleRetry: if set, runs before the retry is scheduled, and may make it due at once
	InPlace             bool            // ScheduleRetry: keep the message locked and call the handler again
	Position            string          // ScheduleRetry: if set, stored on the retry as PropertyPosition
	Alone               bool            // ScheduleRetry: call the handler again once the process holds no other message
	Claim               string          // DeadLetter: the id of the task's claim; if set, stored on the message. Alone: logged, with Type
	Failed              FailedRun       // DeadLetter: the run that failed; if set, it is stored on the message
	Receipts            string          // DeadLetter: identifies a rejected event's receipts; if set, stored as PropertyReceipts
	Run                 int             // DeadLetter: if set, replaces the run that the message requests
	Type, Key           string          // DeadLetter: the task's type and key; if set, stored on a message that has no claim
	Reason              string          // DeadLetter: a reason code
	Description         string          // DeadLetter: free text
	Private             bool            // DeadLetter: keep Description out of logs and traces; it may quote the payload

	// Finished and Err do not affect the message. They only feed the process's health status.
	Finished bool  // the delivery finished a task or applied an event
	Err      error // the Cosmos DB or Service Bus error that caused the retry
}

// Watch waits briefly for what a message needs, while the message stays locked and occupies no slot.
type Watch interface {
	// Await reports whether the handler can continue now. It returns when ctx is cancelled, at the latest.
	Await(ctx context.Context) bool
}

// WithResult returns s with Finished and Err set. Those fields affect only the process's health status.
func (s Settlement) WithResult(finished bool, err error) Settlement {
	s.Finished, s.Err = finished, err
	return s
}

// Public returns a description that is safe for logs and traces.
func (s Settlement) Public() string {
	if s.Private {
		return "see the dead letter"
	}
	return s.Description
}

// Action is the kind of a Settlement.
type Action int

// The actions. ScheduleRetry sends a scheduled message under a new MessageID and then
// completes the original, so that waiting spends no delivery count. Leave lets the lock
// expire.
const (
	_ Action = iota
	Complete
	Abandon
	DeadLetter
	ScheduleRetry
	Leave
)

// String returns the value of the attribute "settlement" in logs and metrics.
func (a Action) String() string {
	return [...]string{"undecided", "complete", "abandon", "dead-letter", "copy later", "leave"}[a]
}

// Done returns the settlement that completes the message.
func Done() Settlement { return Settlement{Action: Complete} }

// Redeliver abandons the message, which increases its delivery count.
func Redeliver() Settlement { return Settlement{Action: Abandon} }

// RetryAfter schedules a retry, at least a second from now. It does not raise the message's delivery count.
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

// RunAlone calls the handler again once its process holds no other message. If another message already has that turn,
// the receiver gives this one back instead. Neither spends a delivery. The delivery's Slot must be Shared.
func RunAlone() Settlement { return Settlement{Action: ScheduleRetry, Alone: true} }

// holdBackoff sets how long a subscription's message waits, locked, after a failed delivery. The waits start at
// seconds, so a short outage causes little delay. They then grow, so that a Cosmos DB outage of 45 minutes does not use
// up the default MaxDeliveryCount of ten. Max is the longest that a receiver keeps a message locked: twice a
// five-minute lock.
var holdBackoff = backoff.Policy{Min: 10 * time.Second, Max: 10 * time.Minute, Early: 0.1}

// Hold returns the settlement that retries a subscription's message. count is the number of its failed deliveries. A
// message cannot be scheduled on a subscription, so it stays locked during the backoff, and its redelivery counts
// towards MaxDeliveryCount.
func Hold(count int) Settlement { return RetryAfter(holdBackoff.Delay(count - 1)) }

// Reject moves the message to the dead-letter queue.
func Reject(reason, description string) Settlement {
	return Settlement{Action: DeadLetter, Reason: reason, Description: description}
}

// Instead of keeping a message locked while it waits, a receiver can give it back with an AMQP release. Unlike an
// abandon, a release raises the delivery count only if Service Bus rejects the release or the link has failed. Because
// that can happen, a receiver releases a message only while its delivery count is well below the default
// MaxDeliveryCount of ten: at most lastRelease for Releasable, and lastOffer for Offerable. These two limits do not
// apply to a message in a session.
const (
	lastRelease = 7
	lastOffer   = 3
)

// Releasable reports whether the receiver may give the message back to Service Bus for another receiver, as
// Settlement.Yield requests. Otherwise the message stays locked while it waits.
func (d Delivery) Releasable() bool { return d.InSession || d.Count <= lastRelease }

// Offerable is like Releasable, but for a release that may not help, because the next receiver may also be unable to
// run the task. Its limit on the delivery count is lower.
func (d Delivery) Offerable() bool { return d.InSession || d.Count <= lastOffer }
