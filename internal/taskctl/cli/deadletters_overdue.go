package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// whyNoDeadLetter returns the advice for a key or claim id that selects no dead letter. An earlier command may
// have removed the dead letter, so the advice depends on the claim's status.
func (l *letters) whyNoDeadLetter(ctx context.Context, name string) string {
	get := commandLine("get", []string{name}, l.flags()) + " shows it"
	// Peek at the queue before reading the claim. In the other order, a worker could start a queued replay between the
	// two reads, and neither would show it.
	conditions := l.queue.Conditions(ctx)
	found, err := l.queue.Search(ctx, l.ref(name))
	switch _, notID := deadletter.ParseID(strings.TrimPrefix(name, queues.RetryPrefix)); {
	case err == nil && len(found) == 0 && notID == nil:
		return "if " + name + " is from the ID column, pass it as --sequence " + name + "; " + l.listCommand() + " shows the keys"
	case err == nil && len(found) == 0:
		return l.showsIDs()
	case err != nil || len(found) > 1 || found[0].Claim == nil:
		return "its task may have no dead letter any more: " + get
	}
	task := tasks.OfClaim(*found[0].Claim, conditions.Now)
	task.Conditions, task.Letters.Read = conditions, true
	lines := []string{fmt.Sprintf("its task is %s in run %d", task.Status, task.Run)}
	if steps := nameTask(task, name, l.flags()).steps(); steps != nil {
		lines = append(lines, steps[0])
	}
	return plain(strings.Join(append(lines, get), "; "))
}

// overdueView is the JSON form of an overdue claim, whose message seems to be lost.
type overdueView struct {
	Key         string    `json:"key"`
	Type        string    `json:"type"`
	MessageType string    `json:"messageType,omitzero"`
	MessageID   string    `json:"messageId,omitzero"`
	Claim       string    `json:"claim"`
	Status      string    `json:"status"`
	Due         time.Time `json:"due"`
	Effect      string    `json:"effect"`
	Parent      string    `json:"parent,omitzero"` // the claim of a child's parent

	task tasks.Task
}

// overdue returns the overdue claims that match the filter. A failure is only a warning, so that
// the dead letters are still listed.
func (l *letters) overdue(ctx context.Context, op *queues.Source) (views []overdueView) {
	// These filters apply only to dead letters, so no overdue claim matches them.
	if f := l.filter; f.Verdict != "" || f.Reason != "" || f.Cause != "" || f.Unreadable || !f.Since.IsZero() || !f.Until.IsZero() || l.from.Sequence != 0 {
		return nil
	}
	found, err := op.Overdue(ctx)
	if err != nil {
		op.Warn("overdue claims may be missing: " + plain(err.Error()))
	}
	for _, o := range found {
		t := o.Task()
		views = append(views, overdueView{t.Key, t.Type, t.MessageType, o.Claim.Origin.MessageID, t.ID, string(o.Claim.Status), o.Due.UTC().Truncate(time.Second), o.Claim.Effect(), t.ParentClaim(), t})
	}
	return slices.DeleteFunc(views, func(v overdueView) bool {
		return cmp.Or(l.filter.Key, v.Key) != v.Key || cmp.Or(l.filter.Type, v.Type) != v.Type || !v.task.Stored.Claim.HasLabels(l.labels)
	})
}

// discardOverdue records a discard in each overdue claim that matches the filter. A claim is overdue if its
// message seems to be lost.
func (l *letters) discardOverdue(ctx context.Context, op *queues.Source, runnable *runnableTasks) error {
	views := l.overdue(ctx, op)
	if l.matchedClaim = len(views) > 0; !l.matchedClaim {
		op.Warn(fmt.Sprintf("no overdue claim matches: a claim whose message is gone can be discarded %.0f minutes after it was due", tasks.OverdueAfter.Minutes()))
	}
	for _, v := range views {
		if exclusive.KeepsKey(&v.task.Stored.Claim) && v.Parent == "" { // after a discard, a parent sends its child again
			return command.Failed(fmt.Errorf("cannot discard overdue claim %s: %w", v.Claim, deadletter.ErrKeepsKey), "to see what can be done: "+commandLine("get", []string{v.Claim}, l.flags()))
		}
		if !l.dryRun {
			if err := op.RecordDiscard(ctx, &v.task.Stored.Claim); err != nil {
				return err
			}
		}
		runnable.add(v.task)
		fmt.Fprintf(l.app.Stderr, "overdue claim %s of key %s: %s\n", plain(v.Claim), l.app.keyOrID(v.Key, "-"), pastTense("discarded", l.dryRun))
	}
	return nil
}

// printOverdue prints the overdue claims as a second table, after the table of dead letters.
func (l *letters) printOverdue(views []overdueView) error {
	a := l.app
	rows := make([][]string, len(views))
	for i, v := range views {
		rows[i] = []string{a.keyOrID(v.Key, "-"), plain(v.Type), string(v.task.Status), formatTime(v.Due), v.Effect, plain(v.Claim)}
	}
	fmt.Fprintf(a.Stderr, "\nwarning: %d overdue claims seem to have no message: for each key, %s; for a FAILED one, that only recreates its dead letter\n", len(views), advice.Resend)
	if slices.ContainsFunc(views, func(v overdueView) bool { return v.Parent != "" }) {
		a.printNext([]string{"do not resend a child, because only its parent can; for its next step: " + commandLine("get", []string{"KEY"}, l.flags())})
	}
	if i := slices.IndexFunc(views, func(v overdueView) bool { return tasks.WasStarted(&v.task.Stored.Claim) }); i >= 0 {
		a.printNext([]string{"for a task that was started or scheduled, repeat its start instead; to see that command for the first: " + commandLine("get", []string{views[i].Claim}, l.flags())})
	}
	if slices.ContainsFunc(views, func(v overdueView) bool { return v.Parent == "" }) {
		a.printNext([]string{advice.Step{When: advice.NotWanted, Args: advice.Args{Fact: "unless it is a child"}}.Describe(commandLine("cancel", []string{"KEY"}, l.flags(), reasonFlag))})
	}
	return a.Print(nil, []string{"OVERDUE KEY", "TYPE", "STATUS", "DUE", "EFFECT", "CLAIM"}, rows)
}
