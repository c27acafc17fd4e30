package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Signal implements tasks.Source. It stores a signal in a claim, and sends a wake-up if the workflow needs one. It
// succeeds only after both (claim/C17). If a key has no claim yet, the signal is stored until its message arrives
// (claim/C29). The result has Repeated set if the claim already had a signal with the same name and idempotency key,
// even if the task has finished since.
func (o *Source) Signal(ctx context.Context, ref tasks.Ref, r tasks.SignalRequest) (receipt wire.SignalReceipt, _ error) {
	to, err := o.address(ctx, ref)
	switch {
	case err != nil:
	case r.Repeat != "" && to.missing != nil:
		err = to.missing
	case r.Repeat != "":
		receipt, err = o.repeatSignal(ctx, cmp.Or(to.found, &claim.Claim{ID: to.ID}).ID, r.Name, r.Repeat)
	case to.ID != "":
		receipt, err = o.signalClaim(ctx, to.ID, r)
	default:
		receipt, err = o.signalKey(ctx, to, r)
	}
	return receipt, to.explain(err, true)
}

func (o *Source) signalClaim(ctx context.Context, id string, r tasks.SignalRequest) (wire.SignalReceipt, error) {
	return o.signal(ctx, r, &claimAddress{Source: o, id: id})
}

func (o *Source) signalKey(ctx context.Context, to address, r tasks.SignalRequest) (none wire.SignalReceipt, _ error) {
	if to.missing != nil && !r.Early { // a task that started before -type-from was set has its claim under another type
		if started, err := o.hasStarted(ctx, to.Ref); err != nil || !started {
			return none, cmp.Or(err, to.notArrived())
		}
	}
	if _, found := o.WorkflowSetup(); to.Search && !found {
		return none, cannotSignal(decoder.Storable(to.Key), fmt.Errorf("no worker of consumer %q has registered a workflow: check the source, or start its worker", o.ConsumerName()))
	}
	l := o.locate(o.setup(), to.Ref, signalling)
	l.thorough = to.Search
	return l.signal(ctx, r)
}

// recipient finds the claim that gets a signal.
type recipient interface {
	// find returns the claim for a signal. That may be a new placeholder claim, which is not in Cosmos DB yet.
	find(ctx context.Context, s journal.Signal) (claim.Stored, error)
	// forward is called after the signal was stored in a placeholder. It returns the claim that now has the signal: the
	// placeholder, or a task's claim to which the signal was moved.
	forward(ctx context.Context, placeholder *claim.Claim, s journal.Signal) (*claim.Claim, error)
	// shared reports whether several tasks may match the signal's key and message type. Call it after find.
	shared() bool
}

// claimAddress implements recipient for a signal that is sent to a claim id, rather than to a key and message type.
type claimAddress struct {
	*Source
	id      string
	locator *locator // set once the claim is known to be a placeholder
}

func (a *claimAddress) find(ctx context.Context, s journal.Signal) (claim.Stored, error) {
	read, err := a.Claims.Record(a.id).Read(ctx)
	if origin := read.Claim.Origin; errors.Is(err, message.ErrNotFound) || err == nil && (origin == nil || origin.Consumer != a.ConsumerName()) {
		return read, cannotSignal(a.id, fmt.Errorf("consumer %q has no such claim: check the source, and that the message has run", a.ConsumerName()))
	}
	if read.Claim.AwaitsMessage() {
		a.locator = a.locatorOf(&read.Claim, signalling)
		return a.locator.find(ctx, s)
	}
	return read, err
}

func (a *claimAddress) forward(ctx context.Context, placeholder *claim.Claim, s journal.Signal) (*claim.Claim, error) {
	// There is no locator if find read the task's own claim. That claim has since expired, and a placeholder has
	// replaced it.
	if a.locator == nil {
		a.locator = a.locatorOf(placeholder, signalling)
	}
	return a.locator.forward(ctx, placeholder, s)
}

func (a *claimAddress) shared() bool { return a.locator != nil && a.locator.shared() }

// locatorOf returns a locator that finds the task for which a placeholder claim holds signals, by the key and message
// type that the placeholder records.
func (o *Source) locatorOf(placeholder *claim.Claim, v verb) *locator {
	setup, _ := o.WorkflowSetup()
	setup.Consumer = o.ConsumerName()
	l := o.locate(setup, tasks.Ref{Key: placeholder.Origin.Key, MessageType: placeholder.Origin.Type, Untyped: placeholder.Origin.Type == ""}, v)
	l.presentID = placeholder.ID
	return l
}

// signal stores a signal in its recipient's claim, and sends a wake-up if the workflow needs one.
func (o *Source) signal(ctx context.Context, r tasks.SignalRequest, to recipient) (wire.SignalReceipt, error) {
	s, err := journal.NewSignal(r.Name, r.Value, r.Key, o.Actor)
	if errors.Is(err, journal.ErrSignalTooLarge) {
		return wire.SignalReceipt{}, tasks.TooLarge.Of(err)
	} else if err != nil {
		return wire.SignalReceipt{}, tasks.Refused.Of(err)
	}
	if err := o.Claims.CheckFormat(ctx); err != nil {
		return wire.SignalReceipt{}, err
	}
	read, err := to.find(ctx, s)
	if err != nil {
		return wire.SignalReceipt{}, err
	}
	c := &read.Claim
	s.At, s.Run, s.Shared = read.WrittenAt.Add(read.Age), c.SignalRun(), to.shared()
	repeated, warning := c.FindSignal(s.ID) != nil, ""
	if !repeated {
		if c, err = o.storeSignal(ctx, c, s, r); err != nil {
			return wire.SignalReceipt{}, err
		}
		warning = c.SignalWarning(s)
		if misfit := wire.CheckSignal(c.Expected(), s.Name, []byte(s.Value)); misfit != nil && warning == "" {
			warning = "the signal was accepted, but " + misfit.Error()
		}
	}
	if c.AwaitsMessage() {
		if c, err = to.forward(ctx, c, s); err != nil {
			return wire.SignalReceipt{}, incomplete("the signal may not have reached its task", err)
		}
		warning = c.SignalWarning(s)
	}
	stored := *c.FindSignal(s.ID)
	switch {
	case c.Status == claim.StatusInProgress && c.Withholds(stored), c.Status == claim.StatusFailed && (c.Withholds(stored) || c.SignalRun() > max(c.Run, stored.Run)):
		err = cannotSignal(c.Origin.Key, errors.New("the signal with this idempotency key was sent before the payload was repaired: if it also applies to the new payload, send it with another key"))
	case !stored.SameValue(s):
		err = tasks.KeyReused.Errorf("cannot signal task %q: this idempotency key was used for signal %q with another value: use a new key only if this is a separate signal", c.Origin.Key, s.Name)
	default:
		err = o.wake(ctx, c)
	}
	if err == nil && !repeated {
		o.logAction(ctx, "signal", c.ID, c.ID, c.TaskType, 1, "")
	}
	return wire.SignalReceipt{ExecutionID: c.ID, Name: s.Name, SignalID: s.ID, AcceptedAt: stored.At, Repeated: repeated, Warning: warning}, err
}

// storeSignal validates the new signal s, adds it to claim c in Cosmos DB, and returns the updated claim.
func (o *Source) storeSignal(ctx context.Context, c *claim.Claim, s journal.Signal, r tasks.SignalRequest) (*claim.Claim, error) {
	task := claim.Execution{ID: c.ID, TaskType: c.TaskType, Origin: c.Origin, Run: c.Run}
	if err := c.AcceptsSignal(task, s); err != nil {
		return nil, refusedBy(c, err)
	}
	if err := wire.CheckSignalFields(c.Expected(), s.Name, []byte(s.Value)); err != nil && !r.Force {
		return nil, tasks.UnexpectedValue.Of(err)
	}
	if err := wire.CheckSignal(c.Expected(), s.Name, []byte(s.Value)); err != nil && (r.MustDecode || r.Strict) {
		if !r.Strict && !wire.ShapeOf(c.Expected(), s.Name).Decodes([]byte(s.Value)) {
			return nil, cannotSignal(c.Origin.Key, err)
		}
		if !r.Force {
			return nil, tasks.UnexpectedValue.Of(err)
		}
	}
	if c.Workflow != nil && c.Workflow.Message.ID != "" {
		if err := o.checkTarget(); err != nil {
			return nil, err
		}
	}
	next, err := o.manager().Signal(ctx, task, s)
	switch {
	case err != nil:
		return nil, incomplete("the signal may still take effect", err)
	case next.FindSignal(s.ID) == nil: // the task has just finished, or has no room for another signal
		e := refusedBy(next, next.AcceptsSignal(task, s))
		e.Err = marked{e.Err, errOvertaken}
		return nil, e
	}
	return next, nil
}

func (o *Source) manager() *claim.Manager {
	return &claim.Manager{Store: o.Claims, Process: o.Actor, Timeout: o.Timeout}
}

// errOvertaken marks the refusal of a task that has finished, or has run out of room, since its claim was read.
var errOvertaken = errors.New("the task has just changed")

// marked is an error that also matches another, whose text it does not show.
type marked struct{ err, mark error }

func (m marked) Error() string   { return m.err.Error() }
func (m marked) Unwrap() []error { return []error{m.err, m.mark} }

// refusedBy returns the error for a signal that claim c cannot accept in its current state.
func refusedBy(c *claim.Claim, why error) tasks.Error {
	e := cannotSignal(cmp.Or(c.Origin.Key, c.ID), why) // an erased claim has no key
	switch {
	case c.Stopped(), c.Workflow != nil && c.Workflow.Undoing != "", c.FunctionFailed():
		e.Err = marked{e.Err, tasks.ErrSignalTooLate}
	case c.AwaitsMessage(), c.Workflow != nil: // as once Workflow.Continue has removed old signals
		e.Kind = tasks.Later
	}
	return e
}

func cannotSignal(task string, why error) tasks.Error {
	e := refusal(tasks.Refused, fmt.Sprintf("cannot signal task %q", task), why)
	if errors.Is(why, journal.ErrSignalTooLarge) {
		e.Kind = tasks.TooLarge
	}
	return e
}

// incomplete returns the error of an action that a failure has interrupted in the given state.
func incomplete(state string, cause error) error {
	return tasks.Error{Kind: tasks.Incomplete, Err: fmt.Errorf("%s: %w", state, cause), State: state}
}

// wake continues a workflow whose signal has arrived, by resending its stored message as a wake-up. A workflow without
// a stored message polls its claim instead. A wake-up never starts a run or creates a claim. It has a new MessageId,
// so that duplicate detection does not drop it.
func (o *Source) wake(ctx context.Context, c *claim.Claim) error {
	if !c.NeedsWakeUp() || c.Workflow.Message.ID == "" {
		return nil
	}
	if err := o.sendWakeUp(ctx, c); err != nil {
		state := "the signal is stored, but the workflow may not read it before its wait ends at " + c.Workflow.Wait.Until.UTC().Format(time.RFC3339)
		return incomplete(state, err)
	}
	return nil
}

func (o *Source) sendWakeUp(ctx context.Context, c *claim.Claim) error {
	if err := o.checkTarget(); err != nil {
		return err
	}
	encoded, err := o.Claims.Message(ctx, c.Workflow.Message.ID)
	if err != nil {
		return err
	}
	err = o.Bus.SendStored(ctx, o.Target(), encoded, map[string]string{
		delivery.PropertyWakeUp:   delivery.NewWakeUp(c.SignalCount()),
		delivery.PropertyNotAfter: c.NotAfter.UTC().Format(time.RFC3339Nano),
		delivery.PropertyRun:      strconv.Itoa(c.Run),
	})
	if err != nil {
		return QueueError{Entity: o.Target(), Send: true, Err: err}
	}
	return nil
}

// repeatSignal repeats the signal that a claim has stored under signalID, for an operator who lacks its idempotency
// key. It stores nothing, and sends the wake-up again if the workflow still needs one.
func (o *Source) repeatSignal(ctx context.Context, claimID, name, signalID string) (wire.SignalReceipt, error) {
	read, err := o.Claims.Record(claimID).Read(ctx)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return wire.SignalReceipt{}, err
	}
	c := &read.Claim
	s := c.FindSignal(signalID)
	if s == nil || cmp.Or(s.Name, name) != name || c.Origin == nil || c.Origin.Consumer != o.ConsumerName() {
		return wire.SignalReceipt{}, cannotSignal(claimID, fmt.Errorf("it has no stored signal %q with the id %q", name, signalID))
	}
	if err = o.wake(ctx, c); err == nil {
		o.logAction(ctx, "signal", c.ID, c.ID, c.TaskType, 1, "")
	}
	return wire.SignalReceipt{ExecutionID: c.ID, Name: name, SignalID: s.ID, AcceptedAt: s.At, Repeated: true}, err
}
