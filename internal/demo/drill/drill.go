// Package drill implements the taskctl commands that test a deployment instead of
// operating it: preflight, evidence and the zombie drill.
package drill

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/demo/evidence"

	"github.com/spf13/cobra"
)

// waitDelay is how long the pipes of a child process may stay open after it exits.
const waitDelay = 5 * time.Second

type app struct{ *command.App }

// Commands returns the top-level commands of this package.
func Commands(shared *command.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{
		command.Group("drill", "Run a failure drill against a running system", a.zombie()),
		command.Group("evidence", "Test the receipt guarantees and verify the recorded results", a.evidenceRun(), a.evidenceVerify(), a.evidenceAttempt()),
		a.preflight(),
	}
}

func (a *app) storeOptions(database string) (cosmos.Options, error) {
	o, err := a.StoreOptions()
	if err != nil {
		return o, command.Usage(err, "set AZURE_TOKEN_CREDENTIALS, or COSMOS_KEY")
	}
	o.Database = database
	return o, nil
}

// newRun creates a directory for the evidence of a test run, and records which namespace and database it tests.
func (a *app) newRun(dir, purpose, serviceBus, database string) (*evidence.Run, error) {
	version, revision := command.BuildInfo()
	return evidence.NewRun(dir, evidence.About{
		Purpose: purpose, Program: fmt.Sprintf("taskctl %s, revision %s, %s", version, revision, runtime.Version()),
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
