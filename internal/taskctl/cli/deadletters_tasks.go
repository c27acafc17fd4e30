package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"oneeffect/client"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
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
	all := a.api.AllDeadLetters(c.Context(), l.from.Sequence)
	if f.Key != "" {
		all = a.bulkAPI.DeadLettersWithKey(c.Context(), f.Key, l.from.Sequence)
	}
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
		} else if out.add(d, deadLetterRow(d, paint)) != nil {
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

// reusedAdvice is printed if the sequence number in a dead letter's ID now belongs to another message
// (deadletter.ReusedError).
const reusedAdvice = "list the dead letters again, and check the downstream for the one that you then choose"

// taskLetter returns the task queue's dead letter with the given ID.
func (l *letters) taskLetter(ctx context.Context, id deadletter.ID) (d client.DeadLetter, _ error) {
	a := l.app
	page, err := a.api.ListDeadLetters(ctx, id.Sequence, 1)
	if err != nil {
		return d, a.apiError(err)
	}
	if len(page.DeadLetters) == 0 || page.DeadLetters[0].Sequence != id.Sequence {
		return d, command.Failed(l.selectionError(operator.SelectionError{ID: id.String()}), "taskctl dead-letters list shows the IDs")
	}
	if d = page.DeadLetters[0]; id.Check != "" && d.ID != id.String() {
		return d, command.Failed(deadletter.ReusedError(id), reusedAdvice)
	}
	return d, nil
}

// taskIDs returns the values of --sequence.
func (l *letters) taskIDs() (ids []deadletter.ID, _ error) {
	for _, text := range l.sequences {
		id, err := deadletter.ParseID(text)
		if err != nil {
			return nil, command.Usage(fmt.Errorf("--sequence: %w", err), "taskctl dead-letters list shows the IDs")
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// namedTasks returns the dead letters that --sequence names. It fails if one of them does not belong to an
// execution.
func (l *letters) namedTasks(ctx context.Context) (named []client.DeadLetter, _ error) {
	ids, err := l.taskIDs()
	for _, id := range ids {
		d, err := l.taskLetter(ctx, id)
		if err != nil {
			return nil, err
		}
		if !deadletter.OfExecution(d) {
			return nil, command.Failed(fmt.Errorf("dead letter %s does not belong to an execution: %s", id, plain(d.Why)), "discard it")
		}
		named = append(named, d)
	}
	return named, err
}

// suggestSequence adds a hint to use --sequence if an argument was not found and looks like the ID of a dead
// letter.
func suggestSequence(id string, err error) error {
	if _, notID := deadletter.ParseID(id); notID == nil && errors.Is(err, client.ErrNotFound) {
		return fmt.Errorf("%w; only if %s is from the SEQUENCE column, use --sequence %s", err, id, id)
	}
	return err
}

func (l *letters) discardTasks(c *cobra.Command, ids []string) (err error) {
	switch {
	case (l.all || l.filtered() || len(l.sequences) > 0) == (len(ids) > 0):
		return command.Usage(errors.New("specify either execution ids, or filters or --all"), "taskctl dead-letters list shows the dead letters")
	case len(ids) == 0:
		return l.bulk(c, "discarded", l.app.bulkAPI.DiscardDeadLetters)
	case l.dryRun:
		return command.Usage(errors.New("--dry-run requires filters or --all"), "select one dead letter with --sequence")
	}
	var discarded halfDone
	if !l.asksFirst(c) {
		defer discarded.warn(l.app)
	} else if ids, err = l.confirmExecutions(c, ids); err != nil {
		return err
	}
	var errs []error
	for i, id := range ids { // the loop continues if the API rejects a single execution
		if err := l.app.discard(c.Context(), id, l.reason, &discarded); err != nil {
			errs = append(errs, fmt.Errorf("discard %s (%d of %d): %w", plain(id), i+1, len(ids), suggestSequence(id, err)))
			if !rejectsOne(err) {
				break
			}
		}
	}
	return errors.Join(errs...)
}

// discard removes the dead letters of one execution. JSON output is the execution.
func (a *app) discard(ctx context.Context, id, reason string, discarded *halfDone) error {
	e, err := a.recordOf(byIDOrKey(ctx, a, id, func(id string) (client.Execution, error) { return a.api.Discard(ctx, id, reason) }))
	if err != nil {
		return err
	}
	discarded.add(id, e.status.Effect)
	outcome := "the execution stays FAILED with " + e.failureReason()
	if advice := e.status.Replay; advice.Compensation.NeedsCheck() {
		outcome += detail(advice.Why)
	}
	return a.Print(e.document, nil, [][]string{{a.keyOrID(e.Key, id), "discarded", plain(outcome)}})
}

// bulk applies an action to the dead letters that match the filters, with one API request for each page of them. If a
// request fails, it still prints the results of the earlier ones.
func (l *letters) bulk(c *cobra.Command, done string, act func(context.Context, client.BulkRequest) (client.BulkResponse, error)) error {
	ids, err := l.taskIDs()
	if err := cmp.Or(err, onlyOn(c, existingQueues, "limit")); err != nil {
		return err
	}
	a, request := l.app, client.BulkRequest{Filter: client.Filter(l.filter), Reason: l.reason, DryRun: l.dryRun, From: l.from.Sequence}
	for _, id := range ids {
		if request.Filter.Sequences = append(request.Filter.Sequences, id.Sequence); id.Check != "" {
			// Only an ID with a suffix, such as "17-4f2a", says more than its sequence number.
			request.Filter.IDs = l.sequences
		}
	}
	post := func(r client.BulkRequest) (client.BulkResponse, error) { return act(c.Context(), r) }
	done = pastTense(done, l.dryRun)
	out := stream[client.BulkResult]{app: a, line: a.progress(), field: "results", header: []string{"SEQUENCE", "EXECUTION", "VERDICT", "EFFECT", "RESULT", "DETAIL"}}
	out.key = func(r client.BulkResult) string { return r.Key }
	var skipped []client.BulkResult
	var affected halfDone
	requests := []client.BulkRequest{request}
	if l.asksFirst(c) {
		if requests, skipped, err = l.confirmTasks(c, request, post); err != nil {
			return a.bulkError(err)
		}
	}
	var counts deadletter.Progress
	report := func(r client.BulkResult, p deadletter.Progress) error {
		counts.Add(deadletter.Outcome(r.Result))
		out.line.bar(p.Handled(), p.Total, fmt.Sprintf("%d %s", counts.Done, done))
		outcome := r.Result
		if outcome == string(deadletter.Done) {
			outcome = done
			affected.add(cmp.Or(r.Key, r.ExecutionID), r.Effect)
		}
		return out.add(r, []string{plain(r.ID), plain(r.ExecutionID), plain(r.Verdict), plain(cmp.Or(r.Effect, "-")), plain(outcome), plain(r.Detail)})
	}
	for i := 0; err == nil && i < len(skipped); i++ {
		err = report(skipped[i], counts)
	}
	for i := 0; err == nil && i < len(requests); i++ {
		_, err = deadletter.Follow(requests[i], post, report)
	}
	if err := out.end(struct {
		DryRun  bool `json:"dryRun"`
		Done    int  `json:"done"`
		Skipped int  `json:"skipped"`
		Failed  int  `json:"failed"`
	}{l.dryRun, counts.Done, counts.Skipped, counts.Failed}); err != nil {
		return err
	}
	if c.Name() == "discard" && !l.asksFirst(c) {
		affected.warn(a)
	}
	if err != nil {
		return a.bulkError(err)
	}
	if out.count == 0 && (l.filtered() || len(ids) > 0) {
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

// bulkError adds an exit code and advice to the error of a bulk action. Here api.NotPossible (409 Conflict) can only
// mean that the sequence number in a dead letter's ID now belongs to another message.
func (a *app) bulkError(err error) error {
	err = a.apiError(err)
	if kind, _ := rejectionKind(err); kind == api.NotPossible {
		return command.Failed(err, reusedAdvice)
	}
	return err
}
