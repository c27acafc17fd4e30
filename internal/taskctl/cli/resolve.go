package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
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

func (f *resolveFlags) request(stdin io.Reader) (claim.ResolveRequest, error) {
	r := claim.ResolveRequest{Step: f.step, All: f.all, Ref: f.ref, Force: f.force}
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
	return l.run(c, func(c *cobra.Command, args []string) error {
		r, err := flags.request(c.InOrStdin())
		if err := cmp.Or(err, onlyOn(c, existingQueues, "dry-run")); err != nil {
			return err
		}
		return l.resolveTask(c.Context(), args, r)
	}, func(c *cobra.Command, args []string) error {
		r, err := flags.request(c.InOrStdin())
		if err != nil {
			return err
		}
		r.By, r.Reason, r.Now = l.app.ID, l.reason, time.Now().UTC()
		if handled, err := l.resolveChild(c.Context(), args, r); handled {
			return err
		}
		err = l.act(c.Context(), args, operator.Pick{}, "resolved", func(op *operator.Operator, a operator.Action) (deadletter.Progress, error) {
			if len(a.IDs) > 0 {
				m, _ := op.Get(c.Context(), a.IDs[0]) // only for the warning; op.Resolve reports any error
				l.app.warnOfResult(m.Claim.Expected(), r)
			}
			return op.Resolve(c.Context(), a, r)
		})
		if err == nil && l.printedRows && !l.dryRun && l.app.Output != command.JSON {
			fmt.Fprintln(l.app.Stderr, resolvedNote)
		}
		return err
	})
}

func (l *letters) resolveTask(ctx context.Context, args []string, r claim.ResolveRequest) error {
	a := l.app
	named, err := l.namedTasks(ctx)
	if err != nil {
		return err
	}
	for _, d := range named {
		if args = append(args, d.ExecutionID); d.Run != d.CurrentRun {
			return command.Failed(fmt.Errorf("dead letter %s is that of run %d, but its execution is in run %d", plain(d.ID), d.Run, d.CurrentRun), commandLine("get", args)+" shows that run")
		}
	}
	return a.show(byIDOrKey(ctx, a, args[0], func(id string) (client.Execution, error) {
		// This read only serves the warning, so its error is ignored. The caller may lack the role "read", and the
		// resolve itself reports any other error.
		e, _ := a.api.Get(ctx, id)
		a.warnOfResult(e.Expected, r)
		return a.api.Resolve(ctx, id, r.Ref, l.reason, client.ResolveOptions{Value: json.RawMessage(r.Value), Step: r.Step, All: r.All, Force: r.Force})
	}))
}

// warnOfResult warns of a --value that is probably a mistake: it is empty, has the wrong type, or is a copy of the
// example that taskctl get prints. Such values are still accepted, because a script may send them on purpose. e
// may be nil.
func (a *app) warnOfResult(e *wire.Expected, r claim.ResolveRequest) {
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
