package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/queue/decoder"
	"oneeffect/internal/taskctl/command"
)

func (a *app) erase() *cobra.Command {
	var reason, messageType string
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
	addMessageType(c, &messageType)
	addYes(c)
	confirm := func() bool { return dryRun || a.confirmErase(c) }
	t := &target{app: a, existingOnly: []string{"message-type", "label"}}
	return t.run(c, func(c *cobra.Command, args []string) error {
		if len(args) > 1 {
			return t.eraseExecutions(c, args, reason)
		}
		if err := t.confirmExecution(c, args[0]); err != nil {
			return err
		}
		e, err := byIDOrKey(c.Context(), a, args[0], func(id string) (client.Execution, error) { return a.bulkAPI.Erase(c.Context(), id, reason) })
		if err == nil && e.ExecutionID == args[0] {
			a.mentionKey(c.Context(), args[0])
		}
		return a.suggestSources(c.Context(), a.show(e, err))
	}, func(c *cobra.Command, args []string) error {
		request := operator.EraseRequest{Reason: reason, Confirm: confirm, OnWait: a.waitNotice(), OnProgress: func(peeked int) {
			fmt.Fprintf(a.Stderr, "searching for timers and dead letters: peeked at %d messages\n", peeked)
		}}
		if len(labels) > 0 {
			request.Labels, request.DryRun = labels, dryRun
			return t.eraseByLabels(c.Context(), request)
		}
		if len(args) > 1 {
			return t.eraseTasks(c.Context(), args, addressOf(c, "", messageType), request)
		}
		return t.eraseTask(c.Context(), addressOf(c, args[0], messageType), request, t.printErased)
	})
}

func (a *app) confirmErase(c *cobra.Command) bool { return !a.asks(c) || a.confirm(c, "erase it") }

// confirmExecution fails for a half-done execution. If that is cancelled, it warns, and fails if a person declines it.
func (t *target) confirmExecution(c *cobra.Command, name string) error {
	a := t.app
	e, err := a.readEffect(c, name)
	if err != nil {
		return a.suggestSources(c.Context(), err)
	}
	if e.Status == client.Running || e.Erasure != nil || !deadletter.NeedsConfirmation(e.Effect) || a.namedExecution(e, "").FailedAfterTries() {
		return nil
	}
	if e.Status == client.Failed && !e.Replay.Barred { // the API decides on a barred one, whose parent may be cancelled
		return t.halfDoneError(operator.EraseError{Err: operator.HalfDoneError{ClaimID: e.ExecutionID}})
	}
	a.warn(operator.EraseWarning(e.ExecutionID, e.Effect, a.namedExecution(e, "").OwesCompensation()))
	if !a.confirmErase(c) {
		return t.notErased(e.ExecutionID)
	}
	return nil
}

// halfDoneError adds the commands that show and cancel the task to an error that wraps an operator.HalfDoneError.
func (t *target) halfDoneError(err error) error {
	task, _ := errors.AsType[operator.HalfDoneError](err)
	id := []string{task.ClaimID}
	return command.Failed(err, "nothing was erased; "+commandLine("get", id, t.flags())+" shows how to finish it; to give it up: "+commandLine("cancel", id, t.flags(), "--reason TEXT"))
}

func (t *target) notErased(id string) error {
	return command.Failed(operator.ErrUnconfirmed, "nothing was erased; to see what has been applied: "+commandLine("get", []string{id}, t.flags()))
}

// eraseTask erases a task of an existing queue, and passes the result to report. It finds the task as cancelTask does.
func (t *target) eraseTask(ctx context.Context, to operator.Address, request operator.EraseRequest, report func(operator.Erased) error) error {
	return t.withTask(ctx, to, func(op *operator.Operator, found *claim.Claim, noClaim *command.Error) (err error) {
		setup, _ := op.WorkflowSetup()
		if found.ID != "" && found.ID != to.Key && found.Parent == nil && to.Untyped && found.Origin.Type != "" && setup.TypeFrom != decoder.NoType {
			return command.Failed(fmt.Errorf("%w for %s", errNoClaim, operator.TaskName(to.Key, "")), "check --message-type")
		}
		var done operator.Erased
		if address, ok := sharedAddress(setup, to, found); ok {
			done, err = op.EraseKey(ctx, setup, address, request)
		} else if found.ID != to.Key && found.Parent == nil {
			done, err = op.EraseNamed(ctx, setup, to, func() (operator.Erased, error) { return op.Erase(ctx, request, found.ID) })
		} else {
			done, err = op.Erase(ctx, request, found.ID)
		}
		switch _, rejected := errors.AsType[operator.EraseError](err); {
		case err == nil:
			key := to.Key
			if found.ID == key && found.Erasure == nil {
				key = found.Origin.Key
			}
			done.Warnings = append(done.Warnings, t.unerasedWithKey(ctx, op, key, done)...)
			return report(done)
		case errors.Is(err, operator.ErrChildName):
			return t.childNameError(err, to.Key)
		case errors.Is(err, operator.ErrUnconfirmed):
			return t.notErased(cmp.Or(found.ID, to.Key))
		case errors.Is(err, operator.ErrParentUnfinished):
			return command.Failed(err, "nothing was erased; an erase of the parent covers all of its children")
		case errors.Is(err, claim.ErrHalfDone):
			return t.halfDoneError(err)
		case errors.Is(err, claim.ErrUnfinished):
			return command.Failed(err, "to stop it for good: "+commandLine("cancel", []string{cmp.Or(found.ID, to.Key)}, t.flags()))
		case rejected && noClaim != nil && !operator.IsChildKey(to.Key):
			return command.Failed(noClaim.Err, noClaim.Next+"; to remove the messages of a key without a claim, cancel it with --early, and then erase it; if their type has no handler: "+
				commandLine("dead-letters discard", nil, "--key "+shellWord(to.Key), t.flags(), "--reason TEXT"))
		case rejected:
			return command.Failed(errors.New(plain(err.Error())), "nothing was erased: check KEY and --message-type")
		}
		return unfinishedErase(err)
	})
}

func unfinishedErase(err error) error {
	return command.Failed(errors.New(plain(err.Error())), "once the cause is fixed, run the same command again to finish the erase")
}

// unerasedWithKey returns a warning for each task that has the key and still has its data: that of another message type.
func (t *target) unerasedWithKey(ctx context.Context, op *operator.Operator, key string, done operator.Erased) (warnings []string) {
	found, err := operator.Find(ctx, op.Records, setupsOf(op.Fleet, op.ConsumerName()), key)
	if err != nil {
		return []string{"could not check whether tasks of other message types have this key: " + err.Error()}
	}
	for _, f := range found {
		// The search may read a replica that does not have this erase yet.
		if f.Claim == nil || f.Claim.Claim.Erasure != nil || slices.ContainsFunc(done.Claims, func(c claim.Claim) bool { return c.ID == f.Claim.Claim.ID }) {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("a task of message type %q has the same key, and is not erased: %s",
			f.Type, commandLine("erase", []string{f.Claim.Claim.ID}, t.flags(), "--reason TEXT")))
	}
	return warnings
}

func (t *target) printErased(done operator.Erased) error {
	c, view := &done.Claims[0], done.View()
	rows := fields{
		{"claim", plain(c.ID)}, {"type", plain(c.TaskType)}, {"status", c.Status.Name()}, {"effect", cmp.Or(view.Effect, "-")}, {"erased", describeErasure(c.Erasure)},
		{"timers", fmt.Sprintf("%d removed", done.Timers)}, {"dead letters", fmt.Sprintf("%d removed", done.DeadLetters)},
	}
	if done.Children > 0 {
		rows.add("children", fmt.Sprintf("%d erased", done.Children))
	}
	for _, other := range done.Claims[1:] {
		rows.add("also erased", other.ID)
	}
	t.app.warn(done.Warnings...)
	return t.app.Print(done.Report(), nil, rows)
}

// unsweptNote qualifies a stored erasure, which is written before the task's messages are removed.
const unsweptNote = "if the erase failed or was interrupted, repeat it to remove the task's messages"

func describeErasure(e *claim.Erasure) string {
	return plain(formatTime(e.At) + by(e.By) + detail(e.Reason))
}

// erasedRows reduces the table of an erased claim or execution to the rows that still have a meaning. e may be nil.
func erasedRows(rows [][]string, e *claim.Erasure) [][]string {
	if e == nil {
		return rows
	}
	shown := []string{"execution", "type", "status", "run", "created", "ended", "effect", "cancelled", "warning", "parent", "task", "etag", "history"}
	rows = slices.DeleteFunc(rows, func(row []string) bool { return !slices.Contains(shown, row[0]) })
	return append(rows, []string{"erased", describeErasure(e)}, []string{"messages", unsweptNote})
}
