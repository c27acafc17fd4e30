package drill

import (
	"context"
	"os"
	"os/exec"
	"strconv"

	"oneeffect/internal/taskctl/command"
	"oneeffect/test/evidence/probe"

	"github.com/spf13/cobra"
)

// evidenceAttempt returns a hidden command that processes one delivery. "local evidence run" starts it as a
// child process, to test what happens when a consumer crashes.
func (a *app) evidenceAttempt() *cobra.Command {
	var target probeTarget
	var o probe.Order
	c := &cobra.Command{
		Use: "attempt", Hidden: true, Short: "Process one delivery of the crash-window probe", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := target.check(a); err != nil {
				return err
			}
			return a.withProbes(c.Context(), target, func(p *probe.Probes) error {
				return command.EndpointError(a.BrokerHost(), p.Deliver(c.Context(), o, a.Stdout))
			})
		},
	}
	target.register(c)
	c.Flags().BoolVar(&o.Broken, "broken", false, "use the faulty implementation, which applies the effect before the receipt")
	c.Flags().BoolVar(&o.Kill, "kill", false, "kill this process in the crash window")
	c.Flags().StringVar(&o.Token, "token", "", "identifier of the probe run")
	c.Flags().StringVar(&o.Delivery, "delivery", "", "MessageID")
	return c
}

// attempt returns a function that builds the "evidence attempt" command, with this process's settings and
// environment.
func (a *app) attempt(target probeTarget) func(context.Context, probe.Order) *exec.Cmd {
	return func(ctx context.Context, o probe.Order) *exec.Cmd {
		program, err := os.Executable()
		if err != nil {
			program = os.Args[0]
		}
		args := []string{
			"evidence", "attempt", "--id=" + a.ID, "--log-level=" + a.LogLevel.String(), "--store-timeout=" + a.StoreLimit.String(),
			"--cosmos-endpoint=" + a.Endpoint, "--cosmos-database=" + a.Database, "--evidence-database=" + target.database,
			"--topic=" + target.topic, "--subscription=" + target.subscription, "--lock=" + target.lock.String(),
			"--broken=" + strconv.FormatBool(o.Broken), "--kill=" + strconv.FormatBool(o.Kill), "--token=" + o.Token, "--delivery=" + o.Delivery,
			"--servicebus-websockets=" + strconv.FormatBool(a.WebSockets),
		}
		if a.Namespace != "" {
			args = append(args, "--servicebus-namespace="+a.Namespace)
		}
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env, cmd.WaitDelay = a.Env, waitDelay
		return cmd
	}
}
