package cli

import (
	"runtime"

	"oneeffect/internal/cli/command"

	"github.com/spf13/cobra"
)

func (a *app) version() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print version and build information", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			version, revision := command.BuildInfo()
			v := struct {
				Version  string `json:"version"`
				Revision string `json:"revision"`
				Go       string `json:"go"`
				System   string `json:"system"`
			}{version, revision, runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
			return a.Print(v, nil, [][]string{{"version", v.Version}, {"revision", v.Revision}, {"go", v.Go}, {"system", v.System}})
		},
	}
}
