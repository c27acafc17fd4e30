package oneeffect

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/telemetry"
	"oneeffect/internal/wiring/workersvc"
)

// Config configures a [Worker]. It needs a Service Bus namespace and a Cosmos DB account.
// Every other field has a default, which its zero value selects.
//
// A line break at the end of a credential or an address is ignored. [Worker.Run] and [ConfigFromEnv] also remove it from
// the AZURE_, OTEL_ and proxy variables of the process, which other libraries read.
//
// Error messages name a field by its worker flag, which the field's comment shows. To set a flag that has no field, such
// as -lease or -pause-poll, create the Config with [ConfigFromEnv], [ConfigFromArgs] or [ConfigFromFlags].
//
// To read several sources, give each Worker a copy of one Config with another source. The workers of a process share
// their health probes if they have the same ProbeAddress, and their telemetry exporters if they have the same ID.
type Config struct {
	// ServiceBusNamespace (-servicebus-namespace) is the host name of the Service Bus namespace, which the worker
	// accesses with Credential. It is required unless ServiceBusConnectionString is set.
	ServiceBusNamespace string
	// ServiceBusConnectionString (SERVICEBUS_CONNECTION_STRING) connects to Service Bus with a key, and takes
	// precedence over ServiceBusNamespace. By default the worker uses that namespace and Credential.
	ServiceBusConnectionString string
	// ServiceBusWebSockets (-servicebus-websockets) connects to Service Bus over WebSockets on port 443. The default
	// is AMQP on port 5671.
	ServiceBusWebSockets bool
	// CosmosEndpoint (-cosmos-endpoint) is the URL of the Cosmos DB account. It is required.
	CosmosEndpoint string
	// CosmosKey (COSMOS_KEY) is the key of the Cosmos DB account. By default the worker uses Credential.
	CosmosKey string

	// Queue (-queue) is the queue from which the worker receives. The default is the orchestrator's queue, "tasks".
	// Standalone mode (see Format) has no default: set either Queue, or Topic and Subscription.
	Queue string
	// EventsTopic (-events-topic) is the topic to which the worker publishes completion events. The default is
	// "task-events". In standalone mode, the default is to publish none.
	EventsTopic string
	// SendTo (-send-to) lists the queues and topics to which the worker's code sends. The worker checks its right to
	// send to each, and taskctl doctor reports the result. By default none of them is checked.
	SendTo []string
	// Database (-cosmos-database) is the Cosmos DB database that contains the claims and the projections. The default
	// is "oneeffect".
	Database string
	// ClaimsContainer (-claims-container) is the container that stores each task's claim. The default is "claims".
	ClaimsContainer string
	// Keep (-keep) is how long a finished task's data stays, such as its key, result and labels. The default is 30 days.
	// On an existing queue, a running worker then replaces the claim with a marker, which still recognises a duplicate.
	Keep time.Duration
	// Forget (-forget) is how long the key of a completed or cancelled task of an existing queue is remembered. By default
	// that is for good. Set it only if you reuse keys, or must not retain their hashes: an order that is resent after
	// Forget is charged again. It is at least Keep, and at most 60 years.
	Forget time.Duration

	// Format (-format) specifies how messages are decoded, and is one of the Format constants. The default is
	// [FormatTask], or [FormatJSON] for a worker that has only projections. Every format but FormatTask selects
	// standalone mode, in which the worker reads an existing queue or subscription. The fields from Topic to KeyFunc
	// require that mode.
	Format string
	// Topic (-topic) is the topic from which the worker receives, through Subscription. By default the worker receives
	// from Queue.
	Topic string
	// Subscription (-subscription) is the worker's subscription to Topic. It has no default, and is required if Topic
	// is set.
	Subscription string
	// RetryQueue (-retry-queue) is a queue of this consumer's own for scheduled retries, timers and children. By
	// default a queue receives its own retries, and a subscription's message stays locked until its retry.
	//
	// If the source is a queue, replays and the wake-ups of signals still go to the source, where another consumer
	// would take them for new messages. They go to RetryQueue if the source is a subscription, or while a worker has
	// FinishOnly.
	RetryQueue string
	// FinishOnly (-finish-only) makes the worker receive only from RetryQueue, which it requires. The tasks that workers
	// have already received finish, and new messages stay on the source, so that another consumer can take over. The
	// source must not require sessions. By default the worker receives from both.
	FinishOnly bool
	// Type (-type) names the handler that runs every message. By default each message's type selects its handler.
	Type string
	// TypeFrom (-type-from) is a jq expression for a message's type, over the same inputs as Key. Messages are
	// duplicates only if both their type and their key are equal; "none" deduplicates by key alone. The default is the
	// type that Format defines, which is the Subject for FormatJSON and FormatRaw.
	TypeFrom string
	// Consumer (-consumer) is the name within which keys are deduplicated. Do not change it on a live queue: the worker
	// would not find its earlier claims, and a resent order would be charged again. The default is the queue's name or
	// "<topic>/subscriptions/<subscription>", in lower case.
	Consumer string
	// Key (-key) is a jq expression for a message's deduplication key, such as ".body.orderId". Choose a value that the
	// producer repeats when it resends. With a MessageID that is new on every send, a resent order is charged again.
	//
	// The expression's inputs are body, payload, properties, messageId, subject, correlationId and sessionId. The
	// default is the message id that Format defines. FormatJSON and FormatRaw define none, so their handlers require
	// Key or KeyFunc.
	Key string
	// AllowNullKeyParts (-strict-key=false) accepts a message although Key builds a null or missing value into its key,
	// as in `"\(.body.account)-\(.body.topUpId)"`. Two top-ups without an id are then duplicates, and the second is
	// dropped. By default the worker dead-letters such a message. It never checks the result of KeyFunc for that.
	AllowNullKeyParts bool
	// KeyFunc computes the deduplication key in Go. It must be deterministic. An error or an empty key dead-letters
	// the message. By default the worker uses Key; setting both is an error.
	KeyFunc func(Message) (string, error)

	// ID (-id) names this process in Service Bus, Cosmos DB and telemetry, in at most 24 bytes. The default is the
	// host name, or its last 24 bytes.
	ID string
	// Concurrency (-slots) limits how many tasks the worker runs at once. The default is 8.
	Concurrency int
	// MaxAttempts (-max-attempts) is how often a crash or an expired lease may interrupt a task before it fails. To
	// limit the retries of a failed call, use [WithAttempts]. The default is 8.
	MaxAttempts int
	// LockDuration (-lock) declares the lock duration of the queue or subscription, from which the worker derives its
	// lease and timeouts. It does not change the queue. By default the worker observes it on the first message.
	LockDuration time.Duration
	// ShutdownGrace (-grace) limits how long [Worker.Run] may take to return after its context is cancelled. The
	// default is 90 seconds, or up to 115 if a handler's timeout needs it.
	ShutdownGrace time.Duration
	// ProbeAddress (-probes) is the address on which the worker serves /livez and /readyz, such as ":8080". By default
	// they are not served.
	ProbeAddress string

	// HandlersFile (-handlers) is the path of a file of YAML handlers, which run in addition to the Go ones. By
	// default no file is read.
	HandlersFile string
	// HandlersYAML is the contents of a YAML handlers file, for use with go:embed. It takes precedence over
	// HandlersFile. By default the worker reads that file, if one is set.
	HandlersYAML []byte
	// Getenv resolves ${NAME} and "auth: env:NAME" in YAML handlers. The default is [os.Getenv].
	Getenv func(string) string

	// Credential is the Entra ID identity for Service Bus and Cosmos DB, where no key is set, and for YAML handlers
	// with "auth: entra:SCOPE". The default is the credential that AZURE_TOKEN_CREDENTIALS selects. If a credential is
	// needed, one of the two must be set.
	Credential azcore.TokenCredential
	// Logger receives the worker's log. The default is [slog.Default]. [ConfigFromEnv] sets a logger that writes to
	// standard error, in JSON (-log-format) and from the level info (-log-level). With such a Config, the OTEL_
	// variables also configure the export of logs.
	Logger *slog.Logger
	// TracerProvider records the worker's spans. By default none are recorded. If it is nil in a Config from
	// [ConfigFromEnv], the OTEL_ variables configure a provider.
	TracerProvider trace.TracerProvider
	// MeterProvider records the worker's metrics. By default none are recorded. If it is nil in a Config from
	// [ConfigFromEnv], the OTEL_ variables configure a provider.
	MeterProvider metric.MeterProvider

	// HTTPTransport carries the calls of YAML handlers and of [Worker.HTTPClient]. It must not retry requests. A
	// wrapper must pass on each request's context. By default the worker has its own connection pools, which honour
	// HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
	//
	// The worker uses copies of an *http.Transport, so that it can replace connections within 30 seconds and recognise
	// an expired client certificate. Any other RoundTripper manages its own connections.
	HTTPTransport http.RoundTripper
	// ServiceBusDialer opens AMQP connections, and takes precedence over ServiceBusWebSockets. By default the worker
	// dials the namespace's host.
	ServiceBusDialer func(context.Context) (net.Conn, error)
	// CosmosTransport carries Cosmos DB requests. An *http.Client implements it. The default is a connection pool that
	// is sized for Concurrency.
	CosmosTransport policy.Transporter

	parsed *workersvc.Config // set only if the Config was read from flags and environment variables
}

// bindings pairs the public fields of c with the corresponding fields of the internal configuration s.
func (c *Config) bindings(s *workersvc.Config) []binding {
	return []binding{
		bind(&c.ServiceBusNamespace, &s.Namespace),
		bind(&c.ServiceBusConnectionString, &s.ConnectionString),
		bind(&c.ServiceBusWebSockets, &s.WebSockets),
		bind(&c.CosmosEndpoint, &s.Endpoint),
		bind(&c.CosmosKey, &s.CosmosKey),
		bind(&c.Queue, &s.Queue),
		bind(&c.EventsTopic, &s.EventsTopic),
		bind(&c.Database, &s.Database),
		bind(&c.ClaimsContainer, &s.Containers.Claims),
		bind(&c.Format, &s.Format),
		bind(&c.Topic, &s.Topic),
		bind(&c.Subscription, &s.Subscription),
		bind(&c.RetryQueue, &s.RetryQueue),
		bind(&c.FinishOnly, &s.FinishOnly),
		bind(&c.Type, &s.Type),
		bind(&c.TypeFrom, &s.TypeFrom),
		bind(&c.Consumer, &s.Consumer),
		bind(&c.Key, &s.Key),
		bind(&c.AllowNullKeyParts, &s.AllowNullKeyParts),
		bind(&c.ID, &s.ID),
		bind(&c.Concurrency, &s.Slots),
		bind(&c.MaxAttempts, &s.MaxAttempts),
		bind(&c.Keep, &s.Keep),
		bind(&c.Forget, &s.Forget),
		bind(&c.LockDuration, &s.Lock),
		bind(&c.ShutdownGrace, &s.Grace),
		bind(&c.ProbeAddress, &s.Probes),
		bind(&c.HandlersFile, &s.HandlersFile),
	}
}

type binding struct {
	load  func() // copies the internal configuration's value to the field of Config
	store func() // copies the field of Config to the internal configuration
	fill  func() // like load, but only if the field of Config is zero
}

func bind[T comparable](public, service *T) binding {
	return binding{
		load:  func() { *public = *service },
		store: func() { *service = *public },
		fill:  func() { *public = cmp.Or(*public, *service) },
	}
}

// ConfigFromEnv reads the environment variables of the worker command: SERVICEBUS_CONNECTION_STRING, COSMOS_KEY, and
// one variable for each flag, such as ONEEFFECT_WORKER_COSMOS_ENDPOINT for -cosmos-endpoint. A missing value is not an
// error until [Worker.Run], so the caller can still set it in the Config.
func ConfigFromEnv() (Config, error) { return ConfigFromArgs(nil) }

// ConfigFromArgs reads the environment like [ConfigFromEnv], and then applies the worker command's flags in args,
// usually os.Args[1:]. For -h it prints the usage and returns [flag.ErrHelp].
func ConfigFromArgs(args []string) (Config, error) {
	flags := flag.NewFlagSet("worker", flag.ContinueOnError)
	c, err := ConfigFromFlags(flags, args)
	if err == nil && flags.NArg() > 0 {
		return Config{}, fmt.Errorf("%q is not a flag: -h lists them", flags.Arg(0))
	}
	return c, err
}

// yieldingFlags are the worker's flags whose names an existing program may already use for flags of its own. Every new
// flag belongs here.
var yieldingFlags = []string{"finish-only", "forget", "strict-key"}

// ConfigFromFlags is like [ConfigFromArgs], for a program that has flags or arguments of its own. It adds the worker's
// flags to flags, usually [flag.CommandLine], and parses args: call it instead of [flag.Parse]. Only the worker's flags
// have environment variables.
//
// If the program already defines -finish-only, -forget or -strict-key, it keeps that flag, and only the variable sets
// the worker's. Any other flag that both define is an error.
func ConfigFromFlags(flags *flag.FlagSet, args []string) (_ Config, err error) {
	s := workersvc.Defaults()
	workerFlags := flag.NewFlagSet("worker", flag.ContinueOnError)
	s.Register(workerFlags)
	workerFlags.VisitAll(func(f *flag.Flag) {
		switch {
		case flags.Lookup(f.Name) == nil:
			flags.Var(f.Value, f.Name, f.Usage)
		case !slices.Contains(yieldingFlags, f.Name):
			err = fmt.Errorf("add the worker's flag -%s: it is already defined: rename the program's flag, and call ConfigFromFlags once", f.Name)
		}
	})
	if err != nil {
		return Config{}, err
	}
	if err := errors.Join(s.FromEnvironment(workerFlags, os.Environ()), flags.Parse(args)); err != nil {
		return Config{}, err
	}
	// Run reports these errors, because the caller can still correct a value. It can also pass the trimmed credentials
	// to SDK clients of its own.
	_ = s.Clean()
	c := Config{Logger: s.Logger(os.Stderr), parsed: &s}
	for name := range strings.SplitSeq(s.SendTo, ",") {
		if name = strings.TrimSpace(name); name != "" {
			c.SendTo = append(c.SendTo, name)
		}
	}
	for _, b := range c.bindings(&s) {
		b.load()
	}
	return c, nil
}

// service returns the configuration of the worker service, without Go handlers.
func (c Config) service() workersvc.Config {
	s := workersvc.Defaults()
	for _, b := range c.bindings(&s) {
		b.fill()
	}
	if c.parsed != nil {
		s = *c.parsed
	}
	for _, b := range c.bindings(&s) {
		b.store()
	}
	s.HandlersYAML, s.KeyFunc, s.SendTo = c.HandlersYAML, c.keyFunc(), strings.Join(c.SendTo, ",")
	return s
}

// baseDeps returns the worker's dependencies. Unlike deps, it starts no telemetry exporter.
func (c Config) baseDeps() process.Deps {
	d := process.Deps{
		Telemetry:  telemetry.Providers{Traces: c.TracerProvider, Metrics: c.MeterProvider},
		Credential: c.Credential, Getenv: c.Getenv, Log: cmp.Or(c.Logger, slog.Default()),
		Dial: c.ServiceBusDialer, CosmosTransport: c.CosmosTransport, HTTPTransport: c.HTTPTransport,
	}
	if d.Getenv == nil {
		d.Getenv = os.Getenv
	}
	return d
}
