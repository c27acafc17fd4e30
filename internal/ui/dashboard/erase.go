package dashboard

import (
	"crypto/rand"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
)

// EraseForm returns the form that erases the task's data, or nil. It is not a step of the advice, because no
// situation calls for an erase. An erased task has the form too, to finish an interrupted erase. A marker has
// no data left to erase.
func (t task) EraseForm() *stepForm {
	if !t.CanOperate || t.eraseAddress == "" || t.Status == tasks.Running || t.Family.Use.Needed || t.Expired {
		return nil
	}
	f := &stepForm{Of: t, ID: "erase", Address: t.eraseAddress, Hidden: []field{{"nonce", rand.Text()}}}
	f.retain(t.rejected)
	return f
}

// EraseNeedsCancel reports whether an erase would reject the task as half done.
func (t task) EraseNeedsCancel() bool {
	parentCancelled := t.ParentID != "" && t.Offers.Barred
	return t.Failed() && t.MayBeHalfDone() && !parentCancelled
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
