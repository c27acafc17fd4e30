package deadletter

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// Message is a snapshot of a dead letter and of its task's claim, on an existing queue or subscription. Package
// queues finds the claim.
type Message struct {
	delivery.Dead
	ID           string // the dead letter's ID, with the prefix "retry:" if Entity is the retry queue
	Entity       string // the queue or subscription that dead-lettered the message
	Run          int    // the run that the message requested
	ClaimID      string // the id of the message's claim; empty if it is unknown
	Unidentified bool   // the message may have a claim that could not be found
	Inherited    bool   // Unidentified, and a consumer that writes no claims may have applied it (deadletter/O10)

	DerivedType, DerivedKey string // the type and key that a registered worker would derive; set if there is no claim; a marker has no key either
	Unclaimed               Unclaimed
	Resend                  Resend

	Ordered bool // a current worker has an ordered handler for it, or may have

	HasRepairedPayload bool // an operator replaced the claim's payload, and this message has the new one
	HasReplacedPayload bool // an operator replaced the claim's payload, and this message has an old one

	Event receipt.Status // the status of the event's receipt, if a projection rejected the message

	// Judge sets the remaining fields.
	Claim *claim.Claim // nil if none is stored
	Decision

	claimAge  time.Duration    // since the claim's last write, measured by Cosmos DB
	since     time.Time        // the claim's last write or the message's first enqueue, whichever is earlier
	tooOld    bool             // the message is so old that no worker would run it
	unheld    bool             // no worker holds Claim, and no retry is scheduled for later
	abandoned *claim.Execution // set if noteAbandoned has marked Claim FAILED in memory, but not in Cosmos DB
	unstarted *claim.Execution // set if no worker holds Claim and nothing was applied, so that a repair may mark it FAILED
}

// Unclaimed is what the workers' registered settings show about a dead letter that has no claim.
type Unclaimed struct {
	Handled bool // a worker has a handler for it, so a resend would start a task
	Absent  bool // its claim was looked for under every id that it could have, and none is stored

	// Key and MessageType name its task in an early cancel. Key is empty if that cancel would be rejected.
	Key, MessageType string
}

// Judge sets the Decision from the message's claim, which is nil if none is stored.
func (m *Message) Judge(stored *claim.Stored, now time.Time) {
	m.since = m.OriginalEnqueuedAt
	if stored != nil {
		m.ClaimID, m.Claim, m.claimAge = stored.Claim.ID, &stored.Claim, stored.Claim.AgeIgnoringQueuedRun(stored.Age)
		if written := now.Add(-m.claimAge); written.Before(m.since) {
			// The message was enqueued after the claim's last write, so it is a duplicate of an older task. Measure the
			// task's age from that write instead.
			m.since = written
		}
		m.noteAbandoned(now)
		m.noteUnstarted(now)
	}
	m.tooOld = now.After(m.Claim.LastsUntil(m.since.Add(execution.TaskLifetime)))
	m.Decision = m.decide(now)
}

// WhyDiscarded precedes all advice for a dead letter whose task has lost another one to a discard. That operator may
// have had the work done in another way, without a cancel.
const WhyDiscarded = "an operator has discarded a message of its task, so its work may have been done by hand or under another key"

// OfDiscardedTask reports whether the claim records the discard of a message of m's task, such as a duplicate of m.
func (m Message) OfDiscardedTask() bool { return m.Claim != nil && m.Claim.Discarded() }

var errCancelled = errors.New("its task is cancelled, so no worker would run it")

// Cancelled reports whether m's task is cancelled. Such a dead letter can only be removed.
func (m Message) Cancelled() bool { return m.Claim != nil && m.Claim.Status == claim.StatusCancelled }

// IsChild reports whether a workflow has sent the message with RunChildren.
func (m Message) IsChild() bool { return claim.ChildIDOf(m.Text(delivery.PropertyChild)) != "" }

// Type returns the claim's task type. Without a claim, it returns the type that the worker stored on the message, or
// else DerivedType. It is empty if none is known.
func (m Message) Type() string {
	if m.Claim != nil {
		return m.Claim.TaskType
	}
	messageType, stored := m.Properties[delivery.PropertyType].(string)
	// Workers of earlier releases name the type only in the description.
	if rest, ok := strings.CutPrefix(m.Description, "no handler for type "); ok && !stored && m.Reason == message.UnknownTaskType {
		_, _ = fmt.Sscanf(rest, "%q", &messageType) // stays empty if the description was truncated
	}
	return cmp.Or(messageType, m.DerivedType, m.Text(delivery.PropertyHandler))
}

// Key returns the message's key, or "" if it is unknown.
func (m Message) Key() string {
	if m.Claim != nil && m.Claim.Origin != nil && !m.Claim.Expired() {
		return m.Claim.Origin.Key
	}
	key, _ := m.Properties[delivery.PropertyKey].(string)
	return cmp.Or(key, m.DerivedKey, m.Text(delivery.PropertyChild), m.Text(delivery.PropertyStart))
}

// Version returns a text that changes whenever the message's task runs, finishes, is resolved, or gets a signal or a queued run.
func (m Message) Version() string {
	if m.Claim == nil {
		return "none"
	}
	queued := cmp.Or(m.Claim.QueuedRun(), &claim.Waiting{})
	return fmt.Sprintf("%d.%d.%d.%d.%s%s", m.Claim.Run, m.Claim.Fence, len(m.Claim.Resolutions), m.Claim.SignalCount(), m.Claim.Status, queued.Reason+queued.Body+cmp.Or(m.Claim.PendingRepair(), &claim.NextRepair{}).Body)
}

// NeedsCheck reports whether an operator must check for an effect before a discard.
func (m Message) NeedsCheck() bool { return m.MayHaveSucceeded() || m.Compensation.NeedsCheck() }

// MayHaveSucceeded reports whether the message's last call may have had an effect.
func (m Message) MayHaveSucceeded() bool {
	return NeedsCheck(m.Verdict) || m.Verdict == Safe && inDoubt(m.Claim)
}

// Effect returns what the message's task has applied, or "" if nothing is recorded, although an older task with its key
// may have run under a claim that has expired.
func (m Message) Effect() string {
	switch c := m.Claim; {
	case c != nil && c.CancelledEarly(), m.Unclaimed.Absent && m.Verdict == OutcomeUnknown && !m.Inherited:
		return ""
	case c != nil:
		return c.Effect()
	// A dead letter with the reason InvalidMessage may be the scheduled retry of a task that has already made a call.
	// So its effect counts as unknown, unless it is repairable, which proves that it had no effect.
	case NeedsCheck(m.Verdict), m.MayBeResend(), m.Reason == message.InvalidMessage && m.Repairable() != nil:
		return journal.EffectUnknown
	case m.Verdict == AlreadyDone:
		return journal.EffectApplied
	}
	return journal.EffectNone
}

// Lapsed reports whether the message's time to live ended before a worker applied anything. Its producer did not want
// it to run this late.
func (m Message) Lapsed() bool {
	return m.expired() && (m.Verdict == Safe || m.Inherited) && (m.Claim == nil || m.Claim.Effect() == journal.EffectNone)
}

func (m Message) expired() bool {
	return m.Reason == message.MessageExpired || m.Reason == brokerExpired
}

func (m Message) failed() bool {
	return m.Claim != nil && m.Claim.Status == claim.StatusFailed && m.Claim.Failure != nil
}

// OfAnotherRun reports whether the claim failed in a different run than the dead letter's, as after an
// interrupted replay. Such a dead letter accepts neither ReplayOptions.Asserted nor NewKey, because the operator
// may have checked only the earlier failure.
func (m Message) OfAnotherRun() bool { return m.failed() && m.Run != m.Claim.Run }

func (m Message) anotherRunAdvice() string {
	return fmt.Sprintf("it belongs to run %d, but the last failure is that of run %d, and only that run's dead letter accepts an assertion or a new key; if there is none, replay this one without them to get it", m.Run, m.Claim.Run)
}

// RecreatesLetter reports whether a replay of m makes no call, and only recreates the dead letter of the claim's last
// run. That is so if the task needs an assertion or a new key, which only that dead letter accepts.
func (m Message) RecreatesLetter() bool {
	return m.OfAnotherRun() && (m.Verdict == OutcomeUnknown || m.Verdict == HorizonExpired || m.Verdict == RejectionStored)
}

// hasOpenChildren reports whether the task's children rule out an assertion. After a restore, one is about its later steps.
func (m Message) hasOpenChildren() bool {
	return m.Claim != nil && m.Claim.Children.Open > 0 && !m.Claim.Restored()
}

func (m Message) policy() claim.Policy {
	return claim.Policy{ChallengerMargin: claim.OperatorMargin, Retention: time.Duration(m.Claim.TTL) * time.Second}
}

// noteAbandoned marks m.Claim FAILED in memory if its worker is gone and its call cannot be repeated.
// FailAbandoned writes that change to Cosmos DB.
func (m *Message) noteAbandoned(now time.Time) {
	e := claim.Execution{ID: m.ClaimID, Run: m.Claim.Run, DeadLetter: ReasonOf(m.Dead), Now: now, NotAfter: now}
	if m.Run < m.Claim.Run { // an earlier run's dead-letter reason does not apply to the current run (claim/C24)
		e.DeadLetter = defaultReason
	}
	failed, found, write := claim.Examine(m.Claim, m.claimAge, e, "", m.policy())
	// A retry that is not due yet has no message if this dead letter is that message, and not an expired duplicate.
	ownRetry := m.expired() && m.Claim.Unstarted() && m.Claim.Origin != nil && m.Claim.Origin.MessageID == m.OriginalID
	m.unheld = found != claim.FoundRunning || ownRetry
	if write && failed.Replay(now) == claim.ReplayNeedsAssertion {
		m.Claim, m.abandoned = &failed, &e
	}
}

const defaultReason = "DeadLettered"

// ReasonOf returns a dead letter's reason, or a default, because a message that was moved by hand may have no
// reason.
func ReasonOf(d delivery.Dead) string { return cmp.Or(d.Reason, defaultReason) }

// brokerExpired is the reason with which Service Bus dead-letters an expired message.
const brokerExpired = "TTLExpiredException"

// NeverReceived reports whether Service Bus dead-lettered the message before any consumer had received it. A count of 1
// means that no delivery has failed. It proves nothing in an error queue, or in a session, whose receiver can close
// without raising it.
func NeverReceived(d delivery.Dead) bool {
	return d.Reason == brokerExpired && d.DeliveryCount == 1 && !d.Forwarded && d.SessionID == ""
}
