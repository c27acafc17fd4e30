package orchestratorsvc

import (
	"cmp"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/ui/auth"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/process"
)

// Config configures an orchestrator. Start from Defaults; Register describes the fields.
type Config struct {
	process.Settings
	Access auth.Settings

	Listen          string
	NotifyTopic     string
	MaxWaiters      int
	MaxRequestBytes int
	Slots           int
	ReconcileRU     int
	MaxMessage      int
	MaxSubscribers  int

	Lock, SettleTimeout, SendTimeout, Grace time.Duration
	Lease, ChallengerMargin, Keep           time.Duration
	RelayAge, RelayPeriod                   time.Duration
	ReconcileAge, ReconcilePeriod           time.Duration
	FollowPeriod, FollowWindow              time.Duration
	ReplaySettle, MessageTTL                time.Duration

	// Queues, if set, adds existing queues to the dashboard. It has no flag: oneeffect dev uses it.
	Queues queues.Directory

	// These fields have no flags: tests use them.
	Clock    claim.Clock // nil: the system clock
	NoEvents bool        // the orchestrator receives no completion events
	NoList   bool        // do not follow the change feed, which is needed to list executions
}

// Defaults returns the default configuration. It lacks only the connection settings.
func Defaults() Config {
	return Config{
		Settings: process.Defaults("orchestrator"), Access: auth.Settings{RolesClaim: "roles"},
		Listen: "127.0.0.1:8080", Slots: 8, MaxMessage: orchestrator.DefaultMaxMessage, MaxSubscribers: 200,
		SettleTimeout: 10 * time.Second, SendTimeout: 20 * time.Second, Grace: 90 * time.Second,
		Lease: 5 * time.Minute, ChallengerMargin: 5 * time.Second, Keep: 30 * 24 * time.Hour,
		RelayAge: 30 * time.Second, RelayPeriod: 30 * time.Second,
		ReconcileAge: 15 * time.Minute, ReconcilePeriod: 5 * time.Minute, ReconcileRU: orchestrator.DefaultReconcileRU,
		FollowPeriod: time.Second, FollowWindow: 24 * time.Hour, ReplaySettle: 21 * time.Minute,
		MaxWaiters: catalog.DefaultWaiters, MaxRequestBytes: api.DefaultRequestBytes, MessageTTL: 14 * 24 * time.Hour,
	}
}

// setting is a flag whose value must be positive.
type setting[T any] struct {
	value       *T
	name, usage string
}

func (c *Config) limits() []setting[int] {
	return []setting[int]{
		{&c.Slots, "slots", "number of completion events to handle concurrently"},
		{&c.ReconcileRU, "reconcile-ru", "Cosmos DB request units per second that the reconciler of each replica may spend"},
		{&c.MaxMessage, "max-message", "maximum size of a task message in bytes; Service Bus Standard accepts 256 KiB including headers"},
		{&c.MaxRequestBytes, "max-request-bytes", "maximum total size of the request bodies in progress; further requests get 503"},
		{&c.MaxWaiters, "max-waiters", "maximum number of requests that wait for a result; further requests get 503"},
		{&c.MaxSubscribers, "max-subscribers", "maximum number of browsers that receive live dashboard updates"},
	}
}

func (c *Config) durations() []setting[time.Duration] {
	return []setting[time.Duration]{
		{&c.SettleTimeout, "settle-timeout", "timeout for settling one message"},
		{&c.SendTimeout, "send-timeout", "timeout for sending one message, including retries"},
		{&c.Grace, "grace", "maximum time from SIGTERM to exit"},
		{&c.Lease, "lease", "lease duration recorded in claims that the orchestrator creates, in whole seconds"},
		{&c.ChallengerMargin, "challenger-margin", "time to wait after a worker's lease expires before changing its claim; use the workers' value"},
		{&c.Keep, "keep", "claim retention after the last write; use the workers' value"},
		{&c.MessageTTL, "message-ttl", "message time to live of the task queue, used to warn before paused tasks expire"},
		{&c.RelayAge, "relay-age", "age at which the relay sends a message that is still in the outbox"},
		{&c.RelayPeriod, "relay-period", "interval between checks of the outbox"},
		{&c.ReconcileAge, "reconcile-age", "age at which the reconciler checks a running execution, and resends its task if no worker has it"},
		{&c.ReconcilePeriod, "reconcile-period", "interval between reconciler rounds"},
		{&c.FollowPeriod, "follow-period", "interval between reads of the change feed, which updates the execution list while a client reads that list"},
		{&c.FollowWindow, "follow-window", "maximum history to load into the sorted execution list at startup; a busy database loads less"},
		{&c.ReplaySettle, "replay-settle", "minimum time between a failure with unknown outcome and its replay; a call timeout over 55s is added"},
	}
}

// Register defines the flags, with the current values as their defaults.
func (c *Config) Register(flags *flag.FlagSet) {
	c.Settings.Register(flags)
	c.Access.Register(flags)
	flags.StringVar(&c.Listen, "listen", c.Listen, "address of the API and dashboard; any but a loopback address requires -oidc-issuer and -oidc-audience")
	flags.StringVar(&c.NotifyTopic, "notify-topic", c.NotifyTopic, "topic that receives an event for every final state; set it on all replicas (default: no notifications)")
	flags.DurationVar(&c.Lock, "lock", c.Lock, "lock duration of the events subscription (default: detected)")
	for _, s := range c.limits() {
		flags.IntVar(s.value, s.name, *s.value, s.usage)
	}
	for _, s := range c.durations() {
		flags.DurationVar(s.value, s.name, *s.value, s.usage)
	}
}

// Parse reads and validates a command's flags and environment variables.
func Parse(args []string, env process.Environment, stderr io.Writer) (Config, error) {
	c := Defaults()
	flags := flag.NewFlagSet("orchestrator", flag.ContinueOnError)
	flags.SetOutput(stderr)
	c.Register(flags)
	err := c.Parse(flags, args, env, c.check)
	c.Access.Secret = env.Line(auth.SecretVariable)
	return c, errors.Join(err, process.CheckLine(auth.SecretVariable, c.Access.Secret))
}

func (c *Config) check() error {
	errs := []error{
		c.Access.Check(c.Listen), positive(c.limits()), positive(c.durations()),
		positive([]setting[time.Duration]{{value: &c.StoreLimit, name: "store-timeout"}, {value: new(c.lock()), name: "lock"}}),
	}
	if c.Lease%time.Second != 0 {
		errs = append(errs, fmt.Errorf("-lease %v: use whole seconds, the resolution of the Cosmos DB clock", c.Lease))
	}
	violations, _ := constraints.Check(c.Constraints())
	return errors.Join(append(errs, constraints.Errors(violations))...)
}

func positive[T int | time.Duration](settings []setting[T]) error {
	var errs []error
	for _, s := range settings {
		if *s.value <= 0 {
			errs = append(errs, fmt.Errorf("-%s %v: the value must be positive", s.name, *s.value))
		}
	}
	return errors.Join(errs...)
}

func (c *Config) lock() time.Duration { return cmp.Or(c.Lock, constraints.MaxLock) }

// Constraints returns the orchestrator's timeouts and limits in the form that package constraints validates.
func (c *Config) Constraints() constraints.Settings {
	// Find the length of the longest suffix that oneeffect appends to a MessageId, which is a retry's. The other
	// suffixes are shorter, because their run number or fencing token has at most 19 digits.
	suffix := len(message.CopyMessageID("", rand.Text()))
	return constraints.Settings{
		Events: constraints.Entity{Lock: constraints.Is("-lock", c.lock())},
		Orchestrator: constraints.Orchestrator{
			Process:     constraints.ProcessFlags(c.StoreLimit, c.SettleTimeout, c.lock(), c.Grace),
			SendTimeout: constraints.Is("-send-timeout", c.SendTimeout),
			RelayAge:    constraints.Is("-relay-age", c.RelayAge),
			RelayPeriod: constraints.Is("-relay-period", c.RelayPeriod),
			MaxMessage:  constraints.Is("-max-message", c.MaxMessage),

			Reconciler:      constraints.Constant("the reconciler", true),
			ReconcileAge:    constraints.Is("-reconcile-age", c.ReconcileAge),
			ReconcilePeriod: constraints.Is("-reconcile-period", c.ReconcilePeriod),
			ReconcileBudget: constraints.Constant("the reconciler round timeout", orchestrator.ReconcileTimeout),
			FirstRedispatch: constraints.Is("-reconcile-age", c.ReconcileAge),

			UnknownReplayAge: constraints.Is("-replay-settle", c.ReplaySettle),
		},
		Worker: constraints.Worker{
			Lease:            constraints.Is("-lease", c.Lease),
			ChallengerMargin: constraints.Is("-challenger-margin", c.ChallengerMargin),
			Keep:             constraints.Is("-keep", c.Keep),
		},
		Store:           constraints.Store{Skew: constraints.Constant("Cosmos DB clock skew", c.StoreSkew())},
		TaskLife:        constraints.Constant("the task lifetime", execution.TaskLifetime),
		ExecutionID:     constraints.Constant("the execution id length", message.MaxExecutionID),
		MessageIDSuffix: constraints.Constant("the retry MessageID suffix length", suffix),
	}
}
