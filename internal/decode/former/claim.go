package former

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"log/slog"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

// Claim is the id and payload that an earlier release or configuration derived from a task's message. A worker never
// creates a claim under a former id, but continues such a claim if it exists (worker/W8).
type Claim struct {
	ID      string
	Payload jsontext.Value
	// SameKey reports that ID was derived from the task's business key, perhaps in an older spelling. A claim under ID
	// then counts even if its payload differs. SameKey is false if release 0.2.0 decoded the message wrongly and so
	// derived another key, for example by ignoring a CorrelationId that was not a string. Unrelated messages may share
	// such a key.
	SameKey bool
}

// Claims lists the former ids of one message. It implements worker.Formers.
type Claims []Claim

// Hook returns the list as the worker's hook, which is nil if the list is empty.
func (list Claims) Hook() worker.Formers {
	if len(list) == 0 {
		return nil
	}
	return list
}

// Of returns the former ids that the decoder has given a task.
func Of(t worker.Task) Claims {
	list, _ := t.Formers.(Claims)
	return list
}

// IDs returns the claim ids of the list.
func (list Claims) IDs() (ids []string) {
	for _, f := range list {
		ids = append(ids, f.ID)
	}
	return ids
}

// adoption is one search for the claim under which a task runs.
type adoption struct {
	*worker.Worker
	task    *worker.Task
	formers Claims
}

// Adopt switches the task to an id that an earlier release or configuration derived from its message, if a
// claim exists under that id. Signals that are stored under the task's other ids are then moved to the chosen
// claim (claim/C29, claim/C30).
func (list Claims) Adopt(ctx context.Context, w *worker.Worker, t *worker.Task) error {
	a, present := adoption{w, t, list}, t.ExecutionID
	var early []string
	own, err := a.chooseID(ctx, func(ctx context.Context, id string) (*claim.Claim, error) {
		c, err := a.Claims.ReadPrimary(ctx, id)
		if c.AwaitsMessage() && (id == present || !c.HasTypeFrom()) {
			early = append(early, id)
		}
		return c, err
	})
	if err != nil || !own {
		return err
	}
	for _, id := range early {
		if err := a.Claims.MoveSignals(ctx, id, t.ExecutionID); err != nil {
			return err
		}
	}
	return nil
}

// chooseID decides whether the task runs under the claim id that the current worker settings give it, or under an id
// from an earlier release or configuration, and updates a.task. It returns false if the chosen claim belongs to a
// message with another payload. Acquiring that claim will report a reused key.
func (a adoption) chooseID(ctx context.Context, read func(context.Context, string) (*claim.Claim, error)) (own bool, _ error) {
	t := a.task
	former, stored, err := a.formers.Find(ctx, read)
	if stored == nil || err != nil {
		return true, err
	}
	matches := stored.Matches("", former.Payload)
	own = matches || t.Run > 1 // a replay owns the claim even if the payloads differ, because it may be a repair
	if stored.Status != claim.StatusCompleted && former.ID != t.ExecutionID {
		// Record the former id in the index of business keys, so that signals reach the former claim. Until this entry
		// exists, senders may store signals under the task's present id. So write the entry before reading the
		// present id's claim below. In the other order, a signal that is stored between the read and the write would be
		// missed.
		if h := a.Handlers[t.Type]; own && h != nil && h.Workflow != nil {
			entry := claim.BusinessKeyEntry{TaskID: t.ExecutionID, ClaimID: former.ID}
			if err := a.IndexBusinessKey(ctx, t.Origin.Consumer, t.BusinessKey, entry, claim.EarlyRetention); err != nil {
				return false, err
			}
		}
		// The task may also have a claim under its present id. That claim is used instead in two cases:
		//   - It is completed. For example, the producer has resent the message in a form that has no former id.
		//     The former claim is then cancelled, unless it must run to its end (see Claim.mustFinish in claim).
		//   - The former claim records no work. It may stem from a stopped worker's create request that arrived late.
		present, err := read(ctx, t.ExecutionID)
		// An operator has cancelled the task by its type and key, perhaps without finding the former claim (claim/C32).
		if present.CancelledEarly() && own {
			if err = a.Claims.RequestStop(ctx, former.ID, *cmp.Or(present.Cancellation, &claim.Cancellation{})); errors.Is(err, claim.ErrCompleted) {
				err = nil
			}
		}
		if present.CancelledEarly() {
			return true, err
		}
		// A repair or replay must not repeat the effect of a resent message. So it treats the present claim as the same
		// task even if the payloads differ. A different payload is then dead-lettered as a conflict.
		restarts := t.Repair != nil || t.Run > stored.Run || t.Resubmitted && stored.Status != claim.StatusInProgress
		same := present != nil && !present.AwaitsMessage() && (restarts || hadPayload(present, t))
		completed := same && present.Status == claim.StatusCompleted
		if err != nil || same && onlyCreated(stored) || completed && !own {
			return true, err
		}
		if completed {
			closed, err := a.Claims.Supersede(ctx, former.ID, t.ExecutionID)
			if closed != nil && stored.Status != claim.StatusCancelled {
				a.Log.LogAttrs(ctx, slog.LevelWarn, "task cancelled: a resend has completed it", slog.String("task", former.ID), slog.String("type", t.Type),
					slog.String("effect", closed.Effect()), slog.String("resend", t.ExecutionID))
			}
			if closed != nil || err != nil {
				return true, err
			}
		}
	}
	t.ExecutionID = former.ID
	if matches {
		t.Fingerprint, t.Digits = stored.Fingerprint, stored.Digits
		if max(t.Run, stored.Run) == 1 {
			// In the first run, use the payload as it was decoded when the claim was created, because a downstream may
			// reject a known idempotency key with a different request. A replay uses the current decoding, since the old
			// one may have caused the failure.
			t.Payload = former.Payload
		}
	}
	return own, nil
}

// hadPayload reports whether a claim has the task's payload, or had it before a repair.
func hadPayload(c *claim.Claim, t *worker.Task) bool {
	is := func(fingerprint, digits string) bool {
		return fingerprint == t.Fingerprint && message.SameDigits(digits, t.PayloadDigits())
	}
	return is(c.Fingerprint, c.Digits) || slices.ContainsFunc(c.Repairs, func(r claim.Repair) bool { return is(r.Fingerprint, r.Digits) })
}

// onlyCreated reports whether a claim is still in its first attempt, and records no progress, such as a started call or
// a finished step.
func onlyCreated(c *claim.Claim) bool {
	return c.Status == claim.StatusInProgress && c.Fence == 1 && !c.Released && c.Round() == 1 && len(c.Steps) == 0 &&
		!c.Pending.CallStarted && c.Pending.Accepted == nil && (c.Workflow == nil || len(c.Workflow.Entries) == 0)
}

// Existing returns the former id under which the message has a claim on the primary replica, or "".
func (list Claims) Existing(ctx context.Context, claims *claim.Manager) (string, error) {
	found, _, err := list.Find(ctx, claims.ReadPrimary)
	return found.ID, err
}

// Find looks for a task's claim under the ids that an earlier release or configuration gave it. It returns the
// first Claim whose claim has a matching payload, and that claim. Failing that, it returns the first Claim that has
// SameKey set and has a claim, whatever its payload. The callback must return nil if an id has no claim.
//
// Find ignores a claim that was created under -type-from. That is the present claim of another message, whose type
// happens to be the one that this message has without the flag.
func (list Claims) Find(ctx context.Context, read func(ctx context.Context, id string) (*claim.Claim, error)) (found Claim, c *claim.Claim, err error) {
	for _, f := range list {
		stored, err := read(ctx, f.ID)
		switch {
		case err != nil:
			return Claim{}, nil, err
		case stored == nil, stored.AwaitsMessage(), stored.HasTypeFrom():
		case stored.Matches("", f.Payload):
			return f, stored, nil
		case f.SameKey && c == nil: // The key was used with another payload. Return this claim, unless one of the remaining claims matches.
			found, c = f, stored
		}
	}
	return found, c, nil
}
