package wire

import (
	"encoding/json"
	"fmt"

	"oneeffect/internal/core/shape"
)

// Expected describes the JSON that a task expects: the result with which an operator resolves Step, or the value
// of the signal named Signal.
type Expected struct {
	Step   string `json:"step,omitzero"`
	Signal string `json:"signal,omitzero"`
	// Example shows the fields that the handler reads, each with its zero value, or with null if any type is accepted.
	Example json.RawMessage `json:"example"`
	// CaseSensitive reports that field names must be capitalised exactly as in Example.
	CaseSensitive bool `json:"caseSensitive,omitzero"`
	// Nullable reports that the value may be null, which the handler reads as nil.
	Nullable bool `json:"nullable,omitzero"`
	// Others describes the remaining signals, if the workflow waits for several with WaitForAny.
	Others []ExpectedSignal `json:"others,omitempty"`
}

// ExpectedSignal describes the value that a workflow expects for one signal. Its fields mean the same as in
// Expected.
type ExpectedSignal struct {
	Signal   string          `json:"signal"`
	Example  json.RawMessage `json:"example"`
	Nullable bool            `json:"nullable,omitzero"`
}

// ShapeOf returns an example of the JSON value that the named signal must have. If signal is "", the example is for the
// step result that an operator supplies in a resolve. If e is nil or has no such example, ShapeOf returns the zero
// Example, which accepts every value.
func ShapeOf(e *Expected, signal string) shape.Example {
	if e == nil {
		return shape.Example{}
	}
	for _, s := range append([]ExpectedSignal{{e.Signal, e.Example, e.Nullable}}, e.Others...) {
		if s.Signal == signal && string(s.Example) != "null" {
			return shape.Example{JSON: string(s.Example), CaseSensitive: e.CaseSensitive, Nullable: s.Nullable}
		}
	}
	return shape.Example{}
}

// CheckSignal validates the value of the named signal against the JSON that e expects for it, if any. It returns
// an error if value is empty, has the wrong type or sets none of the expected fields. e may be nil.
func CheckSignal(e *Expected, name string, value []byte) error {
	return signalMisfit(e, name, value, shape.Example.CheckInput)
}

// CheckSignalFields is a lenient CheckSignal. It rejects only what is certainly a mistake: a non-empty object that sets
// no expected field.
func CheckSignalFields(e *Expected, name string, value []byte) error {
	return signalMisfit(e, name, value, shape.Example.Check)
}

// CheckValueHeader asks the API to reject a signal with an unexpected value, instead of accepting it with a warning.
const CheckValueHeader = "Check-Value"

// The values of CheckValueHeader.
const (
	CheckFields = "fields" // reject only a non-empty object that sets none of the expected fields
	CheckStrict = "strict" // validate the signal's value with CheckSignal
)

// signalMisfit uses check to compare a signal's value with the JSON shape that the workflow expects. Its error
// also explains what the workflow would do with that value.
func signalMisfit(e *Expected, name string, value []byte, check func(shape.Example, []byte) error) error {
	example := ShapeOf(e, name)
	switch cause := check(example, value); {
	case cause == nil || name == "":
		return nil
	case !example.Decodes(value):
		return fmt.Errorf("the workflow ignores such a signal %q and continues to wait, because %w", name, cause)
	default:
		return fmt.Errorf("the workflow reads such a signal %q as %s and continues with that, because %w", name, example.ReadAs(value), cause)
	}
}
