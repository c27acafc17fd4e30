package wire

import "errors"

// Fix names the fields that a rejected replay or resolve needs to change. The text of an error states only facts,
// because taskctl, the dashboard and the API each have their own name for a field.
type Fix struct {
	Set  string `json:"set,omitzero"`  // the request's fields to send, separated by spaces
	Omit string `json:"omit,omitzero"` // the request's field to leave out
}

// The fields that a Fix can name.
const (
	FieldAssert = "assertNothingApplied"
	FieldNewKey = "newKey"
	FieldStep   = "step"
	FieldAll    = "all"
	FieldValue  = "value"
	FieldForce  = "force"

	FieldForgetSignals = "forgetSignals"
	FieldOutOfOrder    = "outOfOrder"
	FieldEarly         = "early"
)

type fixError struct {
	error
	fix Fix
}

func (e fixError) Unwrap() error { return e.error }

// For returns err with the fix attached.
func (f Fix) For(err error) error {
	if f == (Fix{}) {
		return err
	}
	return fixError{err, f}
}

// FixOf returns the fix that is attached to err, or the zero Fix.
func FixOf(err error) Fix {
	e, _ := errors.AsType[fixError](err)
	return e.fix
}
