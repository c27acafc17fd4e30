package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/taskctl/command"
)

// The possible results of a replay, as they appear in the table and in JSON.
const (
	replayed        = "replayed"
	replayedBefore  = "replayed before"
	wouldBeReplayed = "would be replayed"
	refused         = "refused"
	notEligible     = "left"
)

// replayRow identifies an execution to replay, and holds the result of that replay.
type replayRow struct {
	Key         string `json:"key,omitzero"`
	Sequence    int64  `json:"sequence,omitzero"` // the sequence number of the dead letter through which the execution was selected, if any
	ID          string `json:"id,omitzero"`       // the ID of the dead letter through which the execution was selected, if any
	ExecutionID string `json:"executionId"`
	Result      string `json:"result"`
	Run         int    `json:"run,omitzero"`
	Detail      string `json:"detail,omitzero"`

	failedRun                                int // the run to replay; 0 for the last
	notFound, unknownOutcome, invalidPayload bool
}

// replayReport is the end of a replay's JSON output, after its rows.
type replayReport struct {
	Unselected  map[string]int `json:"left"` // how many dead letters were not selected, by verdict
	Through     int64          `json:"through,omitzero"`
	Interrupted bool           `json:"interrupted"`
	Resume      string         `json:"resume,omitzero"`

	rows     stream[*replayRow]
	total    int
	results  map[string]int // counts by result
	invalid  int            // how many replayed executions had failed with InvalidPayload
	rejected replayRow      // combines the flags notFound and unknownOutcome of all rejected rows, to choose the advice
}

func (a *app) newReplayReport() *replayReport {
	return &replayReport{
		Unselected: map[string]int{}, results: map[string]int{},
		rows: stream[*replayRow]{app: a, line: a.progress(), field: "deeds"}, // scripts depend on the JSON field name "deeds"
	}
}

// add counts a result and prints its row at once, so that it is not lost if the process is killed.
func (r *replayReport) add(row *replayRow) error {
	a := r.rows.app
	switch r.results[row.Result]++; {
	case row.Result == refused:
		r.rejected.unknownOutcome = r.rejected.unknownOutcome || row.unknownOutcome
		r.rejected.notFound = r.rejected.notFound || row.notFound
	case row.invalidPayload && (row.Result == replayed || row.Result == wouldBeReplayed):
		r.invalid++
	}
	if err := r.rows.add(row, nil); err != nil || a.Output == command.JSON {
		return err
	}
	colour := cmp.Or(map[string]string{replayed: command.Green, refused: command.Red}[row.Result], command.Yellow)
	sequence := plain(row.ID)
	r.rows.line.clear()
	name, id := fmt.Sprintf("%-6s  %-24s", sequence, plain(row.ExecutionID)), ""
	if row.Key != "" {
		name, id = fmt.Sprintf("%-24s  %-6s", a.keyOrID(row.Key, ""), sequence), "  "+plain(row.ExecutionID)
	}
	_, r.rows.err = fmt.Fprintf(a.Stdout, "%s  %s  run %s  %s%s\n", name, command.Painter(a.Stdout, a.Env)(colour, row.Result), formatRun(row.Run), plain(row.Detail), id)
	return r.rows.err
}

// finish prints the summary, and returns the command's error.
func (b *replayBatch) finish(r *replayReport, stopped error) (err error) {
	a := b.app
	if r.rows.line.clear(); r.rows.err != nil {
		return r.rows.err
	}
	done, rejected, skips := r.results[replayed]+r.results[wouldBeReplayed], r.results[refused], maps.Clone(r.Unselected)
	for cause, n := range map[string]int{"not eligible": r.results[notEligible], replayedBefore: r.results[replayedBefore]} {
		if n > 0 {
			skips[cause] += n
		}
	}
	if r.invalid > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d had failed with InvalidPayload, and a replay fails again unless the handler has changed or its middleware now accepts them\n", r.invalid)
	}
	if a.Output == command.JSON {
		err = r.rows.end(r)
	} else {
		_, err = fmt.Fprintf(a.Stdout, "dead-letters: %d %s, %s, %d rejected\n", done, pastTense(replayed, b.dryRun), formatSkips(skips), rejected)
	}
	switch {
	case err != nil:
		return err
	case r.Interrupted:
		return command.Failed(fmt.Errorf("interrupted after %d of %d", r.rows.count, r.total), r.Resume)
	case stopped != nil:
		code, next := command.ExitFailed, ""
		if p, ok := errors.AsType[*command.Error](stopped); ok {
			code, next = p.Code, p.Next+"; then continue: "
		}
		return &command.Error{Code: code, Err: fmt.Errorf("stopped after %d of %d: %w", r.rows.count, r.total, stopped), Next: next + r.Resume}
	case rejected > 0:
		return command.Failed(fmt.Errorf("%d of %d replays were rejected", rejected, r.total), b.advice(r.rejected))
	}
	return nil
}

func formatSkips(byCause map[string]int) string {
	if len(byCause) == 0 {
		return "0 skipped"
	}
	total, causes := 0, []string{}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		total += byCause[cause]
		causes = append(causes, fmt.Sprintf("%d %s", byCause[cause], cause))
	}
	return fmt.Sprintf("%d skipped (%s)", total, strings.Join(causes, ", "))
}

// advice tells the operator what to do after replays were rejected. It suggests --assert-not-applied only if a
// call's outcome is unknown.
func (b *replayBatch) advice(rejected replayRow) string {
	switch {
	case !b.asserted && !b.newKey && rejected.unknownOutcome:
		return "after an unknown outcome, check the downstream for the failed step, which taskctl get shows with its run: if it was not applied, run taskctl dead-letters replay EXECUTION --assert-not-applied --run RUN; otherwise run taskctl resolve EXECUTION --result-ref REF"
	case rejected.notFound:
		return "pass a value from the EXECUTION column of taskctl dead-letters list, or use --sequence"
	}
	return "see the reason listed for each execution; taskctl get EXECUTION shows when and how it can be replayed"
}

// resume returns the command line that continues a stopped batch at the given row. If an error stopped the
// batch, rather than Ctrl-C, that row's replay may have been applied although no response arrived.
func (b *replayBatch) resume(r *replayReport, row *replayRow) string {
	switch {
	case b.all:
		return b.commandLine([]string{"--all", "--from", strconv.FormatInt(row.Sequence, 10), "--through", strconv.FormatInt(r.Through, 10)}, nil)
	case len(b.sequences) > 0:
		// Repeating this row is safe. Its dead letter belongs to one failed run, and cannot replay a later run.
		return b.commandLine([]string{"--sequence", strings.Join(b.sequences[r.rows.count:], ",")}, nil)
	}
	ids := append([]string{row.ExecutionID}, b.named[min(r.rows.count+1, len(b.named)):]...)
	switch {
	case !b.asserted || b.dryRun || r.Interrupted:
		return b.commandLine(nil, ids)
	case len(ids) == 1:
		return "taskctl get -- " + shellWord(ids[0])
	}
	// No response confirmed the replay of ids[0], so it may have started a run that has failed too. The operator's
	// --assert-not-applied does not cover that run. So resume after ids[0], and advise checking that execution.
	return b.commandLine(nil, ids[1:]) + "; taskctl get -- " + shellWord(ids[0])
}

// commandLine returns a replay command with the options of the current one. words are the flags that select what it
// replays, and ids are its arguments.
func (b *replayBatch) commandLine(words, ids []string) string {
	words = append(words,
		when(b.run > 0, "--run "+strconv.Itoa(b.run)),
		when(b.asserted, "--assert-not-applied"),
		when(b.ifNotFound, "--if-not-found"),
		when(b.same, "--same-downstream"),
		when(b.newKey, "--new-key"),
		when(b.payload != nil, "--payload "+shellWord(b.payloadFlag)),
		when(b.forget, "--forget-signals"),
		when(b.outOfOrder, "--out-of-order"),
		when(b.dryRun, "--dry-run"),
	)
	return commandLine("dead-letters replay", ids, append(words, b.flags(), "--reason", shellQuote(b.reason))...)
}

// commandLine returns a command of taskctl. It quotes the arguments, but not the flags.
func commandLine(name string, args []string, flags ...string) string {
	var quoted []string
	for _, arg := range args {
		quoted = append(quoted, shellWord(arg))
	}
	words := slices.Concat([]string{"taskctl", name}, quoted, flags)
	// An argument that starts with a hyphen would be read as a flag, unless it follows "--".
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat([]string{"taskctl", name}, flags, []string{"--"}, quoted)
	}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// when returns flag if set is true, and otherwise "", which commandLine leaves out.
func when(set bool, flag string) string {
	if !set {
		return ""
	}
	return flag
}

// shellWord quotes text only if a shell needs it.
func shellWord(text string) string {
	if strings.Trim(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._:/-") == "" {
		return text
	}
	return shellQuote(text)
}

// shellQuote quotes text as one shell word.
func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
