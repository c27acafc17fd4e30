package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"oneeffect/client"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/execution"

	"github.com/spf13/cobra"
)

const (
	pageSize = 200 // the API's maximum
	maxList  = 10_000
	maxPages = 200 // a page of older executions may be empty although more follow
)

// listing is what taskctl list prints as JSON.
type listing struct {
	Executions []execution.Summary `json:"executions"`
	AsOf       time.Time           `json:"asOf,omitzero"`
	More       bool                `json:"more"`
}

func (a *app) list() *cobra.Command {
	var statuses, types []string
	limit := 50
	c := &cobra.Command{
		Use: "list", Short: "List executions, newest first", Args: cobra.NoArgs,
		Long: `List executions, newest first. Executions older than the orchestrator's index are
included in unspecified order.`,
		Example: `  taskctl list --status FAILED --limit 20`,
		RunE: func(c *cobra.Command, _ []string) error {
			if limit < 1 || limit > maxList {
				return command.Usage(fmt.Errorf("--limit %d: must be 1 to %d", limit, maxList), "narrow the list with --status and --type")
			}
			l, err := a.listExecutions(c.Context(), statuses, types, limit)
			if err != nil {
				return err
			}
			return a.showList(l)
		},
	}
	c.Flags().StringSliceVar(&statuses, "status", nil, "filter by status, comma-separated: RUNNING, COMPLETED, FAILED or CANCELLED")
	c.Flags().StringSliceVar(&types, "type", nil, "filter by task type, comma-separated")
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of executions")
	names := make([]string, 0, 4)
	for _, s := range execution.Statuses() {
		names = append(names, string(s))
	}
	_ = c.RegisterFlagCompletionFunc("status", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
	_ = c.RegisterFlagCompletionFunc("type", a.completeTypes())
	return c
}

// listExecutions reads up to limit of the newest matching executions.
func (a *app) listExecutions(ctx context.Context, statuses, types []string, limit int) (listing, error) {
	l := listing{Executions: []execution.Summary{}}
	o := client.PageOptions{Types: types}
	for _, s := range statuses {
		o.Statuses = append(o.Statuses, client.Status(s))
	}
	for range maxPages {
		o.Limit = min(limit-len(l.Executions), pageSize)
		page, err := a.api.ListPage(ctx, o)
		if err != nil {
			return l, a.apiError(err)
		}
		full, err := decode[listing](a, page.Response.Body)
		if err != nil {
			return l, err
		}
		l.Executions, l.AsOf = append(l.Executions, full.Executions...), cmp.Or(l.AsOf, full.AsOf)
		o.After, l.More = page.Next, page.Next != ""
		if !l.More || len(l.Executions) >= limit {
			break
		}
	}
	return l, nil
}

func (a *app) showList(l listing) error {
	paint := command.Painter(a.Stdout, a.Env)
	rows := make([][]string, len(l.Executions))
	for i, s := range l.Executions {
		rows[i] = []string{
			plain(s.ExecutionID), plain(s.Type), paint(colourOf(s.Status), plain(string(s.Status))), strconv.Itoa(s.Run),
			formatTime(s.CreatedAt), cmp.Or(formatTime(s.EndedAt), "-"), plain(s.Reason),
		}
	}
	if err := a.Print(l, []string{"EXECUTION", "TYPE", "STATUS", "RUN", "CREATED", "ENDED", "REASON"}, rows); err != nil {
		return err
	}
	if l.More {
		fmt.Fprintln(a.Stderr, "more results: raise --limit, or narrow the list with --status and --type")
	}
	return nil
}
