package cli

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/tasks"
)

// completionTimeout limits how long shell completion waits for a response after the user presses Tab.
const completionTimeout = 2 * time.Second

const maxCompletions = 200

// completeIDs returns a shell completion for the ids of recent executions, limited to the given statuses, if any.
// It offers no ids if the orchestrator does not respond.
func (a *app) completeIDs(statuses ...string) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.completeFromList(c.Context(), statuses, func(l tasks.Page) (ids []string) {
			for _, s := range l.Executions {
				if id := plain(s.ExecutionID); strings.HasPrefix(id, prefix) && !slices.Contains(args, id) {
					ids = append(ids, fmt.Sprintf("%s\t%s %s", id, plain(s.Type), plain(string(s.Status))))
				}
			}
			return ids
		})
	}
}

// completeTypes returns a shell completion that offers the task types of recent executions.
func (a *app) completeTypes() cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.completeFromList(c.Context(), nil, func(l tasks.Page) (types []string) {
			for _, s := range l.Executions {
				if strings.HasPrefix(s.Type, prefix) {
					types = append(types, plain(s.Type))
				}
			}
			return sortedSet(types)
		})
	}
}

func (a *app) completeFromList(ctx context.Context, statuses []string, pick func(tasks.Page) []string) ([]string, cobra.ShellCompDirective) {
	// Connect again: during a shell completion, cobra parses the flags only after a.prepare has run.
	if a.connect(http.Header{}) != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	selected, _ := tasks.ParseStatuses(statuses) // they are constants
	l, err := a.executions.List(ctx, tasks.Filter{Statuses: selected, Limit: maxCompletions})
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return pick(l), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}

// bashFallback replaces the function that cobra's script needs from the bash-completion
// package, which is not always installed. It rejoins the words that bash split at "=" and ":",
// because flags and execution ids contain them.
const bashFallback = `
# Fallback for shells without bash-completion: split words only at whitespace.
__taskctl_init_completion()
{
    local i at=-1 rest="$COMP_LINE" blanks
    COMPREPLY=()
    words=()
    cword=0
    for ((i = 0; i < ${#COMP_WORDS[@]}; i++)); do
        blanks="${rest%%[^[:space:]]*}"
        rest="${rest#"$blanks"}"
        rest="${rest#"${COMP_WORDS[i]}"}"
        if [[ $at -lt 0 || -n "$blanks" ]]; then
            at=$((at + 1))
        fi
        words[at]="${words[at]}${COMP_WORDS[i]}"
        if [[ $i -eq $COMP_CWORD ]]; then
            cword=$at
        fi
    done
    cur="${words[cword]}"
    prev="${words[cword - 1]}"
}
`

// addCompletion adds the completion commands. Call it after SetOut: cobra captures the writer.
func addCompletion(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	c, _, err := root.Find([]string{"completion", "bash"})
	if err != nil || c.RunE == nil {
		return
	}
	c.Long = `Print the completion script for bash. The bash-completion package is not required.
Execution ids are completed by querying the orchestrator.

  eval "$(taskctl completion bash)"                                               current shell
  taskctl completion bash >~/.local/share/bash-completion/completions/taskctl     new shells`
	script := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := script(c, args); err != nil {
			return err
		}
		_, err := fmt.Fprint(c.OutOrStdout(), bashFallback)
		return err
	}
}
