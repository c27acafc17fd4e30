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
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// withQueue connects to the existing queue, and runs the callback, which adds its rows to the output stream.
func (l *letters) withQueue(ctx context.Context, outcomeHeader string, use func(*queues.Source, *messageStream) error) error {
	if l.limit < 0 {
		return command.Usage(fmt.Errorf("--limit %d: must not be negative", l.limit), "omit it to read every dead letter")
	}
	op, err := l.open(ctx)
	if err != nil {
		return err
	}
	out := &messageStream{stream: stream[messageView]{
		app: l.app, line: l.app.progress(), field: "deadLetters", header: []string{"ID", "KEY", "TYPE", "REASON", outcomeHeader, "EFFECT", "DETAIL"},
	}}
	warn := op.Warn
	op.Warn = func(text string) { out.line.clear(); warn(text) }
	if l.from.Check != "" {
		if _, err := op.Get(ctx, l.from.String()); err != nil && !errors.Is(err, tasks.ErrNoLetter) {
			return err
		}
	}
	err = use(op, out)
	l.printedRows = out.count > 0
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
	err := l.withQueue(ctx, "VERDICT", func(op *queues.Source, out *messageStream) error {
		out.header = append(out.header, "PAYLOAD")
		groups := deadletter.Groups{Filter: l.filter}
		err := op.Each(ctx, l.action(nil).Selection, func(m deadletter.Message) error {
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
			return out.addMessage(m, nil, "")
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

func (b *replayBatch) replayMessages(c *cobra.Command, args []string) error {
	if err := cmp.Or(onlyOn(c, taskQueue, "through"), b.checkRun(args)); err != nil {
		return err
	}
	o := deadletter.ReplayOptions{Asserted: b.asserted, IfNotFound: b.ifNotFound, SameDownstream: b.same, NewKey: b.newKey, ForgetSignals: b.forget, OutOfOrder: b.outOfOrder, ReplayDelay: b.settle}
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
	return b.act(c.Context(), args, replayed, func(op *queues.Source, a tasks.Action) (deadletter.Progress, error) {
		a.Run = b.run
		a.OnePayload = b.filter.Key != "" // as with a key argument, the operator may mean the task or its correction
		return op.Replay(c.Context(), a, o)
	})
}

func (l *letters) discardMessages(c *cobra.Command, args []string) error {
	var runnable runnableTasks
	defer runnable.warn(&l.target)
	defer l.unasked.warn(l.app)
	return l.act(c.Context(), args, "discarded", func(op *queues.Source, a tasks.Action) (deadletter.Progress, error) {
		report := a.Report
		a.Report = func(r tasks.Result, p deadletter.Progress) {
			if report(r, p); r.Err == nil && r.CanStillRun {
				runnable.addLetter(*r.Message)
			}
		}
		p, err := l.discardOn(c, op, a)
		if err == nil && p.Total == 0 && l.filter.Key != "" {
			err = l.discardOverdue(c.Context(), op, &runnable)
		}
		return p, err
	})
}

// act runs an action, such as a replay, on the selected dead letters, and prints each result. It returns an
// error if the action was rejected for any of them.
func (l *letters) act(ctx context.Context, args []string, done string, run func(*queues.Source, tasks.Action) (deadletter.Progress, error)) error {
	named := len(args)+len(l.sequences) > 0
	if named && l.all || !named && !l.all && !l.filtered() {
		return command.Usage(errors.New("pass either IDs or --all; a filter without IDs implies --all"), l.showsIDs())
	}
	rejected, next := 0, "the output gives the cause for each"
	err := l.withQueue(ctx, "RESULT", func(op *queues.Source, out *messageStream) error {
		type exclusion struct{ entity, why string }
		excluded := map[exclusion]int{}
		var lookups int // the skipped ones that --if-not-found would replay
		var selectable bool
		action := l.action(args)
		action.Report = func(r tasks.Result, p deadletter.Progress) {
			if r.Message == nil { // a child that is resolved without a dead letter
				out.header, l.matchedClaim = nil, true
				return
			}
			m := *r.Message
			out.line.bar(p.Handled(), p.Total, fmt.Sprintf("%d %s", p.Done, pastTense(done, l.dryRun)))
			result := pastTense(done, l.dryRun)
			switch {
			case r.Excluded:
				excluded[exclusion{m.Entity, fmt.Sprintf("with the verdict %q, because %v", r.Verdict, r.Err)}]++
				selectable = selectable || !errors.As(r.Err, new(deadletter.NoLookupError))
				if done == replayed && m.CheckLookup() == nil {
					lookups++
				}
				return
			case r.Err != nil:
				result, m.Why = "rejected", withFix(r.Err.Error(), wire.FixOf(r.Err))
				if rejected++; rejected == 1 && m.Claim != nil {
					next += "; to see what can be done: " + commandLine("get", []string{m.ClaimID}, l.flags())
				}
			case !l.dryRun:
				// The verdict "inert" means that a replay will probably fail again, so warn about it. Do not warn about
				// a repair, or about a task that has started over.
				if done == replayed && r.Verdict == deadletter.Inert && named && !l.changed("payload") && !m.CanStartOver() {
					op.Warn("dead letter " + r.ID + " will probably fail again and return (verdict inert): " + plain(r.Why))
				}
				if done != "discarded" || !r.Compensation.NeedsCheck() {
					m.Why = l.reason
				}
			}
			_ = out.addMessage(m, r.Remaining, result) // the stream retains a write error, and returns it when it ends
		}
		_, err := run(op, action)
		out.line.clear()
		for _, e := range slices.SortedFunc(maps.Keys(excluded), func(a, b exclusion) int { return cmp.Compare(a.entity+a.why, b.entity+b.why) }) {
			fmt.Fprintf(l.app.Stderr, "%s: skipped %d %s\n", e.entity, excluded[e], e.why)
		}
		if selectable {
			l.app.printNext(append(l.nextForLookups(lookups), selectSkipped))
		}
		if err == nil && out.count == 0 && len(excluded) == 0 && !l.matchedClaim {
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
func (s *messageStream) addMessage(r deadletter.Message, remaining []string, result string) error {
	if !s.partitioned && r.Sequence > servicebus.LastSequence {
		s.partitioned = true
		s.line.clear()
		s.app.warnIfPartitioned(r.Entity, r.Sequence)
	}
	v := viewOf(r)
	v.Result, v.RemainingSteps, v.CanStillRun = result, remaining, strings.HasSuffix(result, "discarded") && r.CanStillRun()
	if result == "" {
		v.Preview, v.HoldsKey = queues.LetterOf(r).Preview, r.HoldsKey()
	}
	if r.Claim == nil {
		v.Body = truncate(strings.ToValidUTF8(string(decoder.BodyText(r.Dead)), "\uFFFD"), 4096)
	}
	detail := v.Why
	if v.Result == "" {
		detail = cmp.Or(v.Description, v.Why)
	}
	if r.Claim != nil && r.Claim.Status.Name() == string(tasks.Failed) {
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
	if len(remaining) > 0 {
		detail += "; remaining steps: " + strings.Join(remaining, ", ")
	}
	row := []string{v.ID, plain(cmp.Or(v.Key, "-")), plain(cmp.Or(v.Type, "-")), plain(v.Reason), cmp.Or(v.Result, v.Verdict), cmp.Or(v.Effect, "-"), plain(detail)}
	if result == "" {
		row = append(row, truncate(v.Preview, maxShownPreview))
	}
	return s.add(v, row)
}
