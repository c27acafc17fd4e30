// Package drill implements "local evidence run", "local evidence verify" and "local drill zombie". They work on a
// system that is already running, or on recorded files, and take taskctl's connection flags and variables.
package drill

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/evidence"

	"github.com/spf13/cobra"
)

// waitDelay is how long the pipes of a child process may stay open after it exits.
const waitDelay = 5 * time.Second

type app struct{ command.App }

// Run executes a command line, such as "evidence verify FILE", and returns one of taskctl's exit codes.
func Run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) int {
	a := &app{command.App{Env: env, Stdout: stdout, Stderr: stderr}}
	defer a.Close()
	root := a.root()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	c, err := root.ExecuteContextC(ctx)
	if _, ok := errors.AsType[*command.Error](err); !ok { // cobra rejected the arguments or flags
		err = command.Usage(err, "see "+c.CommandPath()+" --help")
	}
	return a.exit(err)
}

// root builds the command tree.
func (a *app) root() *cobra.Command {
	flags := flag.NewFlagSet("taskctl", flag.ContinueOnError) // the name selects the variables ONEEFFECT_TASKCTL_*
	a.Settings = process.Defaults("local")
	a.ID, a.LogLevel = "local", slog.LevelWarn
	a.Register(flags)
	flags.StringVar(&a.OrchestratorURL, "orchestrator-url", "http://127.0.0.1:8080", "address of the orchestrator's API")
	// A shell that is set up for taskctl may have variables for these flags.
	unused := []string{"orchestrator-audience", "projector-url"}
	for _, name := range unused {
		flags.String(name, "", "")
	}
	a.SetupErr = a.FromEnvironment(flags, a.Env)
	root := &cobra.Command{
		Use: "local", SilenceErrors: true, SilenceUsage: true,
		PersistentPreRunE: func(*cobra.Command, []string) error {
			err := errors.Join(a.SetupErr, a.Clean(flags), command.CheckURL("orchestrator-url", a.OrchestratorURL))
			a.OrEmulators()
			return command.Usage(err, "correct the flag or the variable; taskctl help connection lists them")
		},
	}
	flags.VisitAll(func(f *flag.Flag) {
		if !slices.Contains(unused, f.Name) {
			root.PersistentFlags().AddGoFlag(f)
		}
	})
	root.PersistentFlags().VarP(&a.Output, "output", "o", "output format: table or json")
	root.AddCommand(
		command.Group("drill", "Run a failure drill against a running system", a.zombie()),
		command.Group("evidence", "Test the receipt guarantees and verify the recorded results", a.evidenceRun(), a.evidenceVerify(), a.evidenceAttempt()),
	)
	return root
}

// exit prints err with its advice, and returns its exit code.
func (a *app) exit(err error) int {
	if err == nil {
		return command.ExitOK
	}
	fmt.Fprintln(a.Stderr, "local:", strings.ReplaceAll(err.Error(), "\n", "\n  "))
	e, ok := errors.AsType[*command.Error](err)
	if !ok {
		return command.ExitFailed
	}
	fmt.Fprintln(a.Stderr, "next:", e.Next)
	return e.Code
}

// newRun creates a directory for the evidence of a test run, and records which namespace and database it tests.
func (a *app) newRun(dir, purpose, serviceBus, database string) (*evidence.Run, error) {
	version, revision := command.BuildInfo()
	return evidence.NewRun(dir, evidence.About{
		Purpose: purpose, Program: fmt.Sprintf("local %s, revision %s, %s", version, revision, runtime.Version()),
		ServiceBus: serviceBus, CosmosDB: a.Endpoint + ", database " + database, Machine: runtime.GOOS + "/" + runtime.GOARCH,
	})
}

func chainState(report evidence.Report) string {
	if report.Intact() {
		return "chain intact"
	}
	return "chain broken"
}

func problems(report evidence.Report) (errs []error) {
	for _, p := range report.Problems {
		errs = append(errs, errors.New(p.String()))
	}
	return errs
}
