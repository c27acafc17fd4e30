package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/queue/decoder"
	"oneeffect/internal/taskctl/command"
)

// withOperator validates the selection of dead letters, connects to the existing queue, and runs the callback,
// which adds its rows to the output stream.
func (l *letters) withOperator(ctx context.Context, outcomeHeader string, use func(*operator.Operator, operator.Selection, *messageStream) error) error {
	if l.limit < 0 {
		return command.Usage(fmt.Errorf("--limit %d: must not be negative", l.limit), "omit it to read every dead letter")
	}
	op, done, err := l.open(ctx)
	if err != nil {
		return err
	}
	defer done()
	out := &messageStream{stream: stream[messageView]{
		app: l.app, line: l.app.progress(), field: "deadLetters", header: []string{"ID", "KEY", "TYPE", "REASON", outcomeHeader, "EFFECT", "DETAIL"},
	}}
	warn := op.Warn
	op.Warn = func(text string) { out.line.clear(); warn(text) }
	if l.from.Check != "" {
		if _, err := op.Get(ctx, l.from.String()); err != nil && !errors.Is(err, message.ErrNotFound) {
			return l.explain(err)
		}
	}
	err = use(op, operator.Selection{Filter: l.filter, Labels: l.labels, From: l.from.Sequence, Limit: l.limit}, out)
	l.printedRows = out.count > 0
	err = l.explain(err)
	if out.line.clear(); err != nil && out.count == 0 || out.header == nil && out.count == 0 {
		return err
	}
	if endErr := out.end(out.rest); endErr != nil || len(out.rest.Overdue) == 0 || l.app.Output == command.JSON {
		return cmp.Or(endErr, err)
	}
	return cmp.Or(l.printOverdue(out.rest.Overdue), err)
}

func (l *letters) listMessages(ctx context.Context, causes bool) error {
	read, unhandled, inherited, lookups := 0, 0, 0, 0
	err := l.withOperator(ctx, "VERDICT", func(op *operator.Operator, selection operator.Selection, out *messageStream) error {
		out.header = append(out.header, "PAYLOAD")
		groups := deadletter.Groups{Filter: l.filter}
		err := op.Each(ctx, selection, func(m deadletter.Message) error {
			if read++; m.Inherited && !op.RolledBack() { // after a rollback, a mark would not stop the consumer that has taken over
				inherited++
			}
			if m.CheckLookup() == nil {
				lookups++
			}
			if m.Reason == message.UnknownTaskType && m.Verdict == deadletter.Inert {
				unhandled++
			}
			if out.line.bar(read, 0, ""); causes {
				groups.Add(m.Dead, m.Type())
				return nil
			}
			return out.addMessage(operator.Result{Message: m}, "")
		})
		if out.line.clear(); err == nil && causes {
			out.header = nil // print only the table of causes, not an empty table of dead letters
			return l.printCauses(groups.Summary())
		}
		if err == nil {
			out.rest.Overdue = l.overdue(ctx, op)
		}
		return err
	})
	l.app.printNext(append(l.nextForInherited(inherited), l.nextForLookups(lookups)...))
	switch {
	case err != nil:
	case unhandled > 0:
		l.app.printNext([]string{fmt.Sprintf("%d had no handler; to run all such messages, once the workers handle them: %s", unhandled,
			commandLine("dead-letters replay", nil, l.flags(), "--failure "+message.UnknownTaskType, "--verdict "+deadletter.Inert, reasonFlag))})
	case read == 0 && l.filter.Key != "":
		l.app.printNext([]string{"a message that no worker could read may have no key; to list those: " +
			commandLine("dead-letters list", nil, l.flags(), "--failure "+message.InvalidMessage)})
	}
	return err
}

// messageIDs returns the IDs of the dead letters that --sequence or the arguments name. If a key has several
// dead letters, the operator.Pick decides which of them are used.
func (l *letters) messageIDs(ctx context.Context, op *operator.Operator, args []string, pick operator.Pick) ([]string, error) {
	for _, id := range l.sequences {
		if _, err := deadletter.ParseID(strings.TrimPrefix(id, operator.RetryPrefix)); err != nil {
			return nil, command.Usage(fmt.Errorf("--sequence: %w", err), l.showsIDs())
		}
	}
	if len(args) == 0 {
		return l.sequences, nil
	}
	ids, err := op.IDsOf(ctx, args, pick)
	if missing, ok := errors.AsType[operator.SelectionError](err); ok && missing.Run == 0 {
		return nil, command.Failed(l.selectionError(err), l.whyNoDeadLetter(ctx, op, missing.ID))
	}
	return ids, err
}

func (b *replayBatch) replayMessages(c *cobra.Command, args []string) error {
	if err := cmp.Or(onlyOn(c, taskQueue, "through"), b.checkRun(args)); err != nil {
		return err
	}
	o := deadletter.ReplayOptions{Reason: b.reason, Asserted: b.asserted, IfNotFound: b.ifNotFound, NewKey: b.newKey, ForgetSignals: b.forget, ReplayDelay: b.settle}
	if (len(args)+len(b.sequences) > 0 && o.Asserted || o.IfNotFound) && o.ReplayDelay < defaultReplaySettle {
		fmt.Fprintf(b.app.Stderr, "warning: --replay-settle %v is shorter than the default %v: if the last call takes effect after your check, the replay doubles the effect\n", o.ReplayDelay, defaultReplaySettle)
	}
	if c.Flags().Changed("payload") {
		body, err := readArgument(b.payloadFlag, c.InOrStdin())
		if err != nil {
			return err
		}
		o.Body = append([]byte{}, body...) // never nil, so that an empty body still replaces the old one
	}
	return b.act(c.Context(), args, operator.Pick{Run: b.run, One: o.Body != nil, OnePayload: o.NewKey && o.Body == nil}, replayed, func(op *operator.Operator, a operator.Action) (deadletter.Progress, error) {
		a.OnePayload = b.filter.Key != "" // as with a key argument, the operator may mean the task or its correction
		return op.Replay(c.Context(), a, o)
	})
}

func (l *letters) discardMessages(c *cobra.Command, args []string) error {
	var runnable runnableTasks
	var unasked halfDone
	defer runnable.warn(&l.target)
	defer unasked.warn(l.app)
	return l.act(c.Context(), args, operator.Pick{All: true, OnePayload: true}, "discarded", func(op *operator.Operator, a operator.Action) (p deadletter.Progress, err error) {
		if l.asksFirst(c) {
			if a.Confirmed, err = l.confirmMessages(c, op, a.Selection); err != nil {
				return p, err
			}
		}
		report := a.Report
		a.Report = func(r operator.Result, p deadletter.Progress) {
			if report(r, p); r.Err == nil && r.CanStillRun() {
				runnable.addLetter(r.Message)
			}
			if r.Err == nil && a.Confirmed == nil {
				unasked.add(cmp.Or(r.Key(), r.ID), r.Effect())
			}
		}
		p, err = op.Discard(c.Context(), a)
		if err == nil && p.Total == 0 && l.filter.Key != "" {
			err = l.discardOverdue(c.Context(), op, &runnable)
		}
		return p, err
	})
}

// act runs an action, such as a replay, on the selected dead letters, and prints each result. It returns an
// error if the action was rejected for any of them.
func (l *letters) act(ctx context.Context, args []string, pick operator.Pick, done string, run func(*operator.Operator, operator.Action) (deadletter.Progress, error)) error {
	if named := len(args)+len(l.sequences) > 0; named && l.all || !named && !l.all && !l.filtered() {
		return command.Usage(errors.New("pass either IDs or --all; a filter without IDs implies --all"), l.showsIDs())
	}
	rejected, next := 0, "the output gives the cause for each"
	err := l.withOperator(ctx, "RESULT", func(op *operator.Operator, selection operator.Selection, out *messageStream) (err error) {
		if selection.IDs, err = l.messageIDs(ctx, op, args, pick); err != nil {
			return err
		}
		type exclusion struct{ entity, why string }
		excluded := map[exclusion]int{}
		var lookups int // the skipped ones that --if-not-found would replay
		var selectable bool
		_, err = run(op, operator.Action{Selection: selection, DryRun: l.dryRun, Report: func(r operator.Result, p deadletter.Progress) {
			out.line.bar(p.Handled(), p.Total, fmt.Sprintf("%d %s", p.Done, pastTense(done, l.dryRun)))
			result := pastTense(done, l.dryRun)
			switch {
			case r.Excluded:
				excluded[exclusion{r.Entity, fmt.Sprintf("with the verdict %q, because %v", r.Verdict, r.Err)}]++
				selectable = selectable || !errors.As(r.Err, new(deadletter.NoLookupError))
				if done == replayed && r.CheckLookup() == nil {
					lookups++
				}
				return
			case r.Err != nil:
				result, r.Why = "rejected", withFix(r.Err.Error(), wire.FixOf(r.Err))
				if rejected++; rejected == 1 && r.Claim != nil {
					next += "; to see what can be done: " + commandLine("get", []string{r.ClaimID}, l.flags())
				}
			case !l.dryRun:
				// The verdict "inert" means that a replay will probably fail again, so warn about it. Do not warn about
				// a repair, which is the only action that sets pick.One, or about a task that has started over.
				if done == replayed && r.Verdict == deadletter.Inert && len(selection.IDs) > 0 && !pick.One && !r.CanStartOver() {
					op.Warn("dead letter " + r.ID + " will probably fail again and return (verdict inert): " + plain(r.Why))
				}
				if done != "discarded" || !r.Compensation.NeedsCheck() {
					r.Why = l.reason
				}
			}
			_ = out.addMessage(r, result) // the stream retains a write error, and returns it when it ends
		}})
		out.line.clear()
		for _, e := range slices.SortedFunc(maps.Keys(excluded), func(a, b exclusion) int { return cmp.Compare(a.entity+a.why, b.entity+b.why) }) {
			fmt.Fprintf(l.app.Stderr, "%s: skipped %d %s\n", e.entity, excluded[e], e.why)
		}
		if selectable {
			l.app.printNext(append(l.nextForLookups(lookups), selectSkipped))
		}
		if err == nil && out.count == 0 && len(excluded) == 0 && !l.matchedOverdue {
			fmt.Fprintln(l.app.Stderr, "warning: no dead letter matches")
		}
		return err
	})
	if err == nil && rejected > 0 {
		return command.Failed(fmt.Errorf("some dead letters were not %s: %d rejected", done, rejected), next)
	}
	return err
}

// messageView is the JSON form of a dead letter and of what a command did with it.
type messageView struct {
	ID          string             `json:"id"`
	Entity      string             `json:"entity"`
	MessageID   string             `json:"messageId"`
	EnqueuedAt  time.Time          `json:"enqueuedAt"`
	Claim       string             `json:"claim,omitzero"`
	Type        string             `json:"type,omitzero"`
	Key         string             `json:"key,omitzero"`
	Reason      string             `json:"reason"`
	Description string             `json:"description"`
	Verdict     deadletter.Verdict `json:"verdict"`
	Effect      string             `json:"effect,omitzero"`
	Inherited   bool               `json:"inherited,omitzero"`
	HoldsKey    bool               `json:"holdsKey,omitzero"` // in a list: its task keeps an exclusive key
	Result      string             `json:"result,omitzero"`
	Why         string             `json:"why"`
	CanStillRun bool               `json:"canStillRun,omitzero"` // set after a discard, which does not stop the task
	Body        string             `json:"body,omitzero"`        // the start of the message's body; set only if the message has no claim
	Preview     string             `json:"preview,omitzero"`

	FailedStep     string   `json:"failedStep,omitzero"`
	RemainingSteps []string `json:"remainingSteps,omitempty"`
}

func viewOf(m deadletter.Message) messageView {
	return messageView{
		ID: m.ID, Entity: m.Entity, MessageID: m.OriginalID, EnqueuedAt: m.OriginalEnqueuedAt, Claim: m.ClaimID, Type: m.Type(), Key: m.Key(),
		Reason: m.Reason, Description: m.Description, Verdict: m.Verdict, Why: m.Why, Effect: m.Effect(), Inherited: m.Inherited,
	}
}

type messageStream struct {
	stream[messageView]
	partitioned bool // the warning about a partitioned entity has been printed
	rest        struct {
		Overdue []overdueView `json:"overdue,omitempty"`
	}
}

// addMessage prints a dead letter. result is the outcome of the operator's action on it, or "" if the command only
// lists dead letters.
func (s *messageStream) addMessage(r operator.Result, result string) error {
	if !s.partitioned && r.Sequence > servicebus.LastSequence {
		s.partitioned = true
		s.line.clear()
		s.app.warnIfPartitioned(r.Entity, r.Sequence)
	}
	v := viewOf(r.Message)
	v.Result, v.RemainingSteps, v.CanStillRun = result, r.Remaining, strings.HasSuffix(result, "discarded") && r.CanStillRun()
	if result == "" {
		v.Preview, v.HoldsKey = operator.Preview(r.Dead), r.HoldsKey()
	}
	if r.Claim == nil {
		v.Body = truncate(strings.ToValidUTF8(string(decoder.BodyText(r.Dead)), "\uFFFD"), 4096)
	}
	detail := v.Why
	if v.Result == "" {
		detail = cmp.Or(v.Description, v.Why)
	}
	if r.Claim != nil && r.Claim.Status == claim.StatusFailed {
		v.FailedStep = r.Claim.StepToResolve()
	}
	// The dead letter belongs to another run, so its description may concern another step. Show the claim's latest
	// failure instead.
	if v.Result == "" && r.OfAnotherRun() && !r.NeverRan() {
		detail = fmt.Sprintf("%s (the last failure, in run %d)", cmp.Or(r.Claim.Failure.Description, r.Claim.Failure.Reason), r.Claim.Run)
	}
	named := strings.HasPrefix(detail, fmt.Sprintf("step %q ", v.FailedStep)) || strings.HasPrefix(detail, "step "+v.FailedStep+" ")
	if v.FailedStep != "" && v.Result == "" && !r.NeverRan() && !named {
		detail = "step " + v.FailedStep + ": " + strings.TrimPrefix(detail, fmt.Sprintf("step %q: ", v.FailedStep))
	}
	if v.Result == "" && (r.OfDiscardedTask() || r.Superseded()) {
		detail = v.Why // the verdict alone would invite a replay
	}
	if v.Result == "" && r.Inherited {
		detail = "inherited: " + detail
	}
	if v.HoldsKey {
		detail = "holds its exclusive key: " + detail
	}
	if len(r.Remaining) > 0 {
		detail += "; remaining steps: " + strings.Join(r.Remaining, ", ")
	}
	row := []string{v.ID, plain(cmp.Or(v.Key, "-")), plain(cmp.Or(v.Type, "-")), plain(v.Reason), cmp.Or(v.Result, v.Verdict), cmp.Or(v.Effect, "-"), plain(detail)}
	if result == "" {
		row = append(row, truncate(v.Preview, maxShownPreview))
	}
	return s.add(v, row)
}
