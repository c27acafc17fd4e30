package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"oneeffect/client"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
)

const typesHelp = `.

The command uses the orchestrator. It uses Cosmos DB directly if only --cosmos-endpoint
is set, or if both are set and the orchestrator does not respond.`

const earlyPause = "taskctl workers lists the types; to pause one before its worker has registered, pass --early"

func (a *app) types() *cobra.Command {
	const short = "List task types with their pauses, circuit breakers and warnings"
	return &cobra.Command{
		Use: "types", Short: short, Args: cobra.NoArgs,
		Long: short + typesHelp + "\n\nThe orchestrator omits the healthy types of existing queues: taskctl workers lists those.",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.runTypes(c, a.bulkAPI.Types, a.typesFromStore)
		},
	}
}

func (a *app) pauseType() *cobra.Command {
	c := a.changeType("pause TYPE", "Stop starting tasks of a type on all workers", true)
	markRequired(c, "reason")
	return c
}

func (a *app) resumeType() *cobra.Command {
	return a.changeType("resume TYPE", "Resume a paused task type", false)
}

func (a *app) changeType(use, short string, paused bool) *cobra.Command {
	var reason string
	var early bool
	c := &cobra.Command{
		Use: use, Short: short, Long: short + typesHelp, Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeTypes(),
		RunE: func(c *cobra.Command, args []string) error {
			change := a.bulkAPI.Resume
			if early {
				change = a.bulkAPI.PauseEarly
			} else if paused {
				change = a.bulkAPI.Pause
			}
			return a.runTypes(c, func(ctx context.Context) ([]client.TaskType, error) {
				t, err := change(ctx, args[0], reason)
				return []client.TaskType{t}, err
			}, func(ctx context.Context) ([]client.TaskType, error) {
				return a.pauseInStore(ctx, typestate.Pause{Type: args[0], Paused: paused, Reason: reason}, early)
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "reason to record (required for a pause)")
	if paused {
		c.Flags().BoolVar(&early, "early", false, "pause the type although no worker has registered it, as before its first deployment")
	}
	return c
}

// runTypes runs an operation on task types through the API, or directly on Cosmos DB if only that is configured or
// the orchestrator does not respond. An error response from the API causes no fallback.
func (a *app) runTypes(c *cobra.Command, onAPI, onStore func(context.Context) ([]client.TaskType, error)) error {
	if hasAPI, hasStore := a.configured(c); hasAPI || !hasStore {
		types, err := onAPI(c.Context())
		if err == nil {
			return a.showTypes(types...)
		}
		response, responded := errors.AsType[*client.Error](err)
		if responded && response.Fix.Set == wire.FieldEarly {
			return command.Failed(errors.New(response.Detail), earlyPause)
		}
		if responded || !hasStore || !errors.Is(err, client.ErrUnavailable) {
			return a.apiError(err)
		}
		fmt.Fprintf(a.Stderr, "warning: no response from the orchestrator: using database %s directly\n", a.Database)
	}
	types, err := onStore(c.Context())
	if err != nil {
		return err
	}
	return a.showTypes(types...)
}

func (a *app) showTypes(types ...client.TaskType) error {
	var rows [][]string
	for _, t := range types {
		state := "active"
		if t.Paused {
			state = "paused" + by(t.By) + detail(t.Reason)
		}
		var breakers []string
		if t.HeldTenants > 0 {
			breakers = append(breakers, fmt.Sprintf("tenants held back: %d (named in the workers' log)", t.HeldTenants))
		}
		for _, b := range t.Breakers {
			if b.Cause == b.State {
				b.Cause = ""
			}
			where := " on "
			if b.Adopted {
				where = ", adopted by "
			}
			breakers = append(breakers, b.State+where+b.Worker+detail(b.Cause))
		}
		rows = append(rows, []string{plain(t.Type), state, truncate(plain(strings.Join(breakers, "; ")), 120)})
		for _, w := range t.Warnings {
			fmt.Fprintf(a.Stderr, "warning: %s: %s\n", plain(t.Type), plain(w))
		}
	}
	if len(rows) == 0 && a.Output != command.JSON {
		fmt.Fprintln(a.Stderr, "No type is paused or has an open circuit breaker. taskctl workers lists every worker's types.")
	}
	return a.Print(map[string][]client.TaskType{"types": types}, []string{"TYPE", "STATE", "BREAKERS"}, rows)
}
