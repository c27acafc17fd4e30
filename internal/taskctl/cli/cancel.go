package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

func (a *app) cancel() *cobra.Command {
	var request tasks.CancelRequest
	var asserted bool
	var assertion tasks.Assertion
	var all client.Cancellation
	c := &cobra.Command{
		Use: "cancel ID | KEY | --type TYPE", Short: "Stop a task for good, or all executions of one type", ValidArgsFunction: a.completeIDs("RUNNING"),
		Long: `Cancel a running execution. No retry or further step starts, but a call in progress
may finish. The command fails if the execution has changed since it was read, or since
the version in --if-match. It also ends a failed execution whose effect is partial or
unknown, which an erase requires.

With --type, cancel every running execution of that type that was submitted before the
command started, including scheduled ones. A cancel is final: start with --dry-run.

On an existing queue, cancel a running, waiting or failed task, and remove its dead letters.
The command waits for a worker that holds the task, and prints the task's effect. Nothing is
undone. Workers then drop every message with that type and key, but not those of other types.

A cancel with --early lasts 387 days. Before you finish a task by hand that no worker has
received, use taskctl mark-done instead, which lasts for good.

The parent of a cancelled child gets an error, so resolve a child whose work you do by hand.
A child whose last call has an unknown outcome needs --assert-not-applied.

` + sourceHelp,
		Example: `  taskctl cancel letter-10 --reason 'ordered twice'
  taskctl cancel --type letter.print --since '2030-01-31 09:00Z' --dry-run
  taskctl cancel 1042 --queue orders --reason 'shipped by hand'
  taskctl mark-done 1043 --queue orders --message-type order.place --reason 'shipped by hand'`,
		Args: func(c *cobra.Command, args []string) error {
			bulk := slices.ContainsFunc([]string{"type", "since", "until", "dry-run"}, c.Flags().Changed)
			if bulk && (len(args) > 0 || request.IfVersion != "" || !c.Flags().Changed("type")) {
				return command.Usage(errors.New("specify either an execution id, or --type with optional --since, --until and --dry-run"), "taskctl list --status RUNNING shows the ids and types")
			} else if bulk {
				return checkAction(c, args)
			}
			return cobra.ExactArgs(1)(c, args)
		},
	}
	c.Flags().StringVar(&request.IfVersion, "if-match", "", `expected ETag, as shown by taskctl get; "*" for any version`)
	c.Flags().StringVar(&all.Reason, "reason", "", "reason to record in the history")
	c.Flags().StringVar(&all.Type, "type", "", "cancel every running execution of this task type")
	c.Flags().Var((*timeFlag)(&all.Since), "since", "with --type, cancel only executions submitted at or after this time")
	c.Flags().Var((*timeFlag)(&all.Until), "until", "with --type, cancel only executions submitted before this time")
	c.Flags().BoolVar(&all.DryRun, "dry-run", false, "with --type, show what would be cancelled")
	c.Flags().BoolVar(&request.Early, "early", false, "on an existing queue: if no message with KEY has been received, drop any that arrives within 387 days")
	c.Flags().BoolVar(&asserted, "assert-not-applied", false, "for a workflow's child: assert that you checked the downstream and its last call was not applied")
	c.Flags().IntVar(&assertion.Run, "run", 0, "with --assert-not-applied: cancel the child only if this run is its last")
	c.Flags().DurationVar(&assertion.Delay, "replay-settle", defaultReplaySettle, "replay delay: time after a child's last call during which an assertion is rejected, because that call may still take effect")
	_ = c.RegisterFlagCompletionFunc("type", a.completeTypes()) // fails only for an unknown flag
	t := &target{app: a, existingOnly: []string{"early", "assert-not-applied", "run", "replay-settle"}, tasksOnly: []string{"type", "if-match"}, wording: wording{
		unchanged: "nothing was cancelled", ifPartly: "run the same command again, before you do the task's work in another way",
	}}
	t.addMessageType(c)
	return t.run(c, func(c *cobra.Command, args []string, source tasks.Source) error {
		if len(args) == 0 {
			return a.cancelAll(c.Context(), all)
		} else if c.Flags().Changed("run") && (!asserted || assertion.Run < 1) {
			return command.Usage(errors.New("--run requires --assert-not-applied and a number from 1"), "taskctl get shows the command for a child")
		}
		if asserted {
			if request.Assertion = &assertion; assertion.Delay < defaultReplaySettle {
				a.warn(fmt.Sprintf("--replay-settle %v is shorter than the default %v: if the last call takes effect after your check, the parent misses that effect", assertion.Delay, defaultReplaySettle))
			}
		}
		request.Reason, request.OnWait = all.Reason, a.waitNotice()
		ref := t.ref(args[0])
		mark := advice.Step{When: advice.FinishByHand, Do: advice.MarkDone, Args: advice.Args{Task: args[0], MessageType: ref.MessageType, NeedsType: !c.Flags().Changed("message-type")}}
		t.ifNoClaim = when(!request.Early, "to drop its message when it arrives, pass --early; or, "+mark.Describe(namedTask{sourceFlags: t.flags()}.command(mark)))
		done, err := source.Cancel(c.Context(), ref, request)
		if others := done.OtherTypes; len(others) > 0 {
			a.warn(fmt.Sprintf("this is only about %s, and the source also has the types %q; to stop a message of another type with this key: %s",
				queues.TaskName(done.Task.Key, done.Task.MessageType), others, commandLine("cancel", args, t.flags(), "--early", messageTypeFlag(advice.Args{MessageType: others[0]}))))
		}
		if err != nil {
			return err
		}
		return t.printCancellation(done)
	})
}

// waitNotice returns a function that explains, once, why a cancel or an erase has not returned yet.
func (a *app) waitNotice() func() {
	return sync.OnceFunc(func() {
		fmt.Fprintln(a.Stderr, "a worker holds the task or one of its children: waiting until its call has ended or its lease has expired")
	})
}

func (t *target) printCancellation(done tasks.Cancellation) error {
	a, task := t.app, done.Task
	if task.Stored == nil {
		return a.showExecution(task)
	}
	rows := fields{{"key", plain(task.Key)}, {"message type", cmp.Or(plain(task.MessageType), "(none)")}, {"claim", plain(task.ID)}, {"status", string(task.Status)}, {"result", when(done.Repeated, "already ") + "cancelled"}}
	rows.addIfSet("effect", task.Effect)
	if task.Stored.Claim.Children.Open > 0 {
		rows.add("children's effects", done.ChildEffects().String())
	}
	rows.addIfSet("duplicates", strings.Join(done.Duplicates, ", "))
	rows.add("dead letters", fmt.Sprintf("%d removed", len(done.Removed)))
	if err := a.Print(done.View(), nil, rows); err != nil {
		return err
	}
	a.warn(slices.DeleteFunc(done.Cautions(time.Now()), func(text string) bool { return slices.Contains(done.Warned, text) })...)
	if deadletter.NeedsConfirmation(task.Effect) {
		fmt.Fprintln(a.Stderr, "before you do the work in another way, see the task's calls: "+commandLine("get", []string{task.ID}, t.flags()))
	}
	if done.Unsearched {
		fmt.Fprintln(a.Stderr, "note:", tasks.UnsearchedNote)
	}
	if done.Leftover == nil {
		return nil
	}
	failed := command.Error{Code: command.ExitFailed, Next: "run the same command again"}
	if cause, ok := errors.AsType[*command.Error](t.explainFailure(done.Leftover)); ok && !errors.As(done.Leftover, new(queues.RemovalError)) {
		failed.Code, failed.Next = cause.Code, cause.Next+"; then "+failed.Next
	}
	failed.Err = fmt.Errorf("the task is cancelled, but its dead letters may remain: %w", done.Leftover)
	return &failed
}

// cancellations is what "cancel --type" prints as JSON.
type cancellations struct {
	DryRun  bool                  `json:"dryRun"`
	Until   time.Time             `json:"until,omitzero"`
	Done    int                   `json:"done"`
	Skipped int                   `json:"skipped"`
	Failed  int                   `json:"failed"`
	Results []client.CancelResult `json:"results"`
}

// cancelAll cancels the selected executions page by page. If a page fails, it still prints the results of the
// earlier pages.
func (a *app) cancelAll(ctx context.Context, selection client.Cancellation) (err error) {
	done, line := pastTense("cancelled", selection.DryRun), a.progress()
	total := cancellations{DryRun: selection.DryRun}
	var keys []string
	var rows [][]string
	for next := &selection; next != nil; {
		line.update("%d %s", total.Done, done)
		var page client.CancellationPage
		if page, err = a.bulkAPI.CancelAll(ctx, *next); err != nil {
			break
		}
		total.Until, total.Results, next = page.Until, append(total.Results, page.Results...), page.Next
		for _, r := range page.Results {
			switch deadletter.Outcome(r.Result) {
			case deadletter.Done:
				total.Done, r.Result = total.Done+1, done
			case deadletter.Skipped:
				total.Skipped++
			default:
				total.Failed++
			}
			keys = append(keys, r.Execution.Key)
			rows = append(rows, []string{plain(r.Execution.ExecutionID), formatTime(r.Execution.CreatedAt), plain(r.Result), plain(r.Detail)})
		}
	}
	line.clear()
	header, rows := a.keysFirst(keys, []string{"EXECUTION", "CREATED", "RESULT", "DETAIL"}, rows)
	if err := a.Print(total, header, rows); err != nil {
		return err
	}
	if err != nil {
		return a.apiError(err)
	}
	fmt.Fprintf(a.Stderr, "cancel: %d %s, %d skipped, %d failed\n", total.Done, done, total.Skipped, total.Failed)
	switch {
	case total.Failed > 0:
		return command.Failed(errors.New("some executions could not be cancelled"), "run the same command again")
	case total.DryRun && total.Done > 0 && selection.Until.IsZero():
		fmt.Fprintf(a.Stderr, "to leave out executions that are submitted from now on, add --until %s\n", total.Until.Format(time.RFC3339Nano))
	}
	return nil
}
