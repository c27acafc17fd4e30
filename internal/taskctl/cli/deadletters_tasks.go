package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/executions"
)

// listTasks reads up to --limit dead letters of the task queue, and prints those that match the filter. If
// causes is true, it groups them by cause.
func (l *letters) listTasks(c *cobra.Command, causes bool) (err error) {
	if l.limit < 1 && c.Flags().Changed("limit") {
		return command.Usage(fmt.Errorf("--limit %d: must be positive", l.limit), "omit it to list every dead letter")
	}
	a, f, groups := l.app, l.filter, deadletter.Groups{Filter: l.filter}
	out := stream[client.DeadLetter]{app: a, line: a.progress(), field: "deadLetters", header: []string{"SEQUENCE", "EXECUTION", "TYPE", "RUN", "REASON", "VERDICT", "EFFECT", "WHY", "ERROR", "PAYLOAD"}}
	out.key = func(d client.DeadLetter) string { return d.Key }
	all := tasks.AllLetters(c.Context(), a.executions, deadletter.Filter{Key: f.Key}, strconv.FormatInt(l.from.Sequence, 10))
	paint := command.Painter(a.Stdout, a.Env)
	var last, next int64
	read := 0
	for d, readErr := range all {
		if readErr != nil {
			err, next = a.apiError(readErr), last+1
			break
		}
		if read++; l.limit > 0 && read > l.limit {
			next = last + 1
			break
		}
		last = d.Sequence
		out.line.bar(read, 0, "")
		dead := delivery.Dead{Reason: d.Reason, Description: d.Description, EnqueuedAt: d.EnqueuedAt}
		if !f.Matches(dead, d.Type) || !f.MatchesVerdict(d.Verdict) {
			continue
		}
		if causes {
			groups.Add(dead, d.Type)
		} else if out.add(d.DeadLetter, deadLetterRow(d.DeadLetter, paint)) != nil {
			break
		}
	}
	if out.line.clear(); err != nil && out.count == 0 {
		return err
	}
	a.warnIfPartitioned("the task queue", last)
	if causes {
		err = l.printCauses(groups.Summary())
	} else {
		err = cmp.Or(out.end(struct {
			Next int64 `json:"next,omitzero"`
		}{next}), err)
	}
	if next > 0 {
		fmt.Fprintf(a.Stderr, "more results: continue with --from %d\n", next)
	}
	return err
}

func deadLetterRow(d client.DeadLetter, paint func(colour, text string) string) []string {
	colour := command.Yellow
	switch d.Verdict {
	case deadletter.Safe:
		colour = command.Green
	case deadletter.OutcomeUnknown:
		colour = command.Red
	}
	return []string{
		plain(d.ID), plain(d.ExecutionID), plain(d.Type), formatRun(d.Run), plain(d.Reason), paint(colour, plain(d.Verdict)),
		plain(cmp.Or(d.Effect, "-")), plain(d.Why), truncate(plain(d.Description), 160), truncate(plain(d.Preview), maxShownPreview),
	}
}

func formatRun(run int) string {
	if run == 0 {
		return "-"
	}
	return strconv.Itoa(run)
}

// suggestSequence adds a hint to use --sequence if an argument was not found and looks like the ID of a dead
// letter.
func suggestSequence(id string, err error) error {
	if _, notID := deadletter.ParseID(id); notID == nil && errors.Is(err, client.ErrNotFound) {
		return fmt.Errorf("%w; only if %s is from the SEQUENCE column, use --sequence %s", err, id, id)
	}
	return err
}

func (l *letters) discardTasks(c *cobra.Command, ids []string) error {
	a := l.app
	defer l.unasked.warn(a)
	switch {
	case (l.all || l.filtered() || len(l.sequences) > 0) == (len(ids) > 0):
		return command.Usage(errors.New("specify either execution ids, or filters or --all"), "taskctl dead-letters list shows the dead letters")
	case len(ids) == 0:
		return l.bulk(c, "discarded", func(action tasks.Action) (deadletter.Progress, error) { return l.discardOn(c, a.executions, action) })
	case l.dryRun:
		return command.Usage(errors.New("--dry-run requires filters or --all"), "select one dead letter with --sequence")
	}
	var errs []error
	fail := func(i int, err error) {
		errs = append(errs, fmt.Errorf("discard %s (%d of %d): %w", plain(ids[i]), i+1, len(ids), suggestSequence(ids[i], l.target.explain(err))))
	}
	action := l.action(ids)
	action.Report = func(r tasks.Result, p deadletter.Progress) {
		if r.Excluded {
			fmt.Fprintf(a.Stderr, "skipped %s, because %v\n", plain(ids[p.Handled()-1]), r.Err)
		} else if r.Err != nil {
			fail(p.Handled()-1, r.Err)
		} else {
			errs = append(errs, a.printDiscarded(*r.After))
		}
	}
	if p, err := l.discardOn(c, a.executions, action); err != nil {
		fail(p.Handled(), err)
	}
	return errors.Join(errs...)
}

// printDiscarded prints an execution whose dead letters are discarded. JSON output is the execution.
func (a *app) printDiscarded(e tasks.Task) error {
	outcome := "the execution stays FAILED with " + cmp.Or(e.FailureReason(), "no reason")
	if e.Replay != nil && e.Replay.Compensation.NeedsCheck() {
		outcome += detail(e.Replay.Why)
	}
	return a.Print(e.Document(), nil, [][]string{{a.keyOrID(e.Key, e.ExecutionID), "discarded", plain(outcome)}})
}

// bulk applies an action to the dead letters that match the filters, with one API request for each page of them. If a
// request fails, it still prints the results of the earlier ones.
func (l *letters) bulk(c *cobra.Command, done string, act func(tasks.Action) (deadletter.Progress, error)) error {
	if err := onlyOn(c, existingQueues, "limit"); err != nil {
		return err
	}
	a, action, done := l.app, l.action(nil), pastTense(done, l.dryRun)
	out := stream[client.BulkResult]{app: a, line: a.progress(), field: "results", header: []string{"SEQUENCE", "EXECUTION", "VERDICT", "EFFECT", "RESULT", "DETAIL"}}
	out.key = func(r client.BulkResult) string { return r.Key }
	var counts deadletter.Progress
	action.Report = func(r tasks.Result, p deadletter.Progress) {
		counts.Add(r.Outcome)
		out.line.bar(p.Handled(), p.Total, fmt.Sprintf("%d %s", counts.Done, done))
		row, outcome := executions.BulkResultOf(r), cmp.Or(when(r.Outcome == deadletter.Done, done), string(r.Outcome))
		// The stream retains a write error, and returns it when it ends.
		_ = out.add(row, []string{plain(r.ID), plain(r.ExecutionID), plain(r.Verdict), plain(cmp.Or(r.Effect, "-")), plain(outcome), plain(row.Detail)})
	}
	_, err := act(action)
	if err := out.end(struct {
		DryRun  bool `json:"dryRun"`
		Done    int  `json:"done"`
		Skipped int  `json:"skipped"`
		Failed  int  `json:"failed"`
	}{l.dryRun, counts.Done, counts.Skipped, counts.Failed}); err != nil {
		return err
	}
	if tasks.KindOf(err) == tasks.Refused { // the sequence number in an ID now belongs to another message
		return command.Failed(a.apiError(err), reusedAdvice)
	} else if err != nil {
		return err
	}
	if out.count == 0 && (l.filtered() || len(l.sequences) > 0) {
		fmt.Fprintln(a.Stderr, "warning: no dead letter matches the filters; compare them with taskctl dead-letters list")
	}
	fmt.Fprintf(a.Stderr, "dead-letters: %d %s, %d skipped, %d failed\n", counts.Done, done, counts.Skipped, counts.Failed)
	if counts.Skipped > 0 {
		a.printNext([]string{selectSkipped})
	}
	if counts.Failed > 0 {
		return command.Failed(errors.New("some dead letters could not be processed"), "fix the listed causes and run the command again")
	}
	return nil
}
