package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"

	"oneeffect/client"
	"oneeffect/internal/api"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/message"
	"oneeffect/internal/wire"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"
)

func (a *app) signal() *cobra.Command {
	var key string
	var force bool
	c := &cobra.Command{
		Use: "signal ID|KEY NAME [VALUE]", Short: "Send a signal to the workflow of a running execution", Args: cobra.RangeArgs(2, 3),
		ValidArgsFunction: func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return a.completeIDs("RUNNING")(c, args, prefix)
		},
		Long: `Send a signal to the workflow of a running execution, which need not be waiting for it yet.

NAME is the name that the workflow passes to WaitForSignal. VALUE is JSON, @FILE, or - for
standard input; the default is null. Repeating a NAME and --idempotency-key signals once.
taskctl get shows the JSON that a waiting workflow expects.`,
		Example: `  taskctl signal order-7 approval '{"approved":true}' --idempotency-key ticket-31`,
	}
	c.Flags().StringVar(&key, "idempotency-key", "", "request key; signals with the same execution, name and key are delivered once")
	c.Flags().BoolVar(&force, "force", false, "send a VALUE that sets none of the fields that the workflow expects")
	t := &target{app: a}
	return t.run(c, func(c *cobra.Command, args []string) (err error) {
		if err := message.CheckSignal(args[1]); err != nil {
			return err
		}
		s := client.Signal{Name: args[1], IdempotencyKey: cmp.Or(key, rand.Text())}
		value := jsontext.Value("null")
		if len(args) == 3 {
			if value, err = readJSON(args[2], c.InOrStdin()); err != nil {
				return err
			}
		}
		return a.sendSignal(c.Context(), args[0], s, value, force)
	}, func(*cobra.Command, []string) error {
		return command.Failed(errors.New("cannot signal a task of an existing queue: only the orchestrator has the payload with which a workflow is woken"),
			"nothing was stored, and the wait ends at its timeout; submit a workflow that waits for signals through the orchestrator")
	})
}

func (a *app) sendSignal(ctx context.Context, name string, s client.Signal, value jsontext.Value, force bool) error {
	s.Value = value
	r, err := byIDOrKey(ctx, a, name, func(id string) (client.SignalReceipt, error) {
		if !force {
			if err := a.checkSignal(ctx, id, s.Name, value); err != nil {
				return client.SignalReceipt{}, err
			}
		}
		return a.api.Signal(ctx, id, s)
	})
	if err != nil {
		return adviseSignal(a.apiError(err), s.IdempotencyKey)
	}
	if r.Warning != "" {
		fmt.Fprintln(a.Stderr, "warning:", plain(r.Warning))
	}
	result := "accepted"
	if r.Repeated {
		result = "already accepted"
	}
	return a.Print(r, nil, [][]string{{"execution", plain(r.ExecutionID)}, {"signal", plain(r.Name)}, {"result", result}, {"at", formatTime(r.AcceptedAt)}})
}

// checkSignal rejects a value that the waiting workflow would read as empty. A caller who may
// signal but not read gets only the API's warning.
func (a *app) checkSignal(ctx context.Context, id, name string, value jsontext.Value) error {
	e, err := a.api.Get(ctx, id)
	if response, ok := errors.AsType[*client.Error](err); ok && (response.Status == http.StatusForbidden || response.Status == http.StatusNotFound) {
		return nil // the signal has its own response
	} else if err != nil {
		return err
	}
	if err := wire.CheckSignal(e.Expected, name, value); err != nil {
		return command.Usage(errors.New(plain(err.Error())), "nothing was sent: correct the value, or pass --force")
	}
	return nil
}

// adviseSignal replaces advice that is written for submissions.
func adviseSignal(err error, key string) error {
	e, ok := errors.AsType[*command.Error](err)
	if _, several := errors.AsType[ambiguousKey](err); several || errors.Is(err, errNoSuchKey) || ok && e.Code == command.ExitUsage {
		return err // nothing was accepted
	}
	switch kind, rejected := rejectionKind(err); {
	case kind == api.KeyReused:
		return &command.Error{Code: e.Code, Err: err, Next: "repeat the original value, or use another --idempotency-key for a separate signal"}
	case ok && (!rejected || e.Code == command.ExitUnreachable): // it may have been accepted
		return &command.Error{Code: e.Code, Err: err, Next: "send it again with --idempotency-key " + shellWord(key) + ", which signals once; " + e.Next}
	}
	return err
}
