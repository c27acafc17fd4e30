// Package shape describes the JSON that a handler expects from an operator or a signal, and
// detects a value whose field names were guessed. A decoder skips unknown fields, so the
// handler would act on zero values.
//
// An example is built from a Go type or from jq expressions, never from a value, so it contains
// no user data.
package shape

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// Limits of an example, which every write of its claim pays for.
const (
	MaxBytes = 1 << 10
	MaxDepth = 4 // of objects and arrays
)

// Example is stored in a claim. The zero value accepts everything.
type Example struct {
	// JSON is text, because Cosmos DB may reorder fields. In it, null stands for any value, and an
	// empty object or array for any content.
	JSON          string `json:"json"`
	CaseSensitive bool   `json:"caseSensitive,omitzero"` // jq is; encoding/json is not
}

// Check returns an error if value is a non-empty object that sets no field of the example, or an
// array that contains one. Null does not set a field. Invalid JSON and wrong types are left to the decoder.
func (e Example) Check(value []byte) error {
	if !e.misses(decode([]byte(e.JSON)), decode(value)) {
		return nil
	}
	return fmt.Errorf("the value sets none of the expected fields: write it like %s", e.JSON)
}

// decode returns nil for invalid JSON.
func decode(text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	if d.UseNumber(); d.Decode(&value) != nil {
		return nil
	}
	return value
}

func (e Example) misses(want, got any) bool {
	switch got := got.(type) {
	case map[string]any:
		fields, _ := want.(map[string]any)
		return len(fields) > 0 && len(got) > 0 && !e.setsAny(fields, got)
	case []any:
		items, _ := want.([]any)
		for _, item := range got {
			if len(items) > 0 && e.misses(items[0], item) {
				return true
			}
		}
	}
	return false
}

func (e Example) setsAny(want, got map[string]any) bool {
	for expected, inner := range want {
		for name, value := range got {
			if same := name == expected || !e.CaseSensitive && strings.EqualFold(name, expected); same && value != nil && !e.misses(inner, value) {
				return true
			}
		}
	}
	return false
}
