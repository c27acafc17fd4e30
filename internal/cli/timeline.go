package cli

import (
	"context"
	"fmt"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/diagram"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"
)

func (a *app) timeline() *cobra.Command {
	columns := -1
	c := &cobra.Command{
		Use: "timeline ID", Short: "Show an execution as a sequence diagram", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeIDs(),
		Long: `Draw a sequence diagram from an execution's history and its claim's attempts. Steps
that were not recorded are marked as inferred. If the diagram is too wide, each step
is printed on its own line.

JSON output is the API response.`,
		Example: `  taskctl timeline 82f3
  taskctl timeline 82f3 --columns 0 >82f3.txt`,
		RunE: func(c *cobra.Command, args []string) error {
			t, document, err := a.readTimeline(c.Context(), args[0])
			if err != nil {
				return err
			}
			if a.Output == command.JSON {
				return a.Print(document, nil, nil)
			}
			if columns < 0 {
				columns, _ = command.Terminal(a.Stdout)
			}
			_, err = fmt.Fprint(a.Stdout, diagram.Text(diagram.Of(t), columns))
			return err
		},
	}
	c.Flags().IntVar(&columns, "columns", columns, "maximum diagram width; 0 for unlimited, -1 for the terminal width")
	return c
}

func (a *app) readTimeline(ctx context.Context, id string) (t diagram.Timeline, document jsontext.Value, err error) {
	if err := checkID(id); err != nil {
		return t, nil, err
	}
	body, err := a.api.Timeline(ctx, id)
	if err != nil {
		return t, nil, a.apiError(err)
	}
	t, err = decode[diagram.Timeline](a, body)
	return t, jsontext.Value(body), err
}
