package orchestrator

import (
	"context"
	"encoding/json/jsontext"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// ReplayOptions are what an operator may add to a replay.
type ReplayOptions struct {
	AssertNothingApplied bool
	IfNotFound           bool // call again only if the step's lookup finds nothing; excludes the other options
	SameDownstream       bool // repeat a call in doubt although its host or path has changed; excludes the other options
	NewKey               bool
	Payload              jsontext.Value // if set, it replaces the payload (claim/C20)
	ForgetSignals        bool           // accept that the workflow starts over without its signals (deadletter/O13)
	DryRun               bool           // change nothing, but return the error that a real replay would return
}

// Replay starts another run of a failed execution, and schedules the removal of its dead letters.
func (o *Orchestrator) Replay(ctx context.Context, id string, by execution.Operator, match Precondition, options ReplayOptions) (execution.Stored, error) {
	stored, err := o.startReplay(ctx, id, by, match, options)
	if err == nil && !options.DryRun {
		o.clearing.add(stored.Execution)
	}
	return stored, err
}

// startReplay starts another run of an execution (E7). It writes the execution and an outbox entry in one
// transactional batch, so after a crash either nothing has changed or the relay sends the task. The task
// continues the execution's trace, not the trace of the operator's request.
func (o *Orchestrator) startReplay(ctx context.Context, id string, by execution.Operator, match Precondition, req ReplayOptions) (execution.Stored, error) {
	stored, written, err := o.operate(ctx, id, operation{
		name: "replay", match: match, dryRun: req.DryRun,
		next: func(current execution.Execution, now time.Time) (execution.Change, execution.Decision, error) {
			c, err := o.ReadClaim(ctx, id)
			if err != nil {
				return execution.Change{}, 0, err
			}
			r, err := o.ReplayRecord(ctx, current, c, now)
			if err != nil {
				return execution.Change{}, 0, err
			}
			if req.SameDownstream && (req.AssertNothingApplied || req.IfNotFound || req.NewKey || req.Payload != nil) {
				return execution.Change{}, execution.Refusal, deadletter.ErrSameDownstreamAlone
			}
			if req.IfNotFound {
				return decideIfNotFound(r, by, req)
			}
			if req.Payload != nil {
				return o.decideRepair(r, by, req)
			}
			return decideReplay(r, by, req)
		},
		apply: func(ctx context.Context, current execution.Stored, change *execution.Change) (execution.ETag, error) {
			return o.Store.Reopen(ctx, id, *change, runEntry(id, change.Reopened.Run), current.ETag)
		},
	})
	if written {
		stored = o.startRun(ctx, stored)
	}
	return stored, err
}

func runEntry(id string, run int) execution.Entry {
	return execution.OutboxEntry(id, message.TaskMessageID(id, run), run)
}

// startRun sends the task of a new run, which was just stored together with its outbox entry. It returns the
// execution, which is CANCELLED if its parent was cancelled in the meantime.
func (o *Orchestrator) startRun(ctx context.Context, stored execution.Stored) execution.Stored {
	e := stored.Execution
	if err := o.dispatch(observe.WithTraceparent(ctx, e.TraceParent), e, runEntry(e.ExecutionID, e.Run), stored.ETag); err != nil {
		o.Log.LogAttrs(ctx, slog.LevelWarn, "task dispatch failed; the outbox relay will retry", slog.String("task", e.ExecutionID), slog.String("type", e.Type), slog.Any("err", err))
	}
	if e.ParentID != "" {
		if latest, err := o.Store.Load(ctx, e.ExecutionID); err == nil && latest.Execution.Status == execution.Cancelled {
			return latest
		}
	}
	return stored
}

// ReplayRecord collects what the verdict on a replay depends on. c is e's claim, or nil.
func (o *Orchestrator) ReplayRecord(ctx context.Context, e execution.Execution, c *claim.Claim, now time.Time) (deadletter.Record, error) {
	delay := o.ReplaySettle
	if c != nil {
		delay = c.ReplayDelay(delay)
	}
	if c != nil && c.Run < e.Run { // the claim may be outdated, and so cannot shorten the delay
		delay = max(delay, o.ReplaySettle)
	}
	e = Extended(e, c)
	barred, err := o.barredByCancel(ctx, e, c)
	return deadletter.Record{Execution: &e, Claim: c, Effect: EffectOf(e, c), ParentCancelled: barred, Delay: delay, Now: now}, err
}

// barredByCancel reports whether e is a FAILED child that must not run again, because its parent was cancelled (E8). c
// is e's claim, or nil. If c records no cancel, the parent is checked too: the cancel may still be in progress, or may
// come from an older orchestrator that did not record it in the claim.
func (o *Orchestrator) barredByCancel(ctx context.Context, e execution.Execution, c *claim.Claim) (bool, error) {
	if e.Status != execution.Failed || e.ParentID == "" {
		return false, nil
	}
	if c != nil && c.CancelRequested {
		return true, nil
	}
	return o.parentCancelled(ctx, e)
}

// decideReplay applies the execution's rules and then the claim's, so that the API does
// not start a run that a worker would reject.
func decideReplay(r deadletter.Record, by execution.Operator, req ReplayOptions) (execution.Change, execution.Decision, error) {
	change, decision, err := execution.Replay(*r.Execution, by, req.AssertNothingApplied, r.Delay, r.Now)
	switch refusal := r.Decide().CheckCall(req.AssertNothingApplied, req.NewKey); {
	case refusal != nil && (r.ParentCancelled || decision == execution.Transition):
		return execution.Change{}, execution.Refusal, refusal
	case r.Execution.Uncertain() && decision == execution.Refusal:
		err = r.AtStep(err)
	case req.NewKey && decision == execution.Transition:
		change.Reopened.NewKey = true
		change.Note.What += ", under a new key"
	case req.SameDownstream && decision == execution.Transition:
		change.Reopened.SameDownstream = true
		change.Note.What += ", at the same downstream"
	}
	return change, decision, err
}

// decideIfNotFound decides on a replay that depends on the step's lookup (claim/C39). It waits as long as an assertion.
func decideIfNotFound(r deadletter.Record, by execution.Operator, req ReplayOptions) (execution.Change, execution.Decision, error) {
	if req.AssertNothingApplied || req.NewKey || req.Payload != nil {
		return execution.Change{}, execution.Refusal, deadletter.ErrIfNotFoundAlone
	}
	if err := r.Decide().CheckLookup(); err != nil && r.Execution.Status == execution.Failed {
		return execution.Change{}, execution.Refusal, err
	}
	change, decision, err := execution.Replay(*r.Execution, by, true, r.Delay, r.Now)
	if decision == execution.Transition {
		change.Reopened.Asserted, change.Reopened.IfNotFound = false, true
		change.Note.What = "replayed, to call again if the lookup finds nothing"
	}
	return change, decision, err
}
