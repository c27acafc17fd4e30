package workersvc

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/fleet/admission"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/process"
)

// Config configures a worker. Start from Defaults.
type Config struct {
	process.Settings
	constraints.Timing // Zero durations are derived from the others. A zero Lock is discovered from Service Bus.
	Standalone

	HandlersFile string               // path of handlers.yaml; empty: none
	HandlersYAML []byte               // used instead of reading HandlersFile
	Handlers     []*handler.Handler   // Go handlers; New applies their defaults
	Middleware   []handler.Middleware // wraps every handler's calls, polls and lookups

	Probes      string // address for /livez and /readyz; empty: no port is opened
	SendTo      string // comma-separated queues and topics; the worker checks that it may send to them
	Slots       int
	MaxAttempts int
	MaxDelivery int // the queue's MaxDeliveryCount; zero: unknown

	// PausePoll is how often the worker reads which task types are paused, and which outages other workers have
	// reported. If it is zero, the worker ignores both. It then also does not report its own circuit breakers, unless
	// it receives from an existing queue.
	PausePoll time.Duration

	Clock claim.Clock       // nil: the system clock
	Room  *concurrency.Room // shared by the workers of one process; nil: this is the only one

	// Connected, if set, is used by Signal and the other functions for a process that runs no worker.
	Connected *process.Connections

	SQLOutboxes []SQLOutbox // the databases of package sqltx

	// OnHandlers, if set, receives the sorted task types once New has validated them.
	OnHandlers func(types []string)
	// Instrument, if set, may change every loaded handler, Go or YAML.
	Instrument func(*handler.Handler)
	// BeforeSend, if set, runs before a workflow or a projection sends to a queue or topic.
	BeforeSend func(entity string)
	// ChangeDeps, if set, may replace the dependencies that New is given.
	ChangeDeps func(*process.Deps)
}

// Defaults returns the default configuration, with no handlers and no probe address.
func Defaults() Config {
	c := Config{Settings: process.Defaults("worker"), Slots: 8, MaxAttempts: 8, MaxDelivery: 10, PausePoll: admission.DefaultPoll}
	c.StoreLimit = 0 // zero derives the Cosmos DB timeout from the lease's renewal interval
	return c
}

// Register defines the worker's flags, with the current values as their defaults.
func (c *Config) Register(flags *flag.FlagSet) {
	c.Settings.Register(flags)
	c.register(flags)
	flags.Lookup("store-timeout").Usage += " (default: half of -renewal, at most 10s)"
	flags.StringVar(&c.HandlersFile, "handlers", c.HandlersFile, "YAML file that declares the handlers")
	flags.StringVar(&c.Probes, "probes", c.Probes, "listen address for /livez and /readyz, printed at startup")
	flags.StringVar(&c.SendTo, "send-to", c.SendTo, "queues and topics that the worker's code sends to, separated by commas; the worker checks its right to send to each, and taskctl doctor reports the result")
	flags.IntVar(&c.Slots, "slots", c.Slots, "maximum number of tasks that run concurrently")
	flags.IntVar(&c.MaxAttempts, "max-attempts", c.MaxAttempts, "number of times a task may be interrupted by a crash or an expired lease before it fails; its last attempt runs alone in its process, so 1 acts as 2")
	flags.IntVar(&c.MaxDelivery, "max-delivery", c.MaxDelivery, "max delivery count of the queue, used only to check -max-attempts")
	flags.DurationVar(&c.PausePoll, "pause-poll", c.PausePoll, "interval between reads of the paused task types and of the circuit breakers that workers share; 0 ignores both and, on the orchestrator's task queue, stops reporting circuit breakers")
	flags.DurationVar(&c.Lock, "lock", c.Lock, "lock duration of the queue or subscription (default: observed on the first message)")
	flags.DurationVar(&c.Lease, "lease", c.Lease, "duration of the lease on a claim, in whole seconds (default: 6s less than the lock duration and at least 9s; 5m for a 5m lock; longer if other timing flags need it)")
	flags.DurationVar(&c.Renewal, "renewal", c.Renewal, "interval between lease renewals (default: a third of -lease)")
	flags.DurationVar(&c.OwnerMargin, "owner-margin", c.OwnerMargin, "time before an unrenewed lease expires at which the worker cancels its call (default: a sixth of -lease, at most 10s)")
	flags.DurationVar(&c.ChallengerMargin, "challenger-margin", c.ChallengerMargin, "time to wait after another worker's lease expires before taking over its task (default 5s)")
	flags.DurationVar(&c.BusyWait, "busy-wait", c.BusyWait, "maximum time to hold a message while another worker's lease expires; longer waits use a scheduled retry (default: 60% of the lock duration, at most 20s)")
	flags.DurationVar(&c.PublishTimeout, "publish-timeout", c.PublishTimeout, "timeout for publishing one completion event, including retries (default: a third of the lock duration, at most 30s)")
	flags.DurationVar(&c.SettleTimeout, "settle-timeout", c.SettleTimeout, "timeout for settling one message (default: a sixth of the lock duration, at most 10s)")
	flags.DurationVar(&c.KeyMargin, "key-margin", c.KeyMargin, "time before an idempotency key expires at which retries stop; in a workflow, at most a quarter of the window (default: 15m, or less if a key window is short)")
	flags.DurationVar(&c.Keep, "keep", c.Keep, "time for which a finished task's data stays; on an existing queue, its key is remembered until -forget (default 720h0m0s)")
	flags.DurationVar(&c.Grace, "grace", c.Grace, "maximum time from SIGTERM to exit (default: 90s, or up to 115s if a handler needs it)")
}

// Parse reads the worker command's configuration from its arguments and environment.
func Parse(args []string, env process.Environment, stderr io.Writer) (Config, error) {
	c := Defaults()
	c.HandlersFile, c.Probes = "handlers.yaml", "127.0.0.1:0"
	flags := flag.NewFlagSet("worker", flag.ContinueOnError)
	flags.SetOutput(stderr)
	c.Register(flags)
	err := c.Parse(flags, args, env, c.check)
	return c, err
}

// Clean applies process.Settings.Clean to c, whose fields a Go program may have set without flags.
func (c *Config) Clean() error {
	flags := flag.NewFlagSet("worker", flag.ContinueOnError)
	c.Register(flags)
	return c.Settings.Clean(flags)
}

// check validates the worker's own settings, apart from timeouts.
func (c *Config) check() error {
	errs := []error{c.validateDestinations(), c.checkRetention()}
	if c.Slots < 1 {
		errs = append(errs, fmt.Errorf("-slots %d: must be at least 1", c.Slots))
	}
	if c.PausePoll < 0 {
		errs = append(errs, fmt.Errorf("-pause-poll %v: must not be negative", c.PausePoll))
	}
	if c.MaxAttempts < 1 {
		errs = append(errs, fmt.Errorf("-max-attempts %d: must be at least 1", c.MaxAttempts))
	}
	return errors.Join(errs...)
}

type overrideKey struct{}

// WithOverride returns a context that carries a function. A worker that the Go library runs with this context lets the
// function modify its finished Config. Package oneeffecttest uses it for settings that the public API does not expose.
func WithOverride(ctx context.Context, change func(*Config)) context.Context {
	return context.WithValue(ctx, overrideKey{}, change)
}

// Override applies the function that WithOverride attached to ctx, if any.
func (c *Config) Override(ctx context.Context) {
	if change, ok := ctx.Value(overrideKey{}).(func(*Config)); ok {
		c.Room = nil // the worker belongs to a test, where it stands for a process of its own
		change(c)
	}
}
