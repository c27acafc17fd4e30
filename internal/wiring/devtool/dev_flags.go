package devtool

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"oneeffect/internal/orchestrator"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/process"
)

const (
	defaultAMQP    = "127.0.0.1:5672"
	defaultControl = "127.0.0.1:8084"
	tierVariable   = "ONEEFFECT_SERVICEBUS_TIER" // the templates' setting
)

type devFlags struct {
	addresses     map[string]*string // by flag name
	configFile    string
	queues        list
	subscriptions list
	lock          time.Duration
	lockGiven     bool
	tier          embedded.Tier
	maxMessage    int
	caFile        string
	handlers      string
	data          string
	envFile       string
	noWorker      bool
	logLevel      slog.Level
}

// list is a flag that can be repeated or separated by commas.
type list []string

func (l *list) String() string { return strings.Join(*l, ",") }

func (l *list) Set(value string) error {
	*l = append(*l, strings.Fields(strings.ReplaceAll(value, ",", " "))...)
	return nil
}

func parseDev(args []string, env process.Environment, stderr io.Writer) (f devFlags, err error) {
	flags := flag.NewFlagSet("oneeffect dev", flag.ContinueOnError)
	flags.SetOutput(stderr)
	f.addresses = map[string]*string{
		"api":        flags.String("api", "127.0.0.1:8080", "address of the HTTP API and the dashboard"),
		"amqp":       flags.String("amqp", defaultAMQP, "address of the Service Bus emulator"),
		"cosmos":     flags.String("cosmos", "127.0.0.1:8081", "address of the Cosmos DB emulator"),
		"control":    flags.String("control", "", "address of the API that injects faults (default: "+defaultControl+", or a free port if that is in use or -amqp is changed)"),
		"downstream": flags.String("downstream", "127.0.0.1:8082", "address of the demo downstream API"),
		"projector":  flags.String("projector", "127.0.0.1:8083", "address of the projector's webhooks"),
	}
	flags.StringVar(&f.configFile, "config", "", "the emulators' configuration `file`: queues and topics with their settings, such as sessions, and containers (default: "+devConfigFile+" if it exists)")
	flags.StringVar(&f.caFile, "ca-file", "", "write this run's CA certificate to `file`, for TLS clients such as the Service Bus admin client")
	flags.Var(&f.queues, "queue", "create an extra queue with this `name`; can be repeated")
	flags.Var(&f.subscriptions, "subscription", "create an extra subscription, given as `topic/name`; can be repeated")
	flags.DurationVar(&f.lock, "lock", time.Minute, "lock duration of all queues and subscriptions; if omitted, those of -config keep their own")
	tier := flags.String("tier", "", "Service Bus `tier`: Standard for messages of up to 256 KiB, or Premium for 1 MiB (default: $"+tierVariable+", or Standard)")
	flags.IntVar(&f.maxMessage, "max-message", orchestrator.DefaultMaxMessage, "maximum size in `bytes` of a task that is submitted to the API, as the orchestrator's -max-message; raise it together with -tier Premium")
	flags.BoolVar(&f.noWorker, "no-worker", false, "do not start the built-in worker, so that your own receives the tasks")
	flags.StringVar(&f.handlers, "handlers", "", "YAML handlers of the built-in worker (default: handlers.yaml if it exists, otherwise two demo handlers)")
	flags.StringVar(&f.data, "data", "", "directory that persists messages and documents (default: memory only)")
	flags.StringVar(&f.envFile, "env-file", "", "also write the printed variables to this file, for a shell to source; a name that ends in .ps1 selects PowerShell")
	flags.TextVar(&f.logLevel, "log-level", slog.LevelWarn, "minimum log level: debug, info, warn or error")
	if err := flags.Parse(args); err != nil {
		return f, err
	}

	for _, address := range f.addresses {
		*address = process.TrimLine(*address)
	}
	errs := []error{process.CleanEnvironment()}
	flags.Visit(func(given *flag.Flag) { errs = append(errs, process.CheckLine("-"+given.Name, given.Value.String())) })
	if err := errors.Join(errs...); err != nil {
		return f, err
	}
	if flags.NArg() > 0 {
		errs = append(errs, fmt.Errorf("%q is not a flag: -h lists them", flags.Arg(0)))
	}
	for name, address := range f.addresses {
		if name == "control" && *address == "" {
			continue
		}
		if _, loopback := process.OnLoopback("http://" + *address); !loopback {
			errs = append(errs, fmt.Errorf("-%s %s: use a loopback address such as 127.0.0.1:0, because the emulators' keys are public", name, *address))
		}
	}
	if f.lock < 5*time.Second || f.lock > constraints.MaxLock {
		errs = append(errs, fmt.Errorf("-lock %v: Service Bus allows 5s to 5m", f.lock))
	}
	f.tier = embedded.Tier(cmp.Or(*tier, env.Line(tierVariable)))
	if err := f.tier.Check(); err != nil {
		errs = append(errs, fmt.Errorf("-tier or %s: %w", tierVariable, err))
	} else if err := f.tier.CheckMaxMessage(f.maxMessage, "pass -tier Premium"); err != nil {
		errs = append(errs, fmt.Errorf("-max-message %d: %w", f.maxMessage, err))
	}
	if _, err := os.Stat("handlers.yaml"); err == nil && f.handlers == "" {
		f.handlers = "handlers.yaml"
	}
	if f.configFile == "" && exists(devConfigFile) {
		f.configFile = devConfigFile
	}
	flags.Visit(func(given *flag.Flag) { f.lockGiven = f.lockGiven || given.Name == "lock" })
	return f, errors.Join(errs...)
}
