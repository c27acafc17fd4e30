package queues

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// This file checks that a worker would run a start's message, and that a producer's message for the same work would be
// its duplicate.

// checkHandler returns an error unless the caller or a registered worker has the handler.
func (o *Source) checkHandler(setup registry.Setup, name string) error {
	registered, _ := o.WorkflowSetup()
	switch {
	case slices.Contains(setup.Types, name), slices.Contains(registered.Types, name):
		return nil
	case len(registered.Types) == 0:
		return tasks.Later.Errorf("%w: no worker of consumer %q has registered a handler: check the source, or start its worker", errStartLater, o.ConsumerName())
	}
	return rejectStart("no worker has a handler for type %q: the handlers are %q", name, registered.Types)
}

// mayWake reports whether the source's workers may have been scaled to zero for longer than registry.Retention, and the
// caller can send them a message. That requires settings of its own, which taskctl and the console lack.
func (o *Source) mayWake(setup registry.Setup, r StartRequest) bool {
	return len(o.Fleet.Of(o.From.Entity())) == 0 && setup.Format != "" && !r.Receiving && o.startQueue() != ""
}

// inferType adds -type to the settings of a caller that relies on the registration for it, if the workers have recorded
// only messages without a type. Otherwise the repeat would have another message type, and be a second task.
func (o *Source) inferType(ctx context.Context, setup registry.Setup, handler string) (registry.Setup, error) {
	scopes, err := o.Records.Scopes(ctx)
	recorded, _ := o.locate(setup, tasks.Ref{}, reading).knownTypes(scopes)
	if setup.Type == "" && slices.Equal(recorded, []string{""}) {
		setup.Type = handler
	}
	return setup, err
}

// checkQueue returns an error unless the workers receive a start's message, as far as their registrations show.
func (o *Source) checkQueue(ctx context.Context, setup registry.Setup, r StartRequest) error {
	source := o.From.Entity()
	switch {
	case o.startQueue() == "":
		return rejectStart("the subscription has no queue for the task's message: give its workers -retry-queue")
	case setup.FinishOnly || o.Fleet.FinishingQueue(source) != "":
		return tasks.Later.Errorf("%w: a worker has -finish-only, as before a rollback: repeat the start once the workers run without that flag", errStartLater)
	case !r.Receiving && o.Fleet.CheckTarget(source, o.From.RetryQueue) != nil:
		return tasks.Later.Errorf("%w: no worker of %s reads queue %q: omit the caller's -retry-queue (Config.RetryQueue), or set it to that of the workers", errStartLater, source, o.From.RetryQueue)
	}
	return o.Claims.CheckFormat(ctx)
}

// checkHandlerAsType rejects a handler's name as the message type, if producers send that handler only other types. The
// task would not be recognised as a duplicate of their messages. Neither would one without a type, if theirs need one.
func (l *locator) checkHandlerAsType(handler string) error {
	if l.to.Untyped && l.setup.Type == "" && l.setup.TypeFrom != decoder.NoType {
		return l.reject("the workers have no -type, so they run no message without a type: omit the message type, or pass that of the producer's messages")
	}
	name := l.messageType // that of the handler, or its old one
	recorded, _ := l.knownTypes(l.scopes)
	recorded = slices.DeleteFunc(recorded, func(t string) bool { return !l.selects(t, name) && l.setup.Type != handler })
	if len(recorded) == 0 || slices.Contains(recorded, name) || name != handler && l.checkHandler(l.setup, name) != nil {
		return nil
	}
	return l.reject("the messages of handler %q have the types %q: pass one of those as the message type, or a producer's message with this key would run too", name, recorded)
}

// checkSpelling rejects a message type that differs only in case or punctuation from one that the workers have recorded
// for the same handler, under its present or its old name.
func (l *locator) checkSpelling(r StartRequest) error {
	recorded, _ := l.knownTypes(l.scopes)
	i := slices.IndexFunc(recorded, func(t string) bool {
		return t != "" && l.selects(t, r.Type, r.MessageType) && strings.EqualFold(withoutPunctuation(t), withoutPunctuation(l.messageType))
	})
	switch {
	case i >= 0 && !slices.Contains(recorded, l.messageType):
		return l.reject("workers have recorded the message type %q, not %q: pass that type, or a producer's message with this key would run too", recorded[i], l.messageType)
	case l.messageType == r.Type: // two handlers' names may differ only in case
		return nil
	}
	return l.checkCase()
}

// versionSuffix matches the end of "order.v2", "order-v2.1" and "orderV2", but not that of "ipv6" or "report.2027".
var versionSuffix = regexp.MustCompile(`([._-][vV]|V)\d+([._]\d+)*$`)

// checkVersionSuffix rejects a default message type that is new, and differs from a recorded one only by a version
// suffix. Its handler may have been renamed, and a repeat of an earlier start would then be a second task.
func (l *locator) checkVersionSuffix() error {
	recorded, _ := l.knownTypes(l.scopes)
	recorded = append(startedTypes(l.scopes, l.ConsumerName()), recorded...)
	name := versionSuffix.ReplaceAllString(l.messageType, "")
	i := slices.IndexFunc(recorded, func(t string) bool { return versionSuffix.ReplaceAllString(t, "") == name })
	if i < 0 || name == "" || slices.Contains(recorded, l.messageType) {
		return nil
	}
	return l.reject("the message type would default to %q, but earlier tasks have %q, so a repeat of one would run twice: keep the key, and state the message type "+
		"(Start.MessageType in Go, --message-type in taskctl): %[2]q if the handler was renamed, or %[1]q if it does other work", l.messageType, recorded[i])
}

func withoutPunctuation(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) }), "")
}

// keyWarning returns why no event of a producer has the key of a new task, or "". The text does not depend on the key.
func (l *locator) keyWarning(r StartRequest) string {
	if r.Scheduled || !lacksScope(l.setup, l.to.Key) {
		return ""
	}
	return "the key lacks an event's source or topic, so a producer's event for the same work would run too: if there is such a producer, start tasks under the source or topic, a space and the id"
}
