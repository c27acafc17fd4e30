package advice_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"oneeffect"
)

type task = oneeffect.Task[order]

// taskTypes are the types of the order, its child and its grandchild.
var taskTypes = []string{"order", "item", "part"}

// register adds the handler that a program describes, such as "reserve !charge ship". Each word is one operation:
//
//	a    an idempotent step
//	!a   a step that runs at most once
//	=a   a read-only step
//	^a   a TryStep
//	-a   a compensation of the step before it
//	?a   step a, only if Patched("a") returns true
//	|a   step a, only if the step before it was rejected; the function then returns that rejection
//	@a   a wait for the signal a
//	~a   a sleep of a minute
//	*a   a step that runs one child of the next type
//	a>b  step a, sent to the host b
//	.    return an error
//
// One step is registered with Handle, several with HandleSteps, and anything else as a workflow.
func register(w *oneeffect.Worker, level int, program string, options []oneeffect.Option) {
	words, taskType := strings.Fields(program), taskTypes[level]
	switch {
	case strings.ContainsAny(program, "=^-?|@~*."):
		oneeffect.HandleWorkflow(w, taskType, func(wf *oneeffect.Workflow[order]) (result, error) { return interpret(wf, words) }, options...)
	case len(words) == 1:
		oneeffect.Handle(w, taskType, idempotency(program), call(program, ""), options...)
	case len(words) > 1:
		list := oneeffect.HandleSteps[order](w, taskType, options...)
		for _, word := range words {
			oneeffect.AddStep(list, nameOf(word), idempotency(word), call(word, ""))
		}
	}
}

func interpret(wf *oneeffect.Workflow[order], words []string) (last result, err error) {
	step := func(word string) (result, error) {
		return oneeffect.RunStep(wf, nameOf(word), idempotency(word), call(word, ""))
	}
	for _, word := range words {
		switch name := nameOf(word); {
		case word[0] == '|' && err != nil:
			_, _ = step(word) // the earlier rejection is the function's error
		case word[0] == '|', err != nil:
		case word[0] == '.':
			err = errors.New("declined")
		case word[0] == '-':
			undo := call(word, last.ID)
			wf.Compensate(name, idempotency(word), func(ctx context.Context, t task) error {
				_, err := undo(ctx, t)
				return err
			})
		case word[0] == '^':
			oneeffect.TryStep(wf, name, func(ctx context.Context, t task) error {
				_, err := call(word, "")(ctx, t)
				return err
			})
		case word[0] == '@':
			_, err = oneeffect.WaitForSignal[result](wf, name, 24*time.Hour)
		case word[0] == '~':
			wf.Sleep(name, time.Minute)
		case word[0] == '*':
			child := oneeffect.Child{Name: "only", Type: taskTypes[slices.Index(taskTypes, wf.Type)+1], Payload: wf.Payload}
			ended := oneeffect.RunChildren[result](wf, name, []oneeffect.Child{child})[0]
			last, err = ended.Value, ended.Err
		case word[0] != '?' || wf.Patched(name):
			last, err = step(word)
		}
	}
	return last, err
}

func nameOf(word string) string {
	name, _, _ := strings.Cut(strings.TrimLeft(word, "!=^-?|@~*"), ">")
	return name
}

func idempotency(word string) oneeffect.Idempotency {
	if strings.Contains(word, "!") {
		return oneeffect.AtMostOnce()
	}
	if strings.Contains(word, "=") {
		return oneeffect.ReadOnly()
	}
	return oneeffect.Idempotent(24 * time.Hour)
}

func call(word, undoes string) func(context.Context, task) (result, error) {
	return func(ctx context.Context, t task) (result, error) {
		_, host, _ := strings.Cut(word, ">")
		return oneeffect.PostJSON[result](ctx, t, "https://"+cmp.Or(host, "downstream")+".example/"+nameOf(word), request{t.Payload, undoes})
	}
}
