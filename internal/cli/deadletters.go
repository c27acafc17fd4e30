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

	"github.com/spf13/cobra"
)

// verdicts are those of the API: docs/api.md says what each means.
var verdicts = []deadletter.Verdict{
	deadletter.Safe, deadletter.AlreadyDone, deadletter.OutcomeUnknown, deadletter.RejectionStored, deadletter.HandlerChanged, deadletter.HorizonExpired, deadletter.PayloadConflict, deadletter.Inert,
}

// What is read of the dead-letter queue: a page of the API, and one command.
const (
	lettersPage = 100
	maxLetters  = 10_000
)

type letter = client.DeadLetter

func (a *app) deadLetters() *cobra.Command {
	return command.Group("dead-letters", "List, replay and discard dead letters", a.deadLettersList(), a.deadLettersReplay(), a.deadLettersDiscard())
}

func (a *app) deadLettersList() *cobra.Command {
	var from int64
	var verdict, taskType, failure string
	limit := lettersPage
	c := &cobra.Command{
		Use: "list", Short: "List dead letters with their replay verdicts", Args: cobra.NoArgs,
		Long:    `List dead letters by their sequence numbers, with their replay verdicts.`,
		Example: `  taskctl dead-letters list --verdict safe`,
		RunE: func(c *cobra.Command, _ []string) error {
			if limit < 1 || limit > maxLetters {
				return command.Usage(fmt.Errorf("--limit %d: must be 1 to %d", limit, maxLetters), "use --from to page through the list")
			}
			if verdict != "" && !slices.Contains(verdicts, deadletter.Verdict(verdict)) {
				return command.Usage(fmt.Errorf("--verdict %q: must be one of %q", verdict, verdicts), "docs/api.md describes each verdict")
			}
			found, next, err := a.letters(c.Context(), from, 0, limit)
			if err != nil {
				return err
			}
			found = slices.DeleteFunc(found, func(l letter) bool {
				return excludes(verdict, l.Verdict) || excludes(taskType, l.Type) || excludes(failure, l.Reason)
			})
			return a.showLetters(found, next)
		},
	}
	c.Flags().Int64Var(&from, "from", 0, "first sequence number to list")
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of dead letters to examine")
	c.Flags().StringVar(&verdict, "verdict", "", "list only dead letters with this replay verdict")
	c.Flags().StringVar(&taskType, "type", "", "list only dead letters of this task type")
	c.Flags().StringVar(&failure, "failure", "", "list only dead letters with this reason, such as DownstreamRejected")
	names := make([]string, len(verdicts))
	for i, v := range verdicts {
		names[i] = string(v)
	}
	_ = c.RegisterFlagCompletionFunc("verdict", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp)) // the flag is there
	return c
}

// excludes reports whether a filter is set and differs from value.
func excludes(filter, value string) bool { return filter != "" && filter != value }

// flagNames replaces the API's field names in its advice by the corresponding flags.
var flagNames = strings.NewReplacer(
	"assertNothingApplied set to true", "--assert-not-applied", "with newKey", "with --new-key", "without newKey", "without --new-key",
	"assertNothingApplied and newKey", "--assert-not-applied and --new-key",
	"by sequence number, verdict or failure reason", "with --sequence, --verdict or --failure",
)

// letters reads dead letters from one sequence number to another, 0: to the end. next
// is where there is more, else 0.
func (a *app) letters(ctx context.Context, from, through int64, limit int) (found []letter, next int64, err error) {
	found = []letter{}
	line := a.progress()
	defer line.clear()
	for {
		page, err := a.api.ListDeadLetters(ctx, from, min(limit-len(found), lettersPage))
		if err != nil {
			return nil, 0, a.apiError(err)
		}
		for _, l := range page.DeadLetters {
			if through > 0 && l.Sequence > through {
				return found, 0, nil
			}
			found = append(found, l)
			from = l.Sequence + 1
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

func (a *app) showLetters(found []letter, next int64) error {
	paint := command.Painter(a.Stdout, a.Env)
	rows := make([][]string, len(found))
	for i, l := range found {
		colour := command.Yellow
		switch deadletter.Verdict(l.Verdict) {
		case deadletter.Safe:
			colour = command.Green
		case deadletter.OutcomeUnknown:
			colour = command.Red
		}
		rows[i] = []string{
			strconv.FormatInt(l.Sequence, 10), plain(l.ExecutionID), plain(l.Type), runOf(l), plain(l.Reason), paint(colour, plain(l.Verdict)),
			flagNames.Replace(plain(l.Why)), truncate(plain(l.Description), 160),
		}
	}
	err := a.Print(struct {
		DeadLetters []letter `json:"deadLetters"`
		Next        int64    `json:"next,omitzero"`
	}{found, next}, []string{"SEQUENCE", "EXECUTION", "TYPE", "RUN", "REASON", "VERDICT", "WHY", "ERROR"}, rows)
	if err == nil && next > 0 {
		fmt.Fprintf(a.Stderr, "more results: continue with --from %d\n", next)
	}
	return err
}

func runOf(l letter) string {
	if l.Run == 0 {
		return "-"
	}
	return strconv.Itoa(l.Run)
}
