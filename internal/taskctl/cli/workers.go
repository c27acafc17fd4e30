package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/telemetry"
)

func (a *app) workers() *cobra.Command {
	c := &cobra.Command{
		Use: "workers", Short: "List the registered workers, and the work that has none", Args: cobra.NoArgs,
		Long: `List the live workers and projectors, and the last one of every other configuration
of the last 30 days. A warning names each type or source that has work and no live worker,
and gives the cause of each stalled worker.

VERSION is that of the program. JSON output also has libraryVersion, that of oneeffect, and
maxFormatVersion, the highest database format that the process handles.

The list comes from the orchestrator. It comes from Cosmos DB and Service Bus if only
--cosmos-endpoint is set, or if no orchestrator responds and --orchestrator-url is not set alone.`,
		RunE: func(c *cobra.Command, _ []string) error {
			report, err := a.readWorkers(c)
			if err != nil {
				return err
			}
			return a.showWorkers(report)
		},
	}
	c.AddCommand(a.workersWait())
	return c
}

// configured reports whether a flag or environment variable sets the orchestrator's URL (hasAPI), and
// whether one sets the Cosmos DB endpoint (hasStore).
func (a *app) configured(c *cobra.Command) (hasAPI, hasStore bool) {
	return c.Flags().Changed("orchestrator-url") || a.Env.Get("ONEEFFECT_TASKCTL_ORCHESTRATOR_URL") != "",
		c.Flags().Changed("cosmos-endpoint") || a.Env.Get("ONEEFFECT_TASKCTL_COSMOS_ENDPOINT") != ""
}

func (a *app) readWorkers(c *cobra.Command) (registry.Report, error) {
	hasAPI, hasStore := a.configured(c)
	if hasStore && !hasAPI {
		return a.workersFromStore(c.Context())
	}
	if err := a.connect(http.Header{}); err != nil {
		return registry.Report{}, err
	}
	listed, err := a.api.Workers(c.Context())
	switch {
	case err == nil:
		return listed, nil
	case hasStore || !hasAPI:
		return a.workersFromStore(c.Context())
	}
	return registry.Report{}, a.apiError(err)
}

func (a *app) workersFromStore(ctx context.Context) (registry.Report, error) {
	db, err := a.OpenStore()
	if err != nil {
		return registry.Report{}, err
	}
	monitor := registry.Monitor{Fleet: db.Fleet}
	// Without Service Bus, the report still lists the workers, but does not check for waiting messages.
	if bus, err := a.OpenBus(telemetry.Providers{}); err == nil {
		defer bus.Close(ctx)
		monitor.Oldest = bus.Oldest
	}
	report, err := monitor.Report(ctx)
	return report, command.EndpointError(a.Endpoint, err)
}

func (a *app) showWorkers(report registry.Report) error {
	var rows [][]string
	for _, w := range report.Workers {
		state := w.State
		if w.FinishOnly {
			state += ", finish-only"
		}
		if w.Cause != "" {
			a.warn("worker " + w.ID + " is " + w.State + ": " + w.Cause)
		}
		row := []string{w.Source, w.ID, state, registry.Program(w), formatTime(w.LastSeen), w.Format, w.Key, w.RetryQueue, strings.Join(registry.Runs(w), ", ")}
		for i, cell := range row {
			row[i] = truncate(plain(cell), 120)
		}
		rows = append(rows, row)
	}
	for _, alarm := range report.Unserved {
		a.warn(alarm.Description)
	}
	for _, rows := range report.UnsentRows {
		problem, remedy := registry.DescribeUnsent(rows)
		a.warn(problem + ": " + remedy)
	}
	a.warn(report.Warnings...)
	if len(rows) == 0 && a.Output != command.JSON {
		fmt.Fprintln(a.Stderr, "No worker has registered in the last 30 days.")
	}
	return a.Print(report, []string{"SOURCE", "WORKER", "STATE", "VERSION", "LAST SEEN", "FORMAT", "KEY", "RETRY QUEUE", "TYPES"}, rows)
}
