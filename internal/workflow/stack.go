package workflow

import (
	"bytes"
	"runtime"
)

// goroutineID returns the number in the first line of the caller's stack trace, which is
// "goroutine 7 [running]:". Go offers no other way to tell goroutines apart.
func goroutineID() string {
	var line [40]byte
	id, _, _ := bytes.Cut(line[:runtime.Stack(line[:], false)], []byte(" ["))
	return string(id)
}

// unwinding reports whether the caller is a deferred function that a panic or
// runtime.Goexit is running.
func unwinding() bool {
	var callers [64]uintptr
	for _, pc := range callers[:runtime.Callers(2, callers[:])] {
		if name := runtime.FuncForPC(pc - 1).Name(); name == "runtime.gopanic" || name == "runtime.Goexit" {
			return true
		}
	}
	return false
}
