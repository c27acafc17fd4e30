package cli

import (
	"errors"
	"fmt"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
)

func (a *app) setup() *cobra.Command {
	var claimsOnly bool
	c := &cobra.Command{
		Use: "setup", Short: "Create or validate the Cosmos DB database and containers", Args: cobra.NoArgs,
		Long: `Create the missing database and containers, and validate the existing ones without
changing them. A different index policy is only a warning.

Creating requires COSMOS_KEY. With an Entra ID identity, setup only validates.`,
		RunE: func(c *cobra.Command, _ []string) error {
			db, err := a.setupStore(claimsOnly)
			if err != nil {
				return err
			}
			defer db.Close()
			err = db.Setup(c.Context())
			if errors.Is(err, cosmos.ErrDiffers) {
				return command.Failed(err, "create or correct the listed resources, then run setup again; to change a partition key, recreate the container")
			}
			if err != nil {
				return command.EndpointError(a.Endpoint, err)
			}
			observed, err := db.Observe(c.Context())
			if err != nil {
				return command.EndpointError(a.Endpoint, err)
			}
			for _, warning := range observed.Warnings {
				fmt.Fprintln(a.Stderr, "warning:", warning)
			}
			v := struct {
				Endpoint   string   `json:"endpoint"`
				Database   string   `json:"database"`
				Containers []string `json:"containers"`
			}{a.Endpoint, a.Database, db.Containers()}
			rows := make([][]string, len(v.Containers))
			for i, name := range v.Containers {
				rows[i] = []string{v.Database, name, "valid"}
			}
			return a.Print(v, []string{"DATABASE", "CONTAINER", "STATE"}, rows)
		},
	}
	c.Flags().BoolVar(&claimsOnly, "claims-only", false, "set up only the claims container, for a worker without an orchestrator")
	return c
}

func (a *app) setupStore(claimsOnly bool) (*cosmos.Database, error) {
	const fix = "correct --cosmos-endpoint, --cosmos-database or COSMOS_KEY"
	if err := a.CheckStore(); err != nil {
		return nil, command.Usage(err, fix)
	}
	options, err := a.StoreOptions()
	if err != nil {
		return nil, command.Usage(err, fix)
	}
	options.ClaimsOnly, options.Transport = claimsOnly, a.Deps.CosmosTransport
	db, err := cosmos.Open(options)
	return db, command.Usage(err, fix)
}
