package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/jq"
	"oneeffect/internal/message"
	"oneeffect/internal/projector"
	"oneeffect/internal/worker"

	"github.com/go-json-experiment/json/jsontext"
)

// MaxAge is how long after its first enqueue a message may run. Configuration
// validation requires claims to be retained for longer.
const MaxAge = execution.NotAfterAfter

// Consumer decodes deliveries and routes them to a handler or a projection.
type Consumer struct {
	// Set these before the first call to Handle.
	Worker     *worker.Worker
	Projectors map[string]*projector.Projector // by container

	options    Options
	format     format
	expression *jq.Expr
	routes     map[string]*Projection // by name; nil for a handler
}

// NewConsumer validates the options against the names of the worker's handlers.
func NewConsumer(o Options, handlers []string) (*Consumer, error) {
	f, ok := formats[o.Format]
	if !ok {
		return nil, fmt.Errorf("-format %q: use %s or %s", o.Format, strings.Join(slices.Sorted(maps.Keys(formats)), ", "), FormatTask)
	}
	c := &Consumer{options: o, format: f, routes: map[string]*Projection{}}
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
	switch {
	case o.Key != "" && o.KeyFunc != nil:
		errs = append(errs, errors.New("both -key and KeyFunc are set: remove one"))
	case o.Key != "":
		var err error
		if c.expression, err = jq.CompileStrict(o.Key); err == nil {
			err = keyInputs(o.Format).Check(c.expression)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("-key %s: %w", o.Key, err))
		}
	case needsKey && o.KeyFunc == nil && f.keySource == "":
		errs = append(errs, fmt.Errorf("-format %s has no default key: set -key, for example to .body.orderId or .messageId", o.Format))
	}
	return c, errors.Join(errs...)
}

// Handle processes one delivery.
func (c *Consumer) Handle(ctx context.Context, d delivery.Delivery) delivery.Settlement {
	m, err := c.decode(ctx, d)
	if err != nil {
		s := c.reject(ctx, d, err)
		if errors.Is(err, errNoHandler) && m.key != "" {
			s.Claim = ClaimID(c.options.Consumer, m.messageType, m.key)
		}
		return s
	}
	if p := c.routes[m.route]; p != nil {
		event, err := p.event(m.payload, m.messageType, m.key)
		if err != nil {
			return c.reject(ctx, d, privateError{err, "the message is not a valid event for projection " + p.Container + seeDeadLetter})
		}
		return c.Projectors[p.Container].Apply(ctx, d, event)
	}
	in, err := c.input(d, m)
	if err != nil {
		return c.reject(ctx, d, err)
	}
	s := c.Worker.Process(ctx, d, in)
	if s.Action == delivery.DeadLetter {
		s.Claim = in.Task.ExecutionID
		switch s.Reason { // the worker's advice is about executions
		case message.TooOld:
			s.Description = "the message was first enqueued more than 21 days ago, so its claim may have expired: check the downstream, then replay it with an assertion or discard it"
		case message.IdempotencyKeyReused:
			s.Description = "an earlier message had the same type and key but a different payload: discard this one if it is a resend, or use a more specific -key"
		}
	}
	return s
}

// decoded is a message that has a route.
type decoded struct {
	route       string
	messageType string // the first listed type
	key         string
	payload     jsontext.Value
}

var errNoHandler = errors.New("no handler")

func (c *Consumer) decode(ctx context.Context, d delivery.Delivery) (decoded, error) {
	text := toUTF8(d.Body, d.ContentType)
	e, err := c.format.read(d, text)
	if err != nil {
		return decoded{}, privateError{
			fmt.Errorf("read as -format %s: %w", c.options.Format, err), "the message does not match -format " + c.options.Format + seeDeadLetter,
		}
	}
	if e.payload == nil {
		e.payload = jsontext.Value("null")
	}
	m := decoded{payload: e.payload}
	if len(e.types) > 0 {
		m.messageType = e.types[0]
	}
	m.route = cmp.Or(c.options.Type, c.route(e.types))
	p, ok := c.routes[m.route]
	switch {
	case !ok && m.messageType == "":
		err = fmt.Errorf("%w: the message has no %s: set -type to choose a handler", errNoHandler, c.format.typeSource)
	case !ok:
		err = fmt.Errorf("%w for type %q: add a handler named %s, or set -type", errNoHandler, m.messageType, handlerName(m.messageType))
	case p == nil || !p.OwnKey:
		m.key, err = c.key(ctx, d, text, e)
	}
	if seenBefore := d.Count > 1 || d.MessageID != d.OriginalID; !ok && seenBefore {
		// A worker that had the handler may have started the task. Without a key, none has.
		m.key, _ = c.key(ctx, d, text, e)
	}
	return m, err
}

// route returns the route of the first type that has one, or "".
func (c *Consumer) route(types []string) string {
	for _, messageType := range types {
		if c.routed(messageType) {
			return messageType
		}
		name := handlerName(messageType)
		if c.routed(name) {
			return name
		}
		// A generic type ends with its argument, but Fault<Order> is not an Order.
		if class := name[strings.LastIndexByte(name, '.')+1:]; c.format.dotNet && !strings.Contains(messageType, "[") && c.routed(class) {
			return class
		}
	}
	return ""
}

func (c *Consumer) routed(name string) bool {
	_, ok := c.routes[name]
	return ok
}

// handlerName converts a message type to a task type, whose only punctuation is . _ -
func handlerName(messageType string) string {
	return strings.Join(strings.FieldsFunc(strings.TrimPrefix(messageType, "urn:message:"), func(r rune) bool {
		return r < utf8.RuneSelf && !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != '-'
	}), ".")
}

func (c *Consumer) input(d delivery.Delivery, m decoded) (worker.Input, error) {
	fingerprint, err := claim.Fingerprint("", m.payload) // without the handler's name
	run, _ := strconv.Atoi(property(d.Properties, delivery.PropertyRun))
	notAfter := d.OriginalEnqueuedAt.Add(MaxAge)
	return worker.Input{
		Task: message.Task{
			ExecutionID: ClaimID(c.options.Consumer, m.messageType, m.key), Type: m.route, Payload: m.payload,
			// An earlier deadline would fail a queue's old backlog at the first 429.
			Deadline: notAfter, NotAfter: notAfter,
			Run: max(run, 1), Asserted: property(d.Properties, delivery.PropertyAsserted) == "true", NewKey: property(d.Properties, delivery.PropertyNewKey) == "true",
		},
		Fingerprint: fingerprint,
		Origin:      &claim.Origin{Consumer: c.options.Consumer, Type: storable(m.messageType), Key: storable(m.key), MessageID: storable(d.OriginalID)},
	}, err
}

// storable returns text unchanged, unless it is too long for a claim or not UTF-8.
func storable(text string) string {
	if len(text) <= message.MaxDescription && utf8.ValidString(text) {
		return text
	}
	return message.Line(text)
}

// privateError is an error that may quote the message, with a summary that does not.
type privateError struct {
	error
	summary string
}

const seeDeadLetter = ": see the dead letter"

// reject dead-letters a message that reached neither a claim nor a receipt.
func (c *Consumer) reject(ctx context.Context, d delivery.Delivery, err error) delivery.Settlement {
	s := delivery.Reject(message.UnknownTaskType, message.Line(err.Error()))
	if !errors.Is(err, errNoHandler) {
		s.Reason, s.Private = message.InvalidMessage, true // the cause may quote the body
	}
	description := s.Public()
	if private, ok := errors.AsType[privateError](err); ok {
		description = private.summary
	}
	c.Worker.Log.LogAttrs(ctx, slog.LevelWarn, "message not processed", slog.String("message", d.MessageID),
		slog.String("settlement", s.Action.String()), slog.String("reason", s.Reason), slog.String("description", description))
	return s
}
