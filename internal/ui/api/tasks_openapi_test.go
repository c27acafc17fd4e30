package api_test

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
)

type schema struct {
	Ref        string `json:"$ref"`
	Items      *schema
	Properties map[string]schema
}

// The console's tests validate its responses, but no response has every optional field.
func TestTasksOpenAPI_HasTheFieldsOfItsGoTypes(t *testing.T) {
	var document struct {
		Servers    []struct{ URL string }
		Components struct{ Schemas map[string]schema }
	}
	text, err := os.ReadFile("tasks.openapi.json")
	if err == nil {
		err = json.Unmarshal(text, &document)
	}
	if err != nil || len(document.Servers) == 0 {
		t.Fatalf("servers %v, error %v", document.Servers, err)
	}
	var compare func(at string, s schema, goType reflect.Type)
	compare = func(at string, s schema, goType reflect.Type) {
		if s.Ref != "" {
			s = document.Components.Schemas[path.Base(s.Ref)]
		}
		if goType.Kind() == reflect.Pointer {
			goType = goType.Elem()
		}
		switch {
		case goType.Implements(reflect.TypeFor[json.Marshaler]()): // a time, or any JSON value
		case goType.Kind() == reflect.Slice && s.Items == nil:
			t.Errorf("%s is not documented as an array", at)
		case goType.Kind() == reflect.Slice:
			compare(at, *s.Items, goType.Elem())
		case goType.Kind() == reflect.Struct:
			var names []string
			for _, field := range reflect.VisibleFields(goType) {
				if field.Anonymous || !field.IsExported() || field.Tag.Get("json") == "-" { // the fields of an embedded struct follow
					continue
				}
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				names = append(names, name)
				compare(at+"."+name, s.Properties[name], field.Type)
			}
			slices.Sort(names)
			if documented := slices.Sorted(maps.Keys(s.Properties)); !slices.Equal(documented, names) {
				t.Errorf("%s documents %q, but has %q", at, documented, names)
			}
		}
	}
	schemas := document.Components.Schemas
	compare("list", schemas["TaskList"], reflect.TypeFor[tasks.Page]())
	compare("totals", schemas["Totals"], reflect.TypeFor[queues.Totals]())
	compare("figure", schemas["Figure"], reflect.TypeFor[overview.Figure]())
	compare("check", schemas["Check"], reflect.TypeFor[overview.Check]())
	compare("work", schemas["TypeWork"], reflect.TypeFor[overview.TypeWork]())
	compare("waits", schemas["WaitGroup"], reflect.TypeFor[queues.WaitGroup]())
	compare("workflow", schemas["Task"].Properties["workflow"], reflect.TypeFor[wire.Workflow]())
	compare("schedule", schemas["Schedule"], reflect.TypeFor[queues.ScheduleView]())
	compare("cancellation", schemas["Claim"].Properties["cancellation"], reflect.TypeFor[claim.Cancellation]())
}
