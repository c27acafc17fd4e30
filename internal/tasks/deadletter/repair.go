package deadletter

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/message"
)

const (
	whyKeyTaken  = "it was not applied, and another event has its entity and key: discard it if that event corrects it, and otherwise repair it with an unused key"
	whyContested = "the producer sent another body with its entity and key, and one may correct the other, so a repair could be a second effect: " +
		"discard it and, only if it is a different event, send it as a new message with an unused key"
)

// refuseRepair refuses another payload unless something proves that the present one has had no effect.
func (m Message) refuseRepair() error {
	switch c := m.Claim; {
	case m.Inherited:
		return errors.New(whyInherited + ": if it did not, replay it unchanged with an assertion, and repair it if it returns")
	case m.resend().Kind >= ResendUnchecked:
		return errors.New(m.resend().Why)
	case m.Event == receipt.Contested:
		return errors.New(whyContested)
	case m.Event == receipt.Recorded, m.Event == receipt.Replaced, m.Reason == message.ReceiptConflict && m.Event != receipt.KeyTaken:
		return errors.New("the projection has applied an event with its key")
	case m.Receipts() == nil && slices.Contains([]string{message.ProjectionFailed, message.StateTooLarge, message.UnknownItem}, m.Reason):
		return errors.New("an earlier release rejected it and did not name its receipt, so a duplicate could be applied too: replay it unchanged, and repair it if it returns")
	case m.Unidentified:
		return errors.New("its claim could not be identified: replay it unchanged, and the worker runs it or dead-letters it with its claim")
	case m.Verdict == HorizonExpired, m.tooOld:
		return errors.New("it is too old, or its record (its claim) is missing, so nothing proves that it had no effect")
	case m.lostClaim():
		return errors.New(whyNoClaim)
	case c == nil && m.Reason == message.InvalidMessage && strings.HasPrefix(m.MessageID, "copy/"):
		return errors.New("it is a scheduled retry, so a worker with other settings has read it: restore those settings and replay it")
	case c == nil:
		return nil // the message was rejected before anything could run
	}
	return m.stopped().refuseRepairOfClaim()
}

func (m Message) refuseRepairOfClaim() error {
	switch c := m.Claim; {
	case m.replaced():
		return errors.New(m.whyReplaced())
	case c.Unstarted():
		return fmt.Errorf("its task has not failed, and a retry is due at %s: wait for the result or, if that message has expired, until then", c.NotBefore.UTC().Format(time.RFC3339))
	case c.Status == claim.StatusInProgress:
		return errors.New(m.whyUnfinished())
	case m.OfAnotherRun() && m.Verdict != PayloadConflict && m.Reason != message.InvalidMessage && !m.requestsQueuedRun() &&
		c.PendingRepair() == nil: // a repair has removed the last run's dead letter, and its own message may be lost
		return fmt.Errorf("it belongs to run %d, but the last failure is that of run %d: use that run's dead letter", m.Run, c.Run)
	}
	return m.Claim.Repairable()
}

// whyUnfinished explains why a task whose claim is IN_PROGRESS cannot be repaired, and what to do. Such a claim
// does not finish by itself if no worker holds it and no message is queued.
func (m Message) whyUnfinished() string {
	switch {
	case !m.unheld:
		return "its task has not failed, and a worker holds it or will retry it"
	case m.NeverRan():
		return "the task with its key has not failed, and no worker is running it: if the original is dead-lettered too, replay that unchanged first"
	}
	return "its task has not failed, and no worker is running it: replay it unchanged, and repair it if that fails without an effect"
}

func (m Message) whyRepairRejected() string {
	if m.ClaimID == "" {
		return "its repair left its projection, or took the key of another event: repair it with the original type and an unused key"
	}
	return "its repair changed the key or type; " + m.OtherKeyAdvice()
}

// OtherKeyAdvice advises an operator who wants to run the message under another key or type. The new message
// would get its own claim, so nothing would prevent a second effect. It is safe only if the original is proven
// to have had no effect, and the original is cancelled first.
func (m Message) OtherKeyAdvice() string {
	switch c := m.Claim; {
	case c != nil && c.Status == claim.StatusCompleted:
		return "the original was applied, so a new message would repeat its effect: discard this dead letter"
	case c == nil || c.Repairable() != nil:
		return "the original may have been applied, so a new message could repeat its effect: check the downstream, then resolve or replay the original's dead letter"
	}
	return "the original had no effect: repair it with the original key and type or, to change them, first cancel its task, and only then send a new message"
}

// replaced reports whether an operator's repair has since replaced the payload that this dead letter carries.
// Comparing runs is not enough: a message that was edited with another tool has the new payload, but still names
// the run before the repair.
func (m Message) replaced() bool {
	return m.Claim != nil && !m.NeverRan() && !m.HasRepairedPayload && max(m.Run, m.FailedRun().Run) < m.Claim.RepairedIn()
}

// NeverRan reports whether the worker rejected the message's body without running it. A failure in the claim
// then belongs to another message.
func (m Message) NeverRan() bool {
	return slices.Contains([]string{message.IdempotencyKeyReused, message.RepairRejected, message.InvalidMessage}, m.Reason)
}

func (m Message) whyReplaced() string {
	return fmt.Sprintf("a repair has replaced its payload in run %d", m.Claim.RepairedIn())
}

// whyConflict is the advice for a message whose key was used with another payload.
func (m Message) whyConflict() string {
	const why = "its key was first used with a different payload"
	if m.Event == receipt.Replaced {
		return why + ", and the projection has recorded this event in another form: discard it, because a new message would apply it twice"
	}
	if c := m.stopped().Claim; c != nil && c.Repairable() == nil {
		if m.HasReplacedPayload {
			return "a repair has replaced its payload, so it is probably a late duplicate; a replay under a new key would undo that repair"
		}
		return why + ", which had no effect, so a replay under a new key can run this one as its correction"
	}
	return why
}

// Repairs reports whether a replay with these options is a repair. Either o.Body replaces the message's body, or
// the message's body replaces a conflicting payload in the claim, or the task starts again: see CanStartOver.
func (m Message) Repairs(o ReplayOptions) bool {
	return o.Body != nil || o.NewKey && (m.Reason == message.IdempotencyKeyReused || m.CanStartOver()) || m.returnedRepair()
}

// repairRefusal returns the Decision's refusal of a replay that changes the payload, or nil.
func (m Message) repairRefusal(o ReplayOptions) error {
	err := m.Repairable()
	switch {
	case o.Asserted:
		return ErrAssertedRepair
	case err == nil:
		return nil
	case m.Claim != nil && m.Claim.Stopped():
		return fmt.Errorf("its payload cannot be replaced: %w; discard this dead letter, and send any further work under another key", err)
	}
	return fmt.Errorf("its payload cannot be replaced: %w", err)
}

// repair returns the message to send for a replay that changes the payload. Either o.Body or the dead letter's own body
// replaces the claim's payload. The worker checks the claim again, so sending that message more than once starts only
// one run.
func (m Message) repair(o ReplayOptions) (delivery.Dead, error) {
	out := m.Resubmission(o.Reason)
	out.OriginalEnqueuedAt = m.since
	out.Properties[delivery.PropertyRepair], out.Properties[delivery.PropertyRepairedBy] = delivery.NoClaim, message.Line(o.By)
	if m.Claim != nil {
		out.Properties[delivery.PropertyRepair] = m.ClaimID
		setRun(out, m.Claim.Run+1, ReplayOptions{NewKey: true})
	}
	if o.Body == nil {
		if m.returnedRepair() {
			out.Properties[delivery.PropertyReplacedBody] = m.Text(delivery.PropertyReplacedBody)
		}
		return out, nil
	}
	before := content.Body{Data: m.Body, ContentType: m.ContentType, IsText: m.BodyIsText}.Readable()
	if err := message.CheckCanonical(o.Body); err != nil && jsontext.Value(before).IsValid() {
		return delivery.Dead{}, fmt.Errorf("the message's body is JSON, but the new one is not: %w", err)
	}
	if len(bytes.TrimSpace(o.Body)) == 0 {
		return delivery.Dead{}, errors.New("the new body is empty: supply the whole body, with its envelope")
	}
	out.Properties[delivery.PropertyReplacedBody] = message.Excerpt(before, claim.MaxRepairText)
	out.NewBody = o.Body
	return out, nil
}

// refuseRepair is Message.refuseRepair for an execution.
func (r Record) refuseRepair() error {
	switch e, c := r.Execution, r.Claim; {
	case r.ParentCancelled:
		return errors.New(r.whyParentCancelled())
	case r.Now.After(e.NotAfter):
		return fmt.Errorf("it is past its notAfter, %s", e.NotAfter.Format(time.RFC3339))
	case len(e.Repairs) >= claim.MaxRepairs, e.Run >= execution.MaxRuns:
		return fmt.Errorf("it has reached the limit of %d repairs or %d runs", claim.MaxRepairs, execution.MaxRuns)
	case c == nil || !e.HadRequest(c.Fingerprint, c.Digits):
		return errors.New("no worker has a record of this message, so nothing proves that it had no effect")
	case e.ResolvingRun == e.Run && c.Repairable() == nil:
		return errors.New("an operator has started to resolve a step as applied: repeat that resolve or, if it was a mistake, replay the task unchanged first")
	case c.Run < e.Run:
		return fmt.Errorf("its claim does not show run %d yet: try again", e.Run)
	}
	return r.Claim.Repairable()
}
