package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"oneeffect"
)

// operation is what an instruction does.
type operation int

const (
	opCall operation = iota // a step with an effect
	opRead                  // a read-only step, whose result differs on every call
	opSleep
	opAwait    // a wait for a signal
	opFail     // the function returns an error
	opContinue // a wf.Continue; the next instruction starts the new round
)

// instruction is one statement of a generated workflow function. Its index in the function serves as the item number
// that identifies its effect, and its compensation's effect, in the downstream.
type instruction struct {
	Op       operation
	Step     vendorStep
	Undo     vendorStep // the step's compensation; zero for none
	Lookup   bool
	Blank    bool // the operator resolves the step with an empty JSON object
	Optional bool // the workflow continues if this step is rejected or this wait times out
	Branch   bool // the previous instruction's outcome decides whether this instruction runs
	Added    bool // an extra instruction, ignored when the workflow is compared with other kinds of handler
	Patch    bool // only a later release has this instruction, guarded by wf.Patched
	Lead     int  // if Patch is set, wf.Patched is called this many instructions before this instruction
	Signal   string
	AnyOf    []string // if set, the wait is a WaitForAny for these names, which include Signal
	Wait     time.Duration
}

// trail lists the outcome of each instruction that a workflow function has run so far. The outcome of a
// read-only step or a signal is its value. Every downstream request carries the trail, so the checks need not
// rely on the journal.
type trail []string

// The outcomes of a workflow's instructions, other than the value of a read-only step or a signal.
const (
	sawSkipped  = "-"
	sawApplied  = "applied"
	sawRejected = "rejected"
	sawSlept    = "slept"
	sawTimeout  = "timeout"
	sawFailure  = "failure"
	sawContinue = "continue"
)

// breakage is an incompatible change to a workflow function: it affects a step that the task has already applied.
type breakage struct {
	at  int
	how string
}

const (
	renamesStep = "renames the step"
	dropsStep   = "drops the step"
	failsAtStep = "fails before the step"
)

// release describes the version of the workflow function that a worker runs.
type release struct {
	patched      bool
	renamesFirst bool                // the name of the first step gets the suffix "-v2"
	broken       map[string]breakage // the incompatible change to each task's workflow
}

// interpreter is one worker's workflow function. It executes the instructions that were generated for each task.
type interpreter struct {
	release
	worker *oneeffect.Worker
	plan   *plan
	quotes *quotes
}

// quotes is a counter that gives each call of a read-only step a different result.
type quotes struct{ atomic.Int64 }

type goWorkflow = oneeffect.Workflow[vendorRequest]

// stepName returns a name for the step or compensation of instruction n that is unique across a task's rounds. The
// journal may use another name; see journalName.
func stepName(s vendorStep, n int) string { return fmt.Sprint(s.name, ":", n) }

func (in interpreter) run(wf *goWorkflow) (string, error) {
	seen := trail(strings.Fields(wf.Payload.After))
	previous, broken := wf.Payload.After, in.broken[wf.Payload.For]
	program, patched := in.plan.Specs[wf.Payload.For].Program, map[int]bool{}
	for n := len(seen); n < len(program); n++ {
		i := program[n]
		for later := n; later < len(program) && in.patched; later++ {
			if p := program[later]; p.Patch && max(later-p.Lead, roundStart(program, later)) == n {
				patched[later] = wf.Patched(stepName(p.Step, later))
			}
		}
		name, change := journalName(program, i.Step, n), ""
		if in.renamesFirst && n == slices.IndexFunc(program, func(i instruction) bool { return i.Op == opCall && i.Step != sendStep && !i.Patch }) {
			name = renamedInWorkflow(name)
		}
		if broken.at == n {
			change = broken.how
		}
		switch {
		case change == renamesStep:
			name += "-renamed"
		case change == failsAtStep:
			return "", errors.New("the new release fails")
		case change == dropsStep, i.Branch && crc32.ChecksumIEEE([]byte(previous))%2 == 0, i.Patch && !patched[n]:
			seen = append(seen, sawSkipped)
			continue
		}
		if in.reportsAt(wf, n) {
			wf.SetProgress(seen.ran())
		}
		outcome, err := in.execute(wf, i, n, name, &seen)
		if seen = append(seen, outcome); err != nil && !i.Optional {
			return "", err
		}
		if !i.Patch {
			previous = outcome
		}
	}
	return "done", nil
}

// execute runs an instruction and returns its outcome. The earlier outcomes are passed by pointer, because a
// compensation runs later and must report all outcomes up to the workflow function's return.
func (in interpreter) execute(wf *goWorkflow, i instruction, n int, name string, seen *trail) (string, error) {
	switch i.Op {
	case opRead:
		pad := in.plan.Specs[wf.Payload.For].padding(fmt.Sprint(wf.Payload.For, n), wf.Payload.Rev)
		quote, err := oneeffect.RunStep(wf, fmt.Sprint("quote:", n), oneeffect.ReadOnly(), func(ctx context.Context, t goTask) (string, error) {
			_, err := getResult(ctx, t, shipStep.url()+"health")
			return fmt.Sprint("quote", in.quotes.Add(1), pad), err
		})
		quote, intact := strings.CutSuffix(quote, pad)
		if err == nil && !intact {
			return sawWrongValue, nil
		}
		return quote, err
	case opSleep:
		wf.Sleep(fmt.Sprint("sleep:", n), i.Wait)
		return sawSlept, nil
	case opAwait:
		value, err := in.await(wf, i, n)
		if err != nil {
			value = sawTimeout
		}
		return value, err
	case opContinue:
		next := wf.Payload
		next.After = strings.Join(append(*seen, sawContinue), " ")
		return sawContinue, wf.Continue(next)
	case opFail:
		return sawFailure, errors.New("the order is refused")
	}
	if i.Step == sendStep {
		if err := sendFrom(wf, name, n, *seen); err != nil {
			return sawRejected, err
		}
		in.compensate(wf, i, n, seen)
		return sawApplied, nil
	}
	idempotency, options := i.Step.declaration(in.worker, n)
	if i.Lookup {
		options = append(options, oneeffect.WithLookup(lookupOf(i.Step, n)))
	}
	result, err := oneeffect.RunStep(wf, name, idempotency, in.reporting(wf, n, *seen, callOf(i.Step, n, seen)), options...)
	if err != nil {
		return sawRejected, err
	}
	in.compensate(wf, i, n, seen)
	if result.ID != effectID(wf.Payload.For, i.Step.name, n) && (!i.Blank || result.ID != "") {
		return "result:" + result.ID, nil
	}
	return sawApplied, nil
}

func (in interpreter) compensate(wf *goWorkflow, i instruction, n int, seen *trail) {
	if i.Undo.name == "" {
		return
	}
	idempotency, options := i.Undo.declaration(in.worker, n)
	if i.Lookup {
		options = append(options, oneeffect.WithLookup(func(ctx context.Context, t goTask) (struct{}, bool, error) {
			_, found, err := lookupOf(i.Undo, n)(ctx, t)
			return struct{}{}, found, err
		}))
	}
	wf.Compensate(journalName(in.plan.Specs[wf.Payload.For].Program, i.Undo, n), idempotency, func(ctx context.Context, t goTask) error {
		_, err := callOf(i.Undo, n, seen)(ctx, t)
		return err
	}, options...)
}

func callOf(s vendorStep, n int, seen *trail) func(context.Context, goTask) (vendorResult, error) {
	return func(ctx context.Context, t goTask) (vendorResult, error) {
		t.Payload.Item, t.Payload.Name, t.Payload.After = n, stepName(s, n), strings.Join(*seen, " ")
		if s.retried {
			return s.callLikeAnSDK(ctx, t)
		}
		if s == bookStep {
			return callInTransaction(ctx, t)
		}
		return oneeffect.PostJSON[vendorResult](ctx, t, s.url(), t.Payload)
	}
}

func lookupOf(s vendorStep, n int) func(context.Context, goTask) (vendorResult, bool, error) {
	return func(ctx context.Context, t goTask) (vendorResult, bool, error) {
		result, err := getResult(ctx, t, s.url()+"effects?for="+t.Payload.For+"&id="+effectID(t.Payload.For, s.name, n))
		return result, result.ID != "", err
	}
}

func getResult(ctx context.Context, t goTask, url string) (result vendorResult, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return result, err
	}
	response, err := t.HTTPClient.Do(request)
	if err := oneeffect.CheckResponse(response, err); err != nil {
		return result, err
	}
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, errors.Join(err, response.Body.Close())
}
