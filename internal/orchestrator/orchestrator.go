package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/typestate"
)

// Orchestrator holds the dependencies and settings that orchestratorsvc fills in.
type Orchestrator struct {
	Store execution.Store
	Send  func(ctx context.Context, m message.Message) error // to the queue of tasks

	SendTimeout time.Duration // bound of one dispatch (T_send)
	RelayAge    time.Duration // an outbox entry younger than this is its creator's business
	RelayPeriod time.Duration
	MaxMessage  int // bytes of a task message that the queue takes

	Claims          *claim.Manager   // on the workers' terms
	DeadLetters     deadletter.Queue // of the queue of tasks
	ReconcileAge    time.Duration    // an execution that runs for longer is looked at, and its task sent again (X)
	ReconcilePeriod time.Duration
	ReconcileRU     int // request units per second; 0: DefaultReconcileRU

	// TypeStates reports the task types that workers defer. It may be nil.
	TypeStates func(context.Context) (typestate.States, error)

	Attached func(context.Context) error // nil error: events are received; nil: nobody asks

	Log      *slog.Logger
	Counters Counters // zero: nothing is counted

	ReplaySettle time.Duration // no sooner after a failure of unknown outcome is another run begun

	SendLater func(ctx context.Context, m message.Message, at time.Time) error // schedules a task

	// Wake is called with the ID of an execution that an event or an operator may have
	// finished. It must not block, and may be nil.
	Wake func(id string)

	// Format records the version of an empty database before its first execution. It may be nil.
	Format func(context.Context) (int, error)

	// RequireUpgrade rejects a feature unless the database is at format 2. nil allows all.
	RequireUpgrade func(ctx context.Context, feature string) error

	publish     func(context.Context, message.Message) error // set by Notify
	notices     chan queuedNotice                            // set by Notify
	sendFailing atomic.Bool                                  // the last send timed out

	seen     seen
	clearing clearing
}

func (o *Orchestrator) wake(id string) {
	if o.Wake != nil {
		o.Wake(id)
	}
}

// CheckUpgrade returns message.ErrUpgradeRequired if the database format lacks a feature.
func (o *Orchestrator) CheckUpgrade(ctx context.Context, feature string) error {
	if o.RequireUpgrade == nil {
		return nil
	}
	return o.RequireUpgrade(ctx, feature)
}

// maxRaces bounds one transition: races lost to other writers of the execution.
const maxRaces = 8

// Reasons of dead-lettered events.
const (
	ResultChanged    = "ResultChanged"    // E2: cannot happen while claims keep C2
	UnknownExecution = "UnknownExecution" // an event about nothing that stands here
)

// Handle applies one completion or failure event to its execution.
func (o *Orchestrator) Handle(ctx context.Context, d delivery.Delivery) delivery.Settlement {
	event, err := message.ParseEvent(d.Body)
	if err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "message not processed", slog.String("message", d.MessageID), slog.String("reason", message.InvalidMessage), slog.Any("err", err))
		return delivery.Reject(message.InvalidMessage, err.Error())
	}
	decision, err := o.transition(ctx, event, execution.Stored{Execution: execution.Expected(event.Run()), ETag: execution.ETag(event.ExecutionETag())})
	if err == nil {
		err = o.joinEvent(ctx, event, decision)
	}
	o.wake(event.ExecutionID())
	o.Counters.event(ctx, event, decision, err)
	level, attrs := slog.LevelInfo, []slog.Attr{
		slog.String("task", event.ExecutionID()), slog.String("event", event.Type()), slog.Int("delivery", d.Count),
		slog.String("decision", decision.String()), slog.Duration("took", time.Since(d.Received)),
	}
	switch {
	case err != nil:
		level, attrs = slog.LevelWarn, append(attrs, slog.Any("err", err))
	case decision == execution.Contradiction:
		level = slog.LevelError // somebody must look: a promise of the claims is broken
	}
	o.Log.LogAttrs(ctx, level, "handled", attrs...)
	switch {
	case errors.Is(err, message.ErrNotFound):
		return delivery.Reject(UnknownExecution, "no execution has this id; it has expired, was lost in a restore, or belongs to another deployment")
	case err != nil:
		return delivery.Hold(d.Count)
	case decision == execution.Contradiction:
		return delivery.Reject(ResultChanged, "the execution is completed with another result; its state is unchanged")
	}
	return delivery.Done()
}

// transition applies an event to what its caller takes to stand: under that
// version, without looking; and whenever it does not fit, to what is read.
func (o *Orchestrator) transition(ctx context.Context, event message.Event, stands execution.Stored) (execution.Decision, error) {
	id, now := event.ExecutionID(), time.Now().UTC()
	gone := false // by the word of a write, which no lagging replica answers
	for race := range maxRaces {
		if stands.ETag == "" {
			var err error
			stands, err = o.Store.LoadState(ctx, id)
			if errors.Is(err, message.ErrNotFound) && race == 0 {
				stands, err = o.Store.LoadLatest(ctx, id) // only the primary replica can confirm that
				gone = true
			}
			if errors.Is(err, message.ErrNotFound) && !gone {
				return 0, fmt.Errorf("load %s: %w: the execution does not exist or has not replicated yet", id, message.ErrTransient)
			}
			if err != nil {
				return 0, fmt.Errorf("load %s: %w", id, err)
			}
		}
		change, decision := execution.Next(stands.Execution, event, now)
		if decision != execution.Transition && decision != execution.Record {
			suppressed(ctx, stands.Execution)
			o.seen.fenced(event, now)
			o.seen.add(event, decision, stands.Execution.Status, now)
			return decision, nil // an earlier delivery did this, or it changes nothing
		}
		_, err := o.Store.Change(ctx, id, change, stands.ETag)
		if err == nil {
			o.seen.fenced(event, now)
			return decision, nil
		}
		if !lookAgain(err) {
			return 0, fmt.Errorf("update execution %s: %w", id, err)
		}
		o.Counters.lookingAgain(ctx, err)
		gone = errors.Is(err, message.ErrNotFound)
		stands = execution.Stored{}
	}
	return 0, fmt.Errorf("update execution %s: gave up after %d write conflicts: %w", id, maxRaces, message.ErrTransient)
}

// lookAgain reports whether what stands may explain the error: somebody else
// wrote, or our own write was applied and its answer lost.
func lookAgain(err error) bool {
	return errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrUnknown) || errors.Is(err, message.ErrNotFound)
}
