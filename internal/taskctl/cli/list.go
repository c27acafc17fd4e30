package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

const maxList = 10_000

const callerUsage = "token subject that may have submitted the key, to find an execution that has no stored key"

func (a *app) list() *cobra.Command {
	var statuses []string
	var all bool
	filter := tasks.Filter{Limit: 50}
	c := &cobra.Command{
		Use: "list", Short: "List executions, or the tasks of an existing queue", Args: cobra.NoArgs,
		Long: `List executions, newest first. Executions older than the orchestrator's index are
included in unspecified order. --key finds executions of any age and caller. WAITING
is why no worker runs a task; it costs one read per row, and JSON output omits it.

For an existing queue, add --queue, or --topic and --subscription. With --label,
--since, --until, --status, --waiting or --type, the list has the matching tasks, the most
recently updated first. Without them, it has only the tasks that wait for a signal, with
some of each type and signal, and their numbers. --signal narrows that list, also by --type.
--all exports every matching task instead, unordered and at any cost.`,
		Example: `  taskctl list --status FAILED --limit 20
  taskctl list --key order-5004
  taskctl list --queue orders
  taskctl list --queue orders --type payout --signal approval
  taskctl list --queue orders --status all
  taskctl list --queue orders --label account=42 --since 2027-01-01T00:00:00Z
  taskctl list --queue orders --status COMPLETED --all -o json`,
		PreRunE: func(*cobra.Command, []string) error {
			if filter.Limit < 1 || filter.Limit > maxList {
				return command.Usage(fmt.Errorf("--limit %d: must be 1 to %d", filter.Limit, maxList), "narrow the list with --status and --type; on an existing queue, --all lists every task")
			}
			return nil
		},
	}
	c.Flags().StringSliceVar(&statuses, "status", nil, "filter by status, comma-separated: RUNNING, COMPLETED, FAILED, CANCELLED or all")
	c.Flags().StringSliceVar(&filter.Types, "type", nil, "filter by task type, comma-separated")
	c.Flags().StringVar(&filter.Key, "key", "", "idempotency key that the executions were submitted under")
	c.Flags().StringArrayVar(&filter.Callers, "caller", nil, callerUsage)
	c.Flags().IntVar(&filter.Limit, "limit", filter.Limit, "maximum number of rows")
	c.Flags().BoolVar(&all, "all", false, "on an existing queue: list every matching task, with its whole key if that has at most 1,024 bytes")
	c.Flags().Var((*labelsFlag)(&filter.Labels), "label", "on an existing queue: filter by a label, such as account=42; repeat to require several")
	c.Flags().Var((*timeFlag)(&filter.Since), "since", "on an existing queue: list tasks last updated at or after this time")
	c.Flags().Var((*timeFlag)(&filter.Until), "until", "on an existing queue: list tasks last updated before this time")
	c.Flags().StringVar(&filter.Signal, "signal", "", "on an existing queue: list the tasks that wait for the signal with this `name`")
	c.Flags().StringSliceVar(&filter.Waiting, "waiting", nil, "on an existing queue: filter by the reason to wait, comma-separated, such as retrying or exclusive; running selects the tasks that a worker holds")
	c.Flags().StringVar(&filter.After, "after", "", "on an existing queue: continue a list at the `cursor` that it printed")
	c.MarkFlagsMutuallyExclusive("all", "limit")
	c.MarkFlagsMutuallyExclusive("all", "after")
	names := make([]string, 0, 4)
	for _, s := range tasks.Statuses() {
		names = append(names, string(s))
	}
	_ = c.RegisterFlagCompletionFunc("status", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
	_ = c.RegisterFlagCompletionFunc("type", a.completeTypes())
	t := &target{app: a, readsClaims: true, existingOnly: []string{"all", "label", "since", "until", "after", "signal", "waiting"}, tasksOnly: []string{"key", "caller"}}
	return t.run(c, func(c *cobra.Command, _ []string, source tasks.Source) (err error) {
		if filter.Statuses, err = tasks.ParseStatuses(statuses); err != nil {
			return command.Usage(fmt.Errorf("--status: %w", err), "omit --status to list "+cmp.Or(when(t.isExisting && !all, "the tasks that wait for a signal"), "every task"))
		} else if err := queues.CheckFilter(filter); err != nil && t.isExisting {
			return command.Usage(err, "taskctl list --help describes the filters")
		}
		switch {
		case all:
			return t.listAll(c.Context(), filter)
		case t.isExisting && !slices.ContainsFunc([]string{"status", "waiting", "label", "since", "until", "after"}, t.changed) && (filter.Signal != "" || !t.changed("type")):
			return t.listWaiting(c.Context(), filter)
		}
		filter.Details = a.Output != command.JSON && filter.Selects(tasks.Running)
		page, err := source.List(c.Context(), filter)
		if err != nil {
			return err
		} else if t.isExisting {
			return t.showRecent(c.Context(), page)
		}
		return a.showList(page)
	})
}

func (a *app) executionTable(all []tasks.ExecutionRow) (header []string, rows [][]string) {
	paint := command.Painter(a.Stdout, a.Env)
	var keys []string
	for _, s := range all {
		waiting := "-"
		if s.Waiting != nil {
			waiting = plain(s.Waiting.Reason)
		}
		keys, rows = append(keys, s.Key), append(rows, []string{
			plain(s.ExecutionID), plain(s.Type), paint(colourOf(s.Status), plain(string(s.Status))), strconv.Itoa(s.Run),
			formatTime(s.CreatedAt), cmp.Or(formatTime(s.EndedAt), "-"), waiting, cmp.Or(plain(s.Reason), "-"),
		})
	}
	return a.keysFirst(keys, []string{"EXECUTION", "TYPE", "STATUS", "RUN", "CREATED", "ENDED", "WAITING", "REASON"}, rows)
}

func (a *app) showList(l tasks.Page) error {
	header, rows := a.executionTable(l.Executions)
	if err := a.Print(l.Document(), header, rows); err != nil {
		return err
	}
	a.warn(l.Warning)
	if l.More && l.Unordered > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d of these rows are older than the orchestrator's index and unordered, so newer executions may be missing\n", l.Unordered)
	}
	if l.More {
		fmt.Fprintln(a.Stderr, "more results: raise --limit, or narrow the list with --status and --type")
	}
	return nil
}
