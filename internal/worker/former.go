package worker

import (
	"context"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// Former is a task as an earlier release or configuration derived it from the same message.
// A worker never creates a claim for it, but continues one that exists (W8).
type Former struct {
	ID      string
	Payload jsontext.Value
	// SameKey reports that ID stands for the task's present key. Its claim then applies
	// even with another payload. A key that was misread may belong to an unrelated message.
	SameKey bool
}

// findFormer switches the task to the first of its former claims that exists.
func (a *attempt) findFormer(ctx context.Context) error {
	t := &a.task
	former, stored, err := a.formerClaim(ctx, t.Formers)
	if stored == nil || err != nil {
		return err
	}
	if stored.Status != claim.StatusCompleted && former.ID != t.ExecutionID {
		// A resend that had no former claim may have finished the task since. Or the create of a stopped
		// worker has landed after this task started under its present id.
		present, err := a.Claims.ReadPrimary(ctx, t.ExecutionID)
		corrects := t.Repair != nil // so its payload does not identify the task
		same := present != nil && (corrects || present.Fingerprint == t.Fingerprint && message.SameDigits(present.Digits, t.digits()))
		if err != nil || same && (present.Status == claim.StatusCompleted || onlyCreated(stored)) {
			return err
		}
	}
	t.ExecutionID = former.ID
	a.traceTask(ctx)
	if stored.Matches("", former.Payload) {
		t.Fingerprint, t.Digits = stored.Fingerprint, stored.Digits
		if max(t.Run, stored.Run) == 1 {
			// A downstream may reject a known key with another request. A replay gets the present
			// payload, because the former one may be why the run failed.
			t.Payload = former.Payload
		}
	}
	return nil
}

// onlyCreated reports whether a claim records nothing but its first acquisition.
func onlyCreated(c *claim.Claim) bool {
	return c.Status == claim.StatusInProgress && c.Fence == 1 && !c.Released && len(c.Steps) == 0 &&
		!c.Pending.CallStarted && c.Pending.Accepted == nil && (c.Workflow == nil || len(c.Workflow.Entries) == 0)
}

// formerClaim returns the first former task that has a claim, and that claim, or nil.
func (w *Worker) formerClaim(ctx context.Context, formers []Former) (Former, *claim.Claim, error) {
	return FormerClaim(ctx, w.Claims.ReadPrimary, formers)
}

// FormerClaim is the worker's search of formers. read returns nil if an id has no claim.
func FormerClaim(ctx context.Context, read func(ctx context.Context, id string) (*claim.Claim, error), formers []Former) (found Former, c *claim.Claim, err error) {
	for _, f := range formers {
		stored, err := read(ctx, f.ID)
		switch {
		case err != nil:
			return Former{}, nil, err
		case stored == nil:
		case stored.Matches("", f.Payload):
			return f, stored, nil
		case f.SameKey && c == nil: // a conflict, unless a later one matches
			found, c = f, stored
		}
	}
	return found, c, nil
}
