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

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/standalone"
)

// standaloneVerdicts is in the order in which the standalone commands print them.
var standaloneVerdicts = []deadletter.Verdict{
	deadletter.Safe, deadletter.Inert, deadletter.AlreadyDone, deadletter.PayloadConflict,
	deadletter.RejectionStored, deadletter.HandlerChanged, deadletter.OutcomeUnknown, deadletter.HorizonExpired,
}

// withOperator checks the selection and connects. use adds rows to the output.
func (s *standaloneCommand) withOperator(ctx context.Context, ids []string, outcomeHeader string, use func(*standalone.Operator, standalone.Selection, *messageStream) error) error {
	if s.limit < 0 {
		return command.Usage(fmt.Errorf("--limit %d: must not be negative", s.limit), "omit it to read every dead letter")
	}
	if v := s.filter.Verdict; v != "" && !slices.Contains(standaloneVerdicts, v) {
		return command.Usage(fmt.Errorf("--verdict %q: use one of %q", v, standaloneVerdicts), "docs/replay.md describes each verdict")
	}
	op, done, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer done()
	out := &messageStream{stream: stream[messageView]{
		app: s.app, line: s.app.progress(), field: "deadLetters", header: []string{"ID", "KEY", "TYPE", "REASON", outcomeHeader, "DETAIL"},
	}}
	warn := op.Warn
	op.Warn = func(text string) { out.line.clear(); warn(text) }
	err = s.explain(use(op, standalone.Selection{IDs: ids, Filter: s.filter, From: s.from, Limit: s.limit}, out))
	if out.line.clear(); err != nil && out.count == 0 {
		return err
	}
	if endErr := out.end(out.rest); endErr != nil || len(out.rest.Overdue) == 0 || s.app.Output == command.JSON {
		return cmp.Or(endErr, err)
	}
	return cmp.Or(s.app.printOverdue(out.rest.Overdue), err)
}

func (s *standaloneCommand) listAll(ctx context.Context) error {
	return s.withOperator(ctx, nil, "VERDICT", func(op *standalone.Operator, selection standalone.Selection, out *messageStream) error {
		out.header = append(out.header, "PAYLOAD")
		err := op.Each(ctx, selection, func(m deadletter.Message) error {
			out.line.bar(out.count+1, 0, "")
			return out.addMessage(standalone.Result{Message: m}, "")
		})
		if err == nil {
			out.rest.Overdue = s.overdue(ctx, op)
		}
		return err
	})
}

// act runs an action, and prints each result. It fails if any selected dead letter was rejected.
func (s *standaloneCommand) act(ctx context.Context, ids []string, done string, run func(*standalone.Operator, standalone.Action) (deadletter.Progress, error)) error {
	if s.all == (len(ids) > 0) {
		return command.Usage(errors.New("pass either IDs or --all; a filter without IDs implies --all"), "taskctl standalone list shows the IDs")
	}
	rejected := 0
	err := s.withOperator(ctx, ids, "RESULT", func(op *standalone.Operator, selection standalone.Selection, out *messageStream) error {
		type exclusion struct{ entity, why string }
		excluded := map[exclusion]int{}
		_, err := run(op, standalone.Action{Selection: selection, DryRun: s.dryRun, Report: func(r standalone.Result, p deadletter.Progress) {
			out.line.bar(p.Handled(), p.Total, fmt.Sprintf("%d %s", p.Done, pastTense(done, s.dryRun)))
			result := pastTense(done, s.dryRun)
			switch {
			case r.Excluded:
				excluded[exclusion{r.Entity, fmt.Sprintf("with the verdict %q, because %v", r.Verdict, r.Err)}]++
				return
			case r.Err != nil:
				result, r.Why = "rejected", r.Err.Error()
				rejected++
			case !s.dryRun:
				r.Why = s.reason
			}
			_ = out.addMessage(r, result) // the end of the stream returns the error
		}})
		out.line.clear()
		for _, e := range slices.SortedFunc(maps.Keys(excluded), func(a, b exclusion) int { return cmp.Compare(a.entity+a.why, b.entity+b.why) }) {
			fmt.Fprintf(s.app.Stderr, "%s: skipped %d %s\n", e.entity, excluded[e], e.why)
		}
		if err == nil && out.count == 0 && !s.matchedOverdue {
			fmt.Fprintln(s.app.Stderr, "warning: no dead letter matches")
		}
		return err
	})
	if err == nil && rejected > 0 {
		return command.Failed(fmt.Errorf("some dead letters were not %s: %d rejected", done, rejected), "the output gives the cause for each")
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
	Result      string             `json:"result,omitzero"`
	Why         string             `json:"why"`
	Body        string             `json:"body,omitzero"` // the start of a message that has no claim
	Preview     string             `json:"preview,omitzero"`

	FailedStep     string   `json:"failedStep,omitzero"`
	RemainingSteps []string `json:"remainingSteps,omitempty"`
}

func viewOf(m deadletter.Message) messageView {
	return messageView{
		ID: m.ID, Entity: m.Entity, MessageID: m.OriginalID, EnqueuedAt: m.OriginalEnqueuedAt, Claim: m.ClaimID, Type: m.Type(), Key: m.Key(),
		Reason: m.Reason, Description: m.Description, Verdict: m.Verdict, Why: m.Why,
	}
}

type messageStream struct {
	stream[messageView]
	partitioned bool // the warning has been printed
	rest        struct {
		Overdue []overdueView `json:"overdue,omitempty"`
	}
}

// addMessage prints a dead letter. result is empty in a list.
func (s *messageStream) addMessage(r standalone.Result, result string) error {
	if !s.partitioned && r.Sequence > servicebus.LastSequence {
		s.partitioned = true
		s.line.clear()
		s.app.warnIfPartitioned(r.Entity, r.Sequence)
	}
	v := viewOf(r.Message)
	v.Result, v.RemainingSteps = result, r.Remaining
	if result == "" {
		v.Preview = standalone.Preview(r.Dead)
	}
	if r.Claim == nil {
		v.Body = truncate(strings.ToValidUTF8(string(standalone.BodyText(r.Dead)), "\uFFFD"), 4096)
	}
	detail := v.Why
	if v.Result == "" {
		detail = cmp.Or(v.Description, v.Why)
	}
	if r.Claim != nil && r.Claim.Status == claim.StatusFailed {
		v.FailedStep = r.Claim.StepToResolve()
	}
	if v.Result == "" && r.OfAnotherRun() && !r.NeverRan() { // its own description may concern another step
		detail = fmt.Sprintf("%s (the last failure, in run %d)", cmp.Or(r.Claim.Failure.Description, r.Claim.Failure.Reason), r.Claim.Run)
	}
	if v.FailedStep != "" && v.Result == "" && !r.NeverRan() {
		detail = "step " + v.FailedStep + ": " + strings.TrimPrefix(detail, fmt.Sprintf("step %q: ", v.FailedStep))
	}
	if len(r.Remaining) > 0 {
		detail += "; remaining steps: " + strings.Join(r.Remaining, ", ")
	}
	row := []string{v.ID, plain(cmp.Or(v.Key, "-")), plain(cmp.Or(v.Type, "-")), plain(v.Reason), cmp.Or(v.Result, string(v.Verdict)), plain(detail)}
	if result == "" {
		row = append(row, truncate(v.Preview, maxShownPreview))
	}
	return s.add(v, row)
}
