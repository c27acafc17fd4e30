package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/tasks/queues"
)

const (
	maxIDs              = 10_000 // the most ids that one command accepts
	defaultReplaySettle = 21 * time.Minute
)

// letters holds the flags of a command on dead letters. Each kind of source has its own table and JSON: see
// deadletters_tasks.go and replay.go for the task queue, and deadletters_queue.go for an existing queue.
type letters struct {
	target
	filter        deadletter.Filter
	labels        labelsFlag
	sequences     []string
	from, through idFlag
	limit         int
	all, dryRun   bool
	reason        string

	readsOnly    bool // the command changes nothing, so its errors need not say that
	printedRows  bool
	unasked      halfDone // what a discard has removed without a question
	matchedClaim bool     // the action has applied to a claim without a dead letter
}

// idFlag is the ID of a dead letter, or its sequence number.
type idFlag struct{ deadletter.ID }

func (f *idFlag) Set(text string) (err error) {
	f.ID, err = deadletter.ParseID(text)
	return err
}

func (*idFlag) Type() string { return "ID" }

func (a *app) deadLetters() *cobra.Command {
	l := &letters{target: target{app: a, existingOnly: []string{"label"}}}
	c := command.Group("dead-letters", "List, show, replay and discard dead letters", l.list(), l.show(), l.replay(), l.discard())
	c.Long = `List, show, replay and discard dead letters. ` + sourceHelp + `

An argument is a business key, an execution id or a claim id. Only --sequence names
a dead letter by the ID that a list prints, such as 17-4f2a.`
	return c
}

// addFilters adds the flags that select dead letters.
func (l *letters) addFilters(c *cobra.Command) {
	flags := c.Flags()
	flags.StringVar(&l.filter.Key, "key", "", "select the dead letters of this business key")
	flags.StringVar(&l.filter.Type, "type", "", "select dead letters of this task type")
	flags.Var(&l.labels, "label", "on an existing queue: select dead letters whose task has this label, such as account=42; repeat to require several")
	flags.StringVar(&l.filter.Reason, "failure", "", "select dead letters with this reason, such as DownstreamRejected")
	flags.StringVar(&l.filter.Cause, "cause", "", "select dead letters with this cause from list --causes, or with an error like this one")
	flags.StringVar(&l.filter.Verdict, "verdict", "", "select dead letters with this replay verdict")
	flags.BoolVar(&l.filter.Unreadable, "unreadable", false, "select messages that have no task type")
	flags.Var((*timeFlag)(&l.filter.Since), "since", "select messages enqueued since this time")
	flags.Var((*timeFlag)(&l.filter.Until), "until", "select messages enqueued until this time")
	flags.Var(&l.from, "from", "first dead letter to read")
	flags.IntVar(&l.limit, "limit", 0, "maximum number of dead letters to read from each queue (default: all)")
	_ = c.RegisterFlagCompletionFunc("verdict", cobra.FixedCompletions(deadletter.Verdicts(), cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
}

func (l *letters) addSequence(c *cobra.Command) {
	c.Flags().StringSliceVar(&l.sequences, "sequence", nil, "select a dead letter by the `ID` that a list prints, or by its number")
}

// addAction adds the flags of a command that changes dead letters.
func (l *letters) addAction(c *cobra.Command) {
	l.addSequence(c)
	c.Flags().StringVar(&l.reason, "reason", "", "why you are taking this action (required, except with --dry-run)")
	c.Flags().BoolVar(&l.dryRun, "dry-run", false, "show what would happen, and change nothing")
	c.PreRunE = checkAction
}

// run sets up c to validate its selection of dead letters, and then to call onTasks for the orchestrator's task
// queue, or onQueue for an existing queue.
func (l *letters) run(c *cobra.Command, onTasks, onQueue runFunc) *cobra.Command {
	l.runEach(c, func(c *cobra.Command, args []string) error {
		for _, id := range []deadletter.ID{l.from.ID, l.through.ID} {
			if id.Check == "" {
				continue
			}
			if _, err := l.app.executions.Letter(c.Context(), id.String()); err != nil && !errors.Is(err, tasks.ErrNoLetter) {
				return l.explain(c.Context(), err)
			}
		}
		return l.explain(c.Context(), onTasks(c, args))
	}, func(c *cobra.Command, args []string) error { return l.explain(c.Context(), onQueue(c, args)) })
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		verdicts := deadletter.Verdicts()
		if v := l.filter.Verdict; v != "" && !slices.Contains(verdicts, v) {
			return command.Usage(fmt.Errorf("--verdict %q: must be one of %q", v, verdicts), "docs/reference/replay.md describes each verdict")
		}
		if len(args) > 0 && len(l.sequences) > 0 {
			return command.Usage(errors.New("--sequence cannot be combined with a key or id"), "pass one of them")
		}
		for _, id := range l.sequences {
			if _, err := deadletter.ParseID(strings.TrimPrefix(id, queues.RetryPrefix)); err != nil {
				return command.Usage(fmt.Errorf("--sequence: %w", err), "taskctl dead-letters list shows the IDs")
			}
		}
		return run(c, args)
	}
	return c
}

// action returns the action on the dead letters that the flags and the given arguments select.
func (l *letters) action(args []string) tasks.Action {
	return tasks.Action{Reason: l.reason, DryRun: l.dryRun, Selection: tasks.Selection{
		Tasks: l.refs(args), IDs: l.sequences, Filter: l.filter, Labels: l.labels, From: l.from.Sequence, Limit: l.limit,
	}}
}

// reusedAdvice follows a deadletter.ReusedError.
const reusedAdvice = "list the dead letters again, and check the downstream for the one that you then choose"

// explain explains the errors about a selection of dead letters, and leaves any other to target.explain.
func (l *letters) explain(ctx context.Context, err error) error {
	if _, explained := errors.AsType[*command.Error](err); explained || err == nil {
		return err
	}
	e, unselected := tasks.ErrorOf(err), fmt.Errorf("%w%s", oneLine{err}, when(!l.readsOnly, ", so nothing was changed"))
	switch {
	case errors.As(err, new(deadletter.ReusedError)):
		return command.Failed(err, reusedAdvice)
	case errors.Is(err, tasks.ErrNoLetter):
		return command.Failed(unselected, l.showsIDs())
	case errors.Is(err, executions.ErrNotOfExecution):
		return command.Failed(oneLine{err}, "discard it")
	case e.Kind == tasks.Changed && e.IDs != nil:
		return command.Failed(oneLine{err}, l.command("get", e)+" shows that run")
	case !l.isExisting:
		return err
	case errors.Is(err, queues.ErrBulkAssertion):
		return command.Usage(fmt.Errorf("--assert-not-applied with --all or filters: %w", err), "check each message in the downstream, and pass its ID as --sequence: see "+l.listCommand())
	case errors.Is(err, queues.ErrBulkRepair):
		return command.Usage(errors.New("--payload applies to one dead letter"), "pass one ID as --sequence: see "+l.listCommand())
	case errors.Is(err, queues.ErrOtherPayloads):
		return command.Failed(unselected, "pass the one that you mean as --sequence ID; the later payload has the reason IdempotencyKeyReused in "+l.listCommand())
	case e.Kind == tasks.Ambiguous:
		return command.Failed(unselected, "pass the one that you mean as --sequence ID, or all of a key as --key: see "+l.listCommand())
	case e.Kind == tasks.NotFound && e.IDs != nil && l.changed("run"):
		return command.Failed(unselected, "that run may have been replayed before: "+l.command("get", e)+" shows the last one")
	case e.Kind == tasks.NotFound && e.IDs != nil:
		return command.Failed(unselected, l.whyNoDeadLetter(ctx, e.IDs[0]))
	case errors.As(err, new(queues.RemovalError)):
		next := "repeat a discard; otherwise wait until the tasks have finished, and discard what " + l.listCommand() + ` shows as "already done"`
		if why := servicebus.WhyUnavailable(err); why != "" {
			next = why + "; then " + next
		}
		return command.Failed(err, next)
	case errors.Is(err, context.Canceled) && l.printedRows:
		return command.Failed(err, "the rows above are done: run the command again for the others")
	}
	return err
}

// filtered reports whether a filter other than --sequence is set.
func (l *letters) filtered() bool {
	f := l.filter
	return cmp.Or(f.Key, f.Type, f.Reason, f.Cause, f.Verdict) != "" || !f.Since.IsZero() || !f.Until.IsZero() || f.Unreadable || len(l.labels) > 0
}

// oneNamed checks that the command line names exactly one dead letter: by a key or id as its argument, or by one
// --sequence.
func (l *letters) oneNamed(c *cobra.Command, args []string) error {
	if len(args) == 0 && len(l.sequences) == 1 {
		return nil
	}
	return cobra.ExactArgs(1)(c, args)
}

// checkFilters rejects an empty filter in any command, so that an unset shell variable
// does not widen a selection.
func checkFilters(c *cobra.Command) error {
	for _, name := range []string{"key", "type", "failure", "cause", "verdict", "status", "since", "until", "sequence"} {
		flag := c.Flags().Lookup(name)
		if name == "key" && c.Name() == "accept" { // the worker's flag, which is empty by default
			continue
		}
		if flag != nil && flag.Changed && (flag.Value.String() == "" || flag.Value.String() == "[]") {
			return command.Usage(fmt.Errorf("--%s is empty", name), "set a value or omit the flag")
		}
	}
	return nil
}

// checkAction validates the flags that all actions on dead letters share.
func checkAction(c *cobra.Command, _ []string) error {
	if strings.TrimSpace(c.Flag("reason").Value.String()) == "" && c.Flag("dry-run").Value.String() != "true" {
		return command.Usage(errors.New("--reason is required"), "pass --reason TEXT, or --dry-run for a preview")
	}
	return nil
}

func pastTense(done string, dryRun bool) string {
	if dryRun {
		return "would be " + done
	}
	return done
}

func (l *letters) list() *cobra.Command {
	var causes bool
	c := &cobra.Command{
		Use: "list", Short: "List dead letters with their replay verdicts", Args: cobra.NoArgs,
		Long: `List dead letters, and whether each is safe to replay. --causes counts them by type
and cause, and prints the filters that select each group.

For an existing queue, a second table lists overdue claims: unfinished tasks whose
message should have come back over 15 minutes ago and is not dead-lettered, and FAILED
tasks whose dead letter is gone. Send those messages again.`,
		Example: "  taskctl dead-letters list --verdict safe\n  taskctl dead-letters list --queue orders --causes",
	}
	l.addFilters(c)
	c.Flags().BoolVar(&causes, "causes", false, "count the dead letters by type and cause")
	return l.run(c,
		func(c *cobra.Command, _ []string) error { return l.listTasks(c, causes) },
		func(c *cobra.Command, _ []string) error { return l.listMessages(c.Context(), causes) })
}

// printCauses prints the dead letters grouped by cause, with the command-line flags that select each group.
func (l *letters) printCauses(s deadletter.Summary) error {
	var rows [][]string
	for _, g := range s.Groups {
		f := g.Filter
		flags := "--unreadable"
		if !f.Unreadable {
			flags = "--type " + shellWord(plain(f.Type))
		}
		if flags += " --failure " + shellWord(plain(f.Reason)); f.Cause != "" {
			flags += " --cause " + shellWord(plain(f.Cause))
		}
		for _, pair := range l.labels.pairs() {
			flags += " --label " + shellWord(plain(pair))
		}
		rows = append(rows, []string{fmt.Sprint(g.Count), plain(cmp.Or(f.Type, "-")), plain(f.Reason), formatTime(g.Newest), truncate(plain(g.Example), 160), commandLine("dead-letters list", nil, l.flags(), flags)})
	}
	if s.Truncated {
		fmt.Fprintln(l.app.Stderr, "warning: there are too many groups to list: add a filter")
	}
	return l.app.Print(s, []string{"COUNT", "TYPE", "REASON", "NEWEST", "EXAMPLE", "NEXT"}, rows)
}

func (l *letters) replay() *cobra.Command {
	r := &replayBatch{letters: l}
	c := &cobra.Command{
		Use: "replay [ID|KEY...]", Short: "Run failed tasks again", Args: cobra.MaximumNArgs(maxIDs), ValidArgsFunction: l.app.completeIDs("FAILED"),
		Long: `Start a new run of the named tasks. With --all or filters, replay the dead letters
whose verdict is safe. --failure HandlerChanged replays those too, once you have
deployed the previous handler, or put the change behind Patched.

A call with an unknown outcome is not repeated at another host or path. If the
downstream was only renamed, --same-downstream repeats it there under its old key.
With --all or filters, it replays every task whose call has moved, and no others.

After an unknown outcome, check the downstream. If the effect is missing, name the
task and use --assert-not-applied. If it exists, use taskctl resolve. An assertion
applies to the last failure: use --run or --sequence to make it safe to repeat.
With --all or filters, an assertion covers only what a queue's previous consumer left.

If the failed step has a lookup, --if-not-found makes that check for you: the worker
runs the lookup, and calls again only if it succeeds and finds nothing. With --all or
filters, it replays every such task, and no others. It waits as long as an assertion.

--payload repairs one task, if its claim proves that nothing was applied. For an
existing queue, it is the whole body, envelope included. A task that has received a
signal is repaired or started over only with --forget-signals, and never by --all.

--all covers the dead letters present at the start. If it prints a --through value,
repeat it with that after an interruption, to exclude tasks that have failed again.`,
		Example: `  taskctl dead-letters replay customer-9 --reason 'the CRM rule is fixed'
  taskctl dead-letters replay letter-9 --run 1 --assert-not-applied --reason 'no letter'
  taskctl dead-letters replay order-7 --payload '@order.json' --reason 'new postcode'
  taskctl dead-letters replay --queue orders --all --reason 'the carrier is back'
  taskctl dead-letters replay --queue orders --all --if-not-found --reason 'outage'`,
	}
	l.addFilters(c)
	l.addAction(c)
	flags := c.Flags()
	flags.BoolVar(&l.all, "all", false, "replay every dead letter whose verdict is safe")
	flags.Var(&l.through, "through", "with --all, on the task queue: last dead letter to replay (default: the newest)")
	flags.BoolVar(&r.asserted, "assert-not-applied", false, "assert that you checked the downstream and nothing was applied")
	flags.BoolVar(&r.ifNotFound, "if-not-found", false, "after an unknown outcome: call again only if the failed step's lookup finds nothing")
	flags.BoolVar(&r.same, "same-downstream", false, "state that the address which the task's failure names for the repeat reaches the system that got the earlier call, and repeat the call there")
	flags.IntVar(&r.run, "run", 0, "with one key or id: replay it only if this run is its last")
	flags.BoolVar(&r.newKey, "new-key", false, "use a new idempotency key: after a stored rejection, for a message that corrects one without an effect, or to start an exclusive workflow again whose read is outdated")
	flags.BoolVar(&r.forget, "forget-signals", false, "with --payload or --new-key: let a task that has received a signal start over as if it had received none")
	flags.BoolVar(&r.outOfOrder, "out-of-order", false, "let a task of an ordered handler run although later tasks with its key may have run, whose changes it could overwrite")
	flags.StringVar(&r.payloadFlag, "payload", "", "with one task: replace its payload with this text, @file or - for standard input")
	flags.DurationVar(&r.settle, "replay-settle", defaultReplaySettle, "on an existing queue, the replay delay: time after a failure during which an assertion or --if-not-found is rejected, because the last call may still take effect")
	for _, other := range []string{"assert-not-applied", "new-key", "payload", "forget-signals", "through"} {
		c.MarkFlagsMutuallyExclusive("if-not-found", "same-downstream", other)
	}
	return l.run(c, r.replayTasks, r.replayMessages)
}

func (l *letters) discard() *cobra.Command {
	c := &cobra.Command{
		Use: "discard [ID|KEY...]", Short: "Permanently remove dead letters, without stopping their tasks",
		Args: cobra.MaximumNArgs(maxIDs), ValidArgsFunction: l.app.completeIDs("FAILED"),
		Long: `Permanently remove dead letters. Their executions and claims keep their status.
At a terminal, it first asks about those whose effect is partial or unknown.

The verdicts "outcome unknown", "handler changed" and "horizon expired" are skipped
unless you select them by key or id, --sequence, --verdict or --failure. A "safe" one
whose call may have succeeded needs its key or id, --sequence or --failure.
A rejected message that may be a resend is skipped like "outcome unknown".

On an existing queue, a discard stops no task: taskctl cancel does. A --key without
a dead letter takes that key's claim off the list of overdue claims.`,
		Example: `  taskctl dead-letters discard --type customer.create --dry-run
  taskctl dead-letters discard --queue orders --verdict 'already done' --reason duplicates`,
	}
	l.addFilters(c)
	l.addAction(c)
	c.Flags().BoolVar(&l.all, "all", false, "discard every dead letter, except those whose outcome may be unknown")
	addYes(c)
	return l.run(c, l.discardTasks, l.discardMessages)
}
