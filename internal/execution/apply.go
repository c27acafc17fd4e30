package execution

import (
	"slices"
	"time"
)

// With returns the execution as it is stored after a change.
func (e Execution) With(c Change) Execution {
	e.Status = c.Status
	if !c.EndedAt.IsZero() {
		e.EndedAt = c.EndedAt
	}
	if c.Result != nil {
		e.Result = c.Result
	}
	if c.Failure != nil {
		e.Failure = c.Failure
	}
	if r := c.Reopened; r != nil {
		e.Run, e.EndedAt, e.Failure = r.Run, time.Time{}, nil
		if !r.Deadline.IsZero() {
			e.Deadline, e.Asserted, e.NewKey = r.Deadline, r.Asserted, r.NewKey
		}
	}
	if j := c.Joined; j != nil {
		e.Children = slices.Clone(e.Children)
		e.Children[j.Index] = j.Child
	}
	if c.Note != (Note{}) {
		e.History = append(slices.Clip(e.History), c.Note)
	}
	return e
}
