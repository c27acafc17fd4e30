package dashboard

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net/http"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/operate/advice"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
)

// EraseForm returns the form that erases the task's data, or nil. It is not a step of the advice, because no
// situation calls for an erase. An erased task has the form too, to finish an interrupted erase.
func (t task) EraseForm() *stepForm {
	if !t.CanOperate || t.eraseAddress == "" || t.Status == execution.Running || t.Family.Use.Needed {
		return nil
	}
	f := &stepForm{Of: t, ID: "erase", Address: t.eraseAddress, Hidden: []field{{"nonce", rand.Text()}}}
	f.retain(t.rejected)
	return f
}

// EraseNeedsCancel reports whether an erase would reject the task as half done.
func (t task) EraseNeedsCancel() bool {
	parentCancelled := t.ParentID != "" && t.Offers.Barred
	return t.Failed() && deadletter.NeedsConfirmation(t.Effect) && !parentCancelled && !t.FailedAfterTries()
}

// CancelForErase returns the cancel form of a half-done execution, whose advice has none. It is nil for any other task.
func (t task) CancelForErase() *stepForm {
	if t.Offers.Cancel || t.ExecutionID == "" {
		return nil
	}
	f := &stepForm{Step: advice.Step{Do: advice.Cancel}, Of: t, Name: "cancel", ID: "cancel"}
	f.Address, f.Hidden = t.target(f.Step)
	return f
}

// eraseClaim handles the erase form of a task on an existing queue.
func (s *Server) eraseClaim(r *http.Request, source Source, id string, a *action) error {
	reason := r.PostForm.Get("reason")
	if err := cmp.Or(checkReason(reason), checkClaimID(id)); err != nil {
		return err
	}
	done, err := source.Erase(r.Context(), operator.EraseRequest{Confirm: func() bool { return r.PostForm.Has("halfDone") }, Reason: reason}, id)
	if len(done.Claims) > 0 {
		s.logAction(r, "erase", source, id, len(done.Claims))
	}
	if _, rejected := errors.AsType[operator.EraseError](err); rejected {
		return &problem{Status: http.StatusConflict, Title: "Not erased", Detail: err.Error()}
	} else if err != nil {
		return unavailable(err.Error() + "; send this form again to finish the erase")
	}
	a.done, a.warnings = confirmations["erase"], done.Warnings
	return nil
}
