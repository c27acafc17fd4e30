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
	"oneeffect/internal/delivery"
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
	l := o.locate(setup, to)
	return o.signal(ctx, r, to.Key, func() (claim.Stored, error) { return l.find(ctx) })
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
	tasks, err := o.locate(setup, to).startedTasks(ctx)
	return len(tasks) > 0, err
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
}

// find returns the task's claim. It tries the present id first, and then former ids. If no claim exists, it
// returns a new claim that is not stored yet.
func (l *locator) find(ctx context.Context) (claim.Stored, error) {
	if strings.TrimSpace(l.to.Key) == "" {
		return claim.Stored{}, l.reject("the key is empty: pass the key of the task's message")
	}
	present, err := l.Claim(ctx, l.messageType, l.to.Key)
	if !errors.Is(err, message.ErrNotFound) && !present.Claim.AwaitsMessage() {
		return present, err
	}
	if l.messageType == "" && l.setup.TypeFrom != NoType {
		return present, l.reject("its message type is required: pass it or, if the messages have none, run the workers with -type-from none")
	}
	tasks, err := l.startedTasks(ctx)
	if err != nil {
		return present, err
	}
	if i := slices.IndexFunc(tasks, func(f Found) bool { return f.Type == l.to.MessageType && f.Key == l.to.Key }); i >= 0 {
		tasks = tasks[i : i+1]
	}
	if unfinished := slices.DeleteFunc(slices.Clone(tasks), func(f Found) bool { return f.Claim.Claim.Status == claim.StatusCompleted }); len(unfinished) > 0 {
		tasks = unfinished
	}
	switch {
	case len(tasks) > 1:
		return present, l.reject("%d tasks have this key: pass the message type and the full key of one, which taskctl find shows", len(tasks))
	case len(tasks) == 1:
		return l.moveSignals(ctx, l.presentID(tasks[0].Key), tasks[0].Claim.Claim.ID) // so that the new signal cannot overtake earlier ones
	case present.Claim.AwaitsMessage():
		return present, nil
	}
	return l.newClaim(ctx)
}

func (o *Operator) locate(setup registry.Setup, to Address) *locator {
	l := &locator{Operator: o, setup: setup, to: to, messageType: to.MessageType}
	if l.setup.Projections = nil; setup.TypeFrom == NoType {
		l.messageType = ""
	}
	return l
}

func (l *locator) presentID(key string) string { return ClaimID(l.ConsumerName(), l.messageType, key) }

// startedTasks returns the claims of started tasks that have the key and message type to which a signal is sent.
// It combines two searches. The index of business keys lists the claims under former ids, which would miss a signal
// stored under the present id. Find adds finished tasks, and events whose key the caller gave without the event's
// source as a prefix.
func (l *locator) startedTasks(ctx context.Context) (tasks []Found, _ error) {
	entries, err := l.Claims.KeyEntries(ctx, l.ConsumerName(), l.to.Key)
	if err != nil {
		return nil, err
	}
	found, err := Find(ctx, l.Records, []registry.Setup{l.setup}, l.to.Key, append(l.handlersOf(l.messageType), l.to.MessageType)...)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		stored, err := l.manager().StoredOnPrimary(ctx, e.ClaimID)
		if err != nil {
			return nil, err
		}
		found = slices.DeleteFunc(found, func(f Found) bool { return f.Claim.Claim.ID == e.ClaimID }) // Find may have read a lagging replica
		if stored != nil {
			found = append(found, Found{Type: stored.Claim.Origin.Type, Key: l.to.Key, Claim: stored})
		}
	}
	for _, f := range found {
		if is, err := l.isTask(ctx, f, entries); err != nil {
			return nil, err
		} else if is {
			tasks = append(tasks, f)
		}
	}
	return tasks, nil
}

// isTask reports whether f, a claim with the requested key, also has the requested message type. Comparing the types
// is not enough: a claim that was created before -type-from was set records the type as it was derived then.
func (l *locator) isTask(ctx context.Context, f Found, entries []claim.KeyEntry) (bool, error) {
	c := &f.Claim.Claim
	switch {
	case c.AwaitsMessage():
		return false, nil
	case f.Type == l.messageType, l.setup.TypeFrom == NoType, slices.Contains(entries, claim.KeyEntry{TaskID: l.presentID(f.Key), ClaimID: c.ID}):
		return true, nil
	case l.setup.TypeFrom == "" && f.Type == "" && c.Workflow != nil && !c.Stopped():
		return false, fmt.Errorf("cannot signal task %q: the workflow with this key has no message type: omit the type, and use the workers' -type-from", storable(l.to.Key))
	case l.setup.TypeFrom == "":
		return false, nil
	}
	if messageType, err := l.typeOfStored(ctx, c); !errors.Is(err, message.ErrNotFound) {
		return messageType == l.messageType, err
	}
	if c.Status == claim.StatusInProgress {
		return false, nil // it needs no wake-up: if the signal is meant for it, its next delivery fetches the signal
	}
	// The handler identifies a stopped task, unless one handler runs every type.
	return slices.Contains(l.handlersOf(l.messageType), c.TaskType) && (f.Type == "" || l.setup.Type == ""), nil
}

// typeOfStored returns the type that -type-from gives the message that a workflow stored for its last wait, or "".
// The error is message.ErrNotFound if no message is stored.
func (l *locator) typeOfStored(ctx context.Context, c *claim.Claim) (string, error) {
	stored, err := l.lastStoredMessage(ctx, c)
	if err != nil {
		return "", err
	}
	reader, err := readerOf(l.setup, []string{c.TaskType})
	if err != nil {
		return "", err
	}
	m, err := reader.read(ctx, delivery.Delivery{Metadata: stored.Metadata, CorrelationID: stored.CorrelationID, Body: stored.Body}) // m is zero if the message has no type
	return m.messageType, faultOnly(err)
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
	c := claim.Claim{ID: l.presentID(l.to.Key), TaskType: storable(name), Origin: origin, Status: claim.StatusInProgress, Run: 1}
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
