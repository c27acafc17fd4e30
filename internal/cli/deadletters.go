package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"oneeffect/client"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"

	"github.com/spf13/cobra"
)

// listVerdicts is in the order in which "dead-letters list" offers them.
var listVerdicts = []string{
	string(deadletter.Safe), string(deadletter.AlreadyDone), string(deadletter.OutcomeUnknown), string(deadletter.RejectionStored),
	string(deadletter.HandlerChanged), string(deadletter.HorizonExpired), string(deadletter.PayloadConflict), string(deadletter.Inert),
}

// maxDeadLetters is the most that one command reads from a queue.
const maxDeadLetters = 10_000

func (a *app) deadLetters() *cobra.Command {
	return command.Group("dead-letters", "List, replay and discard dead letters", a.deadLettersList(), a.deadLettersReplay(), a.deadLettersDiscard())
}

func (a *app) deadLettersList() *cobra.Command {
	var from int64
	var f deadletter.Filter
	limit := deadletter.MaxPage
	c := &cobra.Command{
		Use: "list", Short: "List dead letters with their replay verdicts", Args: cobra.NoArgs,
		Long:    `List dead letters by their sequence numbers, with their replay verdicts.`,
		Example: `  taskctl dead-letters list --verdict safe`,
		RunE: func(c *cobra.Command, _ []string) error {
			if limit < 1 || limit > maxDeadLetters {
				return command.Usage(fmt.Errorf("--limit %d: must be 1 to %d", limit, maxDeadLetters), "use --from to page through the list")
			}
			if f.Verdict != "" && !slices.Contains(listVerdicts, string(f.Verdict)) {
				return command.Usage(fmt.Errorf("--verdict %q: must be one of %q", f.Verdict, listVerdicts), "docs/api.md describes each verdict")
			}
			found, next, err := a.readDeadLetters(c.Context(), from, 0, limit)
			if err != nil {
				return err
			}
			found = slices.DeleteFunc(found, func(d client.DeadLetter) bool {
				return !f.Matches(delivery.Dead{Reason: d.Reason}, d.Type) || !f.MatchesVerdict(deadletter.Verdict(d.Verdict))
			})
			return a.showDeadLetters(found, next)
		},
	}
	c.Flags().Int64Var(&from, "from", 0, "first sequence number to list")
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of dead letters to examine")
	c.Flags().StringVar((*string)(&f.Verdict), "verdict", "", "list only dead letters with this replay verdict")
	c.Flags().StringVar(&f.Type, "type", "", "list only dead letters of this task type")
	c.Flags().StringVar(&f.Reason, "failure", "", "list only dead letters with this reason, such as DownstreamRejected")
	_ = c.RegisterFlagCompletionFunc("verdict", cobra.FixedCompletions(listVerdicts, cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
	return c
}

// flagNames replaces the API's field names in its advice by the corresponding flags.
var flagNames = strings.NewReplacer(
	"assertNothingApplied set to true", "--assert-not-applied", "with newKey", "with --new-key", "without newKey", "without --new-key",
	"assertNothingApplied and newKey", "--assert-not-applied and --new-key",
	"by sequence number, verdict or failure reason", "with --sequence, --verdict or --failure",
)

// readDeadLetters reads the sequence numbers from to through, or to the end if through is
// 0. next is where to continue if limit was reached, and otherwise 0.
func (a *app) readDeadLetters(ctx context.Context, from, through int64, limit int) (found []client.DeadLetter, next int64, err error) {
	defer func() {
		if len(found) > 0 {
			a.warnIfPartitioned("the task queue", found[len(found)-1].Sequence)
		}
	}()
	line := a.progress()
	defer line.clear()
	for {
		page, err := a.api.ListDeadLetters(ctx, from, min(limit-len(found), deadletter.MaxPage))
		if err != nil {
			return nil, 0, a.apiError(err)
		}
		for _, d := range page.DeadLetters {
			if through > 0 && d.Sequence > through {
				return found, 0, nil
			}
			found = append(found, d)
			from = d.Sequence + 1
		}
		line.update("%d dead letters read", len(found))
		if page.Next == "" || len(page.DeadLetters) == 0 {
			return found, 0, nil
		}
		if len(found) >= limit {
			return found, from, nil
		}
	}
}

func (a *app) showDeadLetters(found []client.DeadLetter, next int64) error {
	paint := command.Painter(a.Stdout, a.Env)
	rows := make([][]string, len(found))
	for i, d := range found {
		colour := command.Yellow
		switch deadletter.Verdict(d.Verdict) {
		case deadletter.Safe:
			colour = command.Green
		case deadletter.OutcomeUnknown:
			colour = command.Red
		}
		rows[i] = []string{
			strconv.FormatInt(d.Sequence, 10), plain(d.ExecutionID), plain(d.Type), formatRun(d.Run), plain(d.Reason), paint(colour, plain(d.Verdict)),
			flagNames.Replace(plain(d.Why)), truncate(plain(d.Description), 160),
		}
	}
	err := a.Print(struct {
		DeadLetters []client.DeadLetter `json:"deadLetters"`
		Next        int64               `json:"next,omitzero"`
	}{found, next}, []string{"SEQUENCE", "EXECUTION", "TYPE", "RUN", "REASON", "VERDICT", "WHY", "ERROR"}, rows)
	if err == nil && next > 0 {
		fmt.Fprintf(a.Stderr, "more results: continue with --from %d\n", next)
	}
	return err
}

func formatRun(run int) string {
	if run == 0 {
		return "-"
	}
	return strconv.Itoa(run)
}
