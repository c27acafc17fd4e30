package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
)

func (a *app) erase() *cobra.Command {
	var reason string
	var labels labelsFlag
	var dryRun bool
	c := &cobra.Command{
		Use: "erase [ID|KEY...] --reason TEXT", Short: "Remove the data of a finished or failed task", ValidArgsFunction: a.completeIDs(),
		Long: `Remove a task's payload, results, signals, error text, key, timers and dead letters.
This cannot be undone. A failed task is cancelled, so it can no longer be replayed or
resolved. A running or waiting task is rejected, and so is a failed one whose effect is
partial or unknown: finish it, or cancel it first. At a terminal, the command asks about
a cancelled task with such an effect.

The id, type, effect and fingerprint stay, so a duplicate still makes no call. The
command fails if a message may remain. Run it again to continue the erase.

An erase peeks at every message of the queue. Pass several tasks to do that once for all.

With --label instead of keys, it erases the tasks of an existing queue that have those
labels. It leaves running tasks, failed ones whose effect is partial or unknown, and
children that a parent still needs. It then says what to do about each, and exits with 1.

` + sourceHelp,
		Example: `  taskctl erase letter-10 --reason 'privacy request 311'
  taskctl erase 1042 1043 --queue orders --reason 'privacy request 311'
  taskctl erase --label account=42 --queue orders --reason 'privacy request 311' --dry-run`,
		Args: func(c *cobra.Command, args []string) error {
			switch byLabel := len(labels) > 0; {
			case byLabel && (len(args) > 0 || c.Flags().Changed("message-type")):
				return command.Usage(errors.New("--label selects the tasks by itself"), "omit --label, or else the keys and --message-type")
			case !byLabel && dryRun:
				return command.Usage(errors.New("--dry-run requires --label"), "to see one task, use taskctl get")
			case !byLabel && len(args) == 0:
				return command.Usage(errors.New("no task is selected"), "pass an ID or KEY, or --label NAME=VALUE")
			case strings.TrimSpace(reason) == "" && !dryRun:
				return command.Usage(errors.New("--reason is required"), "pass --reason TEXT, without personal data")
			}
			return nil
		},
	}
	c.Flags().Var(&labels, "label", "on an existing queue: erase the tasks that have a label, such as account=42; repeat to require several")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "with --label: list the tasks that would be erased and left, and change nothing")
	c.Flags().StringVar(&reason, "reason", "", "reason to record with the task; it is retained, so leave out personal data (required)")
	addYes(c)
	t := &target{app: a, existingOnly: []string{"label"}, wording: wording{
		unchanged: "nothing was erased", ifPartly: "once the cause is fixed, run the same command again to finish the erase",
	}}
	t.addMessageType(c)
	return t.run(c, func(c *cobra.Command, args []string, source tasks.Source) error {
		request := tasks.EraseRequest{Reason: reason, OnWait: a.waitNotice(), OnProgress: func(peeked int) {
			fmt.Fprintf(a.Stderr, "searching for timers and dead letters: peeked at %d messages\n", peeked)
		}}
		if a.asks(c) && !dryRun {
			request.Confirm = func() bool { return a.confirm(c, "erase it") }
		}
		if len(labels) > 0 {
			return t.eraseByLabels(c.Context(), request, labels, dryRun)
		}
		done, err := source.Erase(c.Context(), request, t.refs(args)...)
		for i, left := range done.Left {
			t.name = left.Ref.Key
			t.ifNoClaim = "to remove the messages of a key without a claim, cancel it with --early, and then erase it; if their type has no handler: " +
				commandLine("dead-letters discard", nil, "--key "+shellWord(t.name), t.flags(), "--reason TEXT")
			done.Left[i].Cause = t.explain(left.Cause)
		}
		if len(args) > 1 {
			return t.printSeveralErased(done, err)
		} else if err = done.One(err); err != nil {
			return err
		}
		return t.printErased(done)
	})
}

func (t *target) printErased(done tasks.Erasure) error {
	one := done.Erased[0]
	if one.Task.Stored == nil {
		return t.app.showExecution(one.Task)
	}
	rows := fields{
		{"claim", plain(one.Task.ID)}, {"type", plain(one.Task.Type)}, {"status", string(one.Task.Status)}, {"effect", cmp.Or(one.Task.Effect, "-")},
		{"erased", describeErasure(one.Task)}, {"timers", fmt.Sprintf("%d removed", done.Timers)}, {"dead letters", fmt.Sprintf("%d removed", done.DeadLetters)},
	}
	if one.Children > 0 {
		rows.add("children", fmt.Sprintf("%d erased", one.Children))
	}
	for _, other := range one.OtherClaims {
		rows.add("also erased", other)
	}
	t.app.warn(done.Warnings...)
	return t.app.Print(done.Report(), nil, rows)
}

// printSeveralErased prints why each task was left, and the erased ones unless the erase has ended with an error.
func (t *target) printSeveralErased(done tasks.Erasure, err error) error {
	a := t.app
	for _, left := range done.Left {
		e, _ := errors.AsType[*command.Error](left.Cause)
		fmt.Fprintf(a.Stderr, "%s: %s\n", plain(left.Ref.Key), plain(join(left.Cause.Error(), e.Next)))
	}
	if err != nil {
		return err
	}
	var rows [][]string
	for _, e := range done.Erased {
		rows = append(rows, []string{plain(e.Ref.Key), plain(e.Task.Type), plain(string(e.Task.Status)), plain(cmp.Or(e.Task.Effect, "-"))})
		for _, warning := range e.Task.Warnings {
			a.warn(e.Ref.Key + ": " + warning)
		}
	}
	if t.isExisting && rows != nil {
		fmt.Fprintf(a.Stderr, "removed %d timers and %d dead letters\n", done.Timers, done.DeadLetters)
	}
	a.warn(done.Warnings...)
	if err := a.Print(done.Document(t.isExisting), []string{"ERASED", "TYPE", "STATUS", "EFFECT"}, rows); err != nil || done.Left == nil {
		return err
	}
	return command.Failed(fmt.Errorf("%d of %d tasks are not erased", len(done.Left), len(done.Left)+len(rows)), "fix the causes above, and erase those tasks again")
}

// unsweptNote qualifies a stored erasure, which is written before the task's messages are removed.
const unsweptNote = "if the erase failed or was interrupted, repeat it to remove the task's messages"

func describeErasure(t tasks.Task) string {
	return plain(formatTime(t.Erasure.At) + by(t.Erasure.By) + detail(t.Erasure.Reason))
}

// expiredNote describes a marker, which is stored like an erased claim, although no operator has erased it.
const expiredNote = "its data has expired (-keep), and its key is remembered"

// erasedRows reduces the table of a marker, or of an erased claim or execution, to the rows that still have a meaning.
func erasedRows(rows [][]string, t tasks.Task) [][]string {
	if t.Erasure == nil {
		return rows
	}
	shown := []string{"execution", "type", "status", "run", "created", "ended", "effect", "cancelled", "warning", "parent", "task", "etag", "history"}
	rows = slices.DeleteFunc(rows, func(row []string) bool { return !slices.Contains(shown, row[0]) })
	if t.Expired {
		if t.DoneElsewhere {
			rows = append(rows, []string{"mark", tasks.LabelDoneElsewhere})
		}
		return append(rows, []string{"expired", expiredNote})
	}
	return append(rows, []string{"erased", describeErasure(t)}, []string{"messages", unsweptNote})
}
