package cli

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json/jsontext"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

func (l *letters) show() *cobra.Command {
	var bodyOnly bool
	c := &cobra.Command{
		Use: "show ID|KEY", Short: "Show a dead letter with its error and payload", Args: l.oneNamed, ValidArgsFunction: l.app.completeIDs("FAILED"),
		Example: "  taskctl dead-letters show order-7\n  taskctl dead-letters show --queue orders --sequence 17-4f2a --body > order.json",
	}
	l.addSequence(c)
	c.Flags().BoolVar(&bodyOnly, "body", false, "write only what replay --payload replaces: an execution's payload, or a message's body")
	c.PreRun = func(*cobra.Command, []string) { l.readsOnly = true }
	return l.run(c,
		func(c *cobra.Command, args []string) error { return l.showTask(c.Context(), args, bodyOnly) },
		func(c *cobra.Command, args []string) error { return l.showNamedMessage(c.Context(), args, bodyOnly) })
}

// namedTask returns the dead letter that --sequence names, or else the last dead letter of the execution in args.
func (l *letters) namedTask(ctx context.Context, args []string) (last tasks.Letter, _ error) {
	a := l.app
	if len(l.sequences) > 0 {
		return a.executions.Letter(ctx, l.sequences[0])
	}
	e, err := a.executions.Find(ctx, l.ref(args[0]), tasks.Alone)
	if err != nil {
		return last, suggestSequence(args[0], a.apiError(err))
	}
	for d, err := range tasks.AllLetters(ctx, a.executions, deadletter.Filter{Key: e.ExecutionID}, "") {
		if err != nil {
			return last, err
		}
		if d.ExecutionID == e.ExecutionID && (!deadletter.OfExecution(last.DeadLetter) || deadletter.OfExecution(d.DeadLetter) && d.Run >= last.Run) {
			last = d
		}
	}
	if last.ExecutionID == "" {
		return last, command.Failed(fmt.Errorf("execution %q is %s, and has no dead letter", e.ExecutionID, plain(string(e.Status))), commandLine("get", []string{e.ExecutionID})+" shows it")
	}
	return last, nil
}

// showTask prints a dead letter of the task queue. The full payload is read from the execution. It is omitted if a
// repair has replaced the execution's payload since the dead letter's run.
func (l *letters) showTask(ctx context.Context, args []string, bodyOnly bool) error {
	d, err := l.namedTask(ctx, args)
	if err != nil {
		return err
	}
	v := struct {
		client.DeadLetter
		Payload jsontext.Value `json:"payload,omitzero"`
	}{DeadLetter: d.DeadLetter}
	if deadletter.OfExecution(d.DeadLetter) {
		e, err := l.app.executions.Find(ctx, tasks.Ref{ID: d.ExecutionID}, tasks.Alone)
		if err != nil {
			return err
		}
		if len(e.Repairs) == 0 || e.Repairs[len(e.Repairs)-1].Run <= d.Run {
			v.Payload = e.Payload
		}
		if d.Run == e.Run && !bodyOnly {
			defer l.app.printNext(nameTask(e, "", l.flags()).steps())
		}
	}
	switch {
	case bodyOnly && v.Payload == nil:
		return command.Failed(fmt.Errorf("no execution has the payload of dead letter %s", plain(d.ID)), "omit --body to see its start, or peek at the message in the Azure portal")
	case bodyOnly:
		return l.app.writeBody(v.Payload)
	}
	return l.app.Print(v, nil, [][]string{
		{"id", plain(d.ID)}, {"key", plain(d.Key)}, {"type", plain(d.Type)}, {"execution", plain(d.ExecutionID)}, {"run", formatRun(d.Run)},
		{"failure", plain(d.Reason + detail(d.Description))}, {"verdict", plain(d.Verdict + detail(d.Why))}, {"effect", plain(cmp.Or(d.Effect, "-"))},
		{"enqueued", formatTime(d.EnqueuedAt)}, {"payload", plain(cmp.Or(string(v.Payload), d.Preview))},
	})
}

func (l *letters) showNamedMessage(ctx context.Context, args []string, bodyOnly bool) error {
	op, err := l.open(ctx)
	if err != nil {
		return err
	}
	m, err := op.Letter(ctx, l.action(args).Selection)
	if err != nil {
		return err
	}
	if !bodyOnly {
		defer l.app.printNext(namedTask{advice.Of(op.DescribeLetter(ctx, m)), m.ClaimID, l.flags()}.steps())
		return l.app.showMessage(m)
	}
	body := m.Body
	if text, readable := queues.ReadableBody(m.Dead); readable {
		body = []byte(text)
	}
	return l.app.writeBody(body)
}

// writeBody prints a message body. On a terminal it escapes control characters; elsewhere the body is unchanged.
func (a *app) writeBody(body []byte) error {
	if _, terminal := command.Terminal(a.Stdout); terminal {
		body = content.EscapeControls(body)
	}
	_, err := a.Stdout.Write(body)
	return err
}

func (a *app) showMessage(m deadletter.Message) error {
	v := struct {
		messageView
		Properties []queues.Property `json:"properties"`
		BinaryBody []byte            `json:"bodyBase64,omitzero"`
	}{messageView: viewOf(m), Properties: queues.Properties(m.Dead)}
	text, readable := queues.ReadableBody(m.Dead)
	if v.Body = text; !readable {
		v.BinaryBody, text = m.Body, hex.Dump(m.Body)
	}
	rows := [][]string{{"id", v.ID}, {"key", plain(v.Key)}, {"type", plain(v.Type)}, {"claim", plain(v.Claim)}, {"failure", plain(v.Reason + detail(v.Description))}, {"verdict", plain(v.Verdict + detail(v.Why))}, {"effect", cmp.Or(v.Effect, "-")}}
	for _, p := range v.Properties {
		rows = append(rows, []string{plain(p.Name), plain(p.Value)})
	}
	if err := a.Print(v, nil, rows); err != nil || a.Output == command.JSON {
		return err
	}
	fmt.Fprintln(a.Stdout)
	for line := range strings.Lines(text) {
		fmt.Fprintln(a.Stdout, plain(strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    ")))
	}
	return nil
}
