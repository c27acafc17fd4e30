package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
)

const (
	pageSize = 200 // the API's maximum
	maxList  = 10_000
	maxPages = 200 // limits the page requests of one command, because the API may return any number of empty pages
)

const callerUsage = "token subject that may have submitted the key, to find an execution that has no stored key"

// listing is what taskctl list prints as JSON.
type listing struct {
	Executions []api.Row `json:"executions"`
	AsOf       time.Time `json:"asOf,omitzero"`
	More       bool      `json:"more"`

	warning   string // the orchestrator's warning about the list, if any
	unordered int    // the number of rows that the API returned in no particular order
}

func (a *app) list() *cobra.Command {
	var statuses []string
	var o client.ListOptions
	var all bool
	var filter operator.TaskFilter
	limit := 50
	c := &cobra.Command{
		Use: "list", Short: "List executions, or the tasks of an existing queue", Args: cobra.NoArgs,
		Long: `List executions, newest first. Executions older than the orchestrator's index are
included in unspecified order. --key finds executions of any age and caller. WAITING
is why no worker runs a task; it costs one read per row, and JSON output omits it.

For an existing queue, add --queue, or --topic and --subscription. With --label,
--since, --until, --status or --type, the list has the matching tasks, the most recently
updated first. Without them, it has only the tasks that wait for a signal.
--all exports every matching task instead, unordered and at any cost.`,
		Example: `  taskctl list --status FAILED --limit 20
  taskctl list --key order-5004
  taskctl list --queue orders
  taskctl list --queue orders --status all
  taskctl list --queue orders --label account=42 --since 2027-01-01T00:00:00Z
  taskctl list --queue orders --status COMPLETED --all -o json`,
		PreRunE: func(*cobra.Command, []string) error {
			if limit < 1 || limit > maxList {
				return command.Usage(fmt.Errorf("--limit %d: must be 1 to %d", limit, maxList), "narrow the list with --status and --type; on an existing queue, --all lists every task")
			}
			return nil
		},
	}
	c.Flags().StringSliceVar(&statuses, "status", nil, "filter by status, comma-separated: RUNNING, COMPLETED, FAILED, CANCELLED or all")
	c.Flags().StringSliceVar(&o.Types, "type", nil, "filter by task type, comma-separated")
	c.Flags().StringVar(&o.Key, "key", "", "idempotency key that the executions were submitted under")
	c.Flags().StringArrayVar(&o.Callers, "caller", nil, callerUsage)
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of rows")
	c.Flags().BoolVar(&all, "all", false, "on an existing queue: list every matching task, with its whole key if that has at most 1,024 bytes")
	c.Flags().Var((*labelsFlag)(&filter.Labels), "label", "on an existing queue: filter by a label, such as account=42; repeat to require several")
	c.Flags().Var((*timeFlag)(&filter.Since), "since", "on an existing queue: list tasks last updated at or after this time")
	c.Flags().Var((*timeFlag)(&filter.Until), "until", "on an existing queue: list tasks last updated before this time")
	c.Flags().StringVar(&filter.After, "after", "", "on an existing queue: continue a list at the `cursor` that it printed")
	c.MarkFlagsMutuallyExclusive("all", "limit")
	c.MarkFlagsMutuallyExclusive("all", "after")
	names := make([]string, 0, 4)
	for _, s := range execution.Statuses() {
		names = append(names, string(s))
	}
	_ = c.RegisterFlagCompletionFunc("status", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
	_ = c.RegisterFlagCompletionFunc("type", a.completeTypes())
	t := &target{app: a, existingOnly: []string{"all", "label", "since", "until", "after"}, tasksOnly: []string{"key", "caller"}}
	return t.run(c, func(c *cobra.Command, _ []string) error {
		if slices.Contains(statuses, operator.AllStatuses) {
			statuses = nil
		}
		o.Statuses = clientStatuses(statuses)
		o.Details = a.Output != command.JSON && (len(statuses) == 0 || slices.Contains(o.Statuses, client.Running))
		l, err := a.listPages(c.Context(), o, limit)
		if err != nil {
			return err
		}
		return a.showList(l)
	}, func(c *cobra.Command, _ []string) error {
		filter.Types, filter.Limit = o.Types, limit
		return t.listQueue(c.Context(), statuses, filter, all)
	})
}

// listQueue prints the tasks of an existing queue: all that match, the most recent ones, or those that wait.
func (t *target) listQueue(ctx context.Context, statuses []string, f operator.TaskFilter, all bool) (err error) {
	if err := f.Check(); err != nil {
		return command.Usage(err, "taskctl list --help describes the filters")
	}
	f.Statuses, err = operator.ParseStatuses(statuses)
	if err != nil && all {
		return command.Usage(fmt.Errorf("--status: %w", err), "omit --status to list every task")
	} else if err != nil {
		return command.Usage(fmt.Errorf("--status: %w", err), "omit --status to list the tasks that wait for a signal")
	}
	op, err := t.openStore(ctx)
	switch {
	case err != nil:
		return err
	case all:
		return t.listAll(ctx, op, f)
	case slices.ContainsFunc([]string{"status", "type", "label", "since", "until", "after"}, t.changed):
		return t.listRecent(ctx, op, f)
	}
	return t.listWaiting(ctx, op, f.Limit)
}

func clientStatuses(names []string) (statuses []client.Status) {
	for _, name := range names {
		statuses = append(statuses, client.Status(name))
	}
	return statuses
}

func (a *app) listPages(ctx context.Context, o client.ListOptions, limit int) (listing, error) {
	l := listing{Executions: []api.Row{}}
	for range maxPages {
		o.Limit = min(limit-len(l.Executions), pageSize)
		page, err := a.api.ListPage(ctx, o)
		if err != nil {
			return l, a.apiError(err)
		}
		full, err := decode[api.ListPage](a, page.Response.Body)
		if err != nil {
			return l, err
		}
		l.Executions, l.AsOf = append(l.Executions, full.Executions...), cmp.Or(l.AsOf, full.AsOf)
		if l.warning = cmp.Or(l.warning, full.Warning); full.Order == "none" {
			l.unordered += len(full.Executions)
		}
		o.After, l.More = page.Next, page.Next != ""
		if !l.More || len(l.Executions) >= limit {
			break
		}
	}
	return l, nil
}

func (a *app) executionTable(executions []api.Row) (header []string, rows [][]string) {
	paint := command.Painter(a.Stdout, a.Env)
	var keys []string
	for _, s := range executions {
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

func (a *app) showList(l listing) error {
	header, rows := a.executionTable(l.Executions)
	if err := a.Print(l, header, rows); err != nil {
		return err
	}
	a.warn(l.warning)
	if l.More && l.unordered > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d of these rows are older than the orchestrator's index and unordered, so newer executions may be missing\n", l.unordered)
	}
	if l.More {
		fmt.Fprintln(a.Stderr, "more results: raise --limit, or narrow the list with --status and --type")
	}
	return nil
}
