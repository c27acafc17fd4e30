package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/api"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"

	"github.com/spf13/cobra"
)

// batch is what dead-letters replay is told.
type batch struct {
	ids           []string
	all           bool
	from, through int64
	run           int // the failed run that the command is about; 0 for the last
	reason        string
	asserted      bool
	newKey        bool
	dry           bool
}

func (a *app) deadLettersReplay() *cobra.Command {
	var b batch
	var filter client.Filter
	c := &cobra.Command{
		Use: "replay [EXECUTION...]", Short: "Replay failed executions", Args: cobra.MaximumNArgs(maxLetters), ValidArgsFunction: a.completeIDs("FAILED"),
		Long: `Start a new run of the named executions. With --all or filters, replay the dead
letters whose verdict is safe. --failure HandlerChanged replays those too, once you
have deployed the previous handler.

After an unknown outcome, check the downstream. If the effect is missing, name the
execution and use --assert-not-applied. If it exists, use taskctl resolve.
An assertion applies to the last failure: add --run to make it safe to repeat.

--all covers the dead letters present at the start. After an interruption, repeat it
with the --through value it printed, which excludes tasks that have failed again.`,
		Example: `  taskctl dead-letters replay customer-9 --reason 'the CRM validation rule is fixed'
  taskctl dead-letters replay letter-9 --run 1 --assert-not-applied --reason 'the tray is empty'
  taskctl dead-letters replay --all --reason 'the customer system is back'`,
		RunE: func(c *cobra.Command, args []string) error {
			b.ids = args
			if hasFilter(filter) {
				return a.replayFiltered(c, b, filter)
			}
			if err := b.check(); err != nil {
				return err
			}
			return a.replay(c.Context(), b)
		},
	}
	c.Flags().BoolVar(&b.all, "all", false, "replay every dead letter whose verdict is safe")
	c.Flags().Int64Var(&b.from, "from", 0, "with --all: sequence number of the first dead letter")
	c.Flags().Int64Var(&b.through, "through", 0, "with --all: sequence number of the last dead letter (default: the newest)")
	c.Flags().StringVar(&b.reason, "reason", "", "reason to record in the history")
	c.Flags().BoolVar(&b.asserted, "assert-not-applied", false, "assert that you checked the downstream and nothing was applied")
	c.Flags().IntVar(&b.run, "run", 0, "with one execution id: replay it only if this run is its last")
	c.Flags().BoolVar(&b.dry, "dry-run", false, "show what would be replayed without changing anything")
	c.Flags().BoolVar(&b.newKey, "new-key", false, "use a new idempotency key, after the downstream stored its rejection")
	filterFlags(c, &filter)
	return c
}

func (b batch) check() error {
	switch {
	case b.all == (len(b.ids) > 0):
		return command.Usage(errors.New("specify either execution ids or --all"), "taskctl dead-letters list shows the ids")
	case b.run < 0, b.run > 0 && len(b.ids) != 1:
		return command.Usage(errors.New("--run requires a positive number and one execution id"), "taskctl get shows the run")
	case b.all && b.asserted:
		return command.Usage(errors.New("--assert-not-applied applies to individual executions"), "pass execution ids instead of --all")
	case !b.all && (b.from != 0 || b.through != 0):
		return command.Usage(errors.New("--from and --through require --all"), "add --all, or omit these flags")
	case b.all && b.newKey:
		return command.Usage(errors.New("--new-key applies to individual executions"), "pass execution ids instead of --all")
	}
	return nil
}

// candidate is one execution of a batch.
type candidate struct {
	sequence int64 // of its dead letter, 0 if there is none
	id       string
	run      int // that failed, 0: whatever run it is
}

// What has become of a candidate.
const (
	replayed = "replayed"
	before   = "replayed before"
	would    = "would be replayed"
	refused  = "refused"
	left     = "left"
)

// deed is what was done about one.
type deed struct {
	Sequence    int64  `json:"sequence,omitzero"`
	ExecutionID string `json:"executionId"`
	Result      string `json:"result"`
	Run         int    `json:"run,omitzero"`
	Detail      string `json:"detail,omitzero"`

	notFound       bool // no execution has the id
	unknownOutcome bool
	invalidPayload bool
}

// report is what a replay prints as JSON.
type report struct {
	Deeds       []deed         `json:"deeds"`
	Left        map[string]int `json:"left"` // dead letters of a batch by their verdicts
	Through     int64          `json:"through,omitzero"`
	Interrupted bool           `json:"interrupted"`
	Resume      string         `json:"resume,omitzero"`
}

// replay does one after the other. When it is interrupted, the one that has begun is
// finished, so that it is known what was done.
func (a *app) replay(ctx context.Context, b batch) error {
	all, r, err := a.candidates(ctx, &b)
	if err != nil {
		return err
	}
	line := a.progress()
	defer line.clear()
	var stop error
	for i, c := range all {
		line.update("%d of %d: %s", i+1, len(all), plain(c.id))
		var d deed
		if r.Interrupted = ctx.Err() != nil; r.Interrupted {
			stop = errors.New("interrupted")
		} else {
			d, stop = a.finishing(ctx, b, c, line)
		}
		if stop != nil { // without an answer it may have been replayed, and is found so next time
			rest := b
			rest.ids, rest.from = idsOf(all[i:]), c.sequence
			r.Resume = rest.command()
			if b.asserted && !b.dry && !r.Interrupted {
				r.Resume = rest.commandAfterLostAssertion()
			}
			break
		}
		r.Deeds = append(r.Deeds, d)
		line.clear()
		if err := a.tellDeed(d); err != nil {
			return err
		}
	}
	line.clear()
	return a.finish(b, r, len(all), stop)
}

// finishing replays one, to its end also when the batch is interrupted meanwhile.
func (a *app) finishing(ctx context.Context, b batch, c candidate, line *progress) (d deed, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		d, err = a.act(context.WithoutCancel(ctx), b, c)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		line.clear()
		fmt.Fprintf(a.Stderr, "interrupted: finishing the replay of %s first\n", plain(c.id))
		<-done
	}
	return d, err
}

func idsOf(rest []candidate) []string {
	ids := make([]string, len(rest))
	for i, c := range rest {
		ids[i] = c.id
	}
	return ids
}

// candidates are those that are named, or those of the batch, which is fixed now.
func (a *app) candidates(ctx context.Context, b *batch) ([]candidate, *report, error) {
	r := &report{Deeds: []deed{}, Left: map[string]int{}}
	var all []candidate
	if !b.all {
		for _, id := range b.ids {
			if err := checkID(id); err != nil {
				return nil, nil, err
			}
			all = append(all, candidate{id: id, run: b.run})
		}
		return all, r, nil
	}
	found, next, err := a.letters(ctx, b.from, b.through, maxLetters)
	if err != nil {
		return nil, nil, err
	}
	if len(found) > 0 && (b.through == 0 || next > 0) {
		b.through = found[len(found)-1].Sequence
	}
	r.Through = b.through
	for _, l := range found {
		switch {
		case l.Verdict == string(deadletter.Safe):
			all = append(all, candidate{l.Sequence, l.ExecutionID, l.Run})
		case l.Run > 0 && l.CurrentRun > l.Run:
			r.Left[before]++
		default:
			r.Left[l.Verdict]++
		}
	}
	if len(all) > 0 && !b.dry {
		fmt.Fprintf(a.Stderr, "%d to replay; if interrupted, repeat the command with --through %d, which excludes newer failures\n", len(all), b.through)
	}
	if next > 0 {
		fmt.Fprintf(a.Stderr, "a batch is limited to %d dead letters: replay the rest with --from %d\n", maxLetters, next)
	}
	return all, r, nil
}

// act replays one execution, as it is seen now: under its ETag, so that a run which
// somebody else has begun, and which has failed too, is not taken for this one.
func (a *app) act(ctx context.Context, b batch, c candidate) (deed, error) {
	d := deed{Sequence: c.sequence, ExecutionID: c.id}
	current, err := a.read(ctx, c.id)
	if err != nil {
		return d.refusal(err)
	}
	e, status := current.Execution, current.status
	d.Run, d.invalidPayload = e.Run, reasonOf(e) == message.InvalidPayload
	d.unknownOutcome = e.Uncertain() && status.Replay.Verdict == "" || status.Replay.Verdict == string(deadletter.OutcomeUnknown)
	switch {
	case b.newKey && e.Status == execution.Running && !e.NewKey:
		d.Result, d.Detail = refused, "the execution is RUNNING without a new key: repeat the command if this run fails"
		return d, nil
	case c.run > 0 && e.Run > c.run, c.run == 0 && e.Status == execution.Running && e.Run > 1:
		d.Result, d.Detail = before, "the execution is now "+string(e.Status)
		return d, nil
	case c.run > e.Run:
		d.Result, d.Detail = refused, fmt.Sprintf("its last run is %d, not %d", e.Run, c.run)
		return d, nil
	case c.run > 0 && e.Status != execution.Failed: // since the batch was read
		d.Result, d.Detail = left, "the execution is now "+string(e.Status)
		return d, nil
	case b.dry:
		d.Result, d.Detail = b.preview(e, status)
		return d, nil
	}
	now, err := a.recordOf(a.api.Replay(ctx, c.id, client.ReplayOptions{Reason: b.reason, AssertNothingApplied: b.asserted, NewKey: b.newKey, IfMatch: current.etag}))
	if err != nil {
		return d.refusal(err)
	}
	d.Result, d.Run, d.Detail = replayed, now.Run, "the previous run failed with "+reasonOf(e)
	if now.Status == execution.Cancelled {
		d.Result, d.Detail = refused, "its parent was cancelled during the replay, so it does not run"
	} else if !b.newKey && status.Replay.Verdict == string(deadletter.RejectionStored) {
		d.Detail += "; the downstream stored its rejection, so expect another failure without --new-key"
	}
	return d, nil
}

// preview predicts the result of a replay from the orchestrator's verdict.
func (b batch) preview(e execution.Execution, status client.Execution) (result, why string) {
	switch verdict := deadletter.Verdict(status.Replay.Verdict); {
	case e.Status != execution.Failed:
		return left, "the execution is " + string(e.Status) + ", not FAILED"
	case len(e.Children) > 0:
		return left, "this is a parent execution: replay its failed children"
	case verdict == deadletter.HorizonExpired, verdict == deadletter.Inert:
		return left, status.Replay.Why
	case b.newKey && !status.Replay.NewKeyAllowed && (!b.asserted || !status.Replay.NewKeyIfAsserted):
		return left, "a new key is not allowed, because an earlier call may have been applied"
	case !b.newKey && verdict == deadletter.RejectionStored:
		return left, "the downstream stored its rejection: use --new-key"
	case !b.asserted && (e.Uncertain() || verdict == deadletter.OutcomeUnknown):
		return left, "the call" + ofStep(status.FailedStep) + " may have succeeded: check the downstream, then resolve or use --assert-not-applied --run " + strconv.Itoa(e.Run)
	case !b.asserted && verdict == deadletter.HandlerChanged:
		return would, status.Replay.Why
	case time.Now().Before(status.Replay.NotBefore):
		return left, "the last call may still take effect: replay after " + formatTime(status.Replay.NotBefore)
	case b.asserted && verdict == deadletter.Safe:
		return would, "safe without --assert-not-applied, which is rejected soon after a failure: omit it"
	}
	return would, "failed with " + reasonOf(e)
}

func ofStep(name string) string {
	if name == "" {
		return ""
	}
	return " of step " + strconv.Quote(name)
}

func reasonOf(e execution.Execution) string {
	if e.Failure == nil {
		return "no reason"
	}
	return e.Failure.Reason
}

// refusal is what the API said no to: the others go on. Any other error ends the batch.
func (d deed) refusal(err error) (deed, error) {
	kind, rejected := rejectionKind(err)
	if p, ok := errors.AsType[*command.Error](err); !ok || !rejected || p.Code != command.ExitFailed || kind == api.NotPermitted {
		return d, err
	}
	d.notFound = errors.Is(err, client.ErrNotFound)
	d.Result, d.Detail = refused, flagNames.Replace(suggestSequence(d.ExecutionID, err).Error())
	return d, nil
}

// tellDeed prints what was done as soon as it is: who is killed has said it.
func (a *app) tellDeed(d deed) error {
	if a.Output == command.JSON {
		return nil
	}
	paint, colour := command.Painter(a.Stdout, a.Env), command.Yellow
	switch d.Result {
	case replayed:
		colour = command.Green
	case refused:
		colour = command.Red
	}
	sequence := ""
	if d.Sequence > 0 {
		sequence = strconv.FormatInt(d.Sequence, 10)
	}
	_, err := fmt.Fprintf(a.Stdout, "%-6s  %-24s  %s  run %s  %s\n", sequence, plain(d.ExecutionID), paint(colour, d.Result), runOf(letter{Run: d.Run}), plain(d.Detail))
	return err
}

// finish says what was done, all in all.
func (a *app) finish(b batch, r *report, of int, stop error) error {
	var rejected []deed
	invalid := 0
	for _, d := range r.Deeds {
		switch {
		case d.Result == refused:
			rejected = append(rejected, d)
		case d.invalidPayload && (d.Result == replayed || d.Result == would):
			invalid++
		}
	}
	if invalid > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d had failed with InvalidPayload, and a replay fails again unless the handler has changed\n", invalid)
	}
	var err error
	if a.Output == command.JSON {
		err = a.Print(r, nil, nil)
	} else {
		_, err = fmt.Fprintln(a.Stdout, r.summary(b.dry))
	}
	switch {
	case err != nil:
		return err
	case stop != nil && r.Interrupted:
		return command.Failed(fmt.Errorf("interrupted after %d of %d", len(r.Deeds), of), r.Resume)
	case stop != nil:
		code, next := command.ExitFailed, ""
		if p, ok := errors.AsType[*command.Error](stop); ok {
			code, next = p.Code, p.Next+"; then continue: "
		}
		return &command.Error{Code: code, Err: fmt.Errorf("stopped after %d of %d: %w", len(r.Deeds), of, stop), Next: next + r.Resume}
	case len(rejected) > 0:
		return command.Failed(fmt.Errorf("%d of %d replays were rejected", len(rejected), of), b.advice(rejected))
	}
	return nil
}

// summary counts each dead letter once: as replayed, skipped or rejected.
func (r *report) summary(dryRun bool) string {
	verb := replayed
	if dryRun {
		verb = would
	}
	var done, skipped, rejected int
	skips := maps.Clone(r.Left)
	for _, d := range r.Deeds {
		switch d.Result {
		case verb:
			done++
		case refused:
			rejected++
		case left:
			skips["not eligible"]++
		default:
			skips[d.Result]++
		}
	}
	var causes []string
	for _, cause := range slices.Sorted(maps.Keys(skips)) {
		skipped += skips[cause]
		causes = append(causes, fmt.Sprintf("%d %s", skips[cause], cause))
	}
	breakdown := ""
	if skipped > 0 {
		breakdown = " (" + strings.Join(causes, ", ") + ")"
	}
	return fmt.Sprintf("dead-letters: %d %s, %d skipped%s, %d rejected", done, verb, skipped, breakdown, rejected)
}

// advice returns the next step after rejected replays. Only an unknown outcome suggests an assertion.
func (b batch) advice(rejected []deed) string {
	switch {
	case !b.asserted && !b.newKey && slices.ContainsFunc(rejected, func(d deed) bool { return d.unknownOutcome }):
		return "after an unknown outcome, check the downstream for the failed step, which taskctl get shows with its run: if it was not applied, run taskctl dead-letters replay EXECUTION --assert-not-applied --run RUN; otherwise run taskctl resolve EXECUTION --result-ref REF"
	case slices.ContainsFunc(rejected, func(d deed) bool { return d.notFound }):
		return "pass a value from the EXECUTION column of taskctl dead-letters list, or use --sequence"
	}
	return "see the reason listed for each execution; taskctl get EXECUTION shows when and how it can be replayed"
}

// command is the command line that goes on with a batch.
func (b batch) command() string {
	words := []string{"taskctl", "dead-letters", "replay"}
	if b.all {
		words = append(words, "--all", "--from", strconv.FormatInt(b.from, 10), "--through", strconv.FormatInt(b.through, 10))
	}
	var last []string // an id that starts with a hyphen would be read as a flag
	if !b.all && slices.ContainsFunc(b.ids, func(id string) bool { return strings.HasPrefix(id, "-") }) {
		last = append([]string{"--"}, b.ids...)
	} else if !b.all {
		words = append(words, b.ids...)
	}
	if b.run > 0 {
		words = append(words, "--run", strconv.Itoa(b.run))
	}
	if b.asserted {
		words = append(words, "--assert-not-applied")
	}
	if b.newKey {
		words = append(words, "--new-key")
	}
	if b.dry {
		words = append(words, "--dry-run")
	}
	return strings.Join(slices.Concat(words, []string{"--reason", shellQuote(b.reason)}, last), " ")
}

// commandAfterLostAssertion continues a batch whose first replay got no response. That
// replay may have run and failed again, and the assertion does not cover the new run.
func (b batch) commandAfterLostAssertion() string {
	check := "taskctl get -- " + b.ids[0]
	if b.ids = b.ids[1:]; len(b.ids) == 0 {
		return check
	}
	return b.command() + "; " + check
}

// shellWord quotes text only if a shell needs it.
func shellWord(text string) string {
	if strings.Trim(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._:/-") == "" {
		return text
	}
	return shellQuote(text)
}

// shellQuote is text as a shell takes it for one word.
func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
