package cli

import (
	"fmt"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
)

// runnableTasks collects the tasks that can still run after a discard.
type runnableTasks struct {
	first     advice.Args // names the first task that a cancel can stop
	several   bool
	child     string // the claim id of a child
	unstopped bool   // a task has no claim, and a cancel cannot name it yet
}

func (r *runnableTasks) add(t tasks.Task) {
	if t.ParentClaim() != "" {
		r.child = t.ID
		return
	}
	task := advice.Args{Task: printableOr(t.Key, t.ID)}
	if task.Task != t.ID {
		task.MessageType = t.MessageType
	}
	r.addCancel(task)
}

func (r *runnableTasks) addLetter(m deadletter.Message) {
	switch {
	case m.Claim != nil:
		r.add(tasks.OfLetter(m, time.Now()))
	case m.Unclaimed.Key != "":
		r.addCancel(advice.EarlyCancel(m.Unclaimed))
	default:
		r.unstopped = true
	}
}

func (r *runnableTasks) addCancel(task advice.Args) {
	if r.first.Task == "" {
		r.first = task
	}
	r.several = r.several || task.Task != r.first.Task || task.MessageType != r.first.MessageType
}

// warn prints that the tasks can still run, with the command that stops one.
func (r *runnableTasks) warn(t *target) {
	const warning = "warning: a discard only removes a message, so"
	if r.unstopped {
		fmt.Fprintln(t.app.Stderr, warning, "a resend can still run a task that no worker has recorded; cancel --early prevents that, but needs its key, its message type and a worker that has its handler")
	}
	if r.child != "" {
		fmt.Fprintln(t.app.Stderr, warning, "a child's parent still waits for it; for the next steps:", commandLine("get", []string{r.child}, t.flags()))
	}
	if r.first.Task == "" {
		return
	}
	which := "the task"
	if r.several {
		which = "these tasks"
	}
	cancel := namedTask{sourceFlags: t.flags()}.command(advice.Step{Do: advice.Cancel, Args: r.first})
	fmt.Fprintln(t.app.Stderr, warning, which, "can still run, as after a resend; to stop one for good:", cancel)
}
