package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/azure/preflight"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
)

// preflightTimeout limits all probes together.
const preflightTimeout = 10 * time.Minute

func (a *app) preflight() *cobra.Command {
	var queue string
	c := &cobra.Command{
		Use: "preflight", Short: "Test the Service Bus and Cosmos DB behaviour that oneeffect relies on", Args: cobra.NoArgs,
		Long: `Send every kind of request that oneeffect makes, and test conditional writes, expiry,
clocks, locks and delivery counts. Each probe reports what it sent, expected and observed.
A rejected request is reported as "fallback", and passes, if oneeffect works without it.
A run takes less than a minute, unless probes time out.

The probes write temporary items to the container "preflight", or to the inventory
container if that does not exist. They create and delete a queue and two topics, which
requires Azure Service Bus Data Owner. Without that role, pass --queue with an empty queue
that has LockDuration PT5S, MaxDeliveryCount 3 and a duplicate detection window of PT20S.
Subscriptions and sessions are then not checked.
Never pass a queue that an application uses: preflight stops at the first sign of one,
but that sign may be that the application has received a probe.

If the database has only a standalone worker's containers, a probe that lacks a right is
reported as not checked, and does not fail the command.

On an emulator, a failure that matches a reported defect of Microsoft's is a "known gap".
It still fails the command, because the guarantee does not hold there.`,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), preflightTimeout)
			defer cancel()
			verdicts, err := a.Preflight(ctx, a.Database, preflight.Options{Queue: queue, Standalone: a.Survey(ctx).WorkerOnly})
			if err != nil {
				return err
			}
			return a.printPreflight(verdicts)
		},
	}
	c.Flags().StringVar(&queue, "queue", "", "existing empty queue for the probes (default: create a temporary one)")
	return c
}

// printPreflight prints the verdicts, and fails if a probe failed.
func (a *app) printPreflight(verdicts []preflight.Verdict) error {
	paint := command.Painter(a.Stdout, a.Env)
	rows := make([][]string, len(verdicts))
	passed, fallbacks, notChecked, gaps := 0, 0, 0, 0
	var failures []error
	next := ""
	for i, v := range verdicts {
		state := paint(command.Red, "BROKEN")
		switch {
		case v.NotChecked:
			notChecked++
			state = "not checked"
		case v.Fallback:
			passed, fallbacks = passed+1, fallbacks+1
			state = "fallback"
		case v.Holds:
			passed++
			state = paint(command.Green, "holds")
		case v.KnownGap != "":
			gaps++
			state = "known gap"
			failures = append(failures, fmt.Errorf("%s: known gap: %s", v.Probe, v.KnownGap))
		default:
			if v.Unavailable == "" {
				next = "do not deploy to these endpoints until every probe passes"
			} else {
				state, next = "unknown", cmp.Or(next, v.Unavailable+"; then run preflight again")
			}
			failures = append(failures, fmt.Errorf("%s: %s\n  sent: %s\n  expected: %s\n  observed: %s", v.Probe, v.Reliance, v.Sent, v.Expected, v.Seen))
		}
		rows[i] = []string{v.Probe, state, message.Line(v.Seen)}
	}
	if err := a.Print(verdicts, []string{"PROBE", "STATE", "OBSERVED"}, rows); err != nil {
		return err
	}
	line := fmt.Sprintf("preflight: %d probes, %d hold", len(verdicts), passed)
	if fallbacks > 0 {
		line += fmt.Sprintf(" (%d with a fallback)", fallbacks)
	}
	if notChecked > 0 {
		line += fmt.Sprintf(", %d not checked", notChecked)
	}
	if gaps > 0 {
		line += fmt.Sprintf(", %d with a known gap of Microsoft's emulators", gaps)
		next = cmp.Or(next, "no other probe failed, so you can develop here: see docs/reference/microsoft-emulators.md")
	}
	a.Summarize(line)
	if notChecked == len(verdicts) {
		return command.Failed(errors.New("no probe could run"), "follow the advice in the OBSERVED column")
	}
	if len(failures) == 0 {
		return nil
	}
	return command.Failed(command.WithSummary(line, failures), next)
}
