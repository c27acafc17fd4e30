package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

// stopProcedure refers to the runbook's section on stopping the workers, which also covers autoscalers.
const stopProcedure = `"Stop the workers" in docs/reference/runbook.md`

func (a *app) workersWait() *cobra.Command {
	var source decoder.Source
	var timeout time.Duration
	c := &cobra.Command{
		Use: "wait", Short: "Wait until the workers have stopped and no call is in flight", Args: cobra.NoArgs,
		Long: `Wait until the workers have stopped and no call is in flight. The command stops nothing:
first follow ` + stopProcedure + `. It reads only Cosmos DB.

Exit code 0 means that no registered worker or projector is running or draining, that no
claim has a running lease, and that their last writes can no longer be applied. That takes
about 15 seconds after a clean exit, about three minutes for a worker that was killed,
and until the lease expires for a task that a killed worker was running.

It covers every source, unless you pass --queue, or --topic and --subscription.

taskctl pause is not enough. A paused worker still receives messages and runs its other
types, so the command waits for it until the timeout. A worker that has not been able to
register is seen only while it holds a claim.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("queue") { // only the flag counts: ONEEFFECT_TASKCTL_QUEUE must not silently narrow the wait
				source.Queue = a.Queue
			}
			if slices.ContainsFunc([]string{"queue", "topic", "subscription"}, c.Flags().Changed) && source.Validate() != nil {
				return command.Usage(errors.New("the flags do not name one source"), passSource+", or none of them for every source")
			}
			if timeout <= 0 {
				return command.Usage(fmt.Errorf("--timeout is %v", timeout), "pass a positive duration, such as 10m")
			}
			db, err := a.OpenStore()
			if err != nil {
				return err
			}
			return a.awaitStop(c.Context(), &stopCheck{db: db, source: strings.ToLower(source.Entity()), storeTimeout: a.StoreLimit}, timeout)
		},
	}
	c.Flags().StringVar(&source.Topic, "topic", "", "topic of the subscription whose workers to wait for")
	c.Flags().StringVar(&source.Subscription, "subscription", "", "subscription whose workers to wait for")
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "maximum time to wait for the workers to stop")
	return c
}

// stopResult is the JSON output of taskctl workers wait.
type stopResult struct {
	Source     string              `json:"source,omitzero"`
	Stopped    bool                `json:"stopped"`
	WaitingFor []registry.Activity `json:"waitingFor"`
}

// awaitStop polls until the workers have stopped running tasks, or until the timeout. It prints what it is waiting
// for whenever that changes.
func (a *app) awaitStop(ctx context.Context, check *stopCheck, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	result := stopResult{Source: check.source}
	var printed []string
	var failure error // the last poll's error, unless the timeout interrupted that poll
	for ; limited.Err() == nil; _ = message.Pause(limited, check.interval()) {
		active, err := check.poll(limited)
		if err != nil && limited.Err() != nil {
			break
		}
		if failure = err; err != nil && (result.WaitingFor == nil || !command.NoResponse(err)) {
			break
		}
		lines := []string{"a response from Cosmos DB"}
		if err == nil {
			result.WaitingFor, result.Stopped, lines = active, len(active) == 0, describeActivity(active)
		}
		if result.Stopped {
			return a.Print(result, nil, [][]string{{"The workers have stopped, and no call is in flight."}})
		}
		for _, line := range lines {
			if !slices.Contains(printed, line) {
				fmt.Fprintln(a.Stderr, "waiting for", line)
			}
		}
		printed = lines
	}
	if _, unknown := errors.AsType[*command.Error](failure); unknown {
		return failure
	}
	if err := errors.Join(ctx.Err(), failure); err != nil {
		return command.EndpointError(a.Endpoint, fmt.Errorf("wait for the workers: %w", err))
	}
	if a.Output == command.JSON {
		if err := a.Print(result, nil, nil); err != nil {
			return err
		}
	}
	return stopTimeoutError(result.WaitingFor, timeout)
}

func stopTimeoutError(active []registry.Activity, timeout time.Duration) error {
	if len(active) == 0 {
		return command.Unreachable(fmt.Errorf("the first check of Cosmos DB did not finish in %v", timeout), "raise --timeout, and check --cosmos-endpoint; taskctl doctor reports a missing index")
	}
	next := "run the command again, or raise --timeout"
	if slices.ContainsFunc(active, func(w registry.Activity) bool {
		return w.State == registry.ActivityRunning || w.State == registry.ActivityLeased
	}) {
		next = "if a worker is still running, follow " + stopProcedure + ", because taskctl pause stops no worker; then " + next
	}
	return command.Failed(fmt.Errorf("a call or a write may still be in flight after %v; waiting for:\n%s", timeout, strings.Join(describeActivity(active), "\n")), next)
}

// maxListedLeases limits the claims that are printed, because each worker can hold hundreds.
const maxListedLeases = 10

func describeActivity(active []registry.Activity) (lines []string) {
	for i, w := range active {
		worker, until := w.Worker+" of "+w.Source, formatTime(w.Until.Truncate(time.Second))
		var line string
		switch {
		case w.State == registry.ActivityRunning:
			line = worker + ", which is running or was just killed; a pause does not stop it"
		case w.State == registry.ActivityDraining:
			line = worker + ", which is draining or has not recorded its exit, at most until " + until
		case w.Worker == "":
			line = "the last writes of any worker that does not register, until " + until
		case w.State == registry.ActivityExited:
			line = "the last writes of " + worker + ", until " + until
		case i == maxListedLeases:
			return append(lines, fmt.Sprintf("the leases of %d more claims", len(active)-i))
		default:
			line = "the lease of " + w.Worker + " on claim " + w.Claim + ", at most until " + until
		}
		lines = append(lines, plain(line))
	}
	return lines
}
