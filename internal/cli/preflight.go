package cli

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/evidence"
	"oneeffect/internal/preflight"

	"github.com/spf13/cobra"
)

// preflightBound is how long all probes together may take.
const preflightBound = 10 * time.Minute

func (a *app) preflight() *cobra.Command {
	var queue, dir string
	c := &cobra.Command{
		Use: "preflight", Short: "Test the Service Bus and Cosmos DB behaviour that oneeffect relies on", Args: cobra.NoArgs,
		Long: `Test conditional writes, batches, expiry, clocks, queries, the change feed, locks,
delivery counts and peeking. Each probe reports what it sent, expected and observed.
A run takes less than a minute.

The probes write temporary items to the container "preflight", or to the inventory
container if that does not exist. They create and delete a queue, which requires Azure
Service Bus Data Owner. Without that role, pass --queue with an empty queue that has
LockDuration PT5S, MaxDeliveryCount 3 and a duplicate detection window of PT20S.`,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), preflightBound)
			defer cancel()
			verdicts, err := a.fly(ctx, a.Database, queue)
			if err != nil {
				return err
			}
			kept, err := a.keep(dir, verdicts)
			if err != nil {
				return err
			}
			return a.land(verdicts, kept)
		},
	}
	c.Flags().StringVar(&queue, "queue", "", "existing empty queue for the probes (default: create a temporary one)")
	c.Flags().StringVar(&dir, "dir", "", "directory in which to save the results as evidence")
	return c
}

// fly asks the endpoints, in a database that is set up.
func (a *app) fly(ctx context.Context, database, queue string) ([]preflight.Verdict, error) {
	if err := errors.Join(a.CheckBroker(), a.CheckStore()); err != nil {
		return nil, command.Usage(err, "set both the Service Bus and Cosmos DB endpoints, or neither to use oneeffect dev")
	}
	store, err := a.StoreOptions()
	if err != nil {
		return nil, command.Usage(err, "set AZURE_TOKEN_CREDENTIALS, or COSMOS_KEY")
	}
	store.Database = database
	broker, err := a.BrokerOptions()
	if err != nil {
		return nil, command.Usage(err, "set AZURE_TOKEN_CREDENTIALS, or SERVICEBUS_CONNECTION_STRING")
	}
	verdicts, err := preflight.Run(ctx, preflight.Options{Store: store, Broker: broker, Queue: queue, TaskQueue: a.QueueName()})
	if err != nil {
		return nil, command.Usage(err, "correct the addresses and keys of the endpoints")
	}
	return verdicts, nil
}

// flown are verdicts as they are kept with the evidence: a run that has one which
// does not hold is invalid.
func flown(verdicts []preflight.Verdict) []evidence.Record {
	records := make([]evidence.Record, len(verdicts))
	for i, v := range verdicts {
		records[i] = evidence.Record{Kind: evidence.KindPreflight, Expected: evidence.Held, Preflight: &evidence.Verdict{
			Reliance: v.Probe + ": " + v.Reliance, Expected: v.Expected, Seen: "sent " + v.Sent + "; observed: " + v.Seen, Holds: v.Holds,
		}}
	}
	return records
}

// keep writes a run of its own, if there is a folder for it, and says where.
func (a *app) keep(dir string, verdicts []preflight.Verdict) (kept string, err error) {
	if dir == "" {
		return "", nil
	}
	version, revision := command.BuildInfo()
	run, err := evidence.NewRun(dir, evidence.About{
		Purpose: "preflight", Program: fmt.Sprintf("taskctl %s, revision %s, %s", version, revision, runtime.Version()),
		ServiceBus: a.BrokerHost(), CosmosDB: a.Endpoint + ", database " + a.Database, Machine: runtime.GOOS + "/" + runtime.GOARCH,
	})
	if err != nil {
		return "", command.FileError(err)
	}
	var errs []error
	for _, r := range flown(verdicts) {
		errs = append(errs, run.Append(r))
	}
	head, err := run.Close()
	if err := errors.Join(append(errs, err)...); err != nil {
		return "", command.FileError(err)
	}
	return run.Dir() + " (head " + head + ")", nil
}

// land prints the verdicts, and fails if one does not hold.
func (a *app) land(verdicts []preflight.Verdict, kept string) error {
	paint := command.Painter(a.Stdout, a.Env)
	rows := make([][]string, len(verdicts))
	hold := 0
	var failures []error
	for i, v := range verdicts {
		state := paint(command.Red, "BROKEN")
		if v.Holds {
			hold++
			state = paint(command.Green, "holds")
		} else {
			failures = append(failures, fmt.Errorf("%s: %s\n  sent: %s\n  expected: %s\n  observed: %s", v.Probe, v.Reliance, v.Sent, v.Expected, v.Seen))
		}
		rows[i] = []string{v.Probe, state, v.Seen}
	}
	if err := a.Print(verdicts, []string{"PROBE", "STATE", "OBSERVED"}, rows); err != nil {
		return err
	}
	line := fmt.Sprintf("preflight: %d probes, %d hold", len(verdicts), hold)
	if a.Output != command.JSON {
		if kept != "" {
			fmt.Fprintln(a.Stdout, "saved in", kept)
		}
		fmt.Fprintln(a.Stdout, line)
	}
	if len(failures) == 0 {
		return nil
	}
	return command.Failed(errors.Join(append([]error{errors.New(line)}, failures...)...), "do not deploy to these endpoints or record evidence on them until every probe passes")
}
