package decoder

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// Source names the queues or subscription from which a standalone worker receives.
type Source struct {
	Queue               string
	Topic, Subscription string
	RetryQueue          string
}

// Entity returns the path of the queue or subscription.
func (s Source) Entity() string {
	if s.Topic == "" {
		return s.Queue
	}
	return s.Topic + "/subscriptions/" + s.Subscription
}

// Flags returns the source as arguments of taskctl.
func (s Source) Flags() string {
	flags := "--queue " + s.Queue
	if s.Topic != "" {
		flags = "--topic " + s.Topic + " --subscription " + s.Subscription
	}
	if s.RetryQueue != "" {
		flags += " --retry-queue " + s.RetryQueue
	}
	return flags
}

// Consumer returns the default consumer name: the source's entity path. It is in lower case, because Service Bus
// entity names are case-insensitive.
func (s Source) Consumer() string { return strings.ToLower(s.Entity()) }

// Validate checks that s names one queue or one subscription.
func (s Source) Validate() error {
	switch {
	case (s.Topic == "") != (s.Subscription == ""):
		return errors.New("-topic and -subscription must be set together")
	case (s.Queue == "") == (s.Topic == ""):
		return errors.New("standalone mode needs one source: set either -queue, or -topic and -subscription")
	case strings.EqualFold(s.RetryQueue, s.Queue+s.Topic):
		return fmt.Errorf("-retry-queue %s is the source itself: name a separate queue, or omit the flag", s.RetryQueue)
	}
	return nil
}

// Options specify how messages are read.
type Options struct {
	Format      string
	Key         string // jq expression; empty: the format's default key
	KeyFunc     func(Message) (string, error)
	Type        string // the handler for all messages; if empty, each message's type selects its handler
	TypeFrom    string // a jq expression for a message's type, or NoType; if empty, Format defines the type
	Consumer    string // part of every claim id, so that different consumers share no claims
	Projections []Projection
	Unquoting   map[string]bool // the names of the handlers that decode JSON inside a JSON string themselves

	AllowNullKeyParts bool // accept a message although Key builds a null or missing value into its key
}

// Enabled reports whether the options select standalone mode.
func (o Options) Enabled() bool { return o.Format != "" && o.Format != FormatTask }

// MaxAge is how long after its first enqueue a message may run. Configuration
// validation requires claims to be retained for longer.
const MaxAge = execution.TaskLifetime

// Consumer decodes the messages of an existing queue, and routes each to a handler or a projection.
type Consumer struct {
	Log *slog.Logger // receives warnings; the default discards them

	options    Options
	format     format
	expression *jq.Expr
	nullParts  *jq.NullParts // nil if no key can have a null part
	typeFrom   *jq.Expr
	types      typeWatch
	scopes     scopeLog
	routes     map[string]*Projection // by task or event type; the value is nil if a handler runs that type

	warnedOfQuoted sync.Map // the names of the handlers that warnOfQuotedPayload has warned about
}

// NewConsumer validates the options against the names of the worker's handlers.
func NewConsumer(o Options, handlers []string) (*Consumer, error) {
	f, ok := formats[o.Format]
	if !ok {
		return nil, fmt.Errorf("-format %q: use %s or %s", o.Format, strings.Join(slices.Sorted(maps.Keys(formats)), ", "), FormatTask)
	}
	c := &Consumer{Log: slog.New(slog.DiscardHandler), options: o, format: f, routes: map[string]*Projection{}}
	c.scopes.grown = make(chan struct{}, 1)
	for _, name := range handlers {
		c.routes[name] = nil
	}
	var errs []error
	needsKey, paths := len(handlers) > 0, map[string]string{}
	for _, p := range o.Projections {
		errs = append(errs, p.validate())
		if c.routed(p.Type) {
			errs = append(errs, fmt.Errorf("projection %s: type %q already has a handler or projection: set a different Type", p.Container, p.Type))
		}
		if path, shared := paths[p.Container]; shared && path != p.PartitionKeyPath {
			errs = append(errs, fmt.Errorf("projection %s: PartitionKeyPath is both %s and %s", p.Container, path, p.PartitionKeyPath))
		}
		c.routes[p.Type], paths[p.Container], needsKey = &p, p.PartitionKeyPath, needsKey || !p.OwnKey
	}
	if o.Type != "" && !c.routed(o.Type) {
		errs = append(errs, fmt.Errorf("-type %s has no handler: use one of %q", o.Type, slices.Sorted(maps.Keys(c.routes))))
	}
	errs = append(errs, c.compileTypeFrom())
	switch {
	case o.Key != "" && o.KeyFunc != nil:
		errs = append(errs, errors.New("both -key and KeyFunc are set: remove one"))
	case o.Key != "":
		var err error
		if c.expression, err = jq.CompileKey(o.Key); err == nil {
			c.nullParts, err = c.expression.NullParts(), keyInputs(o.Format).Check(c.expression)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("-key %s: %w", o.Key, err))
		}
	case needsKey && o.KeyFunc == nil && f.keySource == "":
		errs = append(errs, fmt.Errorf("-format %s has no default key: set -key, for example to .body.orderId or .messageId", o.Format))
	}
	return c, errors.Join(errs...)
}

// Decode converts a message of the existing queue into a task for the worker.
func (c *Consumer) Decode(ctx context.Context, d delivery.Delivery) (worker.Task, error) {
	if isChild(d) {
		return c.decodeChild(d)
	}
	if isStart(d) {
		return c.decodeStart(d)
	}
	m, alreadyRead := ctx.Value(parsedKey{}).(parsed)
	if !alreadyRead {
		var err error
		if m, err = c.read(ctx, d); err != nil {
			return worker.Task{}, err
		}
	}
	if !c.routed(m.route) {
		return worker.Task{}, c.noHandler(ctx, d, m)
	}
	key, err := c.key(ctx, m.reading)
	if err != nil {
		return worker.Task{}, err
	}
	refusal, err := c.refusal(ctx, d, m, key)
	if err != nil {
		return worker.Task{}, err
	}
	compared, digits := m.payload, ""
	// Fingerprint the unquoted payload, so that an object matches the same object inside a JSON string.
	if c.unquotes(m) {
		compared, _ = content.Unquote(m.payload)
		digits = message.Digits(compared)
	}
	// The task type (the handler's name) is left empty, so that renaming a handler does not change the fingerprint.
	fingerprint, err := claim.Fingerprint("", compared)
	if err != nil {
		return worker.Task{}, invalid(err, "the payload is invalid"+seeDeadLetter)
	}
	formers, err := c.formerClaims(ctx, d, m, key)
	if err != nil {
		return worker.Task{}, err
	}
	unverified, err := c.unverifiedKey(ctx, d, key)
	if err != nil {
		return worker.Task{}, err
	}
	if refusal == nil { // types with an id would crowd out the others
		c.noteScopes(m, key)
		c.warnOfUniqueTypes(ctx, d, m)
	}
	c.warnOfQuotedPayload(ctx, m)
	notAfter := d.OriginalEnqueuedAt.Add(MaxAge)
	t := worker.Task{
		Task: message.Task{
			ExecutionID: ClaimID(c.options.Consumer, m.messageType, key), Type: m.route, Payload: m.payload,
			// After Deadline, a 429 or an outage fails the task instead of postponing it. Time in the queue counts too,
			// so with a short deadline, a message from a long backlog would fail at its first 429. Deadline is
			// therefore as late as possible: NotAfter, the last time at which the message may run.
			Deadline: notAfter, NotAfter: notAfter,
		},
		Source:      claim.ExistingQueue,
		Fingerprint: fingerprint,
		Digits:      digits,
		Origin:      &claim.Origin{Consumer: c.options.Consumer, Type: Storable(m.messageType), Key: Storable(key), MessageID: Storable(d.OriginalID), TypeFrom: c.options.TypeFrom != ""},
		BusinessKey: key,
		Formers:     formers,
		Refusal:     refusal,
		Advice:      advice,
		Body:        m.d.Body,
	}
	err = c.readReplay(&t, d, m.text)
	if !t.NeedsClaim && unverified {
		t.NeedsClaim, t.Advice = true, maps.Clone(advice)
		t.Advice[message.ClaimMissing] = unverifiedAdvice
	}
	return t, err
}

// advice has dead-letter descriptions by reason. They replace the worker's default descriptions, which are
// written for the orchestrator's executions.
var advice = map[string]string{
	message.TooOld:               "the message was first enqueued more than 21 days ago, so its claim may have been lost or forgotten: check the downstream, then replay it with an assertion or cancel its task",
	message.IdempotencyKeyReused: "an earlier message had the same type and key but a different payload: discard this one if it is a resend, replay it under a new key if it corrects one that failed without an effect, or give the worker a more specific -key",
}

// WithProjections returns a message handler that passes the events of projections to their projectors, and all
// other messages to w. The keys of projectors are container names.
func (c *Consumer) WithProjections(w *worker.Worker, projectors map[string]*projector.Projector) func(context.Context, delivery.Delivery) delivery.Settlement {
	return func(ctx context.Context, d delivery.Delivery) delivery.Settlement {
		if isOwnEnvelope(d) {
			return w.Handle(ctx, d)
		}
		m, err := c.read(ctx, d)
		if err != nil {
			return w.Reject(ctx, d, err)
		}
		p := c.routes[m.route]
		if c.leavesProjection(d, p) {
			return delivery.Reject(message.RepairRejected, "the edited event is no longer one of the projection that rejected it, so both could be applied: restore its type")
		}
		if p == nil {
			return w.Handle(context.WithValue(ctx, parsedKey{}, m), d)
		}
		var key string
		var unverified bool
		if !p.OwnKey {
			if key, err = c.key(ctx, m.reading); err == nil {
				unverified, err = c.unverifiedKey(ctx, d, key)
			}
			if err != nil {
				return w.Reject(ctx, d, err)
			}
		}
		refusal, err := c.refusal(ctx, d, m, key)
		if err != nil {
			return w.Reject(ctx, d, err)
		}
		event, err := p.event(m.payload, m.messageType, key)
		if err != nil {
			s := w.Reject(ctx, d, invalid(err, "the message is not a valid event for projection "+p.Container+seeDeadLetter))
			if event.Entity == invalidEntity && refusal == nil { // a repair must not be tied to a key that other events may share
				s.Receipts = d.ReceiptsWith(delivery.ReceiptRef{Container: p.Container, Entity: event.Entity, Key: event.Key, Digest: event.Digest})
			}
			return s
		}
		err = c.addFormers(ctx, d, m, key, p, &event)
		if err != nil {
			return w.Reject(ctx, d, err)
		}
		if refusal != nil {
			recorded := func() (bool, error) { return projectors[p.Container].Recorder.RecordedFrom(ctx, event, d.OriginalID) }
			if s, refused := w.Refuse(ctx, d, refusal, recorded); refused {
				return s
			}
		}
		c.noteScopes(m, key)
		c.warnOfUniqueTypes(ctx, d, m)
		if unverified {
			event.Effect = rejectUnverified
		}
		s := projectors[p.Container].Apply(ctx, d, event)
		if s.Action == delivery.DeadLetter {
			s.Type, s.Key = cmp.Or(m.route, m.messageType), strings.TrimPrefix(event.Key, ScopePrefix(m.messageType))
		}
		return s
	}
}

// parsed is a message whose envelope has been read.
type parsed struct {
	reading
	asSent      reading // the message before any JSON inside a JSON string was unquoted
	quoted      bool    // the payload is a string that holds JSON
	messageType string  // the message type that becomes part of the claim id or receipt key
	route       string  // the name of its handler or projection, if it has one
}

// parsedKey is the context key for a message that is already parsed, so that Decode need not parse it again.
type parsedKey struct{}

// read parses a message. If the payload is JSON inside a JSON string, read unquotes it only when the message is
// unusable as it is, because handlers and stored claims may depend on the quoted form.
func (c *Consumer) read(ctx context.Context, d delivery.Delivery) (parsed, error) {
	return c.readAs(ctx, c.format, d)
}

// readAs is read with a variant of the consumer's format.
func (c *Consumer) readAs(ctx context.Context, f format, d delivery.Delivery) (parsed, error) {
	r, err := f.open(d)
	if err != nil {
		return parsed{}, invalid(fmt.Errorf("read as -format %s: %w", c.options.Format, err), "the message does not match -format "+c.options.Format+seeDeadLetter)
	}
	if d.Slot != nil {
		// The concurrency limiter tracks the size of waiting messages. Give it the decompressed size.
		d.Slot.Size = max(d.Slot.Size, len(r.d.Body), len(r.payload))
	}
	m, err := c.classify(ctx, parsed{reading: r, asSent: r})
	if c.options.Format == FormatRaw {
		return m, err
	}
	unquoted, changed := r.unquoted()
	if changed && err == nil {
		err = c.checkUsable(ctx, m)
	}
	if changed && err != nil && FaultOnly(err) == nil {
		return c.classify(ctx, parsed{reading: unquoted, asSent: r})
	}
	m.quoted = changed && !bytes.Equal(r.payload, unquoted.payload)
	return m, err
}

// classify sets the message's type, and the name of the handler or projection that it is routed to.
func (c *Consumer) classify(ctx context.Context, m parsed) (parsed, error) {
	types, err := c.typesOf(ctx, m.d, m)
	if err != nil {
		return parsed{}, err
	}
	if len(types) > 0 {
		m.messageType = types[0]
	}
	if m.route = c.options.Type; m.route == "" {
		m.route = c.route(types)
	}
	return m, nil
}

func (c *Consumer) noHandler(ctx context.Context, d delivery.Delivery, m parsed) error {
	why := fmt.Sprintf("no handler for type %s: add a handler named %s, or set -type", message.Clip(strconv.Quote(m.messageType), message.MaxDescription/2), handlerName(m.messageType))
	if m.messageType == "" {
		why = fmt.Sprintf("no handler: the message has no %s: set -type to choose a handler", c.format.typeSource)
	}
	s := delivery.Reject(message.UnknownTaskType, message.Line(why))
	key, err := c.key(ctx, m.reading) // key is empty if the message has none
	if FaultOnly(err) != nil {
		return err
	}
	var refusal *worker.Refusal
	if key != "" { // another worker would get the message as a scheduled retry, which is not checked
		if refusal, err = c.refusal(ctx, d, m, key); err != nil {
			return err
		}
	}
	s.Type, s.Key = m.messageType, key
	var formers worker.Formers
	// With d.InPlace, a delivery count of 1 does not prove a first delivery. Another worker may have given the message
	// back with an AMQP release, which does not raise the count.
	if seenBefore := d.Count > 1 || d.InPlace || d.MessageID != d.OriginalID; seenBefore && s.Key != "" {
		// Another worker, which does have a handler for this type, may have started the task. The dead letter
		// therefore carries the claim's id.
		s.Claim = ClaimID(c.options.Consumer, m.messageType, key)
		formers, err = c.formerClaims(ctx, d, m, key)
		if err != nil {
			return err
		}
	}
	types, err := c.typesOf(ctx, m.d, m)
	if err != nil {
		return err
	}
	return &worker.DecodeError{
		DeadLetter: s, Summary: s.Description, Formers: formers, Refusal: refusal,
		Handlers: slices.Compact(slices.Collect(c.format.routeNames(types))), NotAfter: d.OriginalEnqueuedAt.Add(MaxAge),
	}
}

// route returns the name of the handler or projection for the first of the types that has one, or "".
func (c *Consumer) route(types []string) string {
	for name := range c.format.routeNames(types) {
		if c.routed(name) {
			return name
		}
	}
	return ""
}

// HandlerNames returns the names under which a handler for a message type of the named format may be registered.
func HandlerNames(format, messageType string) []string {
	return slices.Collect(formats[format].routeNames([]string{messageType}))
}

// routeNames yields the names under which a handler or projection for these types may be registered, in order
// of precedence.
func (f format) routeNames(types []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, messageType := range types {
			if !yield(messageType) {
				return
			}
			name := dotted(messageType)
			if !yield(name) || !yield(handlerName(messageType)) {
				return
			}
			// A .NET type also matches its class name without the namespace. Generic types are excluded: the last
			// part of Fault<Order> is Order, but the message is not an Order.
			if f.dotNet && !strings.Contains(messageType, "[") && !yield(name[strings.LastIndexByte(name, '.')+1:]) {
				return
			}
		}
	}
}

func (c *Consumer) routed(name string) bool {
	_, ok := c.routes[name]
	return ok
}

// Storable returns text in a form that a claim can store. Only text that is too long or not UTF-8 is changed.
func Storable(text string) string {
	if len(text) <= message.MaxDescription && utf8.ValidString(text) {
		return text
	}
	return message.Line(text)
}

// invalid returns the error of a message that can never be processed. cause may quote the message, so it appears only
// in the dead letter's description. summary is logged instead.
func invalid(cause error, summary string) error {
	s := delivery.Reject(message.InvalidMessage, message.Line(cause.Error()))
	s.Private = true
	return &worker.DecodeError{DeadLetter: s, Summary: summary}
}

const seeDeadLetter = ": see the dead letter"
