package journal

import (
	"slices"

	"oneeffect/internal/core/handler"
)

// UsedRoute describes how finished steps of a workflow were called. Steps that were called in the same way share one
// UsedRoute. That keeps the claim small, which matters because Cosmos DB charges for each write by the claim's size.
type UsedRoute struct {
	handler.Route     // the downstream, and how the idempotency key was sent
	KeyRun        int `json:"keyRun,omitzero"` // the run in which a replay or repair chose a new key, or 0
}

// NoteSent records in a workflow step's entry where its call went, and with which key. It does nothing for a
// fixed list of steps.
func (j *Journal) NoteSent(task, step string, sent handler.Sent) {
	i := j.entryOf(step)
	if i < 0 || sent == (handler.Sent{}) {
		return
	}
	used := UsedRoute{Route: handler.Route{Sent: sent}, KeyRun: j.KeyRun}
	for _, form := range []handler.KeyForm{handler.Bare, handler.UUID, handler.Hashed, handler.Quoted} {
		if form.Write(j.Key(task, step)) == sent.Key {
			used.Form, used.Key = form, ""
			break
		}
	}
	w := j.Edit()
	if !slices.Contains(w.Routes, used) {
		w.Routes = append(slices.Clip(w.Routes), used)
	}
	w.Entries = slices.Clone(w.Entries)
	w.Entries[i].Route = slices.Index(w.Routes, used) + 1
}

// SentBy returns where the call of a workflow step's entry went and with which key, as NoteSent recorded
// it. It returns the zero value if nothing was recorded.
func (j *Journal) SentBy(task string, e Entry) handler.Sent {
	w := j.Workflow
	if e.Route < 1 || e.Route > len(w.Routes) {
		return handler.Sent{}
	}
	used := w.Routes[e.Route-1]
	return used.With(j.stepKey(task, e.Name, used.KeyRun))
}
