package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"oneeffect/client"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/decoder"
	"oneeffect/internal/taskctl/command"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"
)

func (a *app) signal() *cobra.Command {
	var key, messageType, repeat string
	var force, early bool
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
	c.Flags().StringVar(&key, "idempotency-key", "", "request key; signals with the same task, name and key are delivered once")
	c.Flags().BoolVar(&force, "force", false, "send a VALUE that is a non-empty object and sets no expected field")
	c.Flags().BoolVar(&early, "early", false, "on an existing queue: if no message with KEY has been received, store the signal until one is, for up to 387 days")
	c.Flags().StringVar(&repeat, "repeat", "", "on an existing queue: repeat the stored signal with this `ID`, which taskctl find prints; it only wakes the workflow")
	addMessageType(c, &messageType)
	t := &target{app: a, existingOnly: []string{"message-type", "early", "repeat"}}
	return t.run(c, func(c *cobra.Command, args []string) error {
		value, err := signalValue(c, args)
		if err != nil {
			return err
		}
		return a.sendSignal(c.Context(), args[0], client.Signal{Name: args[1], Value: value, IdempotencyKey: cmp.Or(key, rand.Text())}, force)
	}, func(c *cobra.Command, args []string) error {
		value, err := signalValue(c, args)
		if err != nil {
			return err
		}
		to := addressOf(c, args[0], messageType)
		if c.Flags().Changed("repeat") {
			if len(args) > 2 || key != "" || early {
				return command.Usage(errors.New("--repeat sends no new signal"), "omit VALUE, --idempotency-key and --early")
			}
			return t.repeatStoredSignal(c.Context(), to, args[1], repeat)
		}
		request := operator.SignalRequest{Name: args[1], Value: value, Key: cmp.Or(key, rand.Text()), Force: force}
		return t.signalTask(c.Context(), to, request, early)
	})
}

// addressOf returns the task that the command line names. An empty --message-type means a message without a type.
func addressOf(c *cobra.Command, key, messageType string) operator.Address {
	return operator.Address{Key: key, MessageType: messageType, Untyped: messageType == "" && c.Flags().Changed("message-type")}
}

// signalValue checks the signal's name, and returns the JSON in the VALUE argument, or null if there is none.
func signalValue(c *cobra.Command, args []string) (jsontext.Value, error) {
	if err := message.CheckSignal(args[1]); err != nil || len(args) < 3 {
		return jsontext.Value("null"), err
	}
	return readJSON(args[2], c.InOrStdin())
}

// signalTask signals a task of an existing queue. If the business key has no claim, either the key is mistyped or the
// task's message has not arrived yet. The signal is then accepted only with --early.
func (t *target) signalTask(ctx context.Context, to operator.Address, request operator.SignalRequest, early bool) error {
	return t.withTask(ctx, to, func(op *operator.Operator, found *claim.Claim, noClaim *command.Error) (err error) {
		// If no claim has this key and message type, search for a task that started before the workers were given
		// -type-from. Its claim is under another message type.
		if noClaim != nil && !early {
			if started, err := op.HasStarted(ctx, to); err != nil {
				return t.explain(err)
			} else if !started {
				return command.Failed(noClaim.Err, noClaim.Next+"; to store the signal until its message arrives, pass --early")
			}
		}
		var r client.SignalReceipt
		setup, _ := op.WorkflowSetup()
		if address, ok := sharedAddress(setup, to, found); ok {
			r, err = op.SignalRegistered(ctx, address, request)
		} else {
			r, err = op.Signal(ctx, found.ID, request)
		}
		if err != nil {
			return t.explainSignal(err, found.ID, request.Key)
		}
		return t.app.printSignal("claim", r)
	})
}

// repeatStoredSignal sends the wake-up of a stored signal again.
func (t *target) repeatStoredSignal(ctx context.Context, to operator.Address, name, id string) error {
	return t.withTask(ctx, to, func(op *operator.Operator, found *claim.Claim, noClaim *command.Error) error {
		if noClaim != nil {
			return noClaim
		}
		r, err := op.RepeatSignal(ctx, found.ID, name, id)
		if e, ok := errors.AsType[operator.SignalError](err); ok && !e.Incomplete {
			return t.explainSignal(err, found.ID, "")
		} else if err != nil {
			return t.explain(err)
		}
		return t.app.printSignal("claim", r)
	})
}

// withTask connects to the source, and passes the claim that a key or claim id names to the callback. If there is no
// single such claim, the callback gets the zero Claim, and the error to report if it finds no task either.
func (t *target) withTask(ctx context.Context, to operator.Address, use func(op *operator.Operator, found *claim.Claim, noClaim *command.Error) error) error {
	var found claim.Claim
	findErr := t.withClaim(ctx, to.Key, to.MessageType, false, func(s claim.Stored) error {
		found = s.Claim
		return nil
	})
	several := errors.Is(findErr, errSeveralClaims)
	if findErr != nil && !several && !errors.Is(findErr, errNoClaim) {
		return findErr
	}
	noClaim, _ := errors.AsType[*command.Error](findErr)
	op, done, err := t.open(ctx)
	if err != nil {
		return err
	}
	defer done()
	if setup, _ := op.WorkflowSetup(); several && setup.TypeFrom != decoder.NoType { // the claims may be for different types of message
		return command.Failed(noClaim.Err, "add the message's type as --message-type, or "+noClaim.Next)
	}
	return use(op, &found, noClaim)
}

// sharedAddress decides where a signal or a cancel goes. If it returns true, it goes to the returned message type and key.
// Otherwise it goes directly to the claim that the operator has selected. The parameter "found" is the claim that the
// command line matches, or the zero Claim.
//
// Even if a claim was found, workers with -type-from may need the signal to be sent by type and key. Tasks that started
// without that flag may have the same type and key, and one of them may have the signal already (claim/C31).
func sharedAddress(setup registry.Setup, to operator.Address, found *claim.Claim) (operator.Address, bool) {
	switch {
	case found.ID == "":
		return to, true
	case found.ID == to.Key, setup.TypeFrom == "", found.Origin == nil, found.Parent != nil:
		return to, false
	// With -type-from=none, messages have no type. An operator who passes --message-type therefore means a task that
	// started before that setting, so signal its claim directly.
	case setup.TypeFrom == decoder.NoType:
		return to, to.MessageType == ""
	}
	to.MessageType = cmp.Or(to.MessageType, found.Origin.Type)
	return to, found.ID == decoder.ClaimID(setup.Consumer, to.MessageType, to.Key)
}

// explainSignal adds an exit code and advice to the error of a signal. id is the task's claim id, if a claim was
// found, and key is the signal's idempotency key.
func (t *target) explainSignal(err error, id, key string) error {
	switch e, failed := errors.AsType[operator.SignalError](err); {
	case errors.Is(err, message.ErrUpgradeRequired):
		return command.Failed(err, "nothing was sent")
	case e.Unexpected:
		return unexpectedSignal(err)
	case failed && !e.Incomplete && id == "":
		return command.Failed(errors.New(plain(err.Error())), "nothing was sent: check KEY and --message-type")
	case failed && !e.Incomplete:
		return command.Failed(errors.New(plain(err.Error())), "nothing was sent; "+commandLine("get", []string{id}, t.flags())+" shows the task")
	case failed:
		if cause, ok := errors.AsType[*command.Error](t.explain(err)); ok {
			// Leave the cause out of the error, because cause.Next already explains why the queue is unavailable.
			if queue, ok := errors.AsType[operator.QueueError](err); ok && servicebus.WhyUnavailable(err) != "" {
				err = fmt.Errorf("%s: queue %q did not accept its wake-up", e.State, queue.Entity)
			}
			return &command.Error{Code: cause.Code, Err: err, Next: repeatSignal(key) + cause.Next}
		}
	}
	return t.explain(err)
}

func unexpectedSignal(err error) error {
	return command.Usage(errors.New(plain(err.Error())), "nothing was sent: correct the value, or pass --force")
}

func repeatSignal(key string) string {
	return "send it again with --idempotency-key " + shellWord(key) + ", which signals once; "
}

func (a *app) sendSignal(ctx context.Context, name string, s client.Signal, force bool) error {
	s.CheckFields = !force
	r, err := byIDOrKey(ctx, a, name, func(id string) (client.SignalReceipt, error) { return a.api.Signal(ctx, id, s) })
	if err != nil {
		return a.suggestSources(ctx, adviseSignal(a.apiError(err), s.IdempotencyKey))
	}
	return a.printSignal("execution", r)
}

// printSignal prints the confirmation of an accepted signal. kind is the label next to the task's id, such as
// "execution".
func (a *app) printSignal(kind string, r client.SignalReceipt) error {
	a.warn(r.Warning)
	result := "accepted"
	if r.Repeated {
		result = "already accepted"
	}
	return a.Print(r, nil, [][]string{{kind, plain(r.ExecutionID)}, {"signal", plain(r.Name)}, {"result", result}, {"at", formatTime(r.AcceptedAt)}})
}

// adviseSignal adapts the advice in an API error to a signal. The default advice is written for submissions.
func adviseSignal(err error, key string) error {
	e, ok := errors.AsType[*command.Error](err)
	if _, several := errors.AsType[ambiguousKey](err); several || errors.Is(err, errNoSuchKey) || ok && e.Code == command.ExitUsage {
		return err // nothing was accepted
	}
	switch kind, rejected := rejectionKind(err); {
	case kind == api.UnexpectedValue:
		r, _ := errors.AsType[rejection](err)
		return unexpectedSignal(errors.New(r.response.Detail))
	case kind == api.KeyReused:
		return &command.Error{Code: e.Code, Err: err, Next: "repeat the original value, or use another --idempotency-key for a separate signal"}
	case ok && (!rejected || e.Code == command.ExitUnreachable): // the signal may have been accepted
		return &command.Error{Code: e.Code, Err: err, Next: repeatSignal(key) + e.Next}
	}
	return err
}
