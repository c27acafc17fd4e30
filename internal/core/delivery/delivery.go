package delivery

import (
	"time"

	"oneeffect/internal/core/concurrency"
)

// PropertyPrefix starts the name of every application property of oneeffect.
const PropertyPrefix = "oneeffect-"

// Application properties that oneeffect adds to retries and dead letters.
const (
	PropertyOriginalID         = "oneeffect-original-id"
	PropertyOriginalEnqueuedAt = "oneeffect-original-enqueued-at" // Metadata.OriginalEnqueuedAt, in RFC 3339
	PropertyFirstEnqueuedAt    = "oneeffect-first-enqueued-at"    // Metadata.FirstEnqueuedAt, in RFC 3339, if a replay has changed the above
	PropertyOriginalIDType     = "oneeffect-original-id-type"     // ulong, uuid or binary; absent for a string
	PropertyExpiresAt          = "oneeffect-expires-at"           // Metadata.ExpiresAt, in RFC 3339
	PropertyNotAfter           = "oneeffect-not-after"            // Delivery.NotAfter, in RFC 3339
	PropertyRedeliveredAt      = "oneeffect-redelivered-at"       // Metadata.RedeliveredAt, in RFC 3339
	PropertyClaim              = "oneeffect-claim"
	PropertyFailedRun          = "oneeffect-failed-run"    // the run that failed, as an encoded FailedRun
	PropertyType               = "oneeffect-type"          // the task type of a dead letter without a claim
	PropertyKey                = "oneeffect-key"           // the key of a dead letter without a claim
	PropertyUnverifiedID       = "oneeffect-unverified-id" // "true" if Metadata.UnverifiedID is set
	PropertyReceipts           = "oneeffect-receipts"      // identifies the receipts of an event that a projection rejected
)

// Application properties that a replay adds to a message of an existing queue.
const (
	PropertyRun            = "oneeffect-run"
	PropertyAsserted       = "oneeffect-asserted"
	PropertyIfNotFound     = "oneeffect-if-not-found"    // the run that may call if its lookup finds nothing
	PropertySameDownstream = "oneeffect-same-downstream" // the run that may repeat its call at another host or path
	PropertyNewKey         = "oneeffect-new-key"
	PropertyReplay         = "oneeffect-replay" // the id of the claim, a space, and a random id for this replay
	PropertyReplayReason   = "oneeffect-replay-reason"
	PropertyReplayed       = "oneeffect-replayed" // a claim.Replayed as JSON; complete in itself, because an older taskctl copies it into the next replay
	PropertyRepair         = "oneeffect-repair"   // the id of the claim whose payload the message replaces, or NoClaim
	PropertyRepairedBy     = "oneeffect-repaired-by"
	PropertyReplacedBody   = "oneeffect-replaced-body" // the start of the body that a repair replaced
)

// Metadata is what a message carries in addition to its body. A scheduled retry has
// the metadata of its original.
type Metadata struct {
	Subject            string
	ContentType        string
	BodyIsText         bool // the body is an AMQP string, or JSON converted from another AMQP value
	SessionID          string
	Properties         map[string]any // application properties; read-only
	OriginalID         string         // the producer's MessageId
	OriginalIDType     string         // the AMQP type of OriginalID; empty for a string
	OriginalEnqueuedAt time.Time      // when Service Bus enqueued the producer's message; a replay may move it, because it sets the task's age
	FirstEnqueuedAt    time.Time      // OriginalEnqueuedAt as it was before any replay
	ExpiresAt          time.Time      // when the producer's message expires; zero if it never does, or in a replay
	RedeliveredAt      time.Time      // when the first of its messages that was delivered more than once was enqueued, or zero
	TypedCorrelationID bool           // the CorrelationId is an AMQP number, UUID or binary
	// UnverifiedID is set if OriginalID may not be the producer's MessageId. That happens if another tool resubmitted
	// the message before oneeffect had saved the producer's MessageId in PropertyOriginalID. The tool may have assigned
	// a new MessageId.
	UnverifiedID bool
}

// Delivery is one delivery of a message.
type Delivery struct {
	Metadata
	MessageID           string
	CorrelationID       string
	Body                []byte
	Count               int           // 1 on the first delivery
	ConsecutiveFailures int           // sets the backoff; copied from the Settlement that scheduled this retry
	Hops                int           // how many workers in a row lacked the handler for this message
	NotAfter            time.Time     // no attempt starts after this time; set if the message must not create its claim
	InSession           bool          // the message blocks its session until it is settled
	InPlace             bool          // every retry keeps the message locked
	Entity              string        // the queue or subscription from which it was received
	Sequence            int64         // the Service Bus sequence number
	EnqueuedAt          time.Time     // when the message got that number
	LockedAt            time.Time     // broker time at which the lock was acquired: LockedUntil minus Lock
	Received            time.Time     // this process's time at LockedAt, or a little later
	LockAtMost          time.Duration // LockedUntil minus EnqueuedTime, an upper limit of Lock; zero if unknown
	Lock                time.Duration // the entity's lock duration, as the receiver has observed it
	Retries             int           // how often the handler was called again while the message stayed locked

	Message  Encoder           // the whole message
	Slot     *concurrency.Slot // lets the handler free its concurrency slot; may be nil
	TaskType *TaskType         // lets the handler name the task's type; may be nil
	Shutdown <-chan struct{}   // closed when the process is asked to stop; may be nil
}

// Fresh reports whether the message is not a retry, either scheduled or in place. Service Bus may have redelivered it.
func (d Delivery) Fresh() bool { return d.OriginalID == d.MessageID && d.Retries == 0 }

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

// BrokerNow estimates the broker's current time from LockedAt and the monotonic clock, so that
// clock skew does not affect it (servicebus/S17).
func (d Delivery) BrokerNow() time.Time {
	return d.LockedAt.Add(time.Since(d.Received))
}

// BrokerClock returns a function that computes BrokerNow. Use it instead of the method value d.BrokerNow, which would
// copy all of d to the heap.
func (d Delivery) BrokerClock() func() time.Time {
	lockedAt, received := d.LockedAt, d.Received
	return func() time.Time { return lockedAt.Add(time.Since(received)) }
}

// Dead is a message in a dead-letter queue. It does not prove what happened to its task: the reason may come from
// Service Bus instead of a worker, and the body may be invalid.
type Dead struct {
	Metadata
	Sequence      int64 // its sequence number in the dead-letter queue
	MessageID     string
	CorrelationID string
	Body          []byte
	Reason        string
	Description   string
	EnqueuedAt    time.Time // when the message was enqueued, not when it was dead-lettered
	DeliveryCount int
	Forwarded     bool   // the message is in an error queue, where its DeliveryCount has started again
	Foreign       bool   // the message is in a shared error queue, and came from another entity
	NewBody       []byte // if set, a replay sends it in place of Body
	Raw           any    // the whole message, which only the Service Bus adapter reads
}
