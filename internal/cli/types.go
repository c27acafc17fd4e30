package cli

import (
	"context"
	"fmt"
	"strings"

	"oneeffect/client"

	"github.com/spf13/cobra"
)

func (a *app) types() *cobra.Command {
	return &cobra.Command{
		Use: "types", Short: "List task types with their pauses, circuit breakers and warnings", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			types, err := a.bulkAPI.Types(c.Context())
			if err != nil {
				return a.apiError(err)
			}
			return a.showTypes(types...)
		},
	}
}

func (a *app) pauseType() *cobra.Command {
	c := a.changeType("pause TYPE", "Stop starting tasks of a type on all workers", (*client.Client).Pause)
	markRequired(c, "reason")
	return c
}

func (a *app) resumeType() *cobra.Command {
	return a.changeType("resume TYPE", "Resume a paused task type", (*client.Client).Resume)
}

func (a *app) changeType(use, short string, change func(*client.Client, context.Context, string, string) (client.TaskType, error)) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: use, Short: short, Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeTypes(),
		RunE: func(c *cobra.Command, args []string) error {
			t, err := change(a.bulkAPI, c.Context(), args[0], reason)
			if err != nil {
				return a.apiError(err)
			}
			return a.showTypes(t)
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "reason to record")
	return c
}

func (a *app) showTypes(types ...client.TaskType) error {
	var rows [][]string
	for _, t := range types {
		state := "active"
		if t.Paused {
			state = "paused" + by(t.By) + detail(t.Reason)
		}
		var breakers []string
		for _, b := range t.Breakers {
			if b.Cause == b.State {
				b.Cause = ""
			}
			breakers = append(breakers, b.State+" on "+b.Worker+detail(b.Cause))
		}
		rows = append(rows, []string{plain(t.Type), state, truncate(plain(strings.Join(breakers, "; ")), 120)})
		for _, w := range t.Warnings {
			fmt.Fprintf(a.Stderr, "warning: %s: %s\n", plain(t.Type), plain(w))
		}
	}
	return a.Print(map[string][]client.TaskType{"types": types}, []string{"TYPE", "STATE", "BREAKERS"}, rows)
}
