package control

import (
	"cmp"
	"encoding"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// decode strictly decodes one JSON object into a struct. It rejects unknown or duplicate fields, wrong
// types and trailing data. The error lists every invalid field, so a client can fix them all at once.
func decode(data []byte, into any) error {
	if len(data) == 0 {
		return errors.New("the body is empty; send a JSON object")
	}
	var object jsontext.Value
	if err := json.Unmarshal(data, &object); err != nil {
		return fmt.Errorf("the body is not one JSON document: %w", err)
	}
	return errors.Join(decodeObject("", object, reflect.ValueOf(into).Elem())...)
}

func decodeObject(at string, object jsontext.Value, into reflect.Value) (mistakes []error) {
	var members map[string]jsontext.Value
	if object.Kind() != '{' || json.Unmarshal(object, &members) != nil {
		return []error{fmt.Errorf("%s: must be a JSON object", cmp.Or(at, "the body"))}
	}
	fields := make(map[string]reflect.Value)
	for i := range into.NumField() {
		name, _, _ := strings.Cut(into.Type().Field(i).Tag.Get("json"), ",")
		fields[name] = into.Field(i)
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		field, known := fields[name]
		path := strings.TrimPrefix(at+"."+name, ".")
		switch {
		case !known:
			mistakes = append(mistakes, fmt.Errorf("%s: unknown field; valid fields are %s",
				path, strings.Join(slices.Sorted(maps.Keys(fields)), ", ")))
		case field.Kind() == reflect.Struct:
			mistakes = append(mistakes, decodeObject(path, members[name], field)...)
		default:
			if err := json.Unmarshal(members[name], field.Addr().Interface()); err != nil {
				mistakes = append(mistakes, fmt.Errorf("%s: want %s, not %s", path, wanted(field), members[name]))
			}
		}
	}
	return mistakes
}

// wanted describes the JSON type that a field accepts, for error messages.
func wanted(field reflect.Value) string {
	if _, ok := field.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return `a duration like "1.5s"`
	}
	switch field.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool, reflect.Pointer:
		return "true or false"
	case reflect.Int:
		return "an integer"
	case reflect.Uint64:
		return "a non-negative integer"
	case reflect.Float64:
		return "a number"
	default:
		return "an object"
	}
}
