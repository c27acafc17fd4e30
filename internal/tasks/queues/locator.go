package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// signal sends a signal to the task whose message has the key and type in l.to.
func (l *locator) signal(ctx context.Context, r tasks.SignalRequest) (wire.SignalReceipt, error) {
	if child, err := l.childAt(ctx, l.to); err != nil {
		return wire.SignalReceipt{}, err
	} else if child != "" {
		return l.signalClaim(ctx, child, r)
	}
	receipt, err := l.Source.signal(ctx, r, l)
	if errors.Is(err, errOvertaken) {
		// The chosen task has just finished, or its claim has no room for more signals. Try again, because another task
		// may have the same key and type.
		return l.Source.signal(ctx, r, l)
	}
	return receipt, err
}

// locator finds the claim of the task that a key and message type identify. The claim usually has the task's present id, which
// workers derive now. The files former*.go deal with the exceptions.
type locator struct {
	*Source
	setup       registry.Setup
	to          tasks.Ref
	messageType string // the message type from which the workers' current settings derive the claim id
	presentID   string
	thorough    bool   // search all running claims if no task is found by id; costly, so only for operators
	verb        verb   // what the task is sought for
	handler     string // the handler, if the task is sought for a start

	// The method survey sets the fields below, each time that it reads Cosmos DB.
	present *claim.Stored            // the claim with presentID, or nil
	entries []claim.BusinessKeyEntry // the workflows that the key index (see claim.BusinessKeyEntry) lists for to.Key
	tasks   []Found                  // the started tasks with the requested key and message type
	others  []Found                  // the other claims with that key
	unknown bool                     // a task that is not in tasks may be running with that key and type
	scopes  []registry.Scope         // what workers have recorded, if the search needed that
}

// A verb is an action for which a locator seeks a task. Only a signal requires a workflow.
type verb int

const (
	signalling verb = iota
	reading
	cancelling
	erasing
	starting
	marking
)

func (o *Source) locate(setup registry.Setup, to tasks.Ref, v verb) *locator {
	l := &locator{Source: o, setup: setup, to: to, messageType: to.MessageType, verb: v}
	if l.setup.Projections = nil; setup.TypeFrom == decoder.NoType {
		l.messageType = ""
	}
	l.presentID = decoder.ClaimID(o.ConsumerName(), l.messageType, to.Key)
	return l
}

// find returns the claim that gets a signal: that of a started task, or else a placeholder, which may not be stored yet.
func (l *locator) find(ctx context.Context, s journal.Signal) (none claim.Stored, _ error) {
	err := l.survey(ctx)
	if err != nil {
		return none, err
	}
	task, err := l.taskToSignal(ctx, s)
	switch stored := cmp.Or(task, l.present); {
	case err != nil:
		return none, err
	case stored != nil:
		return *stored, nil
	}
	return l.newClaim(ctx)
}

// survey reads the claim with l.presentID into l.present, and collects in l.tasks the started tasks that have the
// requested key and message type.
func (l *locator) survey(ctx context.Context) error {
	if strings.TrimSpace(l.to.Key) == "" {
		return l.reject("the key is empty: pass the key of the task's message")
	}
	l.present, l.entries, l.tasks, l.others, l.unknown = nil, nil, nil, nil, false
	read := l.surveyInOrder
	if l.verb == starting {
		read = l.surveyForStart
	}
	if err := read(ctx); err != nil {
		return err
	}
	return l.useFullKey(ctx)
}

// surveyInOrder is the part of survey that reads Cosmos DB, for anything but a start.
func (l *locator) surveyInOrder(ctx context.Context) (err error) {
	// Without -type-from, one read may be enough: if a task has started under the present id, no other task matches.
	if l.setup.TypeFrom == "" {
		switch present, err := l.Claims.Record(l.presentID).Read(ctx); {
		case err == nil && !present.Claim.AwaitsMessage():
			l.present, l.tasks = &present, []Found{{Type: l.messageType, Key: l.to.Key, Claim: &present}}
			return nil
		case err != nil && !errors.Is(err, message.ErrNotFound):
			return err
		}
	}
	if l.present, err = l.manager().StoredOnPrimary(ctx, l.presentID); err != nil {
		return err
	}
	if l.lacksMessageType() {
		if err := l.checkUntyped(ctx); err != nil {
			return err
		}
	}
	return l.collectTasks(ctx)
}

// lacksMessageType reports whether the caller may have forgotten the message type.
func (l *locator) lacksMessageType() bool {
	return l.present == nil && l.messageType == "" && l.setup.TypeFrom != decoder.NoType
}

// useFullKey handles a caller that passed only an event's id, although the full key is "SOURCE ID" or "TOPIC ID". If
// the search found only tasks with such a longer key, useFullKey repeats the search with that key.
func (l *locator) useFullKey(ctx context.Context) error {
	exact := slices.DeleteFunc(slices.Clone(l.tasks), func(f Found) bool { return f.Key != l.to.Key })
	if len(exact) > 0 || len(l.tasks) == 0 {
		l.tasks = exact
		return nil
	}
	if unfinished := slices.DeleteFunc(slices.Clone(l.tasks), func(f Found) bool { return f.Claim.Claim.Stopped() }); len(unfinished) > 0 {
		l.tasks = unfinished
	}
	if slices.ContainsFunc(l.tasks, func(f Found) bool { return f.Key != l.tasks[0].Key }) {
		return l.reject("%d tasks have this key: only the full key selects one", len(l.tasks))
	}
	l.to.Key = l.tasks[0].Key
	l.presentID = decoder.ClaimID(l.ConsumerName(), l.messageType, l.to.Key)
	return l.survey(ctx)
}

// currentClaim reads a claim from the primary replica, or returns message.ErrNotFound.
func (o *Source) currentClaim(ctx context.Context, id string) (claim.Stored, error) {
	switch stored, err := o.manager().StoredOnPrimary(ctx, id); {
	case err != nil:
		return claim.Stored{}, err
	case stored == nil:
		return claim.Stored{}, fmt.Errorf("read claim %s: %w", id, message.ErrNotFound)
	default:
		return *stored, nil
	}
}

// handlersOf returns the names under which a handler for messageType may be registered, in order of precedence.
func (l *locator) handlersOf(messageType string) []string {
	if l.setup.Type != "" {
		return []string{l.setup.Type}
	}
	return decoder.HandlerNames(l.setup.Format, messageType)
}

// newClaim builds a claim to hold a signal or a cancel that arrives before the task's message. It returns an error if
// no worker would ever read that claim.
func (l *locator) newClaim(ctx context.Context) (none claim.Stored, _ error) {
	s, names := l.setup, l.handlersOf(l.messageType)
	i := slices.IndexFunc(names, func(name string) bool { return slices.Contains(s.Types, name) })
	name := names[max(i, 0)]
	if err := l.rejectChildKey(ctx); err != nil {
		return none, err
	}
	switch {
	case i < 0 && len(s.Types) > 0:
		return none, l.reject("it has no claim, and message type %q has no handler: check the type; the handlers are %q", l.messageType, s.Types)
	case i >= 0 && s.Requires[name] < registry.RequiresWorkflow && l.verb == signalling:
		return none, l.reject("the handler of type %q is not a workflow, so it reads no signals: register it with HandleWorkflow", name)
	case lacksScope(s, l.to.Key):
		return none, l.reject("it has no claim, so its full key is required: pass the event's source or topic, a space and its id")
	}
	if s.TypeFrom == "" && l.messageType == name {
		if err := l.checkNotHandlerName(ctx); err != nil {
			return none, err
		}
	}
	if err := l.checkCase(); err != nil {
		return none, err
	}
	return claim.Stored{Claim: l.earlyClaim(name), WrittenAt: time.Now().UTC().Truncate(time.Second)}, nil
}

// earlyClaim is the part of newClaim that checks nothing.
func (l *locator) earlyClaim(handler string) claim.Claim {
	origin := &claim.Origin{Consumer: l.ConsumerName(), Type: decoder.Storable(l.messageType), Key: decoder.Storable(l.to.Key), TypeFrom: l.setup.TypeFrom != ""}
	return claim.Claim{ID: l.presentID, TaskType: decoder.Storable(handler), Origin: origin, Status: claim.StatusInProgress, Run: 1}
}

// lacksScope reports whether the workers derive keys from an event's source or topic and its id, and key has no such form.
func lacksScope(s registry.Setup, key string) bool {
	return (s.Format == decoder.FormatCloudEvents || s.Format == decoder.FormatEventGrid) && s.Key == "" && !s.KeyFunc && !strings.Contains(key, " ")
}

// checkNotHandlerName returns an error if the caller seems to have passed a handler's name as the message type. For
// example, the caller passes "ship", but workers with -type ship have only recorded the message type "OrderPlaced".
func (l *locator) checkNotHandlerName(ctx context.Context) error {
	scopes, err := l.Records.Scopes(ctx)
	var seen []string
	for _, scope := range scopes {
		if scope.Consumer == l.setup.Consumer && slices.Contains(l.handlersOf(scope.Type), l.messageType) {
			seen = append(seen, scope.Type)
		}
	}
	if len(seen) > 0 && !slices.Contains(seen, l.messageType) {
		if seen[0] == "" {
			return l.reject("%q is the name of a handler, whose messages have no type: pass an empty message type", l.messageType)
		}
		return l.reject("%q is the name of a handler, whose messages have the type %q: pass that as the message type", l.messageType, seen[0])
	}
	return err
}

func (l *locator) reject(format string, args ...any) error {
	return l.rejection(fmt.Errorf(format, args...))
}

// rejection returns the error for an address that names no task to which the locator's verb applies.
func (l *locator) rejection(why error) tasks.Error {
	switch l.verb {
	case signalling:
		return cannotSignal(decoder.Storable(l.to.Key), why)
	case starting:
		return tasks.Error{Kind: tasks.InvalidTask, Err: why}
	case reading:
		return refusal(tasks.Invalid, "cannot read the task", why)
	case cancelling:
		return cannotCancel(l.taskName(), why)
	case erasing:
		return refusal(tasks.Refused, "cannot erase the task", why)
	default:
		return refusal(tasks.Refused, "cannot mark "+l.taskName()+" as done", why)
	}
}

// refusal returns an error of the given kind, or NotFound if that is why.
func refusal(kind tasks.Kind, action string, why error) tasks.Error {
	if errors.Is(why, tasks.ErrNoTask) {
		kind = tasks.NotFound
	}
	return tasks.Error{Kind: kind, Err: fmt.Errorf("%s: %w", action, why)}
}
