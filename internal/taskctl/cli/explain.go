package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/client"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/tasks/queues"
)

// wording has what a command adds to the advice on its errors.
type wording struct {
	name      string // the task or key that the command line names first
	unchanged string // follows a rejection, such as "nothing was cancelled"
	ifNoClaim string // what to do if the task's message may not have arrived
	ifPartly  string // what to do if the action is partly applied; by default, that depends on the failure
}

// explain adds an exit code and advice to an error of a tasks.Source. It returns nil for nil.
func (t *target) explain(err error) error {
	if _, explained := errors.AsType[*command.Error](err); explained || err == nil {
		return err
	}
	e := tasks.ErrorOf(err)
	if _, fromAPI := errors.AsType[*client.Error](err); e.Kind == tasks.UnexpectedValue || !fromAPI {
		if explained := t.explainCause(e); explained != nil {
			return explained
		}
	}
	switch shown := (oneLine{err}); {
	case errors.Is(err, executions.ErrEffectUnread):
		return fmt.Errorf("read the effect of %s, which --yes makes optional: %w", plain(t.name), t.app.apiError(err))
	case !t.isExisting:
		return t.app.apiError(err)
	case e.Kind == tasks.Incomplete && t.ifPartly != "":
		return command.Failed(shown, t.ifPartly)
	case e.Kind == tasks.Invalid:
		return command.Usage(shown, "see the command's --help")
	case e.Kind == tasks.NotFound && !queues.IsChildKey(t.name):
		return command.Failed(shown, join(t.whyNoClaim(), t.ifNoClaim))
	case e.Kind == tasks.Ambiguous && e.IDs == nil:
		return command.Failed(shown, join(t.unchanged, "add the message's type as --message-type, or pass a claim id, which "+commandLine("find", []string{t.name})+" shows"))
	case e.Kind == tasks.Ambiguous:
		return command.Failed(shown, join(t.unchanged, "if that is the task, pass its claim id; to see it: "+t.command("get", e)))
	case e.Kind == 0, e.Kind == tasks.Incomplete:
		return t.explainFailure(err)
	case e.IDs == nil && e.Kind != tasks.KeyReused:
		return command.Failed(shown, join(t.unchanged, when(e.Kind == tasks.Later, "remove the cause, and run the command again"), when(e.Kind != tasks.Later, "check the arguments and --message-type")))
	default:
		return command.Failed(shown, join(t.unchanged, fixAdvice(wire.FixOf(err)), "to see the task and what can be done: "+t.command("get", e)))
	}
}

// explainCause explains the errors that have advice of their own. It returns nil for any other.
func (t *target) explainCause(e tasks.Error) error {
	switch err := (oneLine{e.Err}); {
	case e.Kind == tasks.UnexpectedValue:
		if response, ok := errors.AsType[*client.Error](err); ok {
			err = oneLine{errors.New(response.Detail)}
		}
		return command.Usage(err, join(t.unchanged, "correct the value, or pass --force"))
	case errors.Is(err, tasks.ErrChildName):
		return command.Failed(err, "nothing was changed; to list the children: "+commandLine("find", []string{printableOr(t.name, "NAME")}, t.flags()))
	case errors.Is(err, tasks.ErrCompleted):
		return command.Failed(err, join(t.unchanged, "the effect of that task was applied: "+t.command("get", e)+" shows it"))
	case errors.Is(err, tasks.ErrUnconfirmed):
		return command.Failed(err, join(t.unchanged, "to see what has been applied: "+t.command("get", e)))
	case errors.Is(err, tasks.ErrParentUnfinished):
		return command.Failed(err, join(t.unchanged, "an erase of the parent covers all of its children"))
	case errors.Is(err, tasks.ErrHalfDone):
		return command.Failed(err, join(t.unchanged, t.command("get", e)+" shows how to finish it; to give it up: "+t.command("cancel", e, "--reason TEXT")))
	case errors.Is(err, tasks.ErrUnfinished):
		return command.Failed(err, "to stop it for good: "+t.command("cancel", e))
	case errors.Is(err, tasks.ErrLabelsNotIndexed):
		return command.Failed(err, "until then, search with --since, --until, --status or --type; taskctl doctor checks the index")
	case errors.Is(err, message.ErrUpgradeRequired):
		return command.Failed(err, join(t.unchanged, command.FormatAdvice))
	case errors.As(err, new(queues.UnreadError)) && e.Kind == tasks.Later:
		return command.Usage(err, "omit --retry-queue, or pass a queue that is read: taskctl workers shows them")
	case errors.Is(err, queues.ErrNoTarget):
		return command.Usage(err, queues.UseRetryQueue+", then repeat this command; pass --retry-queue only for an unregistered worker that already reads that queue")
	}
	return nil
}

// command returns a command about the task of an error.
func (t *target) command(name string, e tasks.Error, flags ...string) string {
	return commandLine(name, append(e.IDs, printableOr(t.name, "KEY"))[:1], append([]string{t.flags()}, flags...)...)
}

func (t *target) whyNoClaim() string {
	const otherwise = "; otherwise the message has not run, or its claim was lost or forgotten"
	if t.changed("message-type") {
		return "copy the key from the KEY column of " + t.listCommand() +
			", and check --consumer and --message-type (the message's own type or the result of -type-from, not the worker's -type; omit it to search every type)" + otherwise
	}
	return "check the key and --consumer; if only an earlier release has used the message's type, pass that as --message-type; for a child's name or another consumer's claim id, use taskctl find" + otherwise
}

// explainFailure explains a failure of Service Bus or Cosmos DB.
func (t *target) explainFailure(err error) error {
	switch queue, isQueue := errors.AsType[queues.QueueError](err); {
	case !isQueue, errors.Is(err, context.Canceled):
		return command.EndpointError(t.app.Endpoint, err)
	case errors.Is(err, delivery.ErrForwarded):
		return command.Failed(err, "its dead letters are those of the destination: pass that as --queue")
	case errors.Is(err, delivery.ErrDeadLettersForwarded):
		return command.Failed(err, "pass the destination as --error-queue; for a topic, pass TOPIC/subscriptions/NAME")
	case !queue.Send && errors.Is(err, message.ErrNotFound):
		return t.missingEntity(queue.Entity)
	case queue.Send && command.NoResponse(err) && servicebus.WhyUnavailable(err) == "":
		return command.Unreachable(err, "check whether "+t.app.BrokerHost()+" is unreachable or the queue is full or disabled, then run the same command again")
	case queue.Send && errors.Is(err, message.ErrRefused):
		return command.Failed(err, "check your right to send to the queue on "+t.app.BrokerHost())
	}
	return command.EndpointError(t.app.BrokerHost(), err)
}

func (t *target) missingEntity(entity string) error {
	kind, flags := "subscription", "--topic and --subscription"
	switch entity {
	case t.source.Queue:
		kind, flags = "queue", "--queue"
	case t.source.RetryQueue:
		kind, flags = "queue", "--retry-queue"
	}
	return command.Failed(fmt.Errorf("read dead letters: %s %q does not exist on %s", kind, entity, t.app.BrokerHost()), "correct "+flags)
}

// oneLine is an error whose text may be untrusted.
type oneLine struct{ error }

func (e oneLine) Error() string { return plain(e.error.Error()) }

func (e oneLine) Unwrap() error { return e.error }

// join joins the parts of an advice that are not empty.
func join(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}
