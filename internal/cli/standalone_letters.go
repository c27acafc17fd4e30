package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/standalone"
	"oneeffect/internal/telemetry"
)

type standaloneClients struct {
	bus    *servicebus.Client
	claims *cosmos.ClaimStore
}

// standaloneLetter is a dead letter and what a command did with it.
type standaloneLetter struct {
	deadletter.Message
	entity, id, result string
	remaining          []string // the steps that run after a resolve
}

// withLetters connects and reads the selected dead letters. Every claim is read before
// use starts, so duplicates of one message replay the same run.
func (s *standaloneCommand) withLetters(ctx context.Context, ids []string, use func(standaloneClients, []standaloneLetter) error) error {
	if err := s.checkSource(); err != nil {
		return err
	}
	if s.limit < 1 || s.limit > 10_000 {
		return command.Usage(fmt.Errorf("--limit %d: use 1 to 10000", s.limit), "read a longer queue in parts with --from")
	}
	if s.verdict != "" && !slices.Contains(standaloneVerdicts, deadletter.Verdict(s.verdict)) {
		return command.Usage(fmt.Errorf("--verdict %q: use one of %q", s.verdict, standaloneVerdicts), "docs/existing-queues.md explains the verdicts")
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
	clients := standaloneClients{bus, db.Claims()}
	letters, err := s.read(ctx, clients, s.source.Entity(), "", ids)
	if err == nil && s.source.RetryQueue != "" {
		var retries []standaloneLetter
		retries, err = s.read(ctx, clients, s.source.RetryQueue, "retry:", ids)
		letters = append(letters, retries...)
	}
	if err != nil {
		return err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(letters, func(l standaloneLetter) bool { return l.id == id || l.ClaimID == id }) {
			return command.Failed(fmt.Errorf("dead letter %q was not found, so nothing was changed", id), "taskctl standalone list shows the IDs; pass the same --from and --retry-queue")
		}
		if s.oneRun && slices.ContainsFunc(letters, func(l standaloneLetter) bool { return l.ClaimID == id && l.OfAnotherRun() }) {
			return command.Failed(fmt.Errorf("claim %q has a dead letter of another run than the last, so nothing was changed", id), "check the downstream for the last run, and pass its ID from taskctl standalone list")
		}
	}
	return use(clients, letters)
}

// read returns the selected dead letters of one entity. prefix distinguishes their IDs.
func (s *standaloneCommand) read(ctx context.Context, clients standaloneClients, entity, prefix string, ids []string) (letters []standaloneLetter, err error) {
	page, err := clients.bus.DeadLetters(entity).Browse(ctx, s.from, s.limit+1)
	if errors.Is(err, message.ErrNotFound) {
		return nil, s.missingEntity(entity)
	}
	if err != nil {
		return nil, command.EndpointError(s.app.BrokerHost(), err)
	}
	if len(page) > s.limit {
		fmt.Fprintf(s.app.Stderr, "%s has more dead letters: continue with --from %d\n", entity, page[s.limit].Sequence)
		page = page[:s.limit]
	}
	idOf := func(dead delivery.Dead) string { return prefix + strconv.FormatInt(dead.Sequence, 10) }
	byClaim := slices.ContainsFunc(ids, func(id string) bool { return strings.Trim(strings.TrimPrefix(id, "retry:"), "0123456789") != "" })
	page = slices.DeleteFunc(page, func(dead delivery.Dead) bool {
		claimID, recorded := dead.Properties[delivery.PropertyClaim].(string)
		named := slices.Contains(ids, idOf(dead)) || slices.Contains(ids, claimID) && recorded || byClaim && !recorded
		return len(ids) > 0 && !named || excludes(s.failure, dead.Reason)
	})
	inspector := s.search(ctx, clients.claims, page)
	skipped := map[deadletter.Verdict]int{}
	for _, dead := range page {
		id := idOf(dead)
		l, err := inspector.Inspect(ctx, dead, time.Now())
		if err != nil {
			return nil, command.EndpointError(s.app.Endpoint, err)
		}
		if excludes(s.taskType, l.Type()) || len(ids) > 0 && !slices.Contains(ids, id) && (l.ClaimID == "" || !slices.Contains(ids, l.ClaimID)) {
			continue
		}
		if s.whySkipped(l.Verdict) == "" {
			letters = append(letters, standaloneLetter{Message: l, entity: entity, id: id})
		} else {
			skipped[l.Verdict]++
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
	return letters, nil
}

// searchLimit limits the scan for the claims of messages that Service Bus dead-lettered.
const searchLimit = 30 * time.Second

func (s *standaloneCommand) search(ctx context.Context, claims *cosmos.ClaimStore, page []delivery.Dead) *standalone.Inspector {
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	inspector := &standalone.Inspector{Claims: claims, Consumer: cmp.Or(s.consumer, s.source.Consumer())}
	if err := inspector.Search(ctx, claims, page); err != nil {
		fmt.Fprintf(s.app.Stderr, "warning: messages that Service Bus dead-lettered are shown as %q, because the search for their claims failed: %v\n", deadletter.OutcomeUnknown, err)
	}
	return inspector
}

// whySkipped returns why dead letters with a verdict are not selected, or "".
func (s *standaloneCommand) whySkipped(v deadletter.Verdict) string {
	switch {
	case excludes(s.verdict, string(v)):
		return fmt.Sprintf("--verdict is %q", s.verdict)
	case s.skipByDefault != nil:
		return s.skipByDefault(v)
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

// standaloneAction returns what to do before a dead letter is removed, if anything, or
// why it must stay.
type standaloneAction func(standaloneClients, *standaloneLetter) (func() error, error)

// act applies an action to the selected dead letters and only then removes them, so an
// interruption can leave a dead letter behind but cannot lose one.
func (s *standaloneCommand) act(ctx context.Context, ids []string, done string, prepare standaloneAction) error {
	if s.all == (len(ids) > 0) {
		return command.Usage(errors.New("pass either IDs or --all; a filter without IDs implies --all"), "taskctl standalone list shows the IDs")
	}
	return s.withLetters(ctx, ids, func(clients standaloneClients, letters []standaloneLetter) error {
		if len(letters) == 0 {
			fmt.Fprintln(s.app.Stderr, "warning: no dead letter matches")
		}
		var stopped, rejected error
		remove := map[string][]int64{}
		for i := range letters {
			l := &letters[i]
			apply, err := prepare(clients, l)
			if err != nil {
				l.result, l.Why = "rejected", err.Error()
				rejected = command.Failed(errors.New("some dead letters were not "+done), "the output gives the cause for each")
				continue
			}
			if s.dryRun {
				l.result = "would be " + done
				continue
			}
			if apply != nil {
				if stopped = apply(); stopped != nil {
					letters = letters[:i]
					break
				}
			}
			l.result, l.Why = done, s.reason
			remove[l.entity] = append(remove[l.entity], l.Sequence)
		}
		for entity, sequences := range remove {
			if err := clients.bus.DeadLetters(entity).Remove(ctx, sequences); err != nil {
				return errors.Join(stopped, command.Failed(fmt.Errorf("remove the %s dead letters: %w", done, err), `once the tasks have finished, run taskctl standalone list and discard what is "already done"`))
			}
		}
		return cmp.Or(s.print(letters, "RESULT"), stopped, rejected)
	})
}

func (s *standaloneCommand) print(letters []standaloneLetter, outcomeHeader string) error {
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
	var rows [][]string
	for _, l := range letters {
		v := view{
			ID: l.id, Entity: l.entity, MessageID: l.OriginalID, EnqueuedAt: l.OriginalEnqueuedAt, Claim: l.ClaimID, Type: l.Type(),
			Reason: l.Reason, Description: l.Description, Verdict: l.Verdict, Result: l.result, Why: l.Why, RemainingSteps: l.remaining,
		}
		if l.Claim != nil && l.Claim.Origin != nil {
			v.Key = l.Claim.Origin.Key
		}
		if l.Claim == nil {
			v.Body = truncate(strings.ToValidUTF8(string(l.Body), "\uFFFD"), 4096)
		}
		detail := v.Why
		if v.Result == "" {
			detail = cmp.Or(v.Description, v.Why)
		}
		if l.Claim != nil && l.Claim.Status == claim.StatusFailed {
			v.FailedStep = l.Claim.StepToResolve()
		}
		if v.Result == "" && l.OfAnotherRun() { // its own description may concern another step
			detail = fmt.Sprintf("%s (the last failure, in run %d)", cmp.Or(l.Claim.Failure.Description, l.Claim.Failure.Reason), l.Claim.Run)
		}
		if v.FailedStep != "" && v.Result == "" {
			detail = "step " + v.FailedStep + ": " + detail
		}
		if len(l.remaining) > 0 {
			detail += "; remaining steps: " + strings.Join(l.remaining, ", ")
		}
		views = append(views, v)
		rows = append(rows, []string{v.ID, plain(cmp.Or(v.Key, "-")), plain(cmp.Or(v.Type, "-")), plain(v.Reason), cmp.Or(v.Result, string(v.Verdict)), plain(detail)})
	}
	return s.app.Print(map[string][]view{"deadLetters": views}, []string{"ID", "KEY", "TYPE", "REASON", outcomeHeader, "DETAIL"}, rows)
}

// standaloneVerdicts is in the order in which the standalone commands print them.
var standaloneVerdicts = []deadletter.Verdict{
	deadletter.Safe, deadletter.Inert, deadletter.AlreadyDone, deadletter.PayloadConflict,
	deadletter.RejectionStored, deadletter.HandlerChanged, deadletter.OutcomeUnknown, deadletter.HorizonExpired,
}
