package oneeffect

import (
	"encoding/json"
	"fmt"
	"reflect"

	"oneeffect/internal/message"
)

// intoResult is into for the result of a step. It rejects a null that the step cannot have
// returned, which would decode into a zero value.
func intoResult[R any](target *R) func(message.StepResult) error {
	return func(r message.StepResult) error {
		if r.Value.Kind() == 'n' && !mayEncodeAsNull(reflect.TypeFor[R]()) {
			return fmt.Errorf("null is not a value of %v", reflect.TypeFor[R]())
		}
		return into(target)(r)
	}
}

func mayEncodeAsNull(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return true
	}
	return reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]())
}
