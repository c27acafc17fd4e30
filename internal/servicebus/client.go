// Package servicebus is the adapter to Azure Service Bus. Nothing else in the
// product knows the SDK, and nothing of it leaves this package.
//
//	message.Message ──Sender──▶ queue or topic
//	queue or subscription ──Receiver──▶ handler ──message.Settlement──▶ broker
//
//	S1   A message is requested only when a handler slot is free. One that arrives
//	     between two receives is released without increasing its delivery count. A
//	     waiting message frees its slot. So does one whose work is recorded, for at most
//	     as many messages as there are slots.
//	S2   A lock is renewed from the time of receipt, by the monotonic clock. Losing it
//	     does not interrupt the handler: the redelivery finds the recorded outcome.
//	S3   Lock renewal stops before a message is settled. Settlement continues after the
//	     work is cancelled, and has a timeout. A failure is counted and logged, and
//	     redelivery repairs it.
//	S4   A scheduled retry message is sent before the original is completed, so a crash
//	     in between leaves two messages, never none. It uses no delivery count, and is
//	     not created if the lock has expired. It carries the number of consecutive
//	     failures, for backoff. If it cannot be sent, the message is retried in place. It
//	     is never sent to a topic.
//	S5   Run returns once its context is cancelled and everything it started has stopped.
//	     Handlers are cancelled, with ErrStopping, only after the grace period. A message
//	     in transit at that moment is returned, not left locked.
//	S6   Run continues after any broker error: it backs off, logs the remedy and retries.
//	S7  The trace context travels as traceparent, tracestate and Diagnostic-Id.
//	    It is read from traceparent, else from Diagnostic-Id.
//	S8   A receiver logs one warning, with the remedy, when it cannot receive, and one
//	     line when it recovers. It recovers within a minute of the broker, without a
//	     restart. An unresponsive link is replaced within Silence; messages sent on it
//	     are redelivered when their locks expire.
//	S9   Throttling, reported by the broker or through Throttle, halves the concurrency.
//	     It recovers when the throttling stops.
//	S10  Each delivery has a span that is a child of the sender's span and linked to it.
//	     Sends, settlements and scheduled retries have their own spans. With telemetry
//	     off, no telemetry data is created.
//	S11  On an entity that requires sessions, each slot handles one session, and receives
//	     a message only after settling the previous one. A session is released when it is
//	     empty, when it has used its share, or when a message's state is unknown. That
//	     message is then redelivered before later ones.
package servicebus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	nometric "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	notrace "go.opentelemetry.io/otel/trace/noop"
)

// DefaultSendTimeout bounds a Send whose caller has no nearer deadline.
const DefaultSendTimeout = 20 * time.Second

// maxApplicationID is what the data-plane SDKs allow, so that one name fits all.
const maxApplicationID = 24

// Options say where the namespace is and who is calling.
type Options struct {
	// Either ConnectionString, or Namespace (its full host name) and Credential.
	ConnectionString string
	Namespace        string
	Credential       azcore.TokenCredential

	ApplicationID string        // how the broker tells clients apart; at most 24 characters
	SendTimeout   time.Duration // bound of one Send with all its retries; zero means DefaultSendTimeout

	// NewConn, if set, makes the connections: for websockets and for tests.
	NewConn func(ctx context.Context) (net.Conn, error)

	// Management, if set, carries the requests of a Manager.
	Management policy.Transporter

	// All optional: without them nothing is logged, traced or counted. The trace
	// context travels all the same.
	Log        *slog.Logger
	Tracer     trace.Tracer
	Meter      metric.Meter
	Propagator propagation.TextMapPropagator
}

// Client is one connection to a namespace, made when it is first needed and made
// again when it is lost. Its senders and receivers share it.
type Client struct {
	sdk         *azservicebus.Client
	connect     func() (*azservicebus.Client, error) // prepares another connection
	identity    *credential
	sendTimeout time.Duration
	log         *slog.Logger
	tracer      trace.Tracer
	propagator  propagation.TextMapPropagator
	meter       metric.Meter
	instruments instruments
	peer        []attribute.KeyValue // the namespace, as spans name it

	mu        sync.Mutex // guards the maps; never held over I/O
	senders   map[string]*Sender
	receivers map[*pump]struct{} // running receivers
}

// Dial prepares a client. It does no I/O: an address that does not answer shows
// at the first operation.
func Dial(o Options) (*Client, error) {
	if err := o.check(); err != nil {
		return nil, fmt.Errorf("prepare Service Bus client: %w", err)
	}
	identity := &credential{TokenCredential: o.Credential}
	if o.Credential != nil {
		o.Credential = identity
	}
	sdk, err := o.connect()
	if err != nil {
		return nil, fmt.Errorf("prepare Service Bus client: %w", err)
	}
	c := &Client{
		sdk:         sdk,
		connect:     o.connect,
		receivers:   make(map[*pump]struct{}),
		identity:    identity,
		sendTimeout: cmp.Or(o.SendTimeout, DefaultSendTimeout),
		log:         o.Log,
		tracer:      o.Tracer,
		propagator:  o.Propagator,
		meter:       o.Meter,
		peer:        o.peer(),
		senders:     make(map[string]*Sender),
	}
	if c.log == nil {
		c.log = slog.New(slog.DiscardHandler)
	}
	if c.tracer == nil {
		c.tracer = notrace.Tracer{}
	}
	if c.propagator == nil {
		c.propagator = propagation.TraceContext{}
	}
	if c.meter == nil {
		c.meter = nometric.Meter{}
	}
	if c.instruments, err = newInstruments(c.meter); err != nil {
		return nil, fmt.Errorf("prepare Service Bus client: %w", err)
	}
	return c, nil
}

func (o Options) check() error {
	var errs []error
	switch token := o.Namespace != "" && o.Credential != nil; {
	case o.ConnectionString == "" && !token:
		errs = append(errs, errors.New("give either a connection string, or a namespace (NAME.servicebus.windows.net) and a credential"))
	case o.ConnectionString != "" && (o.Namespace != "" || o.Credential != nil):
		errs = append(errs, errors.New("give either a connection string, or a namespace and a credential, not both"))
	}
	if len(o.ApplicationID) > maxApplicationID {
		errs = append(errs, fmt.Errorf("application id %q has %d characters, %d are allowed", o.ApplicationID, len(o.ApplicationID), maxApplicationID))
	}
	if o.SendTimeout < 0 {
		errs = append(errs, fmt.Errorf("send timeout is %v, it must not be negative", o.SendTimeout))
	}
	return errors.Join(errs...)
}

// connect makes the SDK's client. Its retries are there to repair links, not to
// decide how long anyone waits: the caller's deadline does that, in a loop of
// ours around them (Sender) or by trying again (Receiver).
//
//   - MaxRetries must not be off. The SDK repairs a dead link only on the way from
//     one attempt to the next: with a single attempt it would use the dead link for ever.
//   - The defaults wait 4, 12 and 28 seconds between attempts, which is longer than
//     every budget we have. These wait about 0.25, 0.75 and 1.75.
//   - Settling ignores all of this and uses the defaults; see settle.go.
func (o Options) connect() (*azservicebus.Client, error) {
	options := &azservicebus.ClientOptions{
		ApplicationID: o.ApplicationID,
		RetryOptions: azservicebus.RetryOptions{
			MaxRetries:    3,
			RetryDelay:    250 * time.Millisecond,
			MaxRetryDelay: 5 * time.Second,
		},
	}
	if o.NewConn != nil {
		options.NewWebSocketConn = func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			return o.NewConn(ctx)
		}
	}
	if o.ConnectionString != "" {
		return azservicebus.NewClientFromConnectionString(o.ConnectionString, options)
	}
	return azservicebus.NewClient(o.Namespace, o.Credential, options)
}

// Close ends the connection and every sender and receiver with it. End the
// receivers' Run first: a message that is not settled by then stays locked.
func (c *Client) Close(ctx context.Context) error {
	return translate("close Service Bus client", c.sdk.Close(ctx))
}

// Sender returns the sender of a queue or topic, the same one every time.
func (c *Client) Sender(entity string) (*Sender, error) {
	if entity == "" {
		return nil, errors.New("open sender: the name of a queue or topic is missing")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.senders[entity]; s != nil {
		return s, nil
	}
	sdk, err := c.sdk.NewSender(entity, nil)
	if err != nil {
		return nil, translate("open sender of "+entity, err)
	}
	s := &Sender{client: c, entity: entity, station: c.newStation(entity), sdk: sdk, attaching: make(chan struct{}, 1)}
	c.senders[entity] = s
	return s, nil
}
