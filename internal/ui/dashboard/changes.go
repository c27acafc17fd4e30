package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/api"
)

// changeTimeout limits how long a signal, a cancel or a start waits for a worker or for Service Bus.
const changeTimeout = 2 * time.Minute

// changes has the action of each form about one task, by the last part of the form's path.
var changes = map[string]func(context.Context, change) error{
	"signal": signal, "cancel": cancel, "erase": erase,
	"replay": replay, "repair": replay, "resolve": resolve, "discard": discard,
}

// change is a submitted form about one task or dead letter.
type change struct {
	*action // gets the result
	name    string
	form    url.Values

	source  tasks.Source
	queue   *queues.Source // the same source, or nil for the orchestrator
	task    tasks.Ref
	early   bool                // the task's message may not have arrived
	letter  *deadletter.Message // set instead of task on the page of a dead letter
	version string              // of the execution or dead letter that the user saw (P2)
}

// submit takes the action of r's form, and waits for it. address sets what the form is about.
func (s *Server) submit(w http.ResponseWriter, r *http.Request, address func(*http.Request, *change) error) (*action, error) {
	return s.actions.await(w, r, func(r *http.Request, a *action) error {
		c := change{action: a, name: actionOf(r), form: r.PostForm}
		a.confirmation = c.name
		if err := address(r, &c); err != nil {
			return err
		}
		return changes[c.name](r.Context(), c)
	})
}

func (c change) reason() string { return c.form.Get("reason") }

func (c change) checked(field string) bool { return c.form.Get(field) == "yes" }

func signal(ctx context.Context, c change) error {
	request, err := readSignal(c.form)
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	c.task.Search, request.Early, request.Repeat = c.early, c.early, c.form.Get("repeat")
	receipt, err := c.source.Signal(ctx, c.task, request)
	switch {
	case c.early:
		c.confirmation = "signal-early"
	case request.Repeat != "":
		c.confirmation = "wake"
	case receipt.Warning != "":
		c.confirmation = "signal-doubtful"
	}
	return err
}

func cancel(ctx context.Context, c change) error {
	request := tasks.CancelRequest{Reason: c.reason(), Early: c.early, IfVersion: c.version}
	if c.checked("assertNothingApplied") && c.queue != nil {
		run, err := strconv.Atoi(c.form.Get("run"))
		if err != nil {
			return errIncomplete
		}
		request.Assertion = &tasks.Assertion{Run: run, Delay: c.queue.ReplayDelay}
	}
	if c.queue == nil && c.version == "" {
		return errIncomplete
	} else if err := tasks.CheckReason(request.Reason, false); err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	done, err := c.source.Cancel(ctx, c.task, request)
	if err != nil || c.queue == nil {
		return err
	}
	c.warnings = done.Cautions(time.Now())
	others, _ := c.queue.MessageTypes(ctx) // an error only loses the warning
	if others = slices.DeleteFunc(others, func(name string) bool { return name == done.Task.MessageType }); len(others) > 0 && done.Task.ParentClaim() == "" {
		c.warnings = append(c.warnings, fmt.Sprintf("this does not stop a message with this key and one of the types %q; only if that must not run either, use taskctl cancel --early", others))
	}
	if c.done = "Task cancelled. A worker drops its message when it arrives."; done.Task.Effect != "" {
		c.done = fmt.Sprintf("Task cancelled. A worker had received its message, and its effect is %q.", done.Task.Effect)
	}
	if done.Unsearched {
		c.done += " " + sentence(tasks.UnsearchedNote)
	}
	if done.Leftover != nil {
		return &problem{Status: http.StatusBadGateway, Title: "Cancelled, but dead letters may remain", Detail: done.Leftover.Error()}
	}
	return nil
}

func erase(ctx context.Context, c change) error {
	request := tasks.EraseRequest{Reason: c.reason()}
	if err := tasks.CheckReason(request.Reason, true); err != nil {
		return err
	}
	if !c.form.Has("halfDone") && c.mayAsk(ctx) {
		request.Confirm = func() bool { return false }
	}
	done, err := c.source.Erase(ctx, request, c.task)
	c.warnings = done.Warnings
	return done.One(err)
}

// mayAsk reports whether the source can find out that an action needs a confirmation. The API shows an execution's
// effect only to a user who may read.
func (c change) mayAsk(ctx context.Context) bool {
	return c.queue != nil || api.PrincipalOf(ctx).May(api.Read)
}

// onLetter takes an action on the form's dead letter, or on that of its task.
func (c change) onLetter(act func(tasks.Action) (deadletter.Progress, error)) (tasks.Result, error) {
	a := tasks.Action{Reason: c.reason(), IfVersion: c.version}
	if c.letter != nil {
		a.IDs = []string{c.letter.ID}
	} else {
		a.Tasks = []tasks.Ref{c.task}
	}
	if err := tasks.CheckReason(a.Reason, true); err != nil {
		return tasks.Result{}, err
	}
	result, err := tasks.One(a, act)
	if c.letter != nil {
		c.key = result.Key
	}
	return result, err
}

func replay(ctx context.Context, c change) (err error) {
	o := deadletter.ReplayOptions{Asserted: c.checked("assertNothingApplied"), NewKey: c.checked("newKey"), ForgetSignals: c.checked("forgetSignals")}
	o.SameDownstream, o.OutOfOrder = c.checked("sameDownstream"), c.checked("outOfOrder")
	if c.queue != nil {
		o.ReplayDelay = c.queue.ReplayDelay
	}
	if c.name == "repair" && c.letter != nil {
		o.Body = editedBody(c.form.Get("body"), *c.letter)
	} else if c.name == "repair" {
		o.Body, err = readPayload(c.form)
	}
	if err == nil {
		_, err = c.onLetter(func(a tasks.Action) (deadletter.Progress, error) { return c.source.Replay(ctx, a, o) })
	}
	return err
}

func resolve(ctx context.Context, c change) error {
	request, err := readResolve(c.form)
	if err != nil {
		return err
	}
	result, err := c.onLetter(func(a tasks.Action) (deadletter.Progress, error) { return c.source.Resolve(ctx, a, request) })
	switch t := result.After; {
	case t == nil:
	case t.Stored != nil:
		c.confirmation = "resolve-child"
	case t.Status != tasks.Completed:
		c.confirmation = "resolve-" + strings.ToLower(string(t.Status))
	}
	return err
}

func discard(ctx context.Context, c change) error {
	result, err := c.onLetter(func(a tasks.Action) (deadletter.Progress, error) {
		if !c.form.Has("halfDone") && c.mayAsk(ctx) {
			a.Confirmed = func(string) bool { return false }
		}
		return c.source.Discard(ctx, a)
	})
	if result.CanStillRun {
		c.confirmation = "discard-runnable"
	}
	return err
}
