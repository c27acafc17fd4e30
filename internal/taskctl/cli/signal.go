package cli

import (
	"cmp"
	"crypto/rand"
	"encoding/json/jsontext"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

func (a *app) signal() *cobra.Command {
	var request tasks.SignalRequest
	c := &cobra.Command{
		Use: "signal ID|KEY NAME [VALUE]", Short: "Send a signal to a running workflow", Args: cobra.RangeArgs(2, 3),
		ValidArgsFunction: func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return a.completeIDs("RUNNING")(c, args, prefix)
		},
		Long: `Send a signal to a running workflow, which need not be waiting for it yet.

NAME is the name that the workflow passes to WaitForSignal or OnSignal. VALUE is JSON, @FILE, or -
for standard input; the default is null. Repeating a NAME and --idempotency-key signals once.
taskctl get shows the JSON that a waiting workflow expects.

` + sourceHelp,
		Example: `  taskctl signal order-7 approval '{"approved":true}' --idempotency-key ticket-31
  taskctl signal 1042 approval '{"approved":true}' --queue orders`,
	}
	c.Flags().StringVar(&request.Key, "idempotency-key", "", "request key; signals with the same task, name and key are delivered once")
	c.Flags().BoolVar(&request.Force, "force", false, "send a VALUE that is a non-empty object and sets no expected field")
	c.Flags().BoolVar(&request.Early, "early", false, "on an existing queue: if no message with KEY has been received, store the signal until one is, for up to 387 days")
	c.Flags().StringVar(&request.Repeat, "repeat", "", "on an existing queue: repeat the stored signal with this `ID`, which taskctl find prints; it only wakes the workflow")
	t := &target{app: a, existingOnly: []string{"early", "repeat"}, wording: wording{unchanged: "nothing was sent"}}
	t.addMessageType(c)
	return t.run(c, func(c *cobra.Command, args []string, source tasks.Source) (err error) {
		if request.Value, err = signalValue(c, args); err != nil {
			return err
		} else if c.Flags().Changed("repeat") && (request.Repeat == "" || len(args) > 2 || request.Key != "" || request.Early) {
			return command.Usage(errors.New("--repeat sends no new signal"), "pass it an ID, and omit VALUE, --idempotency-key and --early")
		}
		request.Name, request.Key = args[1], cmp.Or(request.Key, rand.Text())
		t.ifNoClaim = when(!request.Early && request.Repeat == "", "to store the signal until its message arrives, pass --early")
		r, err := source.Signal(c.Context(), t.ref(args[0]), request)
		if err != nil {
			return t.explainSignal(err, request)
		}
		a.warn(r.Warning)
		return a.Print(r, nil, [][]string{
			{cmp.Or(when(t.isExisting, "claim"), "execution"), plain(r.ExecutionID)}, {"signal", plain(r.Name)},
			{"result", when(r.Repeated, "already ") + "accepted"}, {"at", formatTime(r.AcceptedAt)},
		})
	})
}

// signalValue checks the signal's name, and returns the JSON in the VALUE argument, or null if there is none.
func signalValue(c *cobra.Command, args []string) (jsontext.Value, error) {
	if err := message.CheckSignal(args[1]); err != nil || len(args) < 3 {
		return jsontext.Value("null"), command.Usage(err, "pass the name that the workflow waits for, which taskctl get shows")
	}
	return readJSON(args[2], c.InOrStdin())
}

// explainSignal is explain for a signal, which must be repeated with its key if it may have been accepted.
func (t *target) explainSignal(err error, r tasks.SignalRequest) error {
	cause := tasks.ErrorOf(err)
	e, _ := errors.AsType[*command.Error](t.explain(err))
	_, rejected := rejectionKind(e)
	switch {
	case cause.Kind == tasks.KeyReused:
		e.Next = "repeat the original value, or use another --idempotency-key for a separate signal"
	case r.Repeat != "":
	case cause.Kind == tasks.Incomplete, !t.isExisting && cause.Kind == 0 && e.Code != command.ExitUsage && (!rejected || e.Code == command.ExitUnreachable):
		e.Next = "send it again with --idempotency-key " + shellWord(r.Key) + ", which signals once; " + e.Next
		if queue, ok := errors.AsType[queues.QueueError](err); ok && servicebus.WhyUnavailable(err) != "" { // e.Next has the cause
			e.Err = fmt.Errorf("%s: queue %q did not accept its wake-up", cause.State, queue.Entity)
		}
	}
	return e
}
