package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/taskctl/command"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"
)

// replayBatch holds the arguments of "dead-letters replay".
type replayBatch struct {
	*letters
	named       []string // the ids or keys on the command line
	run         int      // the failed run that the command is about; 0 for the last
	asserted    bool
	ifNotFound  bool
	newKey      bool
	forget      bool // --forget-signals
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
	switch err := onlyOn(c, existingQueues, "limit", "replay-settle"); {
	case err != nil:
		return err
	case b.filtered() && (len(ids) > 0 || individual):
		return command.Usage(errors.New("filters cannot be combined with ids, --through, --run, --assert-not-applied or --new-key"), "find the execution ids with taskctl dead-letters list, and pass them without filters")
	case b.filtered(), len(b.sequences) > 0 && !individual, b.ifNotFound && b.all && len(ids) == 0:
		return b.bulk(c, replayed, func(ctx context.Context, r client.BulkRequest) (client.BulkResponse, error) {
			r.IfNotFound = b.ifNotFound
			return b.app.bulkAPI.ReplayDeadLetters(ctx, r)
		})
	}
	if err := b.check(ids); err != nil {
		return err
	}
	if b.all {
		return b.replayAll(ctx)
	}
	if key != "" {
		if ids[0], err = b.app.idOfKey(ctx, key); err != nil {
			return b.app.apiError(err)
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
		if err := checkID(id); err != nil && (id == "" || len(id) > maxKey) { // The argument may be a key, which need not be a valid execution id.
			return nil, err
		}
		rows = append(rows, &replayRow{ExecutionID: id, failedRun: b.run})
	}
	named, err := b.namedTasks(ctx)
	for _, d := range named {
		rows = append(rows, &replayRow{Sequence: d.Sequence, ID: d.ID, ExecutionID: d.ExecutionID, failedRun: d.Run})
	}
	return rows, err
}

// replayRows replays executions, and continues after one that the API rejects.
func (b *replayBatch) replayRows(ctx context.Context, r *replayReport, rows iter.Seq2[*replayRow, error]) error {
	var endNotice func()
	bulk := deadletter.Bulk[*replayRow]{
		DryRun: b.dryRun, Report: func(result deadletter.Result[*replayRow], _ deadletter.Progress) error {
			return r.add(result.Item, result.Err)
		},
		Plan: func(row *replayRow) (func() error, error) {
			r.rows.line.bar(r.rows.count+1, r.total, plain(row.ExecutionID))
			endNotice = b.app.noticeInterrupt(ctx, row.ExecutionID, r.rows.line)
			return b.plan(context.WithoutCancel(ctx), row) // a started replay finishes despite Ctrl-C, so that its result is known
		},
		Fatal: func(result deadletter.Result[*replayRow]) error {
			endNotice()
			if _, own := errors.AsType[notReplayed](result.Err); own || rejectsOne(result.Err) {
				return nil
			}
			return result.Err
		},
	}
	at, err := bulk.Run(ctx, rows)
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

// plan reads an execution, and returns a function that replays it. The replay is conditional on the ETag that
// was read. So it cannot restart a newer run that another operator has started meanwhile, and that has failed
// too.
func (b *replayBatch) plan(ctx context.Context, row *replayRow) (replay func() error, _ error) {
	a := b.app
	e, err := a.read(ctx, row.ExecutionID)
	if err != nil {
		return nil, err
	}
	verdict, repairs := e.status.Replay.Verdict, b.payload != nil && !message.SameSpelling(e.Payload, b.payload)
	row.ExecutionID, row.Key, row.Run, row.invalidPayload = e.id, e.Key, e.Run, e.failureReason() == message.InvalidPayload && !repairs
	row.unknownOutcome = e.Uncertain() && verdict == "" || verdict == deadletter.OutcomeUnknown
	if result, why := b.otherRun(e, row.failedRun, repairs); result != "" {
		return nil, notReplayed{result, why}
	}
	o := client.ReplayOptions{Reason: b.reason, AssertNothingApplied: b.asserted, IfNotFound: b.ifNotFound, NewKey: b.newKey, Payload: []byte(b.payload), ForgetSignals: b.forget, IfMatch: e.etag}
	if warning := e.status.Replay.Warning; warning != "" && !repairs {
		a.warn("execution " + cmp.Or(e.Key, e.id) + ": " + warning)
	}
	if b.dryRun {
		return nil, b.predict(ctx, e, o, row, repairs)
	}
	return func() error {
		next, err := a.recordOf(a.api.Replay(ctx, e.id, o))
		if err != nil {
			return err
		}
		if row.Result, row.Run, row.Detail = replayed, next.Run, "the previous run failed with "+e.failureReason(); repairs {
			a.warn(next.status.Warnings...)
		}
		if next.Status == execution.Cancelled {
			return notReplayed{refused, "its parent was cancelled during the replay, so it does not run"}
		}
		if !b.newKey && !repairs && verdict == deadletter.RejectionStored {
			row.Detail += "; " + expectRejection
		}
		return nil
	}, nil
}

// predict fills in the result of a dry run, which it requests from the orchestrator. It skips that request for a
// replay without options whose verdict is safe, because the verdict already predicts the result (deadletter/O4).
func (b *replayBatch) predict(ctx context.Context, e record, o client.ReplayOptions, row *replayRow, repairs bool) (err error) {
	advice, plainReplay := e.status.Replay, !b.asserted && !b.ifNotFound && !b.newKey && !repairs
	if !plainReplay || advice.Verdict != deadletter.Safe {
		err = b.app.api.CheckReplay(ctx, e.id, o)
	}
	if repairs {
		b.app.warn(e.status.Warnings...)
	}
	response, _ := errors.AsType[*client.Error](err)
	switch row.Result = wouldBeReplayed; {
	case err != nil && (response == nil || rejection{response}.kind() != api.NotPossible):
		return b.app.apiError(err)
	case err != nil && plainReplay && row.unknownOutcome:
		return notReplayed{notEligible, "the call" + ofStep(e.status.FailedStep) + " may have succeeded: check the downstream, then resolve or use --assert-not-applied --run " + strconv.Itoa(e.Run)}
	case err != nil:
		why := withFix(strings.TrimPrefix(response.Detail, fmt.Sprintf("cannot replay execution %q: ", e.id)), response.Fix)
		if state, ok := strings.CutPrefix(why, "it is "); ok {
			why = "the execution is " + state
		}
		if b.asserted && advice.Verdict == deadletter.Safe && advice.NotBefore.IsZero() {
			why += "; it is safe without --assert-not-applied: omit that"
		}
		return notReplayed{notEligible, why}
	case repairs:
		row.Detail = "with the new payload, under new idempotency keys"
	// Inert means that a replay would do nothing. But if a step had no compensation, allow the replay, because the
	// handler may have one by now.
	case advice.Verdict == deadletter.Inert && !advice.Compensation.Missing:
		return notReplayed{notEligible, advice.Why}
	case !b.newKey && advice.Verdict == deadletter.RejectionStored:
		row.Detail = expectRejection
	case plainReplay && (advice.Verdict != deadletter.Safe || !advice.NotBefore.IsZero()):
		row.Detail = advice.Why
	default:
		row.Detail = "failed with " + e.failureReason()
	}
	return nil
}

const expectRejection = "the downstream stored its rejection, so expect another failure without --new-key"

// otherRun checks whether the execution is still at the failed run that the operator means. If not, it returns the
// result to report, and why. Otherwise it returns empty strings.
func (b *replayBatch) otherRun(e record, run int, repairs bool) (result, why string) {
	switch {
	case repairs && (e.Status != execution.Failed || run > 0 && e.Run > run):
		return refused, fmt.Sprintf("the execution is %s in run %d, with another payload", e.Status, e.Run)
	case b.newKey && e.Status == execution.Running && !e.NewKey:
		return refused, "the execution is RUNNING without a new key: repeat the command if this run fails"
	case run > 0 && e.Run > run, run == 0 && e.Status == execution.Running && e.Run > 1:
		return replayedBefore, "the execution is now " + string(e.Status)
	case run > e.Run:
		return refused, fmt.Sprintf("its last run is %d, not %d", e.Run, run)
	case run > 0 && e.Status != execution.Failed:
		return notEligible, "the execution is now " + string(e.Status)
	}
	return "", ""
}

// safeRows returns the dead letters from --from to --through whose verdict is safe. It passes the others to the
// callback, and reads one page at a time.
func (b *replayBatch) safeRows(ctx context.Context, skip func(client.DeadLetter)) iter.Seq2[*replayRow, error] {
	return func(yield func(*replayRow, error) bool) {
		next := b.from.Sequence
		for d, err := range b.app.api.AllDeadLetters(ctx, next) {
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
	for row, err := range b.safeRows(ctx, func(d client.DeadLetter) {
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
	return b.replayRows(ctx, r, b.safeRows(ctx, func(client.DeadLetter) {}))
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

func (e record) failureReason() string {
	if e.Failure == nil {
		return "no reason"
	}
	return e.Failure.Reason
}

// rejectsOne reports whether err concerns only one execution, so that a batch can continue with the next.
func rejectsOne(err error) bool {
	if _, several := errors.AsType[ambiguousKey](err); several || errors.Is(err, errNoSuchKey) {
		return true
	}
	r, rejected := errors.AsType[rejection](err)
	p, ok := errors.AsType[*command.Error](err)
	return ok && rejected && p.Code == command.ExitFailed && r.kind() != api.NotPermitted
}
