package amqpvalue

import "reflect"

// SplitDescribed returns the parts of a described value that go-amqp has decoded, such as a .NET Uri,
// TimeSpan or DateTimeOffset. go-amqp does not export the type, so it is recognised by its fields.
// ok is false for any other value.
func SplitDescribed(v any) (descriptor, content any, ok bool) {
	r := reflect.ValueOf(v)
	if r.Kind() != reflect.Struct {
		return nil, nil, false
	}
	d, c := r.FieldByName("Descriptor"), r.FieldByName("Value")
	if !holdsAny(d) || !holdsAny(c) {
		return nil, nil, false
	}
	return d.Interface(), c.Interface(), true
}

func holdsAny(field reflect.Value) bool {
	return field.IsValid() && field.Type() == reflect.TypeFor[any]()
}

// JoinDescribed returns a copy of the AMQP described value v, with its descriptor and content replaced.
// [SplitDescribed] must have accepted v.
func JoinDescribed(v, descriptor, content any) any {
	out := reflect.New(reflect.TypeOf(v)).Elem()
	out.Set(reflect.ValueOf(v))
	out.FieldByName("Descriptor").Set(reflect.ValueOf(&descriptor).Elem())
	out.FieldByName("Value").Set(reflect.ValueOf(&content).Elem())
	return out.Interface()
}
