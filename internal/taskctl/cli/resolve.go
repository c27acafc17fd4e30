package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

const resolveHelp = `Record that the step at which a task failed was applied. Do this only after you have
confirmed its effect in the downstream. The step is not called again, and the dead letter
is removed. If it was the last step, the task is completed. Otherwise a new run does the
remaining steps. Repeating the command never resolves the next step.

A workflow always continues in a new run, and requires --value if it reads the step's
result. Once its compensations have started, it can only fail, and --all is rejected.
taskctl get shows the key that was sent, and the JSON that --value is expected to have.

A child of a workflow can also be resolved while it waits, which completes the whole child.
Pause its type before you do its work by hand.`

// resolvedNote follows the row of a resolved dead letter, whose effect "unknown" would otherwise read like a failure.
const resolvedNote = "note: the resolve has succeeded; REASON and EFFECT describe the failure before it"

type resolveFlags struct {
	ref, value, step string
	all, force       bool
}

func (f *resolveFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.ref, "result-ref", "", "id or URL of the effect in the downstream (required)")
	c.Flags().StringVar(&f.value, "value", "", "the step's result as JSON or @FILE, for later steps or a parent that read it")
	c.Flags().StringVar(&f.step, "step", "", "resolve only this step; the default is the step that failed")
	c.Flags().BoolVar(&f.all, "all", false, "complete the task, because you have applied its remaining steps too")
	c.Flags().BoolVar(&f.force, "force", false, "accept a --value that is a non-empty object and sets no expected field, or is the unedited example; print no warning")
	markRequired(c, "result-ref")
}

func (f *resolveFlags) request(stdin io.Reader) (tasks.ResolveRequest, error) {
	r := tasks.ResolveRequest{Step: f.step, All: f.all, Ref: f.ref, Force: f.force}
	if f.value != "" {
		value, err := readArgument(f.value, stdin)
		if err != nil {
			return r, err
		}
		r.Value = value
	}
	switch {
	case f.ref == "" || len(f.ref) > message.MaxRef:
		return r, command.Usage(fmt.Errorf("--result-ref must have 1 to %d bytes", message.MaxRef), "pass the id or URL of the effect")
	case f.value != "" && !json.Valid(r.Value):
		return r, command.Usage(errors.New("--value is not JSON"), `quote it for the shell, as in --value '{"id":"ch_1"}'`)
	}
	return r, command.Usage(r.Validate(), "correct --value, --step or --all")
}

func (l *letters) resolve() *cobra.Command {
	var flags resolveFlags
	c := &cobra.Command{
		Use: "resolve ID|KEY", Short: "Record that a failed step was applied, and run the rest", Args: l.oneNamed, ValidArgsFunction: l.app.completeIDs("FAILED"),
		Long: resolveHelp,
		Example: `  taskctl resolve letter-9 --result-ref tray/7 --reason 'found in the tray'
  taskctl resolve 1042 --queue orders --result-ref parcel/42 --reason 'found at the carrier'`,
	}
	flags.add(c)
	l.addAction(c)
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if !l.dryRun && !c.Flags().Changed("reason") {
			// Let cobra report the missing flag. checkAction's error would suggest --dry-run, which a resolve on the task
			// queue does not support.
			markRequired(c, "reason")
			return nil
		}
		return checkAction(c, args)
	}
	c.Flag("dry-run").Usage = "on an existing queue: show what would happen, and change nothing"
	l.existingOnly = []string{"dry-run"}
	body := func(c *cobra.Command, args []string) error {
		r, err := flags.request(c.InOrStdin())
		if err != nil {
			return err
		}
		return l.resolveTask(c.Context(), args, r)
	}
	return l.run(c, body, body)
}

func (l *letters) resolveTask(ctx context.Context, args []string, request tasks.ResolveRequest) (err error) {
	a := l.app
	var result tasks.Result
	resolve := func(source tasks.Source, action tasks.Action) (deadletter.Progress, error) {
		report := action.Report
		action.Report = func(r tasks.Result, p deadletter.Progress) {
			if result = r; r.Message != nil {
				a.warnOfResult(r.Message.Claim.Expected(), request)
			} else if r.Before != nil {
				a.warnOfResult(r.Before.Expected, request)
			}
			report(r, p)
		}
		return source.Resolve(ctx, action, request)
	}
	if l.isExisting {
		err = l.act(ctx, args, "resolved", func(source *queues.Source, action tasks.Action) (deadletter.Progress, error) {
			return resolve(source, action)
		})
	} else {
		_, err = tasks.One(l.action(args), func(action tasks.Action) (deadletter.Progress, error) { return resolve(a.executions, action) })
	}
	switch t := result.After; {
	case err != nil:
	case t != nil && t.Stored != nil:
		return l.printResolvedChild(ctx, *t)
	case t != nil:
		return a.showExecution(*t)
	case l.printedRows && !l.dryRun && a.Output != command.JSON:
		fmt.Fprintln(a.Stderr, resolvedNote)
	}
	return err
}

func (l *letters) printResolvedChild(ctx context.Context, t tasks.Task) error {
	view := struct {
		Claim  string `json:"claim"`
		Key    string `json:"key"`
		Type   string `json:"type"`
		Result string `json:"result"`
	}{t.ID, t.Key, t.Type, pastTense("resolved", l.dryRun)}
	if !l.dryRun && l.queue.Conditions(ctx).Types.Paused(t.Type) {
		defer l.app.printNext([]string{"its type is paused; once the reason for that is gone: " + commandLine("resume", []string{t.Type})})
	}
	return l.app.Print(view, nil, [][]string{{"key", plain(t.Key)}, {"claim", t.ID}, {"type", plain(t.Type)}, {"result", view.Result}})
}

// warnOfResult warns of a --value that is probably a mistake: it is empty, has the wrong type, or is a copy of the
// example that taskctl get prints. Such values are still accepted, because a script may send them on purpose. e
// may be nil.
func (a *app) warnOfResult(e *wire.Expected, r tasks.ResolveRequest) {
	example := wire.ShapeOf(e, "")
	if e == nil || r.Force || r.All || cmp.Or(r.Step, e.Step) != e.Step || example.CheckResult(r.Value) != nil {
		return
	}
	err := example.CheckInput(r.Value)
	if example.IsCopy(r.Value) {
		err = errors.New("the value is only the example")
	}
	if err == nil {
		return
	}
	consequence := "if a step cannot use it, the task fails, and taskctl find shows whether the value can still be corrected"
	if r.Value != nil && example.Decodes(r.Value) {
		consequence = "a step or compensation that acts on the empty fields may miss this step's effect, and the value may then no longer be corrected: " +
			"if the task fails, check that effect in the downstream before you submit a new task"
	}
	fmt.Fprintln(a.Stderr, "warning: later steps may be unable to use the result, because", plain(err.Error())+"; "+consequence)
}
