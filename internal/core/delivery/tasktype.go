package delivery

import "sync/atomic"

// TaskType passes the type of a message's task from the handler, which decodes it, to the receiver's log lines.
type TaskType struct{ atomic.Pointer[string] }

// Set records the type, which must not change afterwards. t may be nil.
func (t *TaskType) Set(name *string) {
	if t != nil {
		t.Store(name)
	}
}
