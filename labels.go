package oneeffect

import (
	"context"
	"reflect"
)

// WithLabels stores names and values with each task, so that you can find an account's tasks without knowing their
// keys. If labels returns {"account": "42"}, then [Worker.List], the console and "taskctl list --queue orders --label
// account=42" find the task. That search is for the tasks of an existing queue. Labels cost no request, and
// [Worker.Erase] removes them.
//
// labels receives the payload of the task's message, and must not block. It returns up to four labels. A name has up to
// 32 lowercase letters, digits and underscores, and starts with a letter. A value is any text of up to 128 bytes.
//
// An invalid label is omitted with a warning in the log, and a panic omits all. The task still runs, but a search by
// that label misses it. See docs/reference/labels.md.
func WithLabels[P any](labels func(P) map[string]string) Option {
	return func(o *options) {
		of := func(_ context.Context, text []byte) (map[string]string, error) {
			return fromPayload(text, o.task.zone, labels)
		}
		o.task.labels = &labelsOption{of, reflect.TypeFor[P]()}
		o.require(labels != nil, "WithLabels: the function is nil")
	}
}

type labelsOption struct {
	of      func(context.Context, []byte) (map[string]string, error)
	payload reflect.Type // what the user's function accepts
}

// setLabels applies WithLabels, if it was passed, to a handler with the given type of payload.
func (r *registration) setLabels(payload reflect.Type) {
	if l := r.options.task.labels; l != nil {
		r.Labels = l.of
		r.options.require(l.payload == payload, "WithLabels: the function accepts %v: make it accept the handler's payload, %v", l.payload, payload)
	}
}
