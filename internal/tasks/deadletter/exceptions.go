package deadletter

import (
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// This file has the cases in which a Message's verdict does not follow from its claim's failure. The first case that
// applies wins, in the order of the file.

const (
	// A queue's previous consumer wrote no claims, so a missing claim proves nothing about a message that it has received.
	// The enqueue time does not identify those messages, because that consumer can return in a rollback.
	whyInherited = "no worker has a record of it, and the queue's previous consumer may have applied it"
	whyInert     = "a replay fails again unless the worker's configuration has changed"
)

// notItsTask covers a message whose task belongs to another consumer, payload or projection, or was cancelled.
func (m Message) notItsTask() finding {
	switch {
	// These come first, because another consumer can give any reason (deadletter/O10).
	case m.Inherited && m.tooOld:
		return finding{verdict: HorizonExpired, why: whyInherited}
	case m.Inherited:
		return finding{verdict: OutcomeUnknown, why: whyInherited}
	case m.Event == receipt.KeyTaken:
		return finding{verdict: PayloadConflict, why: whyKeyTaken, final: true}
	case m.Event == receipt.Contested:
		return finding{verdict: PayloadConflict, why: whyContested, final: true}
	case m.Claim.DoneElsewhere():
		return finding{verdict: AlreadyDone, why: "an operator has marked its key as done elsewhere"}
	case m.Cancelled():
		return finding{verdict: Inert, why: errCancelled.Error(), final: true}
	case m.Reason == message.IdempotencyKeyReused, m.Reason == message.ReceiptConflict:
		return finding{verdict: PayloadConflict, why: m.whyConflict()}
	case m.Event == receipt.Replaced:
		return finding{verdict: AlreadyDone, why: "a repair has replaced it, and the projection has recorded that repair"}
	case m.Event == receipt.Recorded:
		return finding{verdict: AlreadyDone, why: "the projection has recorded a duplicate of it"}
	case m.Reason == message.RepairRejected:
		return finding{verdict: PayloadConflict, why: m.whyRepairRejected(), final: true}
	case m.Reason == message.ProjectionFailed, m.Reason == message.StateTooLarge, m.Reason == receipt.WriteRefused:
		return finding{verdict: Safe, why: "the projection wrote nothing when it rejected the message, and applies an event only once"}
	}
	return finding{}
}

// nothingToRun covers a message whose task has ended, has continued with another payload, or must not continue.
func (m Message) nothingToRun() finding {
	switch c := m.Claim; {
	case c == nil:
	case c.Status == claim.StatusCompleted:
		return finding{verdict: AlreadyDone, why: "its claim is COMPLETED"}
	case m.returnedRepair() && !m.tooOld && c.Repairable() == nil: // the one message that does have that other payload
		return finding{verdict: Safe, why: "it is a repair that no worker has started, and a replay repeats that repair"}
	case m.replaced():
		return finding{verdict: Inert, why: m.whyReplaced(), final: true}
	case c.HasStaleRead():
		return finding{verdict: Inert, why: errStaleRead.Error(), final: true}
	case CompensationOf(c).OnlyCheckLeft():
		return finding{verdict: Inert, why: whyNothingLeft}
	}
	return finding{}
}

// unproven covers a message whose claim is missing, unknown or too old to show whether the task has run.
func (m Message) unproven() finding {
	switch missing, resend := m.Claim == nil, m.resend(); {
	case resend.Kind == ResendFound:
		return finding{verdict: Inert, why: resend.Why, final: true}
	case missing && m.IsChild():
		return finding{verdict: HorizonExpired, why: "it is a child whose record (its claim) is missing, so it may already have run, and can never run again"}
	case missing && m.Reason == message.ClaimMissing && m.Text(delivery.PropertyNotAfter) != "":
		return finding{verdict: HorizonExpired, why: whyClaimMissing}
	case missing && m.Reason == message.ClaimMissing && m.UnverifiedID:
		return finding{verdict: HorizonExpired, why: "another tool may have changed its MessageId, so it may already have run under another key"}
	case m.lostClaim():
		return finding{verdict: HorizonExpired, why: whyNoClaim}
	case m.tooOld, m.Reason == message.TooOld:
		return finding{verdict: HorizonExpired, why: "it is too old to rely on its claim"}
	case resend.Kind == ResendUnchecked:
		return finding{verdict: OutcomeUnknown, why: resend.Why}
	case resend.Kind == ResendOrOther:
		return finding{verdict: Inert, why: resend.Why}
	case m.Reason == message.InvalidMessage:
		return finding{verdict: Inert, why: whyInert}
	case m.Unidentified:
		return finding{verdict: OutcomeUnknown, why: "its claim could not be identified, but a replay needs no assertion, because the worker checks the claim before any call; " +
			"if the worker's -consumer, -key, -format or -type-from has changed since it was sent, that is another claim, which does not show an earlier effect"}
	}
	return finding{}
}

const whyNoClaim = "no record of it (a claim) is stored, so it may already have run"

// lostClaim reports whether the message names a claim that a worker should have stored, and that does not exist.
func (m Message) lostClaim() bool {
	return m.Claim == nil && m.ClaimID != "" && m.Reason != message.UnknownTaskType
}

// workerDecides reports whether the outcome is unknown only because the claim could not be identified. The worker
// finds that claim before any call, so the replay needs no assertion.
func (m Message) workerDecides() bool {
	return m.Unidentified && !m.Inherited && m.Verdict == OutcomeUnknown
}

// explain completes the reason for m.Verdict with what else the operator must know.
func (m Message) explain(why string) (_ string, compensation wire.Compensation) {
	if m.Superseded() {
		why = ErrSuperseded.Error()
	} else if m.RecreatesLetter() {
		why += "; " + m.anotherRunAdvice()
	}
	// Use the claim's details only if the claim has this message's payload.
	if m.Verdict != PayloadConflict && !m.replaced() {
		why, compensation = withResolvedSteps(why, m.Claim), CompensationOf(m.Claim)
	}
	if m.OfDiscardedTask() {
		why = WhyDiscarded + "; " + why
	}
	return why, compensation
}
