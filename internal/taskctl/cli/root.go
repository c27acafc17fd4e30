package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/wiring/process"
)

const defaultOrchestratorURL = "http://127.0.0.1:8080"

// Run executes a taskctl command line and returns its exit code.
func Run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) int {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	defer transport.CloseIdleConnections()
	return RunWith(ctx, args, env, process.Deps{HTTPTransport: transport}, stdout, stderr)
}

// RunWith is like Run, but takes its transports from deps, as a service does. HTTPTransport reaches the orchestrator.
// The commands that set up, check or serve a deployment open their own connections to Azure.
func RunWith(ctx context.Context, args []string, env process.Environment, deps process.Deps, stdout, stderr io.Writer) int {
	a := &app{App: command.App{Env: env, Deps: deps, Stdout: stdout, Stderr: stderr}, transport: deps.HTTPTransport}
	defer a.Close()
	defer a.closeBus(ctx)
	root := a.root()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	addCompletion(root)
	c, err := root.ExecuteContextC(ctx)
	if _, ok := errors.AsType[*command.Error](err); err != nil && !ok && c.HasParent() { // cobra rejected the arguments or flags
		err = command.Usage(err, "use "+c.UseLine()+"; see "+c.CommandPath()+" --help for details")
	} else if err != nil && !ok && len(args) > 0 && movedCommands[args[0]] != "" {
		err = command.Usage(err, movedCommands[args[0]])
	}
	return a.Exit(err)
}

// app is the state that the commands of this package share.
type app struct {
	command.App
	sharedFlags  *flag.FlagSet // the flags of every command
	projectorURL string
	audience     string // the audience of tokens for the API; empty if the API is unauthenticated
	transport    http.RoundTripper
	storeGiven   bool // the Cosmos DB endpoint is not the default

	// These are set before one of apiCommands runs. Pass their errors to apiError.
	api        *client.Client // fails fast, for commands that an operator waits for
	bulkAPI    *client.Client // has the default timeout and retries, for bulk actions and long polls
	executions *executions.Source

	// sharedBus sets these.
	bus          *servicebus.Client
	stopWatching func()
}

// root builds the command tree.
func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "taskctl",
		Short: "Operate oneeffect, on Azure or on the emulators",
		Long: `Operate oneeffect, on Azure or on the emulators.

In an incident, start with "taskctl find KEY" or "taskctl dead-letters list".
By default, taskctl connects to the local system that "oneeffect dev" starts:
see "taskctl help connection" for any other.

` + command.ExitHelp,
		SilenceErrors:     true,
		SilenceUsage:      true,
		PersistentPreRunE: a.prepare,
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		// After a mistyped subcommand, its flags are unknown too. Report the subcommand, not the flag.
		if c.HasSubCommands() && c.Flags().NArg() > 0 {
			return command.UnknownSubcommand(c, c.Flags().Arg(0))
		}
		return command.Usage(err, c.CommandPath()+" --help lists the flags; put an id that starts with a hyphen last, after --")
	})
	// taskctl has the same connection flags as the services, with defaults for interactive use.
	flags := flag.NewFlagSet("taskctl", flag.ContinueOnError)
	a.sharedFlags = flags
	a.Register(flags)
	flags.StringVar(&a.OrchestratorURL, "orchestrator-url", defaultOrchestratorURL, "address of the orchestrator's API")
	flags.StringVar(&a.audience, "orchestrator-audience", "", "token audience, equal to the orchestrator's -oidc-audience; omit if the API is unauthenticated or "+tokenVariable+" is set")
	flags.StringVar(&a.projectorURL, "projector-url", "http://127.0.0.1:8083", "address of the projector's webhooks")
	for name, value := range map[string]string{"id": "taskctl", "log-level": "WARN"} {
		a.SetupErr = errors.Join(a.SetupErr, flags.Set(name, value))
		flags.Lookup(name).DefValue = value
	}
	flags.Lookup("id").Usage = "your name, recorded with what you change on an existing queue, except a discard; at most 24 bytes"
	flags.Lookup("queue").Usage = `the queue that a command acts on (default: the orchestrator's, "tasks")`
	a.SetupErr = errors.Join(a.SetupErr, a.FromEnvironment(flags, slices.DeleteFunc(slices.Clone(a.Env), namesSubscription)))
	root.PersistentFlags().AddGoFlagSet(flags)
	root.PersistentFlags().VarP(&a.Output, "output", "o", "output format: table or json")
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"}, cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag

	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Investigate:", []*cobra.Command{a.find(), a.get(), a.timeline(), a.list(), a.watch(), a.claims(), a.peek(), a.console()}},
		{"Finish a failed or waiting task:", []*cobra.Command{a.deadLetters(), (&letters{target: target{app: a}}).resolve(), a.signal()}},
		{"Start and stop work:", []*cobra.Command{a.submit(), a.start(), a.schedules(), a.cancel(), a.markDone(), a.erase(), a.pauseType(), a.resumeType(), a.types(), a.workers()}},
		{"Set up and check:", []*cobra.Command{a.setup(), a.upgrade(), a.accept(), a.doctor(), a.smoke(), a.handlers(), a.preflight()}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, c := range group.commands {
			c.GroupID = group.title
			root.AddCommand(c)
		}
	}
	root.AddCommand(a.version(), connectionHelp())
	root.SetHelpFunc(printHelp)
	return root
}

// prepare validates the shared flags and variables before every command.
func (a *app) prepare(c *cobra.Command, _ []string) error {
	err := errors.Join(a.SetupErr, a.sourceFromEnvironment(c), a.cleanSettings(c))
	err = errors.Join(err, command.CheckURL("orchestrator-url", a.OrchestratorURL), command.CheckURL("projector-url", a.projectorURL))
	a.storeGiven = a.Endpoint != ""
	a.OrEmulators()
	if err != nil {
		return command.Usage(err, "correct the flag or the variable; taskctl help connection lists them")
	}
	top := c
	for top.HasParent() && top.Parent().HasParent() {
		top = top.Parent()
	}
	if err := cmp.Or(a.checkQueue(c, top), checkFilters(c)); err != nil || !slices.Contains(apiCommands, top.Name()) {
		return err
	}
	return a.connect(http.Header{})
}

// localSettings lists the flags of single commands that hold an address or name an entity. Others, such as --key and
// --reason, hold data, in which any character is valid.
var localSettings = []string{"listen", "control-url", "downstream-url", "topic", "subscription", "retry-queue", "error-queue"}

// cleanSettings applies process.Settings.Clean to the shared flags and to c's own settings.
func (a *app) cleanSettings(c *cobra.Command) error {
	errs := []error{a.Clean(a.sharedFlags)}
	for _, name := range localSettings {
		if f := c.Flags().Lookup(name); f != nil {
			errs = append(errs, process.CleanFlag(name, "--"+name, f.Value))
		}
	}
	return errors.Join(errs...)
}

// apiCommands lists the commands that call the orchestrator's API. Some also have flags to select an existing queue or
// subscription (see the type target). The others act only on the orchestrator's task queue.
var apiCommands = []string{"cancel", "dead-letters", "erase", "find", "get", "list", "pause", "resolve", "resume", "signal", "submit", "timeline", "types", "watch"}

// checkQueue rejects a --queue that the command would ignore.
func (a *app) checkQueue(c, top *cobra.Command) error {
	const fix = "omit --queue; for an existing queue, use taskctl find, get, list or dead-letters"
	switch {
	// Accept --queue if the command also has a --topic flag. Such a command can work on an existing queue.
	case c.Flags().Lookup("topic") != nil && (c.Flags().Changed("queue") || c.Flags().Changed("topic")):
	case c.Flags().Changed("queue") && slices.Contains([]string{"pause", "resume", "types"}, top.Name()):
		return command.Usage(fmt.Errorf("--queue does not apply to %s, which covers every worker of the database", c.CommandPath()), "omit --queue; without an orchestrator, set --cosmos-endpoint")
	case c.Flags().Changed("queue") && slices.Contains(apiCommands, top.Name()):
		return command.Usage(fmt.Errorf("--queue does not apply to %s, which always uses the orchestrator's queue", c.CommandPath()), fix)
	}
	return nil
}

func markRequired(c *cobra.Command, flags ...string) {
	for _, name := range flags {
		_ = c.MarkFlagRequired(name) // fails only for an unknown flag
	}
}

func (a *app) version() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print version and build information", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			version, revision := command.BuildInfo()
			v := struct {
				Version  string `json:"version"`
				Revision string `json:"revision"`
				Go       string `json:"go"`
				System   string `json:"system"`
			}{version, revision, runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
			return a.Print(v, nil, [][]string{{"version", v.Version}, {"revision", v.Revision}, {"go", v.Go}, {"system", v.System}})
		},
	}
}
