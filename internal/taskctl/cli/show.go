package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
)

func colourOf(s tasks.Status) string {
	switch s {
	case tasks.Completed:
		return command.Green
	case tasks.Failed:
		return command.Red
	}
	return command.Yellow
}

func (a *app) get() *cobra.Command {
	t := &target{app: a, readsClaims: true}
	c := &cobra.Command{
		Use: "get ID|KEY", SuggestFor: []string{"show"}, Short: "Show one task", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeIDs(),
		Long: `Show a task's status, the keys that it sent, its attempts and history, and the steps
of a workflow. KEY is the idempotency key of its submission, or the key of its message.
An execution or claim with that id comes first. Any next commands go to standard error.

JSON output is the API response, with its ETag in the etag field, or for an existing
queue the claim.

The deadline limits waiting for a downstream. A task that has no handler waits until
notAfter, when it can no longer be run or replayed.`,
		Example: "  taskctl get 82f3\n  taskctl get 1042 --queue orders",
	}
	t.addMessageType(c)
	return t.run(c, func(c *cobra.Command, args []string, source tasks.Source) error {
		task, err := source.Find(c.Context(), t.ref(args[0]), a.depth())
		if t.isExisting && tasks.KindOf(err) == tasks.Ambiguous {
			return t.printClaims(c.Context(), t.ref(args[0]))
		} else if err != nil {
			return err
		}
		named := nameTask(task, args[0], t.flags())
		if task.Stored != nil {
			return a.showClaim(task, append(named.next(), named.optionalCancel()...), named.facts()...)
		}
		defer a.printNext(named.next())
		return a.showExecution(task)
	})
}

// depth returns how much to read about a task. JSON output has no advice.
func (a *app) depth() tasks.Depth {
	if a.Output == command.JSON {
		return tasks.WithFamily
	}
	return tasks.ForAdvice
}

// showSubmitted prints the execution that package client has returned.
func (a *app) showSubmitted(e client.Execution) error {
	t, err := decode[tasks.Task](a, e.Response.Body)
	if t.ETag, t.Response = e.Response.ETag, e.Response.Body; err != nil {
		return err
	}
	return a.showExecution(t)
}

func (a *app) showExecution(e tasks.Task) error {
	paint := command.Painter(a.Stdout, a.Env)
	rows := fields{
		{"execution", plain(e.ExecutionID)},
		{"type", plain(e.Type)},
		{"status", paint(colourOf(e.Status), plain(string(e.Status)))},
		{"run", strconv.Itoa(e.Run)},
		{"created", formatTime(e.CreatedAt)},
		{"ended", formatTime(e.EndedAt)},
		{"deadline", formatTime(e.Deadline)},
		{"notAfter", formatTime(e.NotAfter)},
		{"payload", truncate(plain(string(e.Payload)), 120)},
	}
	if e.Key != "" {
		rows = slices.Insert(rows, 0, []string{"key", plain(e.Key)})
	}
	for _, r := range e.Repairs {
		rows.add("payload before run "+strconv.Itoa(r.Run), truncate(plain(string(r.Before)), 120))
	}
	if e.Result != nil {
		rows.add("result", e.Result.Ref)
	}
	if e.Failure != nil {
		label := "failure"
		if e.Status != tasks.Failed {
			label = "earlier failure"
		}
		rows.add(label, fmt.Sprintf("%s, effect: %s: %s", e.Failure.Reason, e.Failure.Outcome, e.Failure.Description))
	}
	rows = append(rows, statusRows(e)...)
	rows.addIfSet("parent", e.ParentID)
	for _, p := range e.Children {
		rows = append(rows, []string{"task", plain(fmt.Sprintf("%s  %s  ", p.ExecutionID, p.Type)) + paint(colourOf(p.Status), plain(string(p.Status)))})
	}
	for _, n := range e.DisplayHistory() {
		rows.add("history", formatTime(n.At)+"  "+plain(n.What)+by(n.By)+detail(n.Detail))
	}
	rows.add("etag", e.ETag)
	if err := a.Print(e.Document(), nil, erasedRows(rows, e)); err != nil {
		return err
	}
	return a.printWorkflow(e.Workflow)
}

// factRows returns table rows that show the idempotency key that each step has sent, and the form of JSON value
// that the task expects from a resolve or a signal.
func factRows(sent []wire.StepSent, expected *wire.Expected) (rows fields) {
	for _, s := range sent {
		text := wire.Describe(s.Sent)
		if s.Step != "" {
			text = "step " + s.Step + ": " + text
		}
		if s.Unconfirmed {
			text += " (this call may not have been made)"
		}
		if s.Key == "" {
			rows.add("sent to", text)
		} else {
			rows.add("sent key", text)
		}
	}
	switch {
	case expected == nil:
	case expected.Signal != "":
		for _, e := range append([]wire.ExpectedSignal{{Signal: expected.Signal, Example: expected.Example}}, expected.Others...) {
			rows.add("expected signal", e.Signal+" "+shape.Example{JSON: string(e.Example)}.Template())
		}
	default:
		rows.add("expected value", string(expected.Example))
	}
	return rows
}

// describeWait joins the reason for a wait and its description, which may start with the reason.
func describeWait(reason, description string) string {
	if strings.HasPrefix(description, reason+" ") {
		return description
	}
	return reason + detail(description)
}

// statusRows describes what an execution has done and what it is waiting for.
func statusRows(e tasks.Task) (rows fields) {
	add := func(name, text string) { rows.addIfSet(name, truncate(text, 400)) }
	result, waiting, replay := cmp.Or(e.Result, &tasks.ResultView{}), cmp.Or(e.Waiting, &wire.Cause{}), cmp.Or(e.Replay, &wire.Eligibility{})
	add("value", string(result.Value))
	add("value omitted", result.Omitted)
	add("effect", e.Effect)
	rows.addIfSet("progress", string(e.Progress))
	add("run at", formatTime(e.RunAt))
	add("waiting", describeWait(waiting.Reason, waiting.Description))
	add(untilLabel(waiting.Reason, "next attempt"), formatTime(waiting.Until))
	for _, w := range e.Warnings {
		add("warning", w)
	}
	for _, name := range slices.Sorted(maps.Keys(e.Steps)) {
		add("step", name+detail(e.Steps[name].Ref)+" "+string(e.Steps[name].Value)+e.Steps[name].Large.String())
	}
	rows = append(rows, factRows(e.Sent, e.Expected)...)
	add("failed step", e.FailedStep)
	add("remaining steps", strings.Join(e.RemainingSteps, ", "))
	for _, attempt := range e.Attempts {
		add("attempt", formatTime(attempt.At)+by(attempt.Owner)+detail(attempt.End)+detail(attempt.Wait))
		for _, c := range attempt.Calls {
			if e.Workflow != nil && len(e.Workflow.Entries) > 0 && c.Error == "" {
				continue // the workflow's table lists the steps
			}
			status := ""
			if c.Status != 0 {
				status = fmt.Sprint("HTTP ", c.Status)
			}
			add("  call", strings.Join(strings.Fields(fmt.Sprintf("%s %s %s %d ms", c.Step, c.Kind, status, c.Ms)), " ")+detail(c.Error)+detail(c.Excerpt))
		}
	}
	add("replay", replay.Verdict+detail(replay.Why))
	after := "replay after"
	if replay.Verdict == "safe" { // a plain replay is allowed now; only one with an assertion must wait until NotBefore
		after = "assert after"
	}
	add(after, formatTime(replay.NotBefore))
	return rows
}

func (a *app) timeline() *cobra.Command {
	t, columns := &target{app: a, readsClaims: true}, -1
	c := &cobra.Command{
		Use: "timeline ID|KEY", Short: "Show a task as a sequence diagram", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeIDs(),
		Long: `Draw a sequence diagram from an execution's history and its claim's attempts. Steps
that were not recorded are marked as inferred. If the diagram is too wide, each step
is printed on its own line.

JSON output is the API response.`,
		Example: `  taskctl timeline 82f3
  taskctl timeline 1042 --queue orders --columns 0 >1042.txt`,
	}
	c.Flags().IntVar(&columns, "columns", columns, "maximum diagram width; 0 for unlimited, -1 for the terminal width")
	t.addMessageType(c)
	return t.run(c, func(c *cobra.Command, args []string, source tasks.Source) error {
		timeline, err := source.Timeline(c.Context(), t.ref(args[0]))
		switch {
		case err != nil:
			return err
		case a.Output == command.JSON && timeline.Response != nil:
			return a.Print(timeline.Response, nil, nil)
		case a.Output == command.JSON:
			return a.Print(timeline, nil, nil)
		case columns < 0:
			columns, _ = command.Terminal(a.Stdout)
		}
		if _, err := fmt.Fprint(a.Stdout, diagram.Text(diagram.Of(timeline), columns)); err != nil {
			return command.Failed(err, "check where the output goes")
		}
		return nil
	})
}
