package cli

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
)

// maxWorkflowData is how many characters of a value or error body the table shows.
const maxWorkflowData = 80

// printWorkflow prints the table of a workflow's steps, after the fields of its execution
// or claim. w may be nil.
func (a *app) printWorkflow(w *wire.Workflow) error {
	if w == nil || a.Output == command.JSON {
		return nil
	}
	fmt.Fprintf(a.Stdout, "\nworkflow: %s\n", diagram.Summary(w))
	if w.Payload != nil {
		fmt.Fprintf(a.Stdout, "payload of this round: %s\n", truncate(plain(string(w.Payload)), 400))
	}
	if w.Compensating != "" {
		fmt.Fprintf(a.Stdout, "compensations started because %s\n", truncate(plain(w.Compensating), 400))
	}
	paint := command.Painter(a.Stdout, a.Env)
	var rows [][]string
	for _, r := range diagram.Rows(w) {
		number, at, outcome := "-", "", plain(r.Outcome)
		if r.Number > 0 {
			number = strconv.Itoa(r.Number)
		}
		if !r.At.IsZero() {
			at = r.At.UTC().Format(time.DateTime + "Z")
		}
		if colour, marked := rowColours[r.Mark]; marked {
			outcome = paint(colour, outcome)
		}
		text := truncate(plain(r.Note), 400) + "  " + truncate(plain(r.Data), maxWorkflowData)
		rows = append(rows, []string{number, cmp.Or(at, "-"), plain(r.Kind), plain(r.Name), outcome, strings.TrimSpace(text)})
	}
	if len(rows) == 0 {
		return nil
	}
	return a.Print(nil, []string{"#", "TIME", "KIND", "NAME", "OUTCOME", "DETAIL"}, rows)
}

var rowColours = map[diagram.Mark]string{diagram.Success: command.Green, diagram.Failure: command.Red, diagram.Expired: command.Yellow}

// untilLabel returns the label for the time at which a wait ends, such as "wakes" for a sleep.
func untilLabel(reason, otherwise string) string {
	switch reason {
	case tasks.WaitSleeping:
		return "wakes"
	case tasks.WaitSignal, tasks.WaitExclusive:
		return "times out"
	case tasks.WaitMessage:
		return "expires"
	}
	return otherwise
}
