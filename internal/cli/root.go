package cli

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"

	"oneeffect/internal/cosmos"
	"oneeffect/internal/process"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/telemetry"

	"github.com/spf13/cobra"
)

// app is what all commands share.
type app struct {
	process.Settings
	env            process.Environment
	stdout, stderr io.Writer
	output         format

	orchestrator, projector string       // URLs
	audience                string       // of tokens for the orchestrator's API; empty: it is open
	client                  *http.Client // of that API
	mistakes                error        // of the environment, told when a command runs
}

// root is the command line. A new command is a file, and a line here.
func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "taskctl",
		Short: "Operate oneeffect, on Azure or on the emulators",
		Long: `Operate oneeffect, on Azure or on the emulators.

By default, taskctl connects to the local system that "oneeffect dev" starts.
To set a connection flag in the environment, use ONEEFFECT_TASKCTL_ followed by its
name in upper case, with "_" for "-". Secrets are read only from the environment:
SERVICEBUS_CONNECTION_STRING, COSMOS_KEY and ORCHESTRATOR_TOKEN. Without them,
taskctl signs in with the credential selected by AZURE_TOKEN_CREDENTIALS.

` + exitHelp,
		SilenceErrors:     true,
		SilenceUsage:      true,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error { return cmp.Or(a.check(), a.checkQueue(c), checkFilters(c)) },
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if c.HasSubCommands() && c.Flags().NArg() > 0 { // the flag belongs to the mistyped subcommand
			return unknownSubcommand(c, c.Flags().Arg(0))
		}
		return usage(err, c.CommandPath()+" --help lists the flags; put an id that starts with a hyphen last, after --")
	})
	// The flags of a process of ours, by their names, with what suits a person.
	flags := flag.NewFlagSet("taskctl", flag.ContinueOnError)
	a.Register(flags)
	flags.StringVar(&a.orchestrator, "orchestrator-url", "http://127.0.0.1:8080", "address of the orchestrator's API")
	flags.StringVar(&a.audience, "orchestrator-audience", "", "token audience, equal to the orchestrator's -oidc-audience; omit if the API is unauthenticated or "+tokenVariable+" is set")
	flags.StringVar(&a.projector, "projector-url", "http://127.0.0.1:8083", "address of the projector's webhooks")
	for name, value := range map[string]string{"id": "taskctl", "log-level": "WARN"} {
		a.mistakes = errors.Join(a.mistakes, flags.Set(name, value))
		flags.Lookup(name).DefValue = value
	}
	flags.Lookup("queue").Usage = `queue for commands that connect to Service Bus directly, such as standalone and doctor (default "tasks")`
	a.mistakes = errors.Join(a.mistakes, a.FromEnvironment(flags, a.env))
	root.PersistentFlags().AddGoFlagSet(flags)
	root.PersistentFlags().VarP(&a.output, "output", "o", "output format: table or json")
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"}, cobra.ShellCompDirectiveNoFileComp)) // the flag is there

	root.AddCommand(
		a.cancel(),
		a.claims(),
		a.deadLetters(),
		a.doctor(),
		a.drill(),
		a.evidence(),
		a.get(),
		a.handlers(),
		a.list(),
		a.pauseType(),
		a.preflight(),
		a.resolve(),
		a.resumeType(),
		a.setup(),
		a.smoke(),
		a.standalone(),
		a.submit(),
		a.timeline(),
		a.types(),
		a.upgrade(),
		a.version(),
		a.watch(),
	)
	return root
}

// check holds what no command can do without. It runs before each of them.
func (a *app) check() error {
	errs := []error{a.mistakes}
	for _, at := range []struct{ flag, url string }{{"orchestrator-url", a.orchestrator}, {"projector-url", a.projector}} {
		if u, err := url.Parse(at.url); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			errs = append(errs, fmt.Errorf("--%s %q: expected http://host:port", at.flag, at.url))
		}
	}
	a.OrEmulators()
	if err := errors.Join(errs...); err != nil {
		return usage(err, "correct the flag or the variable; taskctl --help lists them")
	}
	return nil
}

// apiCommands act on the orchestrator's queue, whatever --queue names.
var apiCommands = []string{"cancel", "dead-letters", "get", "list", "pause", "resolve", "resume", "smoke", "submit", "timeline", "types", "watch"}

// checkQueue rejects a --queue that the command would ignore. The variable only causes
// a warning, because it may name the orchestrator's own queue for other commands.
func (a *app) checkQueue(c *cobra.Command) error {
	top := c
	for top.HasParent() && top.Parent().HasParent() {
		top = top.Parent()
	}
	const fix = "omit --queue, or use taskctl standalone for a worker on an existing queue"
	switch {
	case c.Flags().Changed("queue") && slices.Contains(apiCommands, top.Name()):
		return usage(fmt.Errorf("--queue does not apply to %s, which always uses the orchestrator's queue", c.CommandPath()), fix)
	case a.Queue != "" && top.Name() == "dead-letters":
		fmt.Fprintln(a.stderr, "warning: dead-letters uses the orchestrator's queue and ignores ONEEFFECT_TASKCTL_QUEUE; see taskctl standalone")
	}
	return nil
}

// store opens the database. Close it.
func (a *app) store() (*cosmos.Database, error) {
	if err := a.CheckStore(); err != nil {
		return nil, usage(err, "set both the Service Bus and Cosmos DB endpoints, or neither to use oneeffect dev")
	}
	db, err := a.Store(nil)
	if err != nil {
		return nil, usage(err, "correct --cosmos-endpoint, --cosmos-database or COSMOS_KEY")
	}
	return db, nil
}

// bus prepares the connection to the broker. Close it.
func (a *app) bus(t telemetry.Providers) (*servicebus.Client, error) {
	if err := a.CheckBroker(); err != nil {
		return nil, usage(err, "set both the Service Bus and Cosmos DB endpoints, or neither to use oneeffect dev")
	}
	client, err := a.Broker(t, a.log())
	if err != nil {
		return nil, usage(err, "correct --servicebus-namespace or SERVICEBUS_CONNECTION_STRING")
	}
	return client, nil
}

func (a *app) log() *slog.Logger { return a.Logger(a.stderr) }

// group is a command that only has commands.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs, RunE: func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknownSubcommand(c, args[0])
		}
		return usage(fmt.Errorf("%s needs a command", c.CommandPath()), c.CommandPath()+" --help lists them")
	}}
	c.AddCommand(commands...)
	return c
}

func unknownSubcommand(c *cobra.Command, name string) error {
	next := c.CommandPath() + " --help lists them"
	if c.Name() == "dead-letters" && (name == "resolve" || name == "get") {
		next = "use taskctl " + name
	}
	return usage(fmt.Errorf("%q is not a subcommand of %s", name, c.CommandPath()), next)
}
