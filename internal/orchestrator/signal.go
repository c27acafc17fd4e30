package orchestrator

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// SignalRequest is a request to send a signal, which is a named value, to an execution's running workflow.
type SignalRequest struct {
	Name  string
	Value jsontext.Value // an empty Value means JSON null
	Key   string         // an idempotency key; if it is empty, a repeated request is a second signal
	By    string

	// Check, if set, compares a new signal's value with what the workflow expects. An error rejects the signal.
	// Without Check, an unexpected value is accepted with a warning.
	Check func(e *wire.Expected, name string, value []byte) error
}

// Signal stores a signal in the outbox, and succeeds once it is also in the claim (E10). r.Repeated is set if an
// earlier request with the same name and key has stored the signal, even if the execution has finished since.
func (o *Orchestrator) Signal(ctx context.Context, id string, req SignalRequest) (r wire.SignalReceipt, err error) {
	s, err := journal.NewSignal(req.Name, req.Value, req.Key, req.By)
	if errors.Is(err, journal.ErrSignalTooLarge) {
		return r, tasks.TooLarge.Of(err)
	} else if err != nil {
		return r, tasks.Invalid.Of(err)
	}
	op := signalling{Orchestrator: o, id: id, signal: s, hasKey: req.Key != "", check: req.Check}
	err = o.confirmRejection(func(load loader) error { return op.run(ctx, load) })
	Annotate(ctx, op.execution)
	r = wire.SignalReceipt{ExecutionID: id, Name: s.Name, SignalID: s.ID, AcceptedAt: op.signal.At, Repeated: !op.written, Warning: op.warning}
	if _, rejected := errors.AsType[tasks.Error](err); err == nil || rejected || !op.written && !op.repeated {
		return r, err
	}
	o.Log.LogAttrs(ctx, slog.LevelWarn, signalNotDelivered, slog.String("task", id), slog.String("type", op.execution.Type), slog.Any("err", err))
	advice := "repeat the request with the same Idempotency-Key"
	if !op.hasKey {
		advice = "without an Idempotency-Key, a repeat is a second signal, so check the execution first"
	}
	return r, tasks.Incomplete.Errorf("signal %q may still take effect, but Cosmos DB has not confirmed that the workflow has it: %s", s.Name, advice)
}

// signalling holds the state of one call of Signal.
type signalling struct {
	*Orchestrator
	id     string
	signal journal.Signal
	hasKey bool
	check  func(*wire.Expected, string, []byte) error

	written  bool // this request has, or may have, stored the signal's outbox entry
	repeated bool // an earlier request has committed the signal's outbox entry

	warning   string              // a warning about the signal's name or value
	execution execution.Execution // as last read
}

func (op *signalling) run(ctx context.Context, load loader) error {
	for range maxConflicts {
		current, err := load(ctx, op.id)
		if err != nil {
			return err
		}
		e := current.Execution
		op.execution, op.signal.At, op.signal.Run = e, StoreTime(current), e.Run
		entry := execution.SignalEntry(op.id, e.Run, op.signal)
		pending, c, err := op.find(ctx, entry)
		if err != nil {
			return err
		}
		if op.warning = ""; c.FindSignal(op.signal.ID) == nil {
			op.warning = c.SignalWarning(op.signal)
		}
		if err := wire.CheckSignal(c.Expected(), op.signal.Name, []byte(op.signal.Value)); err != nil && op.warning == "" {
			op.warning = "the signal was accepted, but " + err.Error()
		}
		if earlier := cmp.Or(c.FindSignal(op.signal.ID), pending.Signal); earlier != nil {
			if err := checkRepeat(e, c, *earlier, op.signal); err != nil {
				return err
			}
			if op.signal.At, op.repeated = earlier.At, true; pending.Signal == nil {
				return nil
			}
			return op.deliver(ctx, current, pending)
		}
		note, refusal := execution.Signal(Extended(e, c), op.signal, time.Now().UTC())
		// Check the claim too. For a FAILED execution, the claim's refusal takes precedence, because it may show
		// that even a replay would not let the workflow accept the signal.
		if refusal == nil || e.Status == execution.Failed {
			refusal = cmp.Or(c.AcceptsSignal(claimFacts(e), op.signal), refusal)
		}
		if refusal != nil {
			return cannotSignal(op.id, refusal)
		}
		if op.check != nil && !op.written { // Once the signal's outbox entry may have been stored, it is too late to reject the signal's value.
			if err := op.check(c.Expected(), op.signal.Name, []byte(op.signal.Value)); err != nil {
				return tasks.UnexpectedValue.Of(err)
			}
		}
		current.ETag, err = op.Store.Signal(ctx, entry, note)
		op.written = op.written || err == nil || errors.Is(err, message.ErrUnknown)
		if err == nil {
			return op.deliver(ctx, current, entry)
		}
		if !needsRead(err) && !errors.Is(err, message.ErrExists) {
			return err
		}
	}
	return fmt.Errorf("signal %s: gave up after %d write conflicts: %w", op.id, maxConflicts, message.ErrTransient)
}

// find checks whether an earlier request has already stored the same signal. It returns that request's outbox
// entry (zero if there is none) and the claim (nil if there is none). A signal moves from the outbox to the claim,
// so find reads them in that order.
func (op *signalling) find(ctx context.Context, entry execution.Entry) (pending execution.Entry, c *claim.Claim, err error) {
	if op.hasKey || op.written {
		if pending, err = op.Store.LoadEntry(ctx, entry); ignoreNotFound(err) != nil {
			return pending, nil, err
		}
	}
	c, err = op.ReadClaim(ctx, op.id)
	return pending, c, err
}

// deliver stores the signal in the workflow's claim, and wakes the workflow. It succeeds even if the wake-up
// cannot be sent, because the outbox relay sends it later.
func (op *signalling) deliver(ctx context.Context, current execution.Stored, entry execution.Entry) error {
	stored, err := op.deliverSignal(observe.WithTraceparent(ctx, current.Execution.TraceParent), current, entry)
	if stored && err != nil {
		op.Log.LogAttrs(ctx, slog.LevelWarn, signalNotDelivered, slog.String("task", op.id), slog.String("type", op.execution.Type), slog.Any("err", err))
		return nil
	}
	return err
}

const signalNotDelivered = "signal delivery failed; the outbox relay will retry"

func cannotSignal(id string, why error) error {
	return tasks.Refused.Errorf("cannot signal execution %q: %v", id, why)
}

// checkRepeat compares s with an earlier signal that has the same idempotency key. It rejects s if the values differ,
// or if the earlier signal was sent before the payload was repaired. The earlier signal may also be the stored copy of
// s itself.
func checkRepeat(e execution.Execution, c *claim.Claim, earlier, s journal.Signal) error {
	if e.Status == execution.Running && earlier.Run < min(s.Run, tasks.SignalsFrom(e, c)) {
		return tasks.Refused.Errorf("signal %q with this key was sent before the payload was repaired: if it also applies to the new payload, send it with another key", s.Name)
	}
	if earlier.SameValue(s) {
		return nil
	}
	return tasks.KeyReused.Errorf("this Idempotency-Key was used for signal %q with another value: use a new key only if this is a separate signal", s.Name)
}
