package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"oneeffect/client"
)

// statusRows describes what an execution has done and what it is waiting for.
func statusRows(e client.Execution) (rows [][]string) {
	add := func(name, text string) {
		if text != "" {
			rows = append(rows, []string{name, truncate(plain(text), 400)})
		}
	}
	add("value", string(e.Result.Value))
	add("value omitted", e.Result.Omitted)
	add("effect", e.Effect)
	add("run at", formatTime(e.RunAt))
	add("waiting", e.Waiting.Reason+detail(e.Waiting.Description))
	add("next attempt", formatTime(e.Waiting.Until))
	for _, w := range e.Warnings {
		add("warning", w)
	}
	for _, name := range slices.Sorted(maps.Keys(e.Steps)) {
		add("step", name+detail(e.Steps[name].ResultRef)+" "+string(e.Steps[name].Value))
	}
	add("failed step", e.FailedStep)
	add("remaining steps", strings.Join(e.RemainingSteps, ", "))
	for _, attempt := range e.Attempts {
		add("attempt", formatTime(attempt.At)+by(attempt.Owner)+detail(attempt.End))
		for _, c := range attempt.Calls {
			status := ""
			if c.Status != 0 {
				status = fmt.Sprint("HTTP ", c.Status)
			}
			add("  call", strings.Join(strings.Fields(fmt.Sprintf("%s %s %s %d ms", c.Step, c.Kind, status, c.Ms)), " ")+detail(c.Error)+detail(c.Excerpt))
		}
	}
	add("replay", e.Replay.Verdict+detail(flagNames.Replace(e.Replay.Why)))
	add("replay after", formatTime(e.Replay.NotBefore))
	if e.Replay.Verdict == "rejection stored" && e.Replay.NewKeyAllowed {
		add("next", "taskctl dead-letters replay --new-key --reason TEXT -- "+e.ExecutionID)
	}
	return rows
}
