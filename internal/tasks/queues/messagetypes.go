package queues

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// A claim's id depends on the message type. So a signal or cancel with a wrong type misses its task, and one without a
// type may reach another task with the same key. This file checks a type against those that the source is known to have.

// MessageTypes returns the message types that workers have recorded for the source, followed by the handlers that none
// of them selects. "" stands for messages without a type. With -type-from none, the result is empty.
func (o *Source) MessageTypes(ctx context.Context) ([]string, error) {
	return o.messageTypes(ctx, o.setup())
}

func (o *Source) messageTypes(ctx context.Context, setup registry.Setup) ([]string, error) {
	scopes, err := o.Records.Scopes(ctx)
	recorded, unusedHandlers := o.locate(setup, tasks.Ref{}, reading).knownTypes(scopes)
	return append(recorded, unusedHandlers...), err
}

// knownTypes returns the source's recorded message types, and the handlers that none of those selects.
func (l *locator) knownTypes(scopes []registry.Scope) (recorded, unusedHandlers []string) {
	if l.setup.TypeFrom == decoder.NoType {
		return nil, nil
	}
	routed := l.setup.Type == "" && len(l.setup.Types) > 0
	for _, s := range scopes {
		// Under -type-from, workers also record the producer's own type. Leave it out if it cannot be a task's type.
		own := l.setup.TypeFrom != "" && (s.Type == "" || routed && !l.selects(s.Type, l.setup.Types...))
		if s.Consumer == l.ConsumerName() && !own {
			recorded = append(recorded, s.Type)
		}
	}
	for _, name := range l.setup.Types {
		if routed && !slices.ContainsFunc(recorded, func(t string) bool { return l.selects(t, name) }) {
			unusedHandlers = append(unusedHandlers, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(recorded))), unusedHandlers
}

// recordStartType lets Find reach a task that is about to be started, whatever handlers the workers have later. It
// makes a request only for a message type that is not in l.scopes.
func (l *locator) recordStartType(ctx context.Context) error {
	scope := registry.Scope{Consumer: registry.StartsOf(l.ConsumerName()), Type: l.messageType}
	if l.messageType == "" || slices.Contains(l.scopes, scope) {
		return nil
	}
	return l.Records.AddScopes(ctx, []registry.Scope{scope})
}

// startedTypes returns the message types that recordStartType has recorded for a consumer.
func startedTypes(scopes []registry.Scope, consumer string) (types []string) {
	for _, s := range scopes {
		if s.Consumer == registry.StartsOf(consumer) {
			types = append(types, s.Type)
		}
	}
	return types
}

// selects reports whether one of the handlers may serve the message type.
func (l *locator) selects(messageType string, handlers ...string) bool {
	return slices.ContainsFunc(l.handlersOf(messageType), func(name string) bool { return slices.Contains(handlers, name) })
}

// checkUntyped returns an error unless the empty message type means a message without a type: the caller has stated
// that, or workers have recorded no other kind of message.
func (l *locator) checkUntyped(ctx context.Context) error {
	types, err := l.messageTypes(ctx, l.setup)
	if err != nil {
		return err
	}
	return l.checkUntypedAmong(types)
}

// checkUntypedAmong is checkUntyped for a caller that has the result of MessageTypes.
func (l *locator) checkUntypedAmong(types []string) error {
	if l.setup.TypeFrom == "" && (l.to.Untyped || slices.Equal(types, []string{""})) {
		return nil
	}
	return l.requireType(types)
}

// checkUnambiguous returns an error if the caller has omitted the message type, although the source has several.
func (l *locator) checkUnambiguous(ctx context.Context) error {
	if l.messageType != "" || l.to.Untyped || l.setup.TypeFrom == decoder.NoType {
		return nil
	}
	types, err := l.messageTypes(ctx, l.setup)
	if err != nil || len(types) < 2 {
		return err
	}
	return l.requireType(types)
}

func (l *locator) requireType(known []string) error {
	if IsChildKey(l.to.Key) {
		return l.reject("%w", errNoChild)
	}
	fix := "pass it"
	if len(known) > 0 {
		fix += fmt.Sprintf("; this source has %q", known)
	}
	if l.setup.TypeFrom == "" && l.setup.Type != "" {
		fix += "; for a message without a type, use taskctl with --message-type '', or select that in the console"
	}
	return l.reject("its message type is required: %s", fix)
}

// checkCase returns an error if the message type differs only in case from a recorded one. Under -type-from, that may
// be the producer's own type instead, so a signal, whose sender would drop it if rejected, is not checked then.
func (l *locator) checkCase() error {
	recorded, _ := l.knownTypes(l.scopes)
	i := slices.IndexFunc(recorded, func(t string) bool { return strings.EqualFold(t, l.messageType) })
	if i < 0 || slices.Contains(recorded, l.messageType) || l.setup.TypeFrom != "" && l.verb == signalling {
		return nil
	}
	return l.reject("message types are case-sensitive, and workers have recorded %q, not %q: pass that type", recorded[i], l.messageType)
}

// typeWarning returns why no message may ever have the requested type, or "".
func (l *locator) typeWarning(ctx context.Context) string {
	scopes, err := l.Records.Scopes(ctx)
	if err != nil {
		return "the message type could not be checked: " + err.Error()
	}
	recorded, unusedHandlers := l.knownTypes(scopes)
	if len(recorded) == 0 && l.setup.Type != "" && l.setup.TypeFrom != decoder.NoType {
		return decoder.UnrecordedType(l.setup.Format, l.setup.TypeFrom) + "; a message with this key and another type still runs"
	}
	if len(recorded) == 0 || slices.Contains(recorded, l.messageType) || l.selects(l.messageType, unusedHandlers...) {
		return ""
	}
	return fmt.Sprintf("workers have recorded the message types %q, but not %q: a message with this key and another type still runs", recorded, l.messageType)
}
