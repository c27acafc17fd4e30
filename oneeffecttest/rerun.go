package oneeffecttest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/handler"
	"oneeffect/internal/message"
	"oneeffect/internal/workflow"
)

const whyDiverged = "the function reads the clock, a random value, a global variable or a variable that a step sets, or it ranges over a map. " +
	"Read such values in a ReadOnly step and use its result, and sort the keys of a map. If the test changes the function, guard the change with Patched."

// reruns is how often a function is run again. A range over a map of two keys changes its
// order in one run of eight, so it escapes in about one test of 600,000.
const reruns = 100

// mismatch returns what a worker has reported if a workflow function did not match the claim's journal.
func mismatch(c claim.Claim) error {
	var description string
	if why := c.WaitingFor(); why != nil && why.Reason == claim.WaitHandlerChanged {
		description = why.Description
	}
	if c.Workflow == nil || description == "" {
		return nil
	}
	description, _, _ = strings.Cut(description, ": run a worker with")
	return divergence(c.TaskType, description)
}

func divergence(taskType, description string) error {
	return fmt.Errorf("workflow %s took another path when it ran again: %s", taskType, description)
}

// paths records the newest run of each task's workflow function.
type paths struct {
	mu     sync.Mutex
	byTask map[string]*path
}

// path is the requests of one run, and then its end if it has returned.
type path struct {
	function  handler.Workflow
	call      handler.Call
	exchanges []*exchange
}

type exchange struct {
	event    string
	answered bool
	reply    handler.Reply
	value    *message.StepResult // what the function has read, if anything
}

// record returns a function that runs f and records its path.
func (p *paths) record(f handler.Workflow) handler.Workflow {
	return func(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
		run := &path{function: f, call: c}
		outcome, err := f(func(r handler.Request) handler.Reply {
			x := p.begin(run, workflow.Event{Request: r})
			var value *message.StepResult
			if read := r.Read; read != nil {
				r.Read = func(result message.StepResult) error {
					err := read(result)
					if err == nil {
						value = &result
					}
					return err
				}
			}
			reply := ask(r)
			if reply.Err == nil {
				p.answer(run, x, reply, value)
			}
			return reply
		}, c)
		p.begin(run, workflow.Event{Err: err})
		return outcome, err
	}
}

func (p *paths) begin(run *path, e workflow.Event) *exchange {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := &exchange{event: describe(e)}
	run.exchanges = append(run.exchanges, x)
	return x
}

// answer also makes run its task's path: a run that has no claim gets no reply.
func (p *paths) answer(run *path, x *exchange, reply handler.Reply, value *message.StepResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x.answered, x.reply, x.value = true, reply, value
	if p.byTask == nil {
		p.byTask = map[string]*path{}
	}
	p.byTask[run.call.Task] = run
}

var requests = map[handler.RequestKind]string{
	handler.AskStep: "step", handler.AskCompensate: "compensation", handler.AskSleep: "sleep",
	handler.AskSignal: "the wait for signal", handler.AskPatched: "patch",
}

// describe returns what must be the same in every run.
func describe(e workflow.Event) string {
	switch {
	case e.Kind == handler.AskStop:
		return "a stop (" + e.Report.Description + ")"
	case e.Kind != 0:
		return fmt.Sprintf("%s %q", requests[e.Kind], e.Step.Name)
	case e.Err != nil:
		return "the return of an error"
	}
	return "the return of a result"
}

// rerun runs the function against the recorded replies. It calls no step.
func (run *path) rerun() error {
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	function, e := workflow.Start(&goroutines, run.function, run.call)
	defer function.Leave()
	for i, x := range run.exchanges {
		if got := describe(e); got != x.event {
			return divergence(run.call.Type, fmt.Sprintf("its operation %d was %s, and is now %s", i+1, x.event, got))
		}
		if !x.answered {
			break
		}
		if x.value != nil && e.Read != nil {
			_ = e.Read(*x.value) // it has decoded before
		}
		e = function.Resume(x.reply)
	}
	return nil
}

// rerunWorkflows finds a function that would take another path after a wait or a crash, even
// if the test had neither. It stops the services, and spreads the runs over a virtual month.
func (s *System) rerunWorkflows() error {
	var runs []*path
	s.paths.mu.Lock()
	recorded := len(s.paths.byTask) > 0
	s.paths.mu.Unlock()
	if !recorded {
		return nil
	}
	s.suspend()
	for _, c := range slices.DeleteFunc(s.claims(), func(c claim.Claim) bool { return c.Failure != nil && c.Failure.Reason == message.WorkflowStopped }) {
		if run := s.paths.byTask[c.ID]; run != nil {
			runs = append(runs, run)
		}
	}
	for i := range time.Duration(reruns) {
		if !s.realTime {
			time.Sleep(i*i*8*time.Second + time.Millisecond)
		}
		for _, run := range runs {
			if err := run.rerun(); err != nil {
				return err
			}
		}
	}
	return nil
}

// reportDivergence fails an ordinary test whose workflow function takes another path.
func (s *System) reportDivergence() {
	s.t.Helper()
	err := s.documents.divergence()
	if err == nil {
		err = s.rerunWorkflows()
	}
	if err != nil {
		s.t.Errorf("oneeffecttest: %v\nLikely cause: %s", err, whyDiverged)
	}
}
