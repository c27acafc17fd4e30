package orchestrator

import (
	"context"
	"errors"
	"math"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// MaxLettersPage is the most dead letters that one peek returns.
const MaxLettersPage = 100

const (
	maxPeeked   = 10_000 // dead letters per request
	maxExamined = 1000   // verdicts per request; each costs two reads
)

// Letter is a dead letter as the API returns it, without its body.
type Letter struct {
	Sequence      int64            `json:"sequence"`
	MessageID     string           `json:"messageId"`
	Reason        string           `json:"reason"`
	Description   string           `json:"description"`
	Cause         string           `json:"cause"` // the description without identifiers, for grouping
	EnqueuedAt    time.Time        `json:"enqueuedAt"`
	DeliveryCount int              `json:"deliveryCount"`
	ExecutionID   string           `json:"executionId,omitzero"` // empty if the message is unreadable
	Type          string           `json:"type,omitzero"`
	Run           int              `json:"run,omitzero"`
	Status        execution.Status `json:"status,omitzero"`     // of the execution
	CurrentRun    int              `json:"currentRun,omitzero"` // of the execution
	ETag          execution.ETag   `json:"etag,omitzero"`       // the version that the verdict applies to
	Claim         claim.Status     `json:"claim,omitzero"`
	Verdict       Verdict          `json:"verdict"`
	Why           string           `json:"why"`

	needsCheck bool // an operator must check for an effect before a discard
}

// SelectLetters returns up to limit matching dead letters with their verdicts. next is
// where to continue, or 0 at the end of the queue.
func (o *Orchestrator) SelectLetters(ctx context.Context, f LetterFilter, from int64, limit int) (selected []Letter, next int64, err error) {
	for peeked, examined := 0, 0; peeked < maxPeeked && examined < maxExamined && len(selected) < limit; {
		page, err := o.DeadLetters.Browse(ctx, from, MaxLettersPage)
		if err != nil {
			return nil, 0, BrokerError{err}
		}
		last := len(page) < MaxLettersPage
		for len(page) > 0 && len(selected) < limit {
			var letters []Letter
			var tasks []*message.Task
			for ; len(page) > 0 && len(selected)+len(letters) < limit; page, peeked = page[1:], peeked+1 {
				if l, task := letterOf(page[0]); f.matchesMessage(&l) {
					letters, tasks = append(letters, l), append(tasks, task)
				}
				from = page[0].Sequence + 1
			}
			if err := inParallel(len(letters), readConcurrency, func(i int) error { return o.addVerdict(ctx, &letters[i], tasks[i]) }); err != nil {
				return nil, 0, err
			}
			for _, l := range letters {
				if examined++; f.Verdict == "" || f.Verdict == l.Verdict {
					selected = append(selected, l)
				}
			}
		}
		if last && len(page) == 0 {
			return selected, 0, nil
		}
	}
	return selected, from, nil
}

// scanLetters peeks at the first limit dead letters. It returns the first sequence number
// that it has not covered, which is math.MaxInt64 at the end of the queue.
func (o *Orchestrator) scanLetters(ctx context.Context, limit int, visit func(DeadLetter)) (next int64, err error) {
	for seen := 0; seen < limit; seen += MaxLettersPage {
		page, err := o.DeadLetters.Browse(ctx, next, MaxLettersPage)
		if err != nil {
			return 0, BrokerError{err}
		}
		for _, d := range page {
			visit(d)
			next = d.Sequence + 1
		}
		if len(page) < MaxLettersPage {
			return math.MaxInt64, nil
		}
	}
	return next, nil
}

// letterOf returns what the message alone shows, and its task if it is readable.
func letterOf(d DeadLetter) (Letter, *message.Task) {
	task, err := message.ParseTask(d.Body)
	l := Letter{
		Sequence: d.Sequence, MessageID: d.MessageID, Reason: reasonOf(d), Description: d.Description, Cause: causeOf(d.Description),
		EnqueuedAt: d.EnqueuedAt, DeliveryCount: d.DeliveryCount, ExecutionID: task.ExecutionID, Type: task.Type, Run: task.Run,
	}
	if err != nil {
		return l, nil
	}
	return l, &task
}

// addVerdict reads the dead letter's execution and claim.
func (o *Orchestrator) addVerdict(ctx context.Context, l *Letter, task *message.Task) error {
	if task == nil {
		l.Verdict, l.Why = letterVerdict(nil, nil, nil, false, time.Now())
		return nil
	}
	var e *execution.Execution
	stored, err := o.Store.LoadState(ctx, task.ExecutionID)
	switch {
	case err == nil:
		e, l.Status, l.CurrentRun, l.ETag = &stored.Execution, stored.Execution.Status, stored.Execution.Run, stored.ETag
	case !errors.Is(err, message.ErrNotFound):
		return err
	}
	c, err := o.ReadClaim(ctx, task.ExecutionID)
	if c != nil {
		l.Claim = c.Status
	}
	if err != nil {
		return err
	}
	barred, err := o.barredByCancel(ctx, stored.Execution, c)
	l.Verdict, l.Why = letterVerdict(task, e, c, barred, StoreTime(stored))
	l.needsCheck = l.Verdict.NeedsCheck() || barred && !e.Discarded() && l.ofCurrentRun() && EffectOf(*e, c) == claim.EffectUnknown
	return err
}
