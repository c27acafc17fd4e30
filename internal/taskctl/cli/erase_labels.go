package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// erasedAllView is the JSON form of an erase by label.
type erasedAllView struct {
	DryRun bool         `json:"dryRun"`
	Erased []erasedTask `json:"erased"`
	Left   []leftTask   `json:"left"`
	deadletter.Purged
}

type erasedTask struct {
	tasks.ErasedView
	Key string `json:"key,omitzero"` // only in a dry run
}

type leftTask struct {
	tasks.Row
	Cause string `json:"cause"` // a code
	Next  string `json:"next"`  // for people
}

// eraseByLabels erases the tasks of an existing queue that have the labels, and fails if it leaves any.
func (t *target) eraseByLabels(ctx context.Context, request tasks.EraseRequest, labels map[string]string, dryRun bool) error {
	if err := t.checkConsumer(ctx); err != nil {
		return err
	}
	all, err := t.queue.EraseAll(ctx, request, labels, dryRun)
	switch t.app.warn(all.Warnings...); {
	case err != nil && tasks.KindOf(err) == 0:
		return tasks.Incomplete.Of(err)
	case err != nil:
		return err
	case len(all.Erased)+len(all.Left) == 0: // no error, because the repeat of an erase must succeed
		t.app.warn("no task has these labels, which is expected only if the tasks were erased before; otherwise check the name, value and case of each --label")
	}
	return t.printErasedAll(all, dryRun)
}

func (t *target) printErasedAll(all tasks.Erasure, dryRun bool) error {
	view := erasedAllView{DryRun: dryRun, Erased: []erasedTask{}, Left: []leftTask{}, Purged: all.Purged}
	erased, left := "erased", "left"
	if dryRun {
		erased, left = "would be erased", "would be left"
	}
	var rows [][]string
	for _, e := range all.Erased {
		v := erasedTask{e.View(), e.Task.Key}
		view.Erased = append(view.Erased, v)
		rows = append(rows, []string{plain(v.Claim), plain(cmp.Or(v.Key, "-")), plain(v.Type), v.Status.Name(), cmp.Or(v.Effect, "-"), erased})
	}
	for _, l := range all.Left {
		v := t.explainLeft(l)
		view.Left = append(view.Left, v)
		rows = append(rows, []string{plain(v.Claim), plain(v.Key), plain(v.Type), v.Status, cmp.Or(v.Effect, "-"), left + ": " + v.Cause})
	}
	if err := t.app.Print(view, []string{"CLAIM", "KEY", "TYPE", "STATUS", "EFFECT", "RESULT"}, rows); err != nil {
		return err
	}
	t.app.Summarize(fmt.Sprintf("%d %s, %d %s", len(view.Erased), erased, len(view.Left), left) +
		when(!dryRun, fmt.Sprintf("; removed %d timers and %d dead letters", all.Timers, all.DeadLetters)))
	for _, v := range view.Left {
		t.app.Summarize(plain(v.Key + ": " + v.Next))
	}
	if len(view.Left) > 0 {
		return command.Failed(fmt.Errorf("%d of %d tasks are not erased", len(view.Left), len(rows)), "deal with each as its advice says, and run this command again")
	}
	return nil
}

// explainLeft returns why a task is left, and what to do about it.
func (t *target) explainLeft(l tasks.Left) leftTask {
	get := func(id string) string { return commandLine("get", []string{id}, t.flags()) }
	row := tasks.RowOf(*l.Task.Stored)
	row.Labels = nil // the report may be kept as a record of the erase
	switch {
	case errors.Is(l.Cause, tasks.ErrUnfinished):
		return leftTask{row, "running", "it has not finished; let it finish, or cancel it, which undoes nothing: " + commandLine("cancel", []string{row.Claim}, t.flags(), "--reason TEXT")}
	case errors.Is(l.Cause, tasks.ErrParentUnfinished):
		return leftTask{row, "needed-by-parent", "its parent, or a replay of it, still needs it; let the parent continue, or cancel the parent: " + get(l.Task.ParentClaim())}
	}
	return leftTask{row, "half-done", "an erase would remove the record of what it may have applied; finish it, or undo its steps and cancel it: " + get(l.Task.ID)}
}
