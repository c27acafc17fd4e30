package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// SignalRequest describes a signal to send to a task's workflow.
type SignalRequest struct {
	Name  string
	Value jsontext.Value // an empty Value is sent as null
	Key   string         // optional idempotency key
	Force bool           // accept a value that sets none of the fields that the workflow expects

	// MustDecode rejects a value that the waiting workflow could not decode and would ignore, and without Force an empty
	// one. Such a value is otherwise accepted with a warning, so set MustDecode if the caller does not show warnings.
	MustDecode bool
}

// SignalError reports that sending a signal failed. Unless Incomplete is set, the signal was not stored.
type SignalError struct {
	Err        error
	Unexpected bool   // the value has none of the fields that the workflow expects; SignalRequest.Force skips this check
	Temporary  bool   // the task may accept the signal later, such as once Workflow.Continue removes old signals
	TooLate    bool   // the task has finished, or will end without reading another signal
	Incomplete bool   // the signal may still take effect; repeat the request with the same key
	State      string // set if the signal was stored but its wake-up was not sent: Err's text without the cause

	overtaken bool // between the read of its claim and the write, the task finished or ran out of room for signals
}

func (e SignalError) Error() string { return e.Err.Error() }
func (e SignalError) Unwrap() error { return e.Err }

// ErrSignalKeyReused is wrapped by the SignalError for a repeat that has another value.
var ErrSignalKeyReused = errors.New("this idempotency key was used")

// Signal stores a signal in a claim, and sends a wake-up if the workflow needs one. It succeeds only after both
// (claim/C17). The result has Repeated set if the claim already had a signal with the same name and idempotency key,
// even if the task has finished since.
func (o *Operator) Signal(ctx context.Context, claimID string, r SignalRequest) (wire.SignalReceipt, error) {
	return o.signal(ctx, r, &claimAddress{Operator: o, id: claimID})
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
	*Operator
	id      string
	locator *locator // set once the claim is known to be a placeholder
}

func (a *claimAddress) find(ctx context.Context, s journal.Signal) (claim.Stored, error) {
	read, err := a.Claims.Record(a.id).Read(ctx)
	if origin := read.Claim.Origin; errors.Is(err, message.ErrNotFound) || err == nil && (origin == nil || origin.Consumer != a.ConsumerName()) {
		return read, cannotSignal(a.id, fmt.Errorf("consumer %q has no such claim: check the source, and that the message has run", a.ConsumerName()))
	}
	if read.Claim.AwaitsMessage() {
		a.locator = a.locatorOf(&read.Claim)
		return a.locator.find(ctx, s)
	}
	return read, err
}

func (a *claimAddress) forward(ctx context.Context, placeholder *claim.Claim, s journal.Signal) (*claim.Claim, error) {
	// There is no locator if find read the task's own claim. That claim has since expired, and a placeholder has
	// replaced it.
	if a.locator == nil {
		a.locator = a.locatorOf(placeholder)
	}
	return a.locator.forward(ctx, placeholder, s)
}

func (a *claimAddress) shared() bool { return a.locator != nil && a.locator.shared() }

// locatorOf returns a locator that finds the task for which a placeholder claim holds signals, by the key and message
// type that the placeholder records.
func (o *Operator) locatorOf(placeholder *claim.Claim) *locator {
	setup, _ := o.WorkflowSetup()
	setup.Consumer = o.ConsumerName()
	l := o.locate(setup, Address{Key: placeholder.Origin.Key, MessageType: placeholder.Origin.Type, Untyped: placeholder.Origin.Type == ""})
	l.presentID = placeholder.ID
	return l
}

// signal stores a signal in its recipient's claim, and sends a wake-up if the workflow needs one.
func (o *Operator) signal(ctx context.Context, r SignalRequest, to recipient) (wire.SignalReceipt, error) {
	s, err := journal.NewSignal(r.Name, r.Value, r.Key, o.Name)
	if err != nil {
		return wire.SignalReceipt{}, SignalError{Err: err}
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
			return wire.SignalReceipt{}, SignalError{Err: fmt.Errorf("the signal may not have reached its task: %w", err), Incomplete: true}
		}
		warning = c.SignalWarning(s)
	}
	stored := *c.FindSignal(s.ID)
	switch {
	case c.Status == claim.StatusInProgress && c.Withholds(stored), c.Status == claim.StatusFailed && (c.Withholds(stored) || c.SignalRun() > max(c.Run, stored.Run)):
		err = cannotSignal(c.Origin.Key, errors.New("the signal with this idempotency key was sent before the payload was repaired: if it also applies to the new payload, send it with another key"))
	case !stored.SameValue(s):
		err = cannotSignal(c.Origin.Key, fmt.Errorf("%w for signal %q with another value: use a new key only if this is a separate signal", ErrSignalKeyReused, s.Name))
	default:
		err = o.wake(ctx, c)
	}
	return wire.SignalReceipt{ExecutionID: c.ID, Name: s.Name, SignalID: s.ID, AcceptedAt: stored.At, Repeated: repeated, Warning: warning}, err
}

// Waiting returns up to limit tasks that wait for a signal. Tasks whose signal has arrived, but which no worker has
// continued yet, come first. The others follow in the order of their timeouts. The result more is true if the list
// may be incomplete; the list then has the most recently written claims.
func (o *Operator) Waiting(ctx context.Context, limit int) (tasks []claim.Stored, more bool, err error) {
	found, err := o.Records.Waiting(ctx, o.ConsumerName(), limit+1)
	tasks = slices.DeleteFunc(found.Claims, func(s claim.Stored) bool {
		return !s.Claim.AwaitsSignal() || s.Claim.Workflow == nil || s.Claim.Workflow.Wait.Awaited() == nil || s.Claim.Signalled() && !s.Claim.SignalledInTime()
	})
	tasks, more = tasks[:min(len(tasks), limit)], len(tasks) > limit || !found.Unsearched.IsZero()
	slices.SortFunc(tasks, func(a, b claim.Stored) int { return a.Claim.NotBefore.Compare(b.Claim.NotBefore) })
	return tasks, more, err
}

// StoredMessage returns the message of a workflow that waits for a signal, so that an operator can see
// what they approve. The error is message.ErrNotFound if the worker has stored none.
func (o *Operator) StoredMessage(ctx context.Context, c *claim.Claim) (delivery.Dead, error) {
	if !c.AwaitsSignal() {
		return delivery.Dead{}, message.ErrNotFound
	}
	return o.lastStoredMessage(ctx, c)
}

// lastStoredMessage is like StoredMessage, but also returns the message of a wait that has ended.
func (o *Operator) lastStoredMessage(ctx context.Context, c *claim.Claim) (delivery.Dead, error) {
	if c.Workflow == nil || c.Workflow.Message.ID == "" {
		return delivery.Dead{}, message.ErrNotFound
	}
	return o.readMessage(ctx, c.Workflow.Message.ID)
}

func (o *Operator) readMessage(ctx context.Context, id string) (delivery.Dead, error) {
	encoded, err := o.Claims.Message(ctx, id)
	if err != nil {
		return delivery.Dead{}, err
	}
	return o.Bus.ReadStored(encoded)
}

// storeSignal validates the new signal s, adds it to claim c in Cosmos DB, and returns the updated claim.
func (o *Operator) storeSignal(ctx context.Context, c *claim.Claim, s journal.Signal, r SignalRequest) (*claim.Claim, error) {
	task := claim.Execution{ID: c.ID, TaskType: c.TaskType, Origin: c.Origin, Run: c.Run}
	if err := c.AcceptsSignal(task, s); err != nil {
		return nil, refusedBy(c, err)
	}
	if err := wire.CheckSignalFields(c.Expected(), s.Name, []byte(s.Value)); err != nil && !r.Force {
		return nil, SignalError{Err: err, Unexpected: true}
	}
	if err := wire.CheckSignal(c.Expected(), s.Name, []byte(s.Value)); err != nil && r.MustDecode {
		if !wire.ShapeOf(c.Expected(), s.Name).Decodes([]byte(s.Value)) {
			return nil, cannotSignal(c.Origin.Key, err)
		}
		if !r.Force {
			return nil, SignalError{Err: err, Unexpected: true}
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
		return nil, SignalError{Err: fmt.Errorf("the signal may still take effect: %w", err), Incomplete: true}
	case next.FindSignal(s.ID) == nil: // the task has just finished, or has no room for another signal
		e := refusedBy(next, next.AcceptsSignal(task, s))
		e.overtaken = true
		return nil, e
	}
	return next, nil
}

func (o *Operator) manager() *claim.Manager {
	return &claim.Manager{Store: o.Claims, Process: o.Name, Timeout: o.Timeout}
}

// refusedBy returns the error for a signal that claim c cannot accept in its current state.
func refusedBy(c *claim.Claim, why error) SignalError {
	e := cannotSignal(cmp.Or(c.Origin.Key, c.ID), why) // an erased claim has no key
	e.TooLate = c.Stopped() || c.Workflow != nil && c.Workflow.Undoing != "" || c.FunctionFailed()
	e.Temporary = !e.TooLate && (c.AwaitsMessage() || c.Workflow != nil)
	return e
}

func cannotSignal(task string, why error) SignalError {
	return SignalError{Err: fmt.Errorf("cannot signal task %q: %w", task, why)}
}

// wake continues a workflow whose signal has arrived, by resending its stored message as a wake-up. A workflow without
// a stored message polls its claim instead. A wake-up never starts a run or creates a claim. It has a new MessageId,
// so that duplicate detection does not drop it.
func (o *Operator) wake(ctx context.Context, c *claim.Claim) error {
	if !c.NeedsWakeUp() || c.Workflow.Message.ID == "" {
		return nil
	}
	if err := o.sendWakeUp(ctx, c); err != nil {
		state := "the signal is stored, but the workflow may not read it before its wait ends at " + c.Workflow.Wait.Until.UTC().Format(time.RFC3339)
		return SignalError{Err: fmt.Errorf("%s: %w", state, err), Incomplete: true, State: state}
	}
	return nil
}

func (o *Operator) sendWakeUp(ctx context.Context, c *claim.Claim) error {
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
