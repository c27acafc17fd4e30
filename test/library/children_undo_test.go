package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/test/support/prose"
)

// deployTransfer deploys a parent, and the children "locked", which is exclusive, "free", and "above", which has a locked child.
func (h *household) deployTransfer(parent func(*parentFlow) (string, error)) (worker *oneeffect.Worker) {
	h.deployHandlers(func(w *oneeffect.Worker) {
		act := func(_ context.Context, t oneeffect.Task[string]) (string, error) { return h.act(t.Payload) }
		oneeffect.HandleWorkflow(w, "t", parent)
		oneeffect.Handle(w, "locked", idempotent, act, oneeffect.WithExclusive(func(string) string { return "account" }))
		oneeffect.Handle(w, "free", idempotent, act)
		oneeffect.HandleWorkflow(w, "above", gathers(childList("locked:below")))
		worker = w
	})
	return worker
}

// refunds returns a workflow that fails after its children, and compensates them and the steps around them.
func (h *household) refunds(specs string) func(*parentFlow) (string, error) {
	nothing := func(context.Context, anyTask) (int, error) { return 0, nil }
	return func(wf *parentFlow) (string, error) {
		_, _ = oneeffect.RunStep(wf, "before", idempotent, nothing)
		wf.Compensate("undo-before", idempotent, h.tries("earlier"))
		oneeffect.RunChildren[string](wf, "debits", childList(specs))
		wf.Compensate("undo-debits", idempotent, h.tries("refund"))
		wf.Sleep("nap", time.Minute)
		_, _ = oneeffect.RunStep(wf, "after", idempotent, nothing)
		wf.Compensate("undo-after", idempotent, h.tries("later"))
		return "", errors.New("called off")
	}
}

// A compensation of exclusive children never starts, and the failure names them (worker/W21).
func TestCompensate_NeverUndoesExclusiveChildren(t *testing.T) {
	const stopped = "WorkflowStopped & undo-debits & undo-before & "
	for specs, want := range map[string]struct{ calls, dead, effect string }{
		"free:a locked:b":      {"a b later", stopped + "/2/c1", journal.EffectPartial},
		"above:a free:b":       {"b below later", stopped + "/1/c0", journal.EffectPartial},
		"free:a free:b":        {"a b earlier later refund", "WorkflowFailed", journal.EffectCompensated},
		"free:a locked:refuse": {"a earlier later refund refuse", "WorkflowFailed", journal.EffectCompensated},
	} {
		t.Run(specs, func(t *testing.T) {
			inHousehold(t, func(h *household) {
				h.deployTransfer(h.refunds(specs))
				h.produce("7", "1")
				h.expect(5*time.Minute, want.calls, "FAILED", want.dead)
				h.resubmit("1")
				h.expect(time.Minute, want.calls, "FAILED", want.dead)
				if c := h.read(parentID); c.Effect() != want.effect || prose.Names(c.Failure.Description, "/1/c0 & /2/c1") {
					t.Errorf("the failure is %+v", c.Failure)
				}
			})
		})
	}
}

// An erase removes a child's key, but does not let the compensation start (worker/W21).
func TestCompensate_NeverUndoesAnErasedExclusiveChild(t *testing.T) {
	inHousehold(t, func(h *household) {
		w, child := h.deployTransfer(h.refunds("locked:a")), claim.ChildID(parentID, 1)
		h.produce("7", "1")
		h.expect(30*time.Second, "a", claim.WaitSleeping, "")
		h.Must(w.Erase(h.Context(), oneeffect.Ref{Key: child}))
		h.expect(5*time.Minute, "a later", "FAILED", "WorkflowStopped & "+child)
	})
}

// The stopped task continues once its function undoes the child with another (worker/W21).
func TestCompensate_CorrectedFunctionUndoesWithAChild(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deployTransfer(func(wf *parentFlow) (string, error) {
			oneeffect.RunChildren[string](wf, "debits", childList("locked:debit"))
			wf.Compensate("undo", idempotent, h.tries("unlocked"))
			return "", errors.New("called off")
		})
		h.produce("7", "1")
		h.expect(time.Minute, "debit", "FAILED", "WorkflowStopped")
		h.deployTransfer(func(wf *parentFlow) (string, error) {
			oneeffect.RunChildren[string](wf, "debits", childList("locked:debit"))
			return "refunded", oneeffect.RunChildren[string](wf, "refunds", childList("locked:refund"))[0].Err
		})
		h.resubmit("1")
		h.expect(time.Minute, "debit refund", "refunded", "")
	})
}

// The compensations of a step finish if release 0.8.0 has begun one (worker/W21).
func TestCompensate_BegunCompensationFinishes(t *testing.T) {
	inHousehold(t, func(h *household) {
		parent := func(first tryFunc) func(*parentFlow) (string, error) {
			return func(wf *parentFlow) (string, error) {
				oneeffect.RunChildren[json.RawMessage](wf, "debits", childList("free:a"))
				wf.Compensate("second", idempotent, h.tries("second"))
				wf.Compensate("first", idempotent, first)
				return "", errors.New("called off")
			}
		}
		h.deployTransfer(parent(func(context.Context, anyTask) error { return oneeffect.RetryAfter(time.Minute, nil) }))
		h.produce("7", "1")
		h.expect(30*time.Second, "a", claim.WaitRetrying, "")
		// That release would have begun it for an exclusive child too.
		record := h.OpenCosmos("editor").Claims().Record(claim.ChildID(parentID, 1))
		child, err := record.Read(h.Context())
		h.Must(err)
		child.Claim.Exclusion.Key = "account"
		_, err = record.Replace(h.Context(), child.Claim, child.ETag)
		h.Must(err)
		h.deployTransfer(parent(h.tries("first")))
		h.expect(5*time.Minute, "a first second", "FAILED", "WorkflowFailed")
	})
}
