package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

func (a *app) accept() *cobra.Command {
	var r queues.AcceptRequest
	var schedule queues.AcceptScheduleRequest
	var sameNamespace bool
	t := &target{app: a, readsClaims: true}
	c := &cobra.Command{
		Use: "accept", Short: "Accept a change that workers refuse, such as another key or account",
		Long: `A worker exits if its -format, -key, -type-from, namespace or account differs from those
of its consumer's earlier workers, because it could repeat their effects. Its error prints
the command that accepts the change. The command needs only Cosmos DB, and can be repeated.

Pass the worker's new --format, --key or --type-from; the others stay as recorded. With
--same-keys, workers may run with the old and the new values. Without it, a resend of an
earlier message can run again, and the command is rejected while a task is open or a
worker with the old values runs.

With --restored, each schedule continues from now, and each open task fails as Restored,
unless its Sleep has not ended. Run it for every consumer, before any worker starts. A
repeat with the same --reason only lists what is in doubt.`,
		Example: `  taskctl accept --queue orders --key .body.orderId --same-keys --reason 'renamed field'
  taskctl accept --queue orders --same-namespace --reason 'moved to Premium'`,
		Args: cobra.MatchAll(cobra.NoArgs, checkAction),
	}
	flags := c.Flags()
	flags.StringVar(&a.Queue, "queue", a.Queue, "existing queue that the worker receives from")
	flags.StringVar(&t.source.Topic, "topic", "", "topic of the worker's subscription")
	flags.StringVar(&t.source.Subscription, "subscription", "", "subscription that the worker receives from")
	flags.StringVar(&t.consumer, "consumer", "", "the worker's -consumer (default: as registered, or the source's path)")
	flags.String("format", "", "the worker's new -format")
	flags.String("key", "", "the worker's new -key; '' for the format's default, or "+registry.KeyFunc+" for a Go function")
	flags.String("type-from", "", "the worker's new -type-from")
	flags.StringSliceVar(&r.Handlers, "type", nil, "handlers that get the new --format, --key and --type-from (default: all of the consumer)")
	flags.BoolVar(&r.SameKeys, "same-keys", false, "state that every earlier message keeps its id and its payload under the new --format, --key and --type-from")
	flags.BoolVar(&sameNamespace, "same-namespace", false, "state that the Service Bus namespace of taskctl gets the same producer's messages as the recorded one")
	flags.BoolVar(&r.Moved, "moved", false, "state that the Cosmos DB account of taskctl is a complete copy of the recorded one")
	flags.BoolVar(&r.Restored, "restored", false, "state that the Cosmos DB account of taskctl is a restore to an earlier time")
	flags.StringVar(&r.Reason, "reason", "", "reason to record (required, except with --dry-run)")
	flags.BoolVar(&r.DryRun, "dry-run", false, "show what would change, and write nothing")
	c.MarkFlagsMutuallyExclusive("restored", "moved")
	addScheduleFlags(c, &schedule)
	for _, other := range []string{"format", "key", "type-from", "type", "same-keys", "same-namespace", "moved", "restored"} {
		c.MarkFlagsMutuallyExclusive("schedule", other)
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := t.requireSource(c); err != nil {
			return err
		}
		if flags.Changed("schedule") || flags.Changed("replaces") {
			schedule.Reason, schedule.DryRun = r.Reason, r.DryRun
			return t.acceptSchedule(c.Context(), schedule)
		}
		r.Format, r.Key, r.TypeFrom = valueIfSet(c, "format"), valueIfSet(c, "key"), valueIfSet(c, "type-from")
		if !slices.ContainsFunc([]string{"format", "key", "type-from"}, flags.Changed) && (r.SameKeys || !sameNamespace && !r.Moved && !r.Restored) {
			return command.Usage(errors.New("the command names no new value"), "copy it from the worker's error, or see taskctl accept --help")
		}
		return t.accept(c.Context(), r, sameNamespace)
	}
	return c
}

func valueIfSet(c *cobra.Command, flag string) *string {
	if !c.Flags().Changed(flag) {
		return nil
	}
	return new(c.Flag(flag).Value.String())
}

func (t *target) accept(ctx context.Context, r queues.AcceptRequest, sameNamespace bool) error {
	a := t.app
	op, err := t.open(ctx)
	if err != nil {
		return err
	}
	if sameNamespace {
		if r.Namespace = registry.NamespaceOf(a.BrokerHost()); op.Bus == nil {
			return command.Usage(errors.New("--same-namespace needs the worker's namespace"), "pass --servicebus-namespace")
		}
	}
	done, err := op.Accept(ctx, r)
	switch kind := tasks.KindOf(err); {
	case kind == tasks.Invalid:
		return command.Usage(errors.New(workerFlag.ReplaceAllString(err.Error(), "$1--$2")), "pass the --format, --key and --type-from that the worker runs with")
	case kind != 0:
		return command.Failed(errors.New(plain(err.Error())), "nothing was accepted")
	case err != nil:
		return t.explain(err)
	}
	rows := [][]string{{"consumer", plain(done.Consumer)}}
	for _, change := range done.Changes {
		rows = append(rows, []string{pastTense("accepted", r.DryRun), plain(change)})
	}
	if len(done.Changes) == 0 {
		rows = append(rows, []string{"unchanged", "these values are already recorded"})
	}
	if done.NewIDs {
		a.warn("a resend of an earlier message runs again if it gets another id, so its effect is repeated: to prevent that, mark its new key with taskctl mark-done and the new flags, before you deploy")
	}
	if done.Restored != nil {
		rows = append(rows, restoredRows(done.Restored, r.DryRun)...)
		defer a.printNext(t.afterRestore(done.Restored))
	}
	return a.Print(done, nil, rows)
}
