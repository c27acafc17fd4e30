// Package process holds what all services share: settings from flags and the
// environment, logging, connections and health probes.
//
// Every flag has an environment variable named ONEEFFECT_COMMAND_FLAG, such as
// ONEEFFECT_WORKER_LOG_LEVEL. A flag overrides its variable. An ONEEFFECT_ variable
// that matches no flag is an error. Secrets are variables only, because every user of
// a machine can read a process's arguments.
package process

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
)

// ErrUsage is returned for -h, after the usage has been printed.
var ErrUsage = flag.ErrHelp

// Settings are common to all services.
type Settings struct {
	ID         string // application ID for Service Bus and Cosmos DB; service.instance.id in telemetry
	LogLevel   slog.Level
	Namespace  string // Service Bus host name, used with a credential
	WebSockets bool   // carry AMQP over WebSockets
	Credits    int    // the Service Bus namespace's throttling credits per second
	Endpoint   string // Cosmos DB account URL
	Database   string
	StoreLimit time.Duration // timeout of one Cosmos DB operation

	ConnectionString string // Service Bus; takes precedence over Namespace
	CosmosKey        string // empty: use a credential

	Names

	Concurrency int // expected concurrent Cosmos DB requests, which sizes the connection pool

	format  logFormat
	profile string
}

// maxID is the longest application ID that azcore does not truncate.
const maxID = 24

// Defaults returns the default settings of a service.
func Defaults(service string) Settings {
	host, err := os.Hostname()
	if err != nil {
		host = service
	}
	return Settings{ID: host[max(0, len(host)-maxID):], Database: cosmos.DefaultDatabase, StoreLimit: cosmos.DefaultTimeout, Credits: servicebus.StandardCredits, format: formatJSON}
}

// Register defines the flags that all services share, with the values in s as their defaults. If s is the zero
// value, it is first set to Defaults.
func (s *Settings) Register(flags *flag.FlagSet) {
	if *s == (Settings{}) {
		*s = Defaults(flags.Name())
	}
	s.format = cmp.Or(s.format, formatJSON)
	flags.StringVar(&s.ID, "id", s.ID, "name of this process in Service Bus, Cosmos DB and telemetry, at most 24 characters")
	flags.TextVar(&s.LogLevel, "log-level", s.LogLevel, "minimum log level: debug, info, warn or error")
	flags.Var(&s.format, "log-format", "log format: json or text")
	flags.StringVar(&s.profile, "pprof", s.profile, "serve pprof profiles on this loopback address, such as 127.0.0.1:6060")
	flags.StringVar(&s.Namespace, "servicebus-namespace", s.Namespace, "host name of the Service Bus namespace, accessed with Entra ID; alternatively set SERVICEBUS_CONNECTION_STRING")
	flags.BoolVar(&s.WebSockets, "servicebus-websockets", s.WebSockets, "connect to Service Bus over WebSockets on port 443, for networks that close port 5671; HTTPS_PROXY applies")
	flags.IntVar(&s.Credits, "servicebus-credits", s.Credits, "credits per second of the Service Bus namespace, of which bulk commands and background work use a share; raise it on the Premium tier")
	flags.StringVar(&s.Endpoint, "cosmos-endpoint", s.Endpoint, "URL of the Cosmos DB account, accessed with COSMOS_KEY if set and otherwise with Entra ID")
	flags.StringVar(&s.Database, "cosmos-database", s.Database, "name of the Cosmos DB database")
	flags.DurationVar(&s.StoreLimit, "store-timeout", s.StoreLimit, "timeout for one Cosmos DB operation, including retries")
	s.register(flags)
}

// Parse reads the environment variables and flags, then validates the settings and calls check. It reports all
// errors at once.
func (s *Settings) Parse(flags *flag.FlagSet, args []string, env Environment, check func() error) error {
	errs := []error{s.FromEnvironment(flags, env)}
	if err := flags.Parse(args); err != nil {
		return err // flags.Parse has already printed the error and the usage
	}
	if flags.NArg() > 0 {
		errs = append(errs, fmt.Errorf("%q is not a flag: %s accepts only flags, and -h lists them", flags.Arg(0), flags.Name()))
	}
	if err := s.Clean(flags); err != nil {
		return errors.Join(append(errs, err)...) // the other checks could print the control characters
	}
	return errors.Join(append(errs, s.Validate(), check())...)
}

// FromEnvironment reads secrets and flag values from environment variables. Call it before parsing the command
// line, so that arguments override the environment.
func (s *Settings) FromEnvironment(flags *flag.FlagSet, env Environment) error {
	s.ConnectionString, s.CosmosKey = env.Get("SERVICEBUS_CONNECTION_STRING"), env.Get("COSMOS_KEY")
	return errors.Join(fromEnvironment(flags, env)...)
}

// Validate reports what is missing to connect to Service Bus and Cosmos DB.
func (s *Settings) Validate() error {
	return errors.Join(s.checkID(), s.checkBroker(), s.checkStore())
}

func (s *Settings) checkID() error {
	if s.ID == "" || len(s.ID) > maxID {
		return fmt.Errorf("-id %q has %d characters: use 1 to %d", s.ID, len(s.ID), maxID)
	}
	return nil
}

func (s *Settings) checkBroker() error {
	if s.ConnectionString == "" && s.Namespace == "" {
		return errors.New("no Service Bus namespace is configured: set -servicebus-namespace or SERVICEBUS_CONNECTION_STRING")
	}
	if s.Credits < 0 {
		return fmt.Errorf("-servicebus-credits is %d: set a positive number", s.Credits)
	}
	return nil
}

func (s *Settings) checkStore() error {
	if s.Endpoint == "" {
		return errors.New("no Cosmos DB account is configured: set -cosmos-endpoint")
	}
	if err := cosmos.CheckEndpoint(s.Endpoint); err != nil {
		return fmt.Errorf("-cosmos-endpoint: %w", err)
	}
	return nil
}

// storeSkew is the assumed maximum clock skew between Cosmos DB gateways and replicas.
const storeSkew = 4 * time.Second

// StoreSkew returns the maximum clock skew within Cosmos DB. An emulator on loopback has
// one clock and therefore none.
func (s *Settings) StoreSkew() time.Duration {
	if _, loopback := OnLoopback(s.Endpoint); loopback {
		return 0
	}
	return storeSkew
}

// OnLoopback returns a URL's scheme and whether its host is a loopback address.
func OnLoopback(address string) (scheme string, loopback bool) {
	at, err := url.Parse(address)
	if err != nil {
		return "", false
	}
	host := at.Hostname()
	ip := net.ParseIP(host)
	return at.Scheme, host == "localhost" || ip != nil && ip.IsLoopback()
}

// Logger returns a logger with the configured format and level.
func (s *Settings) Logger(to io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: s.LogLevel}
	var handler slog.Handler = slog.NewJSONHandler(to, options)
	if s.format == formatText {
		handler = slog.NewTextHandler(to, options)
	}
	return slog.New(handler).With("process", s.ID)
}

type logFormat string

const (
	formatJSON logFormat = "json"
	formatText logFormat = "text"
)

// String implements flag.Value.
func (f *logFormat) String() string { return string(*f) }

// Set implements flag.Value.
func (f *logFormat) Set(text string) error {
	switch given := logFormat(text); given {
	case formatJSON, formatText:
		*f = given
		return nil
	}
	return fmt.Errorf("%q is not %s or %s", text, formatJSON, formatText)
}
