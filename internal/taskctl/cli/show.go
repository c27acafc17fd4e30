package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/advice"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/diagram"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/taskctl/command"
)

// maxKey is the API's limit for an idempotency key, in bytes.
const maxKey = 256

func colourOf(s execution.Status) string {
	switch s {
	case execution.Completed:
		return command.Green
	case execution.Failed:
		return command.Red
	}
	return command.Yellow
}

// checkID rejects an invalid execution id as a usage error.
func checkID(id string) error {
	return command.Usage(message.CheckExecutionID(id), "taskctl list shows the ids of executions")
}

// record is an execution as the API returned it.
type record struct {
	execution.Execution
	status   client.Execution          // the fields that the API derives, such as the replay verdict
	document map[string]jsontext.Value // every field and the ETag, for JSON output
	etag     string
	id       string // the id that app.read requested, after resolving a key to its execution
}

// recordOf converts an execution from the API client to a record. If err is set, it adds an exit code and advice.
func (a *app) recordOf(e client.Execution, err error) (record, error) {
	r := record{status: e, etag: e.Response.ETag}
	if err != nil {
		return r, a.apiError(err)
	}
	if r.Execution, err = decode[execution.Execution](a, e.Response.Body); err != nil {
		return r, err
	}
	if r.document, err = decode[map[string]jsontext.Value](a, e.Response.Body); err != nil {
		return r, err
	}
	r.document["etag"], err = jsontext.AppendQuote(nil, r.etag)
	return r, err
}

func (a *app) read(ctx context.Context, id string) (record, error) {
	e, err := a.recordOf(byIDOrKey(ctx, a, id, func(found string) (client.Execution, error) {
		id = found
		return a.api.Get(ctx, id)
	}))
	e.id = id
	return e, err
}

func (a *app) get() *cobra.Command {
	t, messageType := &target{app: a, existingOnly: []string{"message-type"}}, ""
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
	addMessageType(c, &messageType)
	return t.run(c, func(c *cobra.Command, args []string) error {
		e, err := byIDOrKey(c.Context(), a, args[0], func(id string) (client.Execution, error) { return a.api.Get(c.Context(), id) })
		if err == nil && e.ExecutionID == args[0] {
			a.mentionKey(c.Context(), args[0])
		}
		if err := a.show(e, err); err != nil {
			return err
		}
		a.printNext(a.namedExecution(e, args[0]).next())
		return nil
	}, func(c *cobra.Command, args []string) error {
		return t.withClaim(c.Context(), args[0], messageType, true, func(s claim.Stored) error {
			task := a.inspectClaim(c.Context(), t.claimSource(), s, args[0])
			facts := factRows(task.Sent, task.Expected)
			facts.addIfSet("resolved", deadletter.ResolveReason(&s.Claim))
			if o := task.Offers; o.Verdict != "" {
				facts.add("replay", o.Verdict+detail(o.Why))
			}
			for _, w := range task.Warnings {
				facts.add("warning", w)
			}
			if p := task.Family.Parent; p != nil {
				facts.add("parent", strings.TrimSpace(p.Key+" "+p.Status)+": "+commandLine("get", []string{p.Claim}, t.flags()))
			}
			if h := task.Family.Holder; h != nil {
				facts.add("holder", h.String()+": "+task.command(advice.ShowHolder(*h, advice.Optional)))
			}
			return a.showClaim(s, task.Family, append(task.next(), task.optionalCancel()...), facts...)
		})
	})
}

// show prints the execution that a client call returned, or returns its error.
func (a *app) show(response client.Execution, err error) error {
	e, err := a.recordOf(response, err)
	if err != nil {
		return err
	}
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
	for _, r := range e.status.Repairs {
		rows.add("payload before run "+strconv.Itoa(r.Run), truncate(plain(string(r.Before)), 120))
	}
	if e.Result != nil {
		rows.add("result", e.Result.Ref)
	}
	if e.Failure != nil {
		label := "failure"
		if e.Status != execution.Failed {
			label = "earlier failure"
		}
		rows.add(label, fmt.Sprintf("%s, effect: %s: %s", e.Failure.Reason, e.Failure.Outcome, e.Failure.Description))
	}
	rows = append(rows, statusRows(e.status)...)
	rows.addIfSet("parent", e.ParentID)
	for _, p := range e.Children {
		rows = append(rows, []string{"task", plain(fmt.Sprintf("%s  %s  ", p.ExecutionID, p.Type)) + paint(colourOf(p.Status), plain(string(p.Status)))})
	}
	for _, n := range e.DisplayHistory() {
		rows.add("history", formatTime(n.At)+"  "+plain(n.What)+by(n.By)+detail(n.Detail))
	}
	rows.add("etag", e.etag)
	if err := a.Print(e.document, nil, erasedRows(rows, e.Erasure)); err != nil {
		return err
	}
	return a.printWorkflow(e.status.Workflow)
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
func statusRows(e client.Execution) (rows fields) {
	add := func(name, text string) { rows.addIfSet(name, truncate(text, 400)) }
	add("value", string(e.Result.Value))
	add("value omitted", e.Result.Omitted)
	add("effect", e.Effect)
	rows.addIfSet("progress", string(e.Progress))
	add("run at", formatTime(e.RunAt))
	add("waiting", describeWait(e.Waiting.Reason, e.Waiting.Description))
	add(untilLabel(e.Waiting.Reason, "next attempt"), formatTime(e.Waiting.Until))
	for _, w := range e.Warnings {
		add("warning", w)
	}
	for _, name := range slices.Sorted(maps.Keys(e.Steps)) {
		add("step", name+detail(e.Steps[name].ResultRef)+" "+string(e.Steps[name].Value)+e.Steps[name].Large.String())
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
	add("replay", e.Replay.Verdict+detail(e.Replay.Why))
	after := "replay after"
	if e.Replay.Verdict == "safe" { // a plain replay is allowed now; only one with an assertion must wait until NotBefore
		after = "assert after"
	}
	add(after, formatTime(e.Replay.NotBefore))
	return rows
}

func (a *app) timeline() *cobra.Command {
	t, columns, messageType := &target{app: a, existingOnly: []string{"message-type"}}, -1, ""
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
	addMessageType(c, &messageType)
	draw := func(timeline diagram.Timeline) error {
		if columns < 0 {
			columns, _ = command.Terminal(a.Stdout)
		}
		_, err := fmt.Fprint(a.Stdout, diagram.Text(diagram.Of(timeline), columns))
		return err
	}
	return t.run(c, func(c *cobra.Command, args []string) error {
		timeline, document, err := a.readTimeline(c.Context(), args[0])
		switch {
		case err != nil:
			return err
		case a.Output == command.JSON:
			return a.Print(document, nil, nil)
		}
		return draw(timeline)
	}, func(c *cobra.Command, args []string) error {
		return t.withClaim(c.Context(), args[0], messageType, false, func(s claim.Stored) error {
			if a.Output == command.JSON {
				return a.Print(api.TimelineOfClaim(s), nil, nil)
			}
			return draw(api.TimelineOfClaim(s))
		})
	})
}

func (a *app) readTimeline(ctx context.Context, id string) (t diagram.Timeline, document jsontext.Value, err error) {
	body, err := byIDOrKey(ctx, a, id, func(id string) ([]byte, error) { return a.api.Timeline(ctx, id) })
	if err != nil {
		return t, nil, a.apiError(err)
	}
	t, err = decode[diagram.Timeline](a, body)
	return t, jsontext.Value(body), err
}

// shownEffect returns the effect to print for a claim. A workflow that is merely sleeping or waiting for a
// signal is not shown as "partial".
func shownEffect(c *claim.Claim) string {
	if c.Children.Open > 0 && c.Erasure == nil {
		return "each child has its own"
	}
	if w := c.WaitingFor(); w != nil && (w.Reason == claim.WaitSignal || w.Reason == claim.WaitSleeping) && c.Effect() == journal.EffectPartial {
		return "steps applied so far"
	}
	return c.ReportedEffect()
}
