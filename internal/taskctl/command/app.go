// Package command holds what all commands of taskctl share: settings, connections,
// output, and errors with their exit codes.
package command

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"

	"github.com/spf13/cobra"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/telemetry"
)

// App is the environment of one run of taskctl.
type App struct {
	process.Settings
	Env             process.Environment
	Deps            process.Deps // the transports of OpenStore and OpenBus; the zero value uses the network
	Stdout, Stderr  io.Writer
	Output          Format
	OrchestratorURL string

	// SetupErr collects the errors found while the commands are built. It is reported
	// when a command runs, so that --help still works.
	SetupErr error

	store *cosmos.Database // set by OpenStore
}

const endpointsAdvice = "set both the Service Bus and Cosmos DB endpoints, or neither to use oneeffect dev"

// CheckEndpoints validates the settings of both Service Bus and Cosmos DB.
func (a *App) CheckEndpoints() error {
	return Usage(errors.Join(a.CheckBroker(), a.CheckStore()), endpointsAdvice)
}

// OpenStore returns the database, which its first call opens. All parts of a command share it, until Close.
func (a *App) OpenStore() (_ *cosmos.Database, err error) {
	if a.store != nil {
		return a.store, nil
	}
	if err := a.CheckStore(); err != nil {
		return nil, Usage(err, endpointsAdvice)
	}
	a.store, err = a.Store(a.Deps)
	return a.store, Usage(err, "correct --cosmos-endpoint, --cosmos-database or COSMOS_KEY")
}

// Close closes the database, if the command has opened it.
func (a *App) Close() {
	if a.store != nil {
		a.store.Close()
	}
}

// OpenBus creates a Service Bus client. The caller closes it.
func (a *App) OpenBus(t telemetry.Providers) (*servicebus.Client, error) {
	if err := a.CheckBroker(); err != nil {
		return nil, Usage(err, endpointsAdvice)
	}
	deps := a.Deps
	deps.Log, deps.Telemetry = a.Log(), t
	client, err := a.Broker(deps)
	return client, Usage(err, "correct --servicebus-namespace or SERVICEBUS_CONNECTION_STRING")
}

// CloseBus closes a client, even after Ctrl-C. An error is harmless, because every operation has been acknowledged.
func CloseBus(ctx context.Context, bus *servicebus.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), servicebus.DefaultSettleTimeout)
	defer cancel()
	_ = bus.Close(ctx)
}

// Log returns a logger that writes to standard error.
func (a *App) Log() *slog.Logger { return a.Logger(a.Stderr) }

// CheckURL validates the value of a flag that holds an HTTP address.
func CheckURL(flag, value string) error {
	if u, err := url.Parse(value); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("--%s %q: expected http://host:port", flag, value)
	}
	return nil
}

// Group returns a command that has only subcommands.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs, RunE: func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return UnknownSubcommand(c, args[0])
		}
		return Usage(fmt.Errorf("%s needs a command", c.CommandPath()), c.CommandPath()+" --help lists them")
	}}
	c.AddCommand(commands...)
	return c
}

// UnknownSubcommand returns the error for a name that is not a subcommand of c.
func UnknownSubcommand(c *cobra.Command, name string) error {
	next := c.CommandPath() + " --help lists them"
	if c.Name() == "dead-letters" && (name == "resolve" || name == "get") {
		next = "use taskctl " + name
	}
	return Usage(fmt.Errorf("%q is not a subcommand of %s", name, c.CommandPath()), next)
}

// NewTrace returns the traceparent header and the id of a new, sampled trace.
func NewTrace() (traceparent, trace string) {
	var random [24]byte
	_, _ = rand.Read(random[:]) // rand.Read never fails
	trace = hex.EncodeToString(random[:16])
	return "00-" + trace + "-" + hex.EncodeToString(random[16:]) + "-01", trace
}

// BuildInfo returns the version and VCS revision of this binary.
func BuildInfo() (version, revision string) {
	build := process.CurrentBuild()
	return cmp.Or(build.Version, "unknown"), cmp.Or(build.Revision, "unknown")
}
