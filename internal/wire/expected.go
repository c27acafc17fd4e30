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
}

// CheckSignal returns an error if e describes the named signal, and value sets none of its
// fields. e may be nil.
func CheckSignal(e *Expected, name string, value []byte) error {
	if e == nil || e.Signal == "" || e.Signal != name {
		return nil
	}
	if err := (shape.Example{JSON: string(e.Example), CaseSensitive: e.CaseSensitive}).Check(value); err != nil {
		return fmt.Errorf("the workflow would read signal %q as empty, because %w", name, err)
	}
	return nil
}
