package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/message"
	"oneeffect/internal/standalone"

	"github.com/spf13/cobra"
)

const defaultReplaySettle = 21 * time.Minute

// standaloneCommand holds the flags of "taskctl standalone".
type standaloneCommand struct {
	app        *app
	flags      interface{ Changed(name string) bool }
	source     standalone.Source
	consumer   string
	errorQueue string

	filter      deadletter.Filter
	from        int64
	limit       int
	all, dryRun bool
	reason      string

	matchedOverdue bool // a discard has found an overdue claim instead of a dead letter
}

func (a *app) standalone() *cobra.Command {
	s := &standaloneCommand{app: a}
	c := command.Group("standalone", "Manage the dead letters and claims of a standalone worker", s.list(), s.show(), s.replay(), s.resolve(), s.discard(), s.claim())
	c.Long = `Manage the dead letters and claims of a worker on an existing queue or subscription.
These commands connect to Service Bus and Cosmos DB directly. Pass the worker's own
--queue, or --topic and --subscription. Its --retry-queue, --consumer and --events-topic
come from its registration; pass them for a worker of an earlier release.

An ID is a value from the ID column of "list", or a claim id.`
	return s.sourceFlags(c)
}

func (s *standaloneCommand) sourceFlags(c *cobra.Command) *cobra.Command {
	s.flags = c.PersistentFlags()
	c.PersistentFlags().StringVar(&s.consumer, "consumer", "", "the worker's -consumer (default: as the worker has registered)")
	c.PersistentFlags().StringVar(&s.source.Topic, "topic", "", "topic of the worker's subscription")
	c.PersistentFlags().StringVar(&s.source.Subscription, "subscription", "", "subscription that the worker receives from")
	c.PersistentFlags().StringVar(&s.source.RetryQueue, "retry-queue", "", "the worker's retry queue, which receives replays of a subscription's messages (default: as the worker has registered)")
	c.PersistentFlags().StringVar(&s.errorQueue, "error-queue", "", "queue that the source forwards its dead letters to, if you lack the right to read that setting")
	return c
}

func (s *standaloneCommand) checkSource() error {
	s.source.Queue = s.app.Queue
	if err := s.source.Validate(); err != nil {
		return command.Usage(errors.New(strings.ReplaceAll(" "+err.Error(), " -", " --")[1:]), "pass the worker's --queue, or its --topic and --subscription")
	}
	return nil
}

func (s *standaloneCommand) filterFlags(c *cobra.Command) *cobra.Command {
	c.Flags().Int64Var(&s.from, "from", 0, "first sequence number to read")
	c.Flags().IntVar(&s.limit, "limit", 0, "maximum number of dead letters to read from each queue (default: all)")
	c.Flags().StringVar((*string)(&s.filter.Verdict), "verdict", "", "select only dead letters with this verdict")
	c.Flags().StringVar(&s.filter.Key, "key", "", "select only dead letters with this value in the KEY column")
	c.Flags().StringVar(&s.filter.Type, "type", "", "select only dead letters with this value in the TYPE column")
	c.Flags().StringVar(&s.filter.Reason, "failure", "", "select only dead letters with this dead-letter reason")
	return c
}

func (s *standaloneCommand) actionFlags(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&s.reason, "reason", "", "why you are taking this action")
	c.Flags().BoolVar(&s.dryRun, "dry-run", false, "print what would happen and change nothing")
	c.PreRunE = func(c *cobra.Command, ids []string) error {
		s.all = s.all || len(ids) == 0 && cmp.Or(s.filter.Key, s.filter.Type, s.filter.Reason, string(s.filter.Verdict)) != ""
		return checkAction(c, ids)
	}
	return s.filterFlags(c)
}

func (s *standaloneCommand) list() *cobra.Command {
	return s.filterFlags(&cobra.Command{
		Use: "list", Short: "List dead letters with their verdicts, and overdue claims", Args: cobra.NoArgs,
		Long:    "List dead letters and whether each is safe to replay. For a message without a claim,\nsuch as a malformed one, JSON output includes the start of its body.\n\nA second table lists overdue claims: unfinished tasks whose message should have come back\nover 15 minutes ago and is not dead-lettered, and FAILED tasks whose dead letter is gone.\nSend those messages again.",
		Example: "  taskctl standalone list --queue orders",
		RunE: func(c *cobra.Command, _ []string) error {
			return s.listAll(c.Context())
		},
	})
}

func (s *standaloneCommand) replay() *cobra.Command {
	var o deadletter.ReplayOptions
	var payload string
	c := s.actionFlags(&cobra.Command{
		Use: "replay [ID...]", Short: "Send dead letters to the worker again",
		Example: "  taskctl standalone replay --queue orders --all --reason 'the carrier is back'\n" +
			"  taskctl standalone replay --queue orders 17 --payload @order.json --reason 'postcode corrected'",
		RunE: func(c *cobra.Command, ids []string) error {
			if len(ids) > 0 && o.Asserted && o.ReplayDelay < defaultReplaySettle {
				fmt.Fprintf(s.app.Stderr, "warning: --replay-settle %v is shorter than the default %v: if the last call takes effect after your check, the replay doubles the effect\n", o.ReplayDelay, defaultReplaySettle)
			}
			if c.Flags().Changed("payload") {
				body, err := readArgument(payload, c.InOrStdin())
				if err != nil {
					return err
				}
				o.Body = append([]byte{}, body...) // not nil, even if it is empty
			}
			o.Reason = s.reason
			return s.act(c.Context(), ids, "replayed", func(op *standalone.Operator, a standalone.Action) (deadletter.Progress, error) {
				return op.Replay(c.Context(), a, o)
			})
		},
	})
	c.Flags().BoolVar(&s.all, "all", false, `replay every dead letter that matches the filters; --verdict defaults to "safe"`)
	c.Flags().BoolVar(&o.Asserted, "assert-not-applied", false, "confirm that you checked the downstream and the call was not applied")
	c.Flags().BoolVar(&o.NewKey, "new-key", false, "use a new idempotency key: after a stored rejection, or for a payload conflict that corrects a message without an effect")
	c.Flags().StringVar(&payload, "payload", "", "with one ID: replace the whole body, envelope included, with this text, @file or - for standard input")
	c.Flags().DurationVar(&o.ReplayDelay, "replay-settle", defaultReplaySettle, "time after a failure during which its last call may still take effect, and an assertion is rejected")
	return c
}

func (s *standaloneCommand) resolve() *cobra.Command {
	var flags resolveFlags
	c := s.actionFlags(&cobra.Command{
		Use: "resolve ID", Short: "Record that the failed step of a message was applied, and run the remaining steps", Args: cobra.ExactArgs(1),
		Long:    resolveHelp,
		Example: "  taskctl standalone resolve --queue orders 17 --result-ref shipment/42 --reason 'found at the carrier'",
		RunE: func(c *cobra.Command, ids []string) error {
			r, err := flags.request()
			if err != nil {
				return err
			}
			r.By, r.Reason, r.Now = s.app.ID, s.reason, time.Now().UTC()
			return s.act(c.Context(), ids, "resolved", func(op *standalone.Operator, a standalone.Action) (deadletter.Progress, error) {
				return op.Resolve(c.Context(), a, r)
			})
		},
	})
	flags.add(c)
	return c
}

func (s *standaloneCommand) discard() *cobra.Command {
	c := s.actionFlags(&cobra.Command{
		Use: "discard [ID...]", Short: "Delete dead letters; their claims keep their status",
		Long: `Permanently delete dead letters. Their claims keep their status and results. An
unfinished or failed one records the discard, so that it is not reported as overdue.

The verdicts "outcome unknown", "handler changed" and "horizon expired" are skipped
unless you select them by ID, --verdict or --failure. A "safe" one whose call may
have succeeded needs its ID or --failure.

With a --key that has no dead letter, it stops listing that key's overdue claim.`,
		Example: "  taskctl standalone discard --queue orders --all --verdict 'already done' --reason duplicates",
		RunE: func(c *cobra.Command, ids []string) error {
			return s.act(c.Context(), ids, "discarded", func(op *standalone.Operator, a standalone.Action) (deadletter.Progress, error) {
				p, err := op.Discard(c.Context(), a)
				if err == nil && p.Total == 0 && s.filter.Key != "" {
					err = s.discardOverdue(c.Context(), op)
				}
				return p, err
			})
		},
	})
	c.Flags().BoolVar(&s.all, "all", false, "discard every dead letter that matches the filters; unknown outcomes need --verdict or --failure")
	return c
}

func (s *standaloneCommand) claim() *cobra.Command {
	var messageType string
	c := &cobra.Command{
		Use: "claim KEY", Short: "Show the claim of a message key", Args: cobra.ExactArgs(1),
		Example: "  taskctl standalone claim --queue orders 1042",
		RunE: func(c *cobra.Command, args []string) error {
			if err := s.checkSource(); err != nil && s.consumer == "" {
				return err
			}
			db, err := s.app.OpenStore()
			if err != nil {
				return err
			}
			defer db.Close()
			op := &standalone.Operator{Source: s.source, Consumer: s.consumer, Claims: db.Claims()}
			if s.consumer == "" {
				if err := s.useRegistration(c.Context(), db, op); err != nil {
					return err
				}
			}
			if messageType == "" {
				return s.app.showKey(c.Context(), db, op.ConsumerName(), args[0])
			}
			stored, err := op.Claim(c.Context(), messageType, args[0])
			if errors.Is(err, message.ErrNotFound) {
				// The TYPE column of list shows the handler, also for a message without a type.
				untyped, readErr := op.Claim(c.Context(), "", args[0])
				if readErr == nil && untyped.Claim.TaskType == messageType {
					fmt.Fprintf(s.app.Stderr, "warning: %q is this claim's handler; its message had no type, so omit --message-type\n", messageType)
					return s.app.showClaim(untyped)
				}
			}
			if errors.Is(err, message.ErrNotFound) {
				return command.Failed(fmt.Errorf("no claim exists for consumer %q, message type %q and key %q", op.ConsumerName(), messageType, args[0]), "copy the key from the KEY column of taskctl standalone list, and check --consumer and --message-type (the message's own type or the result of -type-from, not the worker's -type; omit it to search every type); otherwise the message has not run, or its claim has expired")
			}
			if err != nil {
				return command.EndpointError(s.app.Endpoint, err)
			}
			return s.app.showClaim(stored)
		},
	}
	c.Flags().StringVar(&messageType, "message-type", "", "the message's own type, such as its Subject, or the result of the worker's -type-from; not the handler's name (default: every recorded type)")
	return c
}
