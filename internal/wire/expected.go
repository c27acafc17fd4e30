package wire

import (
	"encoding/json"
	"fmt"

	"oneeffect/internal/shape"
)

// Expected describes the value that a resolve of Step or the signal named Signal should have.
type Expected struct {
	Step   string `json:"step,omitzero"`
	Signal string `json:"signal,omitzero"`
	// Example has the fields that the handler reads, with zero values, or null for any type.
	Example json.RawMessage `json:"example"`
	// CaseSensitive reports that a field's name must have the case of the example.
	CaseSensitive bool `json:"caseSensitive,omitzero"`
	// Nullable reports that the handler reads null as nil.
	Nullable bool `json:"nullable,omitzero"`
	// Others describes the remaining signals, if the workflow waits for several with WaitForAny.
	Others []ExpectedSignal `json:"others,omitempty"`
}

// ExpectedSignal describes the value of one signal, with the fields of Expected.
type ExpectedSignal struct {
	Signal   string          `json:"signal"`
	Example  json.RawMessage `json:"example"`
	Nullable bool            `json:"nullable,omitzero"`
}

// ShapeOf returns the example of the named signal, or for "" that of a resolve. If e is nil or
// describes something else, the result accepts every value.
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

// CheckSignal returns an error if e describes the named signal, and value is empty, sets none of
// its fields or has the wrong type. e may be nil.
func CheckSignal(e *Expected, name string, value []byte) error {
	return signalMisfit(e, name, value, shape.Example.CheckInput)
}

// CheckSignalFields is a lenient CheckSignal. It rejects only what is certainly a mistake: a non-empty object that sets
// no expected field.
func CheckSignalFields(e *Expected, name string, value []byte) error {
	return signalMisfit(e, name, value, shape.Example.Check)
}

// CheckValueHeader asks the API to reject a signal with an unexpected value, instead of accepting it with a warning.
// It is a header because earlier releases ignore an unknown header, but not an unknown parameter.
const CheckValueHeader = "Check-Value"

// The values of CheckValueHeader.
const (
	CheckFields = "fields" // as CheckSignalFields
	CheckStrict = "strict" // as CheckSignal
)

// signalMisfit runs check on a signal's value. Its error also explains what the workflow would do with that value.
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
