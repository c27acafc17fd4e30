package client_test

import (
	"reflect"
	"strings"
	"testing"

	"oneeffect/client"
	"oneeffect/internal/tasks"
)

// The client declares Execution and Page separately from the API's response types, so the compiler cannot
// check that their fields match.
func TestResponses_HaveOnlyFieldsOfTheAPI(t *testing.T) {
	wantSubset(t, "Execution", reflect.TypeFor[client.Execution](), reflect.TypeFor[tasks.Task]())
	wantSubset(t, "Page", reflect.TypeFor[client.Page](), reflect.TypeFor[tasks.ExecutionPage]())
}

// neverSet lists the fields of client.Execution that the API never sends. They come from shared types: other responses
// use the reason and etag of Summary, and Execution.Waiting uses the field "until" of Cause.
var neverSet = map[string]bool{"Execution.reason": true, "Execution.etag": true, "Execution.failure.until": true}

func wantSubset(t *testing.T, path string, part, whole reflect.Type) {
	t.Helper()
	sent := jsonFields(whole)
	for name, field := range jsonFields(part) {
		if at := path + "." + name; sent[name] != nil {
			wantSubset(t, at, field, sent[name])
		} else if !neverSet[at] {
			t.Errorf("the API does not send %s", at)
		}
	}
}

// jsonFields returns the fields of a struct, or of the struct in a pointer, slice or map.
func jsonFields(t reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return jsonFields(t.Elem())
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(t) {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
				fields[name] = f.Type
			}
		}
	}
	return fields
}
