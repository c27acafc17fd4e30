package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

func (a *app) upgrade() *cobra.Command {
	return &cobra.Command{
		Use: "upgrade", Short: "Raise the database to format version 7", Args: cobra.NoArgs,
		Long: `Raise the database to format version 7. On a lower version, the services do not start,
and every write is rejected.

Run it after the last worker, projector and orchestrator of every release before 0.8.0 has
exited: they could repeat effects beside this release. The upgrade cannot be undone.

The command changes nothing while a live worker or projector cannot handle version 7.
It cannot see orchestrators, releases before 0.3.0, a worker that drains after SIGTERM
(for up to two minutes), or a deployment that is scaled to zero. Check those yourself.

No stored task is rewritten, and repeating the command is safe. It needs write access to
the claims container.`,
		RunE: func(c *cobra.Command, _ []string) error { return a.runUpgrade(c.Context()) },
	}
}

func (a *app) runUpgrade(ctx context.Context) error {
	db, err := a.OpenStore()
	if err != nil {
		return err
	}
	fleet, err := db.Fleet(ctx)
	if err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	var behind []string
	for _, w := range fleet.Behind() {
		behind = append(behind, plain(fmt.Sprintf("%s %s of %s, version %s", w.Service, w.ID, w.Source, registry.Program(w))))
	}
	if len(behind) > 0 {
		return command.Failed(fmt.Errorf("these live processes cannot handle format version %d:\n%s", message.Format, strings.Join(behind, "\n")),
			fmt.Sprintf("stop them (%s), then run taskctl upgrade again; a killed process is listed for %v", stopProcedure, registry.LiveFor))
	}
	v := struct {
		Database string `json:"database"`
		Version  int    `json:"formatVersion"`
		Changed  bool   `json:"changed"`
	}{Database: a.Database, Version: message.Format}
	if v.Changed, err = db.Upgrade(ctx); err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	state := "already up to date"
	if v.Changed {
		state = "upgraded"
	}
	return a.Print(v, []string{"DATABASE", "FORMAT VERSION", "STATE"}, [][]string{{v.Database, strconv.Itoa(v.Version), state}})
}
