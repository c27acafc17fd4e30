package cli

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/queues"
)

func (a *app) start() *cobra.Command {
	t := &target{app: a, everywhere: true, wording: wording{unchanged: "nothing was started"}}
	var wait, again bool
	c := &cobra.Command{
		Use: "start KEY TYPE [PAYLOAD]", Short: "Start a task on an existing queue", Args: cobra.RangeArgs(2, 3), ValidArgsFunction: a.completeStart,
		Long: `Start a task on an existing queue or subscription, whatever its workers' -format and
-key are. TYPE is the name of the handler. PAYLOAD is JSON, @FILE, or - for standard input;
the default is null.

Repeating the command starts no second task, and does not run a failed or cancelled one
again. It sends the task's message again only if that is overdue or was discarded.
After a handler is renamed, pass its old name as --message-type, or a repeat is a second task.

To run a time of a schedule, use a key like that of the second example, in UTC, and omit
PAYLOAD and --message-type. For the orchestrator, use taskctl submit.`,
		Example: `  taskctl start 1042 order.ship '{"orderId":1042}' --queue orders --wait
  taskctl start nightly@2027-02-01T01:00:00Z nightly --queue jobs`,
	}
	c.Flags().StringVar(&t.messageType, "message-type", "", "the type of a producer's message for the same work, or the old name of a renamed handler, so that the two are one task (default: TYPE; no default if the workers have -type)")
	c.Flags().BoolVar(&again, "again", false, "start a scheduled handler under another key although the task of PAYLOAD's time may have had an effect; every step and child runs again")
	c.Flags().BoolVar(&wait, "wait", false, "wait until the task has ended, and show it; exit with 1 unless it is COMPLETED")
	return t.runEach(c, a.requireExistingQueue("for the orchestrator, use taskctl submit"), func(c *cobra.Command, args []string) (err error) {
		request := queues.StartRequest{Ref: t.ref(args[0]), Type: args[1], Payload: jsontext.Value("null"), Again: again, PeekLetters: true}
		if len(args) > 2 {
			request.Payload, err = readJSON(args[2], c.InOrStdin())
		}
		if err != nil {
			return err
		}
		return t.startTask(c.Context(), request, wait)
	})
}

// completeStart offers the registered handlers as TYPE, and files as PAYLOAD.
func (a *app) completeStart(c *cobra.Command, args []string, prefix string) (types []string, _ cobra.ShellCompDirective) {
	if len(args) > 1 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	if len(args) == 1 {
		types = slices.DeleteFunc(a.registrations(c.Context()).Types(), func(name string) bool { return !strings.HasPrefix(name, prefix) || plain(name) != name })
	}
	return sortedSet(types), cobra.ShellCompDirectiveNoFileComp
}

// requireExistingQueue returns what a command without a form for the orchestrator runs if it names no existing queue.
func (a *app) requireExistingQueue(otherwise string) runFunc {
	return func(c *cobra.Command, _ []string) error {
		sources := cmp.Or(sourceChoices(a.registrations(c.Context())), "--queue, or --topic and --subscription")
		return command.Usage(fmt.Errorf("%s requires %s", c.CommandPath(), existingQueues), "add "+sources+"; "+otherwise)
	}
}

func (t *target) startTask(ctx context.Context, request queues.StartRequest, wait bool) error {
	op, err := t.open(ctx)
	if err != nil {
		return err
	}
	err = op.Fleet.CheckTarget(op.From.Entity(), op.From.RetryQueue)
	if err != nil {
		return command.Usage(fmt.Errorf("no worker of %s reads queue %q", op.From.Entity(), op.From.RetryQueue), "omit --retry-queue")
	}
	request.Search = false
	started, err := op.Start(ctx, request)
	if err != nil && tasks.KindOf(err) == 0 {
		return withNext(t.explain(err), []string{"the task may have started: repeat the command with the same KEY, which starts it once"})
	} else if err != nil {
		return err
	}
	t.app.warn(started.Warning)
	if wait {
		return t.awaitTask(ctx, started)
	}
	err = t.app.Print(started.View(), nil, [][]string{
		{"key", plain(started.Key)}, {"message type", cmp.Or(plain(started.MessageType), "(none)")}, {"claim", plain(started.ClaimID)}, {"result", started.Outcome()},
	})
	t.app.printNext([]string{"to see the task: " + t.getCommand(started, request.Type)})
	return err
}

// getCommand returns the command that shows a started task. A task of another message type may have the same key.
func (t *target) getCommand(s queues.Started, handler string) string {
	typed := s.MessageType != "" && s.MessageType != handler
	return commandLine("get", []string{printableOr(s.Key, s.ClaimID)}, t.flags(), when(typed, messageTypeFlag(advice.Args{MessageType: s.MessageType})))
}

// awaitTask prints a started task once it has ended.
func (t *target) awaitTask(ctx context.Context, started queues.Started) error {
	var last tasks.Task
	err := t.queue.Await(ctx, started.Ref, func(task tasks.Task) { last = task })
	if err != nil {
		return command.Failed(fmt.Errorf("started, but stopped waiting: %w", err), "the task continues; to see it: "+t.getCommand(started, last.Type))
	}
	last.Family = t.queue.Family(ctx, &last.Stored.Claim)
	err = t.app.showClaim(last, nil) // without advice, because a dead letter may not exist yet
	if err != nil || last.Status == tasks.Completed {
		return err
	}
	return command.Failed(fmt.Errorf("task %q is %s", started.Key, last.Status), "another start does not run it again; for the next steps: "+t.getCommand(started, last.Type))
}
