package execution

import (
	"encoding/json/jsontext"
	"slices"
	"time"

	"oneeffect/internal/message"
)

// Repair records that an operator replaced the payload of an execution (claim/C20).
type Repair struct {
	Run     int       `json:"run"` // the first run with the new payload
	At      time.Time `json:"at"`
	By      string    `json:"by,omitzero"`
	Reason  string    `json:"reason"`
	Request string    `json:"request"` // the fingerprint of the type and the new payload
	Digits  string    `json:"digits,omitzero"`

	// The payloads are stored separately. Store.LoadState omits them.
	Before jsontext.Value `json:"-"`
	After  jsontext.Value `json:"-"`
}

// RequestOf returns the fingerprint of the payload that the given run uses. digits tells apart payloads that have the
// same fingerprint but differ in long decimals; see message.Digits.
func (e Execution) RequestOf(run int) (request, digits string) {
	for _, r := range slices.Backward(e.Repairs) {
		if r.Run <= run {
			return r.Request, r.Digits
		}
	}
	return e.Request, e.Digits
}

// payloadOf returns the payload that a run used. If a repair supplied that payload, repairedIn is the run
// that the repair started; otherwise it is 0.
func (e Execution) payloadOf(run int) (payload jsontext.Value, repairedIn int) {
	for _, r := range e.Repairs {
		if r.Run > run {
			return r.Before, repairedIn
		}
		repairedIn = r.Run
	}
	return e.Payload, repairedIn
}

// BarRepair returns a change that forbids a repair of the failed run, that is, replacing its payload. A resolve writes
// this change before it writes the claim, if the claim still allows a repair. A repair writes only the execution, so
// without this change a resolve and a concurrent repair could both succeed.
func BarRepair(current Execution) Change {
	return Change{From: Failed, FromRun: current.Run, Status: Failed, ResolvingRun: current.Run}
}

// HadRequest reports whether the fingerprint (request and digits) matches the execution's original payload, or a
// payload that an operator's repair has supplied.
func (e Execution) HadRequest(request, digits string) bool {
	return e.Request == request && message.SameDigits(e.Digits, digits) ||
		slices.ContainsFunc(e.Repairs, func(r Repair) bool { return r.Request == request && message.SameDigits(r.Digits, digits) })
}

// Repair adds an operator's corrected payload to c, a change that starts a new run. request is the fingerprint of
// that payload.
func (c *Change) Repair(current Execution, payload jsontext.Value, request string) {
	c.Note.What = "replayed with a repaired payload"
	c.Reopened.Repairs = append(slices.Clip(current.Repairs), Repair{
		Run: c.Reopened.Run, At: c.Note.At, By: c.Note.By, Reason: c.Note.Detail,
		Request: request, Digits: message.Digits(payload), Before: current.Payload, After: payload,
	})
	c.Reopened.NotAfter = current.NotAfter
}
