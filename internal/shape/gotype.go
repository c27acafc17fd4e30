package shape

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// examples caches Of by type: a workflow declares its steps again in every attempt.
var examples sync.Map

// Of returns an example of what encoding/json decodes into a T. It calls no method of T.
func Of[T any]() Example {
	t := reflect.TypeFor[T]()
	cached, _ := examples.Load(t)
	e, known := cached.(Example)
	if !known {
		e = nodeOf(t, nil).Example(false)
		examples.Store(t, e)
	}
	return e
}

// nodeOf describes t. outer has the types that contain it, which limits depth and recursion.
func nodeOf(t reflect.Type, outer []reflect.Type) *Node {
	implements := reflect.PointerTo(t).Implements
	switch kind := t.Kind(); {
	case slices.Contains(outer, t) || len(outer) > 2*MaxDepth: // a level may also have a pointer
		return &Node{}
	case kind == reflect.Pointer:
		return nodeOf(t.Elem(), append(outer, t))
	case t == reflect.TypeFor[time.Time]():
		return &Node{sample: `"0001-01-01T00:00:00Z"`}
	case implements(reflect.TypeFor[json.Unmarshaler]()):
		return &Node{}
	case t == reflect.TypeFor[json.Number](), reflect.Int <= kind && kind <= reflect.Float64 && !implements(textUnmarshaler):
		return &Node{sample: "0"}
	case implements(textUnmarshaler), kind == reflect.String, kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &Node{sample: `""`}
	case kind == reflect.Bool:
		return &Node{sample: "false"}
	case kind == reflect.Slice, kind == reflect.Array:
		return &Node{item: nodeOf(t.Elem(), append(outer, t))}
	case kind == reflect.Map:
		return &Node{sample: "{}"}
	case kind == reflect.Struct:
		return structOf(t, append(outer, t))
	}
	return &Node{}
}

var textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()

// structOf lists the fields of t, and then those that its embedded structs add.
func structOf(t reflect.Type, outer []reflect.Type) *Node {
	n := &Node{}
	for level := []reflect.Type{t}; len(level) > 0; level = level[1:] {
		for f := range level[0].Fields() {
			name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			inner := f.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			switch embeds := f.Anonymous && inner.Kind() == reflect.Struct; {
			case f.Tag.Get("json") == "-", !f.IsExported() && !embeds:
			case embeds && name == "":
				if !slices.Contains(outer, inner) {
					level, outer = append(level, inner), append(outer, inner)
				}
			case !slices.ContainsFunc(n.fields, func(earlier field) bool { return earlier.name == cmp.Or(name, f.Name) }):
				value := nodeOf(f.Type, outer)
				if slices.Contains(strings.Split(options, ","), "string") && slices.Contains([]string{"0", "false", `""`}, value.sample) {
					value.sample = strconv.Quote(value.sample)
				}
				n.fields = append(n.fields, field{cmp.Or(name, f.Name), value})
			}
		}
	}
	return n
}
