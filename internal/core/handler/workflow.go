package handler

import (
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/shape"
	"oneeffect/internal/message"
)

// Workflow chooses a task's steps as it runs. The worker runs it from the top in every attempt. It must therefore
// make the same requests whenever it gets the same replies, and cause no effect itself. It returns an Applied
// outcome with the task's result, or an error, which starts the compensations. Only these fields of c are set:
// Task, Type, Payload, Round, OriginalKey and Progress.
type Workflow func(ask Ask, c Call) (Outcome, error)

// Ask passes a workflow function's request, such as to run a step or to sleep, to the worker. If the task must
// wait or has failed, Ask does not return: it ends the goroutine of the workflow function.
type Ask func(Request) Reply

// Request is what a workflow function asks the worker to do next, such as run a step, sleep or wait for a signal.
type Request struct {
	Kind RequestKind
	Step Step          // for AskStep and AskCompensate. Other kinds set only Step.Name; AskSignal also sets Step.Expects
	Wait time.Duration // for AskSleep and AskSignal

	// Read, if set, receives the result of a step or the value of a signal before Ask returns.
	// An error means that the function cannot use the value. Read must not panic.
	Read func(message.StepResult) error

	// Any lists the signals of an AskSignal request that waits for any of several. Step.Expects and Read are then
	// unused.
	Any     []Signal
	Payload []byte // for AskContinue: the next round's payload, as JSON

	// These fields are for AskChildren, whose Step has no functions. Read receives an array of ChildResult.
	Children      []Child
	ReadsChildren bool          // the workflow reads the results of the children
	ChildExpects  shape.Example // an example of one child's result

	Reason string // for AskStop: a dead-letter reason
	Report Report // for AskStop
}

// Signal is one of the signals that end a wait.
type Signal struct {
	Name    string
	Expects shape.Example
	Read    func(message.StepResult) error // receives the signal's value; an error means that it is unusable
}

// ReadSignal passes a signal's value to the Read function that the request has for that signal.
func (r Request) ReadSignal(name, value string) error {
	read := r.Read
	if i := slices.IndexFunc(r.Any, func(s Signal) bool { return s.Name == name }); i >= 0 {
		read = r.Any[i].Read
	}
	if read == nil {
		return nil
	}
	return read(message.StepResult{Value: []byte(value)})
}

// RequestKind is the operation of a Request.
type RequestKind int

// The requests that a workflow function can make to its worker.
const (
	_             RequestKind = iota
	AskStep                   // run Step, or return its recorded result
	AskCompensate             // register Step to undo the last applied step
	AskSleep                  // continue after Wait
	AskSignal                 // continue when the named signal arrives, or after Wait
	AskPatched                // Workflow.Patched: report whether the task takes the new branch of the named code change
	AskStop                   // fail the task without compensations
	AskContinue               // end the round, and start the function again with Payload
	AskChildren               // run Children as one step, or return their recorded results
)

// Reply is the response to a Request.
type Reply struct {
	Rejection *Rejection // AskStep: the downstream rejected the step, and nothing was applied
	Effect    string     // AskStep with Step.Try: "applied", "none" or "unknown"
	TimedOut  bool       // AskSignal: no signal arrived in time
	Signal    string     // for an AskSignal request, the name of the signal that ended the wait
	Patched   bool       // AskPatched: the task runs the changed code

	// Err is set if the request was ignored, because it came from another goroutine or after the workflow function
	// had ended. The task then makes no further call.
	Err error
}

// Rejection records that the downstream permanently rejected a step. A workflow function that fails for that
// reason returns an error that wraps the Rejection.
type Rejection struct {
	Step        string `json:"-"`               // not stored, because the journal's entry has the name
	Status      int    `json:"status,omitzero"` // the HTTP status, or 0
	Description string `json:"description"`     // a summary of the step's error
	Detail      string `json:"detail,omitzero"` // may quote the payload, so it is never logged
	Stored      bool   `json:"stored,omitzero"` // a retry with the same key would get this rejection again
}

func (r *Rejection) Error() string { return "step " + r.Step + " was rejected: " + r.Description }

// Group returns a name that is shared by steps which call the same downstream. It is the step's name up to the
// first colon, so reserve:1 and reserve:2 are one group. Steps that send a message are grouped by queue or topic.
// All steps with Try form one group, whose circuit breaker never opens.
func (s Step) Group() string {
	if s.Try {
		return "try:"
	}
	if s.Entity != "" {
		return "send:" + s.Entity // cannot equal a group returned below, because those contain no colon
	}
	group, _, _ := strings.Cut(s.Name, ":")
	if s.Previous { // the outage of a retired downstream must not hold back new tasks
		return "previous:" + group
	}
	return group
}
