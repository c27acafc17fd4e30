package standalone

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/registry"
	"oneeffect/internal/wire"
)

// Address identifies a task by its message, which may not have arrived yet.
type Address struct {
	Key         string
	MessageType string // not needed if the workers run with -type-from none
}

// SignalKey sends a signal to the workflow whose message has the given key and type. If the task has no claim yet,
// the signal is stored until the message arrives (claim/C29). setup describes how the workers read messages.
func (o *Operator) SignalKey(ctx context.Context, setup registry.Setup, to Address, r SignalRequest) (wire.SignalReceipt, error) {
	return o.locate(setup, to).signal(ctx, r)
}

// signal sends a signal to the task at the address.
func (l *locator) signal(ctx context.Context, r SignalRequest) (wire.SignalReceipt, error) {
	receipt, err := l.Operator.signal(ctx, r, l)
	if e, _ := errors.AsType[SignalError](err); e.overtaken { // another task may have the same address
		return l.Operator.signal(ctx, r, l)
	}
	return receipt, err
}

// SignalRegistered signals the workflow at an address, using the settings that the source's workers have registered.
func (o *Operator) SignalRegistered(ctx context.Context, to Address, r SignalRequest) (wire.SignalReceipt, error) {
	setup, found := o.WorkflowSetup()
	if !found {
		return wire.SignalReceipt{}, cannotSignal(storable(to.Key), fmt.Errorf("no worker of consumer %q has registered a workflow: check the source, or start its worker", o.ConsumerName()))
	}
	return o.SignalKey(ctx, setup, to, r)
}

// HasStarted reports whether the workers have -type-from, and SignalRegistered would find a started task at an address.
func (o *Operator) HasStarted(ctx context.Context, to Address) (bool, error) {
	setup, _ := o.WorkflowSetup()
	if setup.TypeFrom == "" {
		return false, nil
	}
	l := o.locate(setup, to)
	if _, err := l.receiver(ctx, ""); err != nil {
		return false, err
	}
	found, err := l.withKey(ctx)
	if err == nil {
		found, _, err = l.identify(ctx, found)
	}
	return len(found) > 0, err
}

// WorkflowSetup returns the newest setup that a worker of the source has registered, extended with the handlers of
// the other workers. found reports whether any of the handlers may be a workflow.
func (o *Operator) WorkflowSetup() (setup registry.Setup, found bool) {
	requires := map[string]int{}
	for _, r := range slices.Backward(o.Fleet.Current(o.Source.Entity())) {
		if r.Consumer != o.ConsumerName() {
			continue
		}
		for _, name := range r.Types {
			setup, requires[name] = r.Setup, max(requires[name], r.Requires[name])
			found = found || r.Requires[name] >= message.Format3
		}
	}
	setup.Types, setup.Requires = slices.Sorted(maps.Keys(requires)), requires
	return setup, found
}

// locator finds the claim of the task that an Address identifies. The claim has either the task's present id, which
// workers derive now, or a former id, which an earlier release or configuration derived from the same message.
type locator struct {
	*Operator
	setup       registry.Setup
	to          Address
	messageType string // the message type from which the workers' current settings derive the claim id
	presentID   string

	present *claim.Stored    // the claim with presentID when it was last read, or nil
	entries []claim.KeyEntry // the key index when it was last read
}

func (o *Operator) locate(setup registry.Setup, to Address) *locator {
	l := &locator{Operator: o, setup: setup, to: to, messageType: to.MessageType}
	if l.setup.Projections = nil; setup.TypeFrom == NoType {
		l.messageType = ""
	}
	l.presentID = ClaimID(o.ConsumerName(), l.messageType, to.Key)
	return l
}

// find returns the claim that gets the signal with the given id. In order of precedence, that is:
//
//  1. the started task that already has the signal,
//  2. the started task with the present id,
//  3. a task with a former id,
//  4. a placeholder, which may not be stored yet.
func (l *locator) find(ctx context.Context, signalID string) (none claim.Stored, _ error) {
	if strings.TrimSpace(l.to.Key) == "" {
		return none, l.reject("the key is empty: pass the key of the task's message")
	}
	switch receiver, err := l.receiver(ctx, signalID); {
	case err != nil:
		return none, err
	case receiver != nil:
		return *receiver, nil
	case l.presentStarted():
		return *l.present, nil
	case l.present == nil && l.messageType == "" && l.setup.TypeFrom != NoType:
		return none, l.reject("its message type is required: pass it or, if the messages have none, run the workers with -type-from none")
	}
	found, err := l.withKey(ctx)
	if err != nil {
		return none, err
	}
	switch key, err := l.fullKey(ctx, found); {
	case err != nil:
		return none, err
	case key != l.to.Key:
		*l = *l.locate(l.setup, Address{Key: key, MessageType: l.to.MessageType})
		return l.find(ctx, signalID)
	}
	switch task, err := l.formerTask(ctx, slices.DeleteFunc(found, func(f Found) bool { return f.Key != l.to.Key })); {
	case err != nil:
		return none, err
	case task != nil:
		return l.prepare(ctx, &task.Claim, signalID)
	case l.present != nil:
		return *l.present, nil
	}
	return l.newClaim(ctx)
}

// receiver reads the claim with the present id and the key index. It returns the started task at the address that
// already has the signal with the given id, or nil.
func (l *locator) receiver(ctx context.Context, signalID string) (_ *claim.Stored, err error) {
	present, err := l.Claims.Record(l.presentID).Read(ctx)
	if l.present = &present; errors.Is(err, message.ErrNotFound) || err == nil && !l.presentStarted() {
		l.present, err = l.manager().StoredOnPrimary(ctx, l.presentID)
	}
	switch {
	case err != nil:
		return nil, err
	case l.presentStarted() && l.present.Claim.FindSignal(signalID) != nil:
		return l.present, nil
	case l.presentStarted() && l.setup.TypeFrom == "":
		return nil, nil
	}
	// Read the index second: a task is listed there before a signal leaves the placeholder for it.
	if l.entries, err = l.Claims.KeyEntries(ctx, l.ConsumerName(), l.to.Key); err != nil {
		return nil, err
	}
	for _, e := range l.entries {
		if !e.IsFormerOf(l.presentID) {
			continue
		}
		switch task, err := l.manager().StoredOnPrimary(ctx, e.ClaimID); {
		case err != nil:
			return nil, err
		case task == nil || task.Claim.FindSignal(signalID) == nil:
		case l.present != nil && l.present.Claim.FindSignal(signalID) != nil:
			return task, l.manager().WithdrawSignal(ctx, l.presentID, signalID) // so that no other task gets it too
		default:
			return task, nil
		}
	}
	return nil, nil
}

func (l *locator) presentStarted() bool { return l.present != nil && !l.present.Claim.AwaitsMessage() }

// indexed reports whether the key index lists a claim under the address.
func (l *locator) indexed(claimID string) bool {
	return slices.Contains(l.entries, claim.KeyEntry{TaskID: l.presentID, ClaimID: claimID})
}

// fullKey returns the key of the tasks at the address. It is longer than the address's key if the caller has named an
// event without its source. found has the claims with that key.
func (l *locator) fullKey(ctx context.Context, found []Found) (string, error) {
	if !slices.ContainsFunc(found, func(f Found) bool { return f.Key != l.to.Key }) {
		return l.to.Key, nil
	}
	tasks, _, err := l.identify(ctx, found)
	if unfinished := slices.DeleteFunc(slices.Clone(tasks), func(f Found) bool { return f.Claim.Claim.Status == claim.StatusCompleted }); len(unfinished) > 0 {
		tasks = unfinished
	}
	switch {
	case err != nil || len(tasks) == 0 || slices.ContainsFunc(tasks, func(f Found) bool { return f.Key == l.to.Key }):
		return l.to.Key, err
	case slices.ContainsFunc(tasks, func(f Found) bool { return f.Key != tasks[0].Key }):
		return "", l.reject("%d tasks have this key: pass the full key of one, which taskctl find shows", len(tasks))
	}
	return tasks[0].Key, nil
}

// currentClaim reads a claim from the primary replica, or returns message.ErrNotFound.
func (o *Operator) currentClaim(ctx context.Context, id string) (claim.Stored, error) {
	switch stored, err := o.manager().StoredOnPrimary(ctx, id); {
	case err != nil:
		return claim.Stored{}, err
	case stored == nil:
		return claim.Stored{}, fmt.Errorf("read claim %s: %w", id, message.ErrNotFound)
	default:
		return *stored, nil
	}
}

// forward is called after a signal was stored in a placeholder, and returns the claim that has the signal now. A worker
// may have just continued the task under a former id, and missed the signal. That worker has written the key index first.
func (l *locator) forward(ctx context.Context, placeholder *claim.Claim, signalID string) (*claim.Claim, error) {
	entries, err := l.Claims.KeyEntries(ctx, l.ConsumerName(), l.to.Key)
	if !slices.ContainsFunc(entries, func(e claim.KeyEntry) bool { return e.IsFormerOf(l.presentID) }) {
		return placeholder, err
	}
	task, err := l.find(ctx, signalID)
	if err == nil && task.Claim.FindSignal(signalID) == nil {
		err = errors.New("the task has just finished, or has no room for it")
	}
	return &task.Claim, err
}

// handlersOf returns the names under which a handler for messageType may be registered, in order of precedence.
func (l *locator) handlersOf(messageType string) []string {
	if l.setup.Type != "" {
		return []string{l.setup.Type}
	}
	return slices.Collect(formats[l.setup.Format].routeNames([]string{messageType}))
}

// newClaim builds a claim to hold a signal that arrives before the task's message. It returns an error if no
// workflow would ever read the signal.
func (l *locator) newClaim(ctx context.Context) (none claim.Stored, _ error) {
	s, names := l.setup, l.handlersOf(l.messageType)
	i := slices.IndexFunc(names, func(name string) bool { return slices.Contains(s.Types, name) })
	name := names[max(i, 0)]
	switch {
	case i < 0 && len(s.Types) > 0:
		return none, l.reject("it has no claim, and message type %q has no handler: check the type; the handlers are %q", l.messageType, s.Types)
	case i >= 0 && s.Requires[name] < message.Format3:
		return none, l.reject("the handler of type %q is not a workflow, so it reads no signals: register it with HandleWorkflow", name)
	case (s.Format == FormatCloudEvents || s.Format == FormatEventGrid) && s.Key == "" && !s.KeyFunc && !strings.Contains(l.to.Key, " "):
		return none, l.reject("it has no claim, so its full key is required: pass the event's source or topic, a space and its id")
	}
	if s.TypeFrom == "" && l.messageType == name {
		if err := l.checkNotHandlerName(ctx); err != nil {
			return none, err
		}
	}
	origin := &claim.Origin{Consumer: l.ConsumerName(), Type: storable(l.messageType), Key: storable(l.to.Key)}
	c := claim.Claim{ID: l.presentID, TaskType: storable(name), Origin: origin, Status: claim.StatusInProgress, Run: 1}
	return claim.Stored{Claim: c, WrittenAt: time.Now().UTC().Truncate(time.Second)}, nil
}

// checkNotHandlerName returns an error if the caller seems to have passed a handler's name as the message type:
// workers have recorded message types for that handler, and none of them equals its name.
func (l *locator) checkNotHandlerName(ctx context.Context) error {
	scopes, err := l.Records.Scopes(ctx)
	var seen []string
	for _, scope := range scopes {
		if scope.Consumer == l.setup.Consumer && slices.Contains(l.handlersOf(scope.Type), l.messageType) {
			seen = append(seen, scope.Type)
		}
	}
	if len(seen) > 0 && !slices.Contains(seen, l.messageType) {
		return l.reject("%q is the name of a handler, whose messages have the type %q: pass that as the message type", l.messageType, seen[0])
	}
	return err
}

func (l *locator) reject(format string, args ...any) error {
	return cannotSignal(storable(l.to.Key), fmt.Errorf(format, args...))
}
