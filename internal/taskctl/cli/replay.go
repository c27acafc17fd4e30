package cli

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/executions"
)

// replayBatch holds the arguments of "dead-letters replay".
type replayBatch struct {
	*letters
	named       []string // the ids or keys on the command line
	run         int      // the failed run that the command is about; 0 for the last
	asserted    bool
	ifNotFound  bool
	same        bool // --same-downstream
	newKey      bool
	forget      bool // --forget-signals
	outOfOrder  bool
	settle      time.Duration
	payloadFlag string // the value of --payload as it was typed
	payload     jsontext.Value
}

// replayTasks replays executions through the orchestrator. The orchestrator decides whether each replay is
// allowed, even in a dry run.
func (b *replayBatch) replayTasks(c *cobra.Command, ids []string) (err error) {
	ctx, key := c.Context(), ""
	if c.Flags().Changed("payload") {
		if key, b.filter.Key = b.filter.Key, ""; key != "" {
			ids = append(ids, key)
		}
		if err := b.readPayload(c, len(ids)+len(b.sequences)); err != nil {
			return err
		}
	}
	individual := slices.ContainsFunc([]string{"through", "run", "assert-not-applied", "new-key", "payload"}, c.Flags().Changed)
	switch err := onlyOn(c, existingQueues, "limit", "replay-settle", "out-of-order"); {
	case err != nil:
		return err
	case b.filtered() && (len(ids) > 0 || individual):
		return command.Usage(errors.New("filters cannot be combined with ids, --through, --run, --assert-not-applied or --new-key"), "find the execution ids with taskctl dead-letters list, and pass them without filters")
	case b.filtered(), len(b.sequences) > 0 && !individual, (b.ifNotFound || b.same) && b.all && len(ids) == 0:
		return b.bulk(c, replayed, func(a tasks.Action) (deadletter.Progress, error) {
			return b.app.executions.Replay(ctx, a, deadletter.ReplayOptions{IfNotFound: b.ifNotFound, SameDownstream: b.same})
		})
	}
	if err := b.check(ids); err != nil {
		return err
	}
	if b.all {
		return b.replayAll(ctx)
	}
	if key != "" {
		e, err := b.app.executions.Find(ctx, tasks.Ref{Key: key}, tasks.Alone)
		if ids[0] = e.ExecutionID; err != nil {
			return err
		}
	}
	rows, err := b.namedRows(ctx, ids)
	if err != nil {
		return err
	}
	r := b.app.newReplayReport()
	b.named, r.total = ids, len(rows)
	return b.replayRows(ctx, r, deadletter.Each(rows))
}

func (b *replayBatch) readPayload(c *cobra.Command, named int) (err error) {
	switch {
	case named != 1 || b.filtered():
		return command.Usage(errors.New("--payload applies to one execution"), "pass one execution id or key, without --all or another filter")
	case b.asserted:
		return command.Usage(errors.New("--payload needs proof that nothing was applied, and an assertion is none"), "omit --assert-not-applied")
	}
	if b.payload, err = readJSON(b.payloadFlag, c.InOrStdin()); err == nil && b.payload.Kind() == 'n' {
		return command.Usage(errors.New("--payload is null"), "pass the corrected payload, or omit the flag to replay the present one")
	}
	return err
}

func (b *replayBatch) check(ids []string) error {
	switch {
	case b.all == (len(ids)+len(b.sequences) > 0):
		return command.Usage(errors.New("specify either execution ids or --all"), "taskctl dead-letters list shows the ids")
	case b.all && b.asserted:
		return command.Usage(errors.New("--assert-not-applied applies to individual executions"), "pass execution ids instead of --all")
	case !b.all && (b.from.Sequence != 0 || b.through.Sequence != 0):
		return command.Usage(errors.New("--from and --through require --all"), "add --all, or omit these flags")
	case b.all && b.newKey:
		return command.Usage(errors.New("--new-key applies to individual executions"), "pass execution ids instead of --all")
	}
	return b.checkRun(ids)
}

func (b *replayBatch) checkRun(ids []string) error {
	if b.run < 0 || b.run > 0 && len(ids) != 1 {
		return command.Usage(errors.New("--run requires a positive number and one execution id"), "taskctl get shows the run")
	}
	return nil
}

// namedRows returns the executions to replay: those that the arguments name, or those whose dead letters
// --sequence names. A row for a dead letter also has that dead letter's run.
func (b *replayBatch) namedRows(ctx context.Context, ids []string) (rows []*replayRow, _ error) {
	for _, id := range ids {
		if id == "" || len(id) > executions.MaxKey { // neither an id nor a key
			return nil, tasks.Invalid.Of(message.CheckExecutionID(id))
		}
		rows = append(rows, &replayRow{ExecutionID: id, failedRun: b.run})
	}
	for _, id := range b.sequences {
		d, err := b.app.executions.LetterOfTask(ctx, id)
		if err != nil {
			return nil, err
		}
		rows = append(rows, &replayRow{Sequence: d.Sequence, ID: d.ID, ExecutionID: d.ExecutionID, failedRun: d.Run})
	}
	return rows, nil
}

// replayRows replays executions, and continues after one that the API rejects.
func (b *replayBatch) replayRows(ctx context.Context, r *replayReport, rows iter.Seq2[*replayRow, error]) error {
	var at *replayRow
	var err error
	for at, err = range rows {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			break
		}
		r.rows.line.bar(r.rows.count+1, r.total, plain(at.ExecutionID))
		endNotice := b.app.noticeInterrupt(ctx, at.ExecutionID, r.rows.line)
		err = b.replayOne(context.WithoutCancel(ctx), at) // a started replay finishes despite Ctrl-C, so that its result is known
		if endNotice(); err == nil {
			err = r.add(at)
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		r.Interrupted = errors.Is(err, ctx.Err())
		r.Resume = b.resume(r, at)
	}
	return b.finish(r, err)
}

// noticeInterrupt watches for Ctrl-C until the returned function is called. On Ctrl-C, it tells the operator that the
// replay in progress will be finished first.
func (a *app) noticeInterrupt(ctx context.Context, id string, line *progress) (end func()) {
	printed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(printed)
		line.clear()
		fmt.Fprintf(a.Stderr, "interrupted: finishing the replay of %s first\n", plain(id))
	})
	return func() {
		if !stop() {
			<-printed
		}
	}
}

// replayOne replays an execution, or predicts that, and fills in its row. It returns only an error that concerns the
// other executions too.
func (b *replayBatch) replayOne(ctx context.Context, row *replayRow) error {
	var r tasks.Result
	a := tasks.Action{Selection: tasks.Selection{Tasks: b.refs([]string{row.ExecutionID}), Run: row.failedRun}, Reason: b.reason, DryRun: b.dryRun}
	a.Report = func(result tasks.Result, _ deadletter.Progress) { r = result }
	o := deadletter.ReplayOptions{Asserted: b.asserted, IfNotFound: b.ifNotFound, SameDownstream: b.same, NewKey: b.newKey, Body: b.payload, ForgetSignals: b.forget}
	if _, err := b.app.executions.Replay(ctx, a, o); err != nil {
		return b.app.apiError(err)
	}
	e := cmp.Or(r.Before, &tasks.Task{})
	eligibility, repairs := cmp.Or(e.Replay, &wire.Eligibility{}), e.RepairedBy(b.payload)
	row.ExecutionID, row.Key, row.Run = cmp.Or(e.ExecutionID, row.ExecutionID), cmp.Or(e.Key, row.Key), e.Run
	row.invalidPayload, row.notFound = e.FailedWith(message.InvalidPayload) && !repairs, tasks.KindOf(r.Err) == tasks.NotFound
	row.unknownOutcome = e.Uncertain() && eligibility.Verdict == "" || eligibility.Verdict == deadletter.OutcomeUnknown
	if repairs && r.Err == nil {
		b.app.warn(cmp.Or(r.After, e).Warnings...)
	}
	response, fromAPI := errors.AsType[*client.Error](r.Err)
	switch {
	case errors.Is(r.Err, tasks.ErrReplayedBefore):
		row.Result, row.Detail = replayedBefore, "the execution is now "+string(e.Status)
	case r.Excluded:
		row.Result, row.Detail = notEligible, r.Err.Error()
	case b.dryRun && (r.Err == nil || fromAPI && tasks.KindOf(r.Err) == tasks.Refused):
		row.Result, row.Detail = b.predict(*e, *eligibility, response, row.unknownOutcome)
	case r.Err != nil:
		row.Result, row.Detail = refused, withFix(suggestSequence(row.ExecutionID, b.app.apiError(r.Err)).Error(), wire.FixOf(r.Err))
	default:
		stored := !b.newKey && !repairs && eligibility.Verdict == deadletter.RejectionStored
		row.Result, row.Run = replayed, r.After.Run
		row.Detail = join("the previous run failed with "+cmp.Or(e.FailureReason(), "no reason"), when(stored, expectRejection))
	}
	return nil
}

// predict words the result of a dry run. rejection is nil if the orchestrator would accept the replay.
func (b *replayBatch) predict(e tasks.Task, advice wire.Eligibility, rejection *client.Error, unknownOutcome bool) (result, why string) {
	repairs := e.RepairedBy(b.payload)
	switch plainReplay := !b.asserted && !b.ifNotFound && !b.same && !b.newKey && !repairs; {
	case rejection != nil && plainReplay && unknownOutcome:
		return notEligible, "the call" + ofStep(e.FailedStep) + " may have succeeded: check the downstream, then resolve or use --assert-not-applied --run " + strconv.Itoa(e.Run)
	case rejection != nil:
		why = withFix(strings.TrimPrefix(rejection.Detail, fmt.Sprintf("cannot replay execution %q: ", e.ExecutionID)), rejection.Fix)
		if state, ok := strings.CutPrefix(why, "it is "); ok {
			why = "the execution is " + state
		}
		return notEligible, join(why, when(b.asserted && advice.Verdict == deadletter.Safe && advice.NotBefore.IsZero(), "it is safe without --assert-not-applied: omit that"))
	case repairs:
		return wouldBeReplayed, "with the new payload, under new idempotency keys"
	// Inert means that a replay would do nothing. But if a step had no compensation, the handler may have one by now.
	case advice.Verdict == deadletter.Inert && !advice.Compensation.Missing:
		return notEligible, advice.Why
	case !b.newKey && advice.Verdict == deadletter.RejectionStored:
		return wouldBeReplayed, expectRejection
	case plainReplay && (advice.Verdict != deadletter.Safe || !advice.NotBefore.IsZero()):
		return wouldBeReplayed, advice.Why
	}
	return wouldBeReplayed, "failed with " + cmp.Or(e.FailureReason(), "no reason")
}

const expectRejection = "the downstream stored its rejection, so expect another failure without --new-key"

// safeRows returns the dead letters from --from to --through whose verdict is safe. It passes the others to the
// callback, and reads one page at a time.
func (b *replayBatch) safeRows(ctx context.Context, skip func(tasks.Letter)) iter.Seq2[*replayRow, error] {
	return func(yield func(*replayRow, error) bool) {
		next := b.from.Sequence
		for d, err := range tasks.AllLetters(ctx, b.app.executions, deadletter.Filter{}, strconv.FormatInt(next, 10)) {
			switch {
			case err != nil:
				yield(&replayRow{Sequence: next}, b.app.apiError(err))
				return
			case b.through.Sequence > 0 && d.Sequence > b.through.Sequence:
				return
			case d.Verdict != deadletter.Safe:
				skip(d)
			case !yield(&replayRow{Key: d.Key, Sequence: d.Sequence, ID: d.ID, ExecutionID: d.ExecutionID, failedRun: d.Run}, nil):
				return
			}
			next = d.Sequence + 1
		}
	}
}

// replayAll replays every dead letter whose verdict is safe. It first counts them and, unless --through is set, ends
// the range at the last dead letter that it saw. If a replayed task fails again meanwhile, its new dead letter is
// beyond that range, and is not replayed.
func (b *replayBatch) replayAll(ctx context.Context) error {
	r := b.app.newReplayReport()
	var first []*replayRow
	var last int64
	for row, err := range b.safeRows(ctx, func(d tasks.Letter) {
		if last = d.Sequence; d.Run > 0 && d.CurrentRun > d.Run {
			d.Verdict = replayedBefore
		}
		r.Unselected[d.Verdict]++
	}) {
		if err != nil {
			r.rows.line.clear()
			return err
		}
		if last, r.total = row.Sequence, r.total+1; len(first) < heldRows {
			first = append(first, row)
		}
		r.rows.line.bar(r.total, 0, "counting")
	}
	r.rows.line.clear()
	b.app.warnIfPartitioned("the task queue", last)
	b.through.Sequence = cmp.Or(b.through.Sequence, last)
	if r.Through = b.through.Sequence; r.total > 0 && !b.dryRun {
		fmt.Fprintf(b.app.Stderr, "%d to replay; if interrupted, repeat the command with --through %d, which excludes newer failures\n", r.total, r.Through)
	}
	if r.total <= heldRows {
		return b.replayRows(ctx, r, deadletter.Each(first))
	}
	return b.replayRows(ctx, r, b.safeRows(ctx, func(tasks.Letter) {}))
}

// heldRows is how many dead letters replayAll retains from its counting pass. If there are more, it reads the
// queue a second time.
const heldRows = 1000

func ofStep(name string) string {
	if name == "" {
		return ""
	}
	return " of step " + strconv.Quote(name)
}
