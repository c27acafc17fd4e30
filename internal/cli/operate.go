package cli

import (
	"context"
	"net/http"

	"github.com/spf13/cobra"
)

func (a *app) cancel() *cobra.Command {
	var etag, reason string
	c := &cobra.Command{
		Use: "cancel ID", Short: "Cancel a running execution", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeIDs("RUNNING"),
		Long: `Cancel a running execution. No retry or further step starts, but a call in progress
may finish. The command fails if the execution has changed since it was read, or since
the version in --if-match.`,
		Example: `  taskctl cancel letter-10 --reason 'ordered twice'`,
		RunE: func(c *cobra.Command, args []string) error {
			if etag == "" {
				var err error
				if _, _, etag, err = a.read(c.Context(), args[0]); err != nil {
					return err
				}
			}
			return a.operate(c.Context(), args[0], "cancel", etag, struct {
				Reason string `json:"reason,omitzero"`
			}{reason})
		},
	}
	c.Flags().StringVar(&etag, "if-match", "", `expected ETag, as shown by taskctl get; "*" for any version`)
	c.Flags().StringVar(&reason, "reason", "", "reason to record in the history")
	return c
}

// required makes flags needed, which cobra then says.
func required(c *cobra.Command, flags ...string) {
	for _, name := range flags {
		_ = c.MarkFlagRequired(name) // the flag is there
	}
}

// operate asks for a change of one execution and shows what stands then.
func (a *app) operate(ctx context.Context, id, what, etag string, body any) error {
	got, err := a.change(ctx, id, what, etag, body)
	if err != nil {
		return err
	}
	document, e, seen, err := documentOf(got)
	if err != nil {
		return err
	}
	return a.show(document, e, seen)
}

// change asks for a change of one execution, of the version with this ETag if there is one.
func (a *app) change(ctx context.Context, id, what, etag string, body any) (answer, error) {
	path, err := at(id, what)
	if err != nil {
		return answer{}, err
	}
	q := inquiry{method: http.MethodPost, path: path, body: body}
	if etag != "" {
		q.header = map[string]string{"If-Match": etag}
	}
	return a.ask(ctx, q)
}
