package oneeffecttest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/workflow"
	"oneeffect/internal/message"
)

const whyDiverged = "the function depends on more than its payload and its steps' results. " +
	"Read the clock, random values and shared variables in a ReadOnly step and use its result, and sort the keys of a map. If the test changes the function, guard the change with Patched."

// reruns is how many times a workflow function is run again to check that it is deterministic. For example, a range
// over a map of two keys has its usual order in 7 of 8 runs. The chance that all 100 reruns have that order, and so
// miss the bug, is about 1 in 600,000.
const reruns = 100

// mismatch returns an error if a worker has recorded in the claim that the workflow function did not match
// the journal.
func mismatch(c claim.Claim) error {
	var description string
	if why := c.WaitingFor(); why != nil && why.Reason == claim.WaitHandlerChanged {
		description = why.Description
	}
	if c.Workflow == nil || description == "" || !c.Pending.MovedAt.IsZero() {
		return nil
	}
	description, _, _ = strings.Cut(description, ": "+claim.DeployPrevious)
	return divergence(c.TaskType, description)
}

func divergence(taskType, description string) error {
	return fmt.Errorf("workflow %s took another path when it ran again: %s", taskType, description)
}

// paths records what the workflow function did the last time that it was called, for each task and round.
type paths struct {
	mu      sync.Mutex
	byRound map[round]*path
}

// path records one run of a workflow function: the steps and waits that it requested and, if it has returned, how
// it ended.
type path struct {
	function  handler.Workflow
	call      handler.Call
	exchanges []*exchange
	result    string   // as JSON, if the function has returned one
	results   []string // one result per rerun; reruns 0 and 1 run at the same virtual time, as do 2 and 3, and so on
}

type exchange struct {
	event    string
	answered bool
	reply    handler.Reply
	value    *message.StepResult // the result that the workflow function has read, if any
}

// keepValue wraps r's Read callbacks, so that x.value records the step result or signal that the workflow reads.
func (x *exchange) keepValue(r *handler.Request) {
	r.Read, r.Any = x.keeping(r.Read), slices.Clone(r.Any)
	for i, signal := range r.Any {
		r.Any[i].Read = x.keeping(signal.Read)
	}
}

func (x *exchange) keeping(read func(message.StepResult) error) func(message.StepResult) error {
	if read == nil {
		return nil
	}
	return func(result message.StepResult) error {
		err := read(result)
		if err == nil {
			x.value = &result
		}
		return err
	}
}

// answer resumes a workflow function with the recorded reply to its request e, and returns its next event. If the
// callback "change" is not nil, it alters the reply's value first.
func (x *exchange) answer(function *workflow.Run, e workflow.Event, change func([]byte) []byte) workflow.Event {
	if i := slices.IndexFunc(e.Any, func(s handler.Signal) bool { return s.Name == x.reply.Signal }); i >= 0 {
		e.Read = e.Any[i].Read
	}
	if x.value != nil && e.Read != nil {
		value := *x.value
		if change != nil {
			value.Value = change(value.Value)
		}
		_ = e.Read(value) // can fail only if change has altered the value, because the original was decoded before
	}
	return function.Resume(x.reply)
}

// record wraps the workflow function f to record each operation that it requests, such as a step or a sleep, and
// the reply that it gets.
func (p *paths) record(f handler.Workflow) handler.Workflow {
	return func(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
		run := &path{function: f, call: c}
		run.call.Progress = nil // a rerun reports no progress
		outcome, err := f(func(r handler.Request) handler.Reply {
			x := p.begin(run, workflow.Event{Request: r})
			x.keepValue(&r)
			reply := ask(r)
			if reply.Err == nil {
				p.answer(run, x, reply)
			}
			return reply
		}, c)
		run.result = string(outcome.Result.Value)
		p.begin(run, workflow.Event{Err: err})
		return outcome, err
	}
}

func (p *paths) recorded() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byRound) > 0
}

func (p *paths) begin(run *path, e workflow.Event) *exchange {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := &exchange{event: describe(e)}
	run.exchanges = append(run.exchanges, x)
	// p.answer stores the path when a request gets its reply. Continue never gets a reply, so store the path here.
	if e.Kind == handler.AskContinue {
		p.keep(run)
	}
	return x
}

// answer records the worker's reply to a workflow's request, and stores run as the latest path of its round. The worker
// replies only once it has acquired the claim, so a path from a delivery without the claim is not stored here.
func (p *paths) answer(run *path, x *exchange, reply handler.Reply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x.answered, x.reply = true, reply
	p.keep(run)
}

// keep stores run as the latest path for its task and round. The caller holds p.mu.
func (p *paths) keep(run *path) {
	if p.byRound == nil {
		p.byRound = map[round]*path{}
	}
	p.byRound[roundOf(run.call)] = run
}

var requests = map[handler.RequestKind]string{
	handler.AskStep: "step", handler.AskCompensate: "compensation", handler.AskSleep: "sleep",
	handler.AskSignal: "the wait for signal", handler.AskPatched: "patch",
}

// describe returns the part of a workflow's request that must be the same whenever the function runs. It omits the
// length of a wait, which changes if the function sleeps until a date. That is harmless, because the worker uses only
// the length that was requested first.
func describe(e workflow.Event) string {
	switch {
	case e.Kind == handler.AskStop:
		return "a stop (" + e.Report.Description + ")"
	case e.Kind == handler.AskContinue:
		return "Continue with " + string(e.Payload)
	case e.Kind == handler.AskChildren:
		return describeChildren(e.Request)
	case e.Kind != 0:
		return fmt.Sprintf("%s %q", requests[e.Kind], e.Step.Name)
	case e.Err != nil:
		return "the return of an error"
	}
	return "the return of a result"
}

// rerun runs the workflow function again, and gives it the recorded replies instead of running its steps.
func (run *path) rerun() error {
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	function, e := workflow.Start(&goroutines, run.function, run.call)
	defer function.Leave()
	for i, x := range run.exchanges {
		if got := describe(e); got != x.event {
			return divergence(run.call.Type, fmt.Sprintf("its operation %d was %.300s, and is now %.300s", i+1, x.event, got))
		}
		if !x.answered {
			run.results = append(run.results, string(e.Outcome.Result.Value))
			break
		}
		e = x.answer(function, e, nil)
	}
	return nil
}

// steps runs the workflow function with input c against the recorded replies, and returns the steps that it
// requests. It calls none of them.
func (run *path) steps(c handler.Call, change func([]byte) []byte) (steps []handler.Step) {
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	function, e := workflow.Start(&goroutines, run.function, c)
	defer function.Leave()
	for i := 0; e.Kind != 0 && e.Kind != handler.AskStop; i++ {
		steps = append(steps, e.Step)
		if i == len(run.exchanges) || !run.exchanges[i].answered {
			break
		}
		e = run.exchanges[i].answer(function, e, change)
	}
	return steps
}

// compareResults checks that the workflow's result is repeatable. Two reruns at the same virtual time must agree. If
// all reruns agree, they must also agree with the real run. A result may change with the clock, because the
// claim stores only one result, however often the function runs.
func (run *path) compareResults() error {
	differs := func(a, b string) error {
		return fmt.Errorf("workflow %s returned another result when it ran again:\n  %.300s\n  %.300s", run.call.Type, a, b)
	}
	for pair := range slices.Chunk(run.results, 2) {
		if pair[0] != pair[1] {
			return differs(pair[0], pair[1])
		}
	}
	if distinct := slices.Compact(run.results); len(distinct) == 1 && distinct[0] != run.result {
		return differs(run.result, distinct[0])
	}
	return nil
}

// rerunWorkflows detects a workflow function that takes another path or returns another result when it runs again. A
// worker runs it again after a wait or a crash, but the test may have had neither. So rerunWorkflows stops the
// services, and reruns the functions at intervals over a virtual month.
func (s *System) rerunWorkflows() error {
	var runs []*path
	if !s.paths.recorded() {
		return nil
	}
	s.suspend()
	for _, c := range slices.DeleteFunc(s.claims(), func(c claim.Claim) bool { return c.Failure != nil && c.Failure.Reason == message.WorkflowStopped }) {
		for n := range c.Round() {
			if run := s.paths.byRound[round{c.ID, n + 1}]; run != nil {
				runs = append(runs, run)
			}
		}
	}
	for i := range time.Duration(reruns) {
		if !s.realTime && i%2 == 0 {
			time.Sleep(i*i*16*time.Second + time.Millisecond)
		}
		for _, run := range runs {
			if err := run.rerun(); err != nil {
				return err
			}
		}
	}
	if s.realTime { // in real time, results that depend on the clock would differ between reruns
		return nil
	}
	for _, run := range runs {
		if err := run.compareResults(); err != nil {
			return err
		}
	}
	return nil
}

// checkWorkflows returns the first rule that a workflow function has broken, or nil. If rerun is set, it also stops
// the services and runs the functions again, to check that they are deterministic.
func (s *System) checkWorkflows(rerun bool) *finding {
	if _, err := s.downstream.sent(); err != nil { // a request was sent outside a step; a rerun would send it again
		return &finding{err.Error(), whyOutsideStep}
	}
	err := s.documents.divergence()
	if err == nil && rerun {
		err = s.rerunWorkflows()
	}
	if err != nil {
		return &finding{err.Error(), whyDiverged}
	}
	return nil
}

// reportWorkflows fails the test if a workflow function has broken a rule, for example by not being deterministic.
func (s *System) reportWorkflows() {
	s.t.Helper()
	if broken := s.checkWorkflows(true); broken != nil {
		s.t.Error("oneeffecttest:", broken)
	}
}
