package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/message"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/standalone"
	"oneeffect/internal/telemetry"
)

// standaloneVerdicts is in the order in which the standalone commands print them.
var standaloneVerdicts = []deadletter.Verdict{
	deadletter.Safe, deadletter.Inert, deadletter.AlreadyDone, deadletter.PayloadConflict,
	deadletter.RejectionStored, deadletter.HandlerChanged, deadletter.OutcomeUnknown, deadletter.HorizonExpired,
}

// messageRow is a dead letter and what a command did with it.
type messageRow struct {
	deadletter.Message
	entity, result string
	remaining      []string // the steps that run after a resolve
}

// withDeadLetters connects and reads the selected dead letters. Every claim is read before
// use starts, so duplicates of one message replay the same run.
func (s *standaloneCommand) withDeadLetters(ctx context.Context, ids []string, use func([]*messageRow) error) error {
	if err := s.checkSource(); err != nil {
		return err
	}
	if s.limit < 1 || s.limit > maxDeadLetters {
		return command.Usage(fmt.Errorf("--limit %d: use 1 to 10000", s.limit), "read a longer queue in parts with --from")
	}
	if v := s.filter.Verdict; v != "" && !slices.Contains(standaloneVerdicts, v) {
		return command.Usage(fmt.Errorf("--verdict %q: use one of %q", v, standaloneVerdicts), "docs/existing-queues.md explains the verdicts")
	}
	db, err := s.app.OpenStore()
	if err != nil {
		return err
	}
	defer db.Close()
	bus, err := s.app.OpenBus(telemetry.Providers{})
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), servicebus.DefaultSettleTimeout)
		defer cancel()
		_ = bus.Close(ctx) // every operation has already been acknowledged
	}()
	s.bus, s.claims = bus, db.Claims()
	rows, err := s.read(ctx, s.source.Entity(), "", ids)
	if err == nil && s.source.RetryQueue != "" {
		var retries []*messageRow
		retries, err = s.read(ctx, s.source.RetryQueue, standalone.RetryPrefix, ids)
		rows = append(rows, retries...)
	}
	if err != nil {
		return err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(rows, func(row *messageRow) bool { return row.ID == id || row.ClaimID == id }) {
			return command.Failed(fmt.Errorf("dead letter %q was not found, so nothing was changed", id), "taskctl standalone list shows the IDs; pass the same --from and --retry-queue")
		}
		if s.oneRun && slices.ContainsFunc(rows, func(row *messageRow) bool { return row.ClaimID == id && row.OfAnotherRun() }) {
			return command.Failed(fmt.Errorf("claim %q has a dead letter of another run than the last, so nothing was changed", id), "check the downstream for the last run, and pass its ID from taskctl standalone list")
		}
	}
	return use(rows)
}

// read returns the selected dead letters of one entity. prefix distinguishes their IDs.
func (s *standaloneCommand) read(ctx context.Context, entity, prefix string, ids []string) (rows []*messageRow, err error) {
	page, err := s.bus.DeadLetters(entity).Browse(ctx, s.from, s.limit+1)
	if errors.Is(err, message.ErrNotFound) {
		return nil, s.missingEntity(entity)
	}
	if err != nil {
		return nil, command.EndpointError(s.app.BrokerHost(), err)
	}
	if len(page) > 0 {
		s.app.warnIfPartitioned(entity, page[len(page)-1].Sequence)
	}
	if len(page) > s.limit {
		fmt.Fprintf(s.app.Stderr, "%s has more dead letters: continue with --from %d\n", entity, page[s.limit].Sequence)
		page = page[:s.limit]
	}
	inspector := &standalone.Inspector{Claims: s.claims, Consumer: cmp.Or(s.consumer, s.source.Consumer())}
	selected, err := inspector.Select(ctx, s.claims, page, s.filter, prefix, ids)
	if inspector.SearchErr != nil {
		fmt.Fprintf(s.app.Stderr, "warning: messages that Service Bus dead-lettered are shown as %q, because the search for their claims failed: %v\n", deadletter.OutcomeUnknown, inspector.SearchErr)
	}
	if err != nil {
		return nil, command.EndpointError(s.app.Endpoint, err)
	}
	skipped := map[deadletter.Verdict]int{}
	for _, m := range selected {
		if s.whySkipped(m.Verdict) == "" {
			rows = append(rows, &messageRow{Message: m, entity: entity})
		} else {
			skipped[m.Verdict]++
		}
	}
	for _, verdict := range standaloneVerdicts {
		if n := skipped[verdict]; n > 0 && s.all {
			fmt.Fprintf(s.app.Stderr, "%s: skipped %d with the verdict %q, because %s\n", entity, n, verdict, s.whySkipped(verdict))
		}
	}
	if others := inspector.OtherConsumers; len(others) > 0 {
		fmt.Fprintf(s.app.Stderr, "warning: the verdicts assume the consumer %q, but %q have unfinished claims for these messages: if the worker sets -consumer, pass the same --consumer\n", inspector.Consumer, others)
	}
	return rows, nil
}

// whySkipped returns why dead letters with a verdict are not selected, or "".
func (s *standaloneCommand) whySkipped(v deadletter.Verdict) string {
	switch {
	case !s.filter.MatchesVerdict(v):
		return fmt.Sprintf("--verdict is %q", s.filter.Verdict)
	case s.includes != nil && !s.includes(v):
		return s.whyExcluded
	}
	return ""
}

func (s *standaloneCommand) missingEntity(entity string) error {
	kind, flags := "subscription", "--topic and --subscription"
	switch entity {
	case s.source.Queue:
		kind, flags = "queue", "--queue"
	case s.source.RetryQueue:
		kind, flags = "queue", "--retry-queue"
	}
	return command.Failed(fmt.Errorf("read dead letters: %s %q does not exist on %s", kind, entity, s.app.BrokerHost()), "correct "+flags)
}

// act runs a bulk action on the selected dead letters, and stops at the first failure that is
// not caused by the dead letter itself.
func (s *standaloneCommand) act(ctx context.Context, ids []string, done string, plan func(*messageRow) (func() error, error)) error {
	if s.all == (len(ids) > 0) {
		return command.Usage(errors.New("pass either IDs or --all; a filter without IDs implies --all"), "taskctl standalone list shows the IDs")
	}
	return s.withDeadLetters(ctx, ids, func(rows []*messageRow) error {
		if len(rows) == 0 {
			fmt.Fprintln(s.app.Stderr, "warning: no dead letter matches")
		}
		var rejected, notRemoved error
		results, stopped := deadletter.Bulk[*messageRow]{
			DryRun: s.dryRun,
			Plan:   plan,
			After: func(r deadletter.Result[*messageRow]) error {
				if _, own := errors.AsType[unsendableError](r.Err); r.Outcome == deadletter.Failed && !own {
					return fmt.Errorf("stopped at dead letter %s: %w", r.Item.ID, r.Err)
				}
				switch r.Outcome {
				case deadletter.Skipped, deadletter.Failed:
					r.Item.result, r.Item.Why = "rejected", r.Err.Error()
					rejected = command.Failed(errors.New("some dead letters were not "+done), "the output gives the cause for each")
				case deadletter.Done:
					if r.Item.result = pastTense(done, s.dryRun); !s.dryRun {
						r.Item.Why = s.reason
					}
				}
				return nil
			},
			Remove: func(rows []*messageRow) { notRemoved = s.remove(ctx, rows) },
		}.Run(rows)
		if notRemoved != nil {
			return errors.Join(stopped, command.Failed(fmt.Errorf("remove the %s dead letters: %w", done, notRemoved), `once the tasks have finished, run taskctl standalone list and discard what is "already done"`))
		}
		return cmp.Or(s.print(rows[:len(results)], "RESULT"), stopped, rejected)
	})
}

func (s *standaloneCommand) remove(ctx context.Context, rows []*messageRow) error {
	byEntity := map[string][]int64{}
	for _, row := range rows {
		byEntity[row.entity] = append(byEntity[row.entity], row.Sequence)
	}
	for entity, sequences := range byEntity {
		if err := s.bus.DeadLetters(entity).Remove(ctx, sequences); err != nil {
			return err
		}
	}
	return nil
}

func (s *standaloneCommand) print(rows []*messageRow, outcomeHeader string) error {
	type view struct {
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

		FailedStep     string   `json:"failedStep,omitzero"`
		RemainingSteps []string `json:"remainingSteps,omitempty"`
	}
	var views []view
	var table [][]string
	for _, row := range rows {
		v := view{
			ID: row.ID, Entity: row.entity, MessageID: row.OriginalID, EnqueuedAt: row.OriginalEnqueuedAt, Claim: row.ClaimID, Type: row.Type(),
			Reason: row.Reason, Description: row.Description, Verdict: row.Verdict, Result: row.result, Why: row.Why, RemainingSteps: row.remaining,
		}
		if row.Claim != nil && row.Claim.Origin != nil {
			v.Key = row.Claim.Origin.Key
		}
		if row.Claim == nil {
			v.Body = truncate(strings.ToValidUTF8(string(standalone.BodyText(row.Dead)), "\uFFFD"), 4096)
		}
		detail := v.Why
		if v.Result == "" {
			detail = cmp.Or(v.Description, v.Why)
		}
		if row.Claim != nil && row.Claim.Status == claim.StatusFailed {
			v.FailedStep = row.Claim.StepToResolve()
		}
		if v.Result == "" && row.OfAnotherRun() { // its own description may concern another step
			detail = fmt.Sprintf("%s (the last failure, in run %d)", cmp.Or(row.Claim.Failure.Description, row.Claim.Failure.Reason), row.Claim.Run)
		}
		if v.FailedStep != "" && v.Result == "" {
			detail = "step " + v.FailedStep + ": " + strings.TrimPrefix(detail, fmt.Sprintf("step %q: ", v.FailedStep))
		}
		if len(row.remaining) > 0 {
			detail += "; remaining steps: " + strings.Join(row.remaining, ", ")
		}
		views = append(views, v)
		table = append(table, []string{v.ID, plain(cmp.Or(v.Key, "-")), plain(cmp.Or(v.Type, "-")), plain(v.Reason), cmp.Or(v.Result, string(v.Verdict)), plain(detail)})
	}
	return s.app.Print(map[string][]view{"deadLetters": views}, []string{"ID", "KEY", "TYPE", "REASON", outcomeHeader, "DETAIL"}, table)
}
