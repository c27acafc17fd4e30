package cli

import (
	"oneeffect/client"

	"github.com/spf13/cobra"
)

func (a *app) cancel() *cobra.Command {
	var etag, reason string
	c := &cobra.Command{
		Use: "cancel ID", Short: "Cancel a running execution", Args: oneID, ValidArgsFunction: a.completeIDs("RUNNING"),
		Long: `Cancel a running execution. No retry or further step starts, but a call in progress
may finish. The command fails if the execution has changed since it was read, or since
the version in --if-match.`,
		Example: `  taskctl cancel letter-10 --reason 'ordered twice'`,
		RunE: func(c *cobra.Command, args []string) error {
			if etag == "" {
				current, err := a.read(c.Context(), args[0])
				if err != nil {
					return err
				}
				etag = current.etag
			}
			return a.show(a.api.CancelWith(c.Context(), args[0], client.CancelOptions{Reason: reason, IfMatch: etag}))
		},
	}
	c.Flags().StringVar(&etag, "if-match", "", `expected ETag, as shown by taskctl get; "*" for any version`)
	c.Flags().StringVar(&reason, "reason", "", "reason to record in the history")
	return c
}
