package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/standalone"

	"github.com/spf13/cobra"
)

const defaultReplaySettle = 21 * time.Minute

// standaloneCommand holds the flags of "taskctl standalone".
type standaloneCommand struct {
	app      *app
	source   standalone.Source
	consumer string

	filter      deadletter.Filter
	from        int64
	limit       int
	all, dryRun bool
	reason      string

	// oneRun rejects a claim id that selects the dead letters of several runs.
	oneRun bool

	// includes, if set, limits a bulk action to some verdicts, for the reason in whyExcluded.
	includes    func(deadletter.Verdict) bool
	whyExcluded string

	bus    *servicebus.Client // open during withDeadLetters, like claims
	claims *cosmos.ClaimStore
}

func (a *app) standalone() *cobra.Command {
	s := &standaloneCommand{app: a}
	c := command.Group("standalone", "Manage the dead letters and claims of a standalone worker", s.list(), s.replay(), s.resolve(), s.discard(), s.claim())
	c.Long = `Manage the dead letters and claims of a worker on an existing queue or subscription.
These commands connect to Service Bus and Cosmos DB directly. Pass the worker's own
--queue, or --topic and --subscription, and its --retry-queue, --consumer and
--events-topic if it has them.

An ID is a value from the ID column of "list", or a claim id.`
	c.PersistentFlags().StringVar(&s.consumer, "consumer", "", "the worker's -consumer, if it sets one")
	c.PersistentFlags().StringVar(&s.source.Topic, "topic", "", "topic of the worker's subscription")
	c.PersistentFlags().StringVar(&s.source.Subscription, "subscription", "", "subscription that the worker receives from")
	c.PersistentFlags().StringVar(&s.source.RetryQueue, "retry-queue", "", "the worker's retry queue, which receives replays of a subscription's messages")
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
	c.Flags().IntVar(&s.limit, "limit", 1000, "maximum number of dead letters to read from each queue")
	c.Flags().StringVar((*string)(&s.filter.Verdict), "verdict", "", "select only dead letters with this verdict")
	c.Flags().StringVar(&s.filter.Type, "type", "", "select only dead letters with this value in the TYPE column")
	c.Flags().StringVar(&s.filter.Reason, "failure", "", "select only dead letters with this dead-letter reason")
	return c
}

func (s *standaloneCommand) actionFlags(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&s.reason, "reason", "", "why you are taking this action")
	c.Flags().BoolVar(&s.dryRun, "dry-run", false, "print what would happen and change nothing")
	c.PreRunE = func(c *cobra.Command, ids []string) error {
		s.all = s.all || len(ids) == 0 && cmp.Or(s.filter.Type, s.filter.Reason, string(s.filter.Verdict)) != ""
		return checkAction(c, ids)
	}
	return s.filterFlags(c)
}

func (s *standaloneCommand) list() *cobra.Command {
	return s.filterFlags(&cobra.Command{
		Use: "list", Short: "List dead letters and whether each is safe to replay", Args: cobra.NoArgs,
		Long:    "List dead letters and whether each is safe to replay. For a message without a claim,\nsuch as a malformed one, JSON output includes the start of its body.",
		Example: "  taskctl standalone list --queue orders",
		RunE: func(c *cobra.Command, _ []string) error {
			return s.withDeadLetters(c.Context(), nil, func(rows []*messageRow) error { return s.print(rows, "VERDICT") })
		},
	})
}

func (s *standaloneCommand) replay() *cobra.Command {
	var o deadletter.ReplayOptions
	c := s.actionFlags(&cobra.Command{
		Use: "replay [ID...]", Short: "Send dead letters to the worker again",
		Example: "  taskctl standalone replay --queue orders --all --reason 'the carrier is back'",
		RunE: func(c *cobra.Command, ids []string) error {
			if err := s.checkSource(); err != nil {
				return err
			}
			switch {
			case s.target() == "":
				return command.Usage(errors.New("a replay cannot be sent to the topic, where other subscribers would receive it"), useRetryQueue)
			case s.all && o.Asserted:
				return command.Usage(errors.New("--assert-not-applied cannot be combined with --all, or with filters alone"), "check each message in the downstream and pass its ID")
			case s.all && s.filter.Verdict == "":
				s.includes, s.whyExcluded = s.filter.Replays, "only safe ones are replayed by default: select others by ID or --verdict"
			case o.Asserted && o.ReplayDelay < defaultReplaySettle:
				fmt.Fprintf(s.app.Stderr, "warning: --replay-settle %v is shorter than the default %v: if the last call takes effect after your check, the replay doubles the effect\n", o.ReplayDelay, defaultReplaySettle)
			}
			o.Reason, s.oneRun = s.reason, o.Asserted || o.NewKey
			return s.act(c.Context(), ids, "replayed", func(row *messageRow) (func() error, error) {
				m, err := row.Replay(o)
				return func() error {
					if err := row.FailAbandoned(c.Context(), s.claims, s.app.StoreLimit, s.app.ID); err != nil {
						return s.claimError(err)
					}
					return s.resubmit(c.Context(), m)
				}, err
			})
		},
	})
	c.Flags().BoolVar(&s.all, "all", false, `replay every dead letter that matches the filters; --verdict defaults to "safe"`)
	c.Flags().BoolVar(&o.Asserted, "assert-not-applied", false, "confirm that you checked the downstream and the call was not applied")
	c.Flags().BoolVar(&o.NewKey, "new-key", false, "use a new idempotency key, because the downstream has stored a rejection")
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
			return s.act(c.Context(), ids, "resolved", func(row *messageRow) (func() error, error) {
				next, err := row.PlanResolve(r)
				if err != nil {
					return nil, err
				}
				announce := next.Status == claim.StatusCompleted && s.app.EventsTopic != ""
				if next.Status != claim.StatusCompleted && s.target() == "" {
					return nil, errors.New("steps remain, and the message cannot be sent to the topic, where other subscribers would receive it: " + useRetryQueue)
				}
				if announce && s.target() == "" {
					fmt.Fprintln(s.app.Stderr, "warning: no completion event is published, because that needs a retry queue")
					announce = false
				}
				row.remaining = next.Unfinished()
				return func() error {
					m, err := row.Resolve(c.Context(), s.claims, s.app.StoreLimit, r)
					if err == nil && announce {
						return s.announce(c.Context(), row)
					}
					if m == nil {
						return s.claimError(err)
					}
					if err = s.resubmit(c.Context(), *m); err != nil {
						fmt.Fprintln(s.app.Stderr, "warning: the step is resolved, but the remaining steps have not started: repeat the command")
					}
					return err
				}, nil
			})
		},
	})
	flags.add(c)
	return c
}

// announce has a worker publish the completion event of a resolved dead letter.
func (s *standaloneCommand) announce(ctx context.Context, row *messageRow) error {
	err := s.resubmit(ctx, row.Resubmission(s.reason))
	if errors.Is(err, delivery.ErrTooLarge) {
		fmt.Fprintf(s.app.Stderr, "warning: no completion event is published for %s, because it is too large to send to the worker again\n", row.ID)
		return nil
	}
	return err
}

// claimError explains why a write to a dead letter's claim failed.
func (s *standaloneCommand) claimError(err error) error {
	if _, changed := errors.AsType[claim.ResolveError](err); changed {
		return command.Failed(err, "the claim changed while the command ran: check taskctl standalone list")
	}
	return command.EndpointError(s.app.Endpoint, err)
}

const useRetryQueue = "create a queue, start the worker with -retry-queue, and pass the same --retry-queue here"

// target is the queue that receives resubmitted messages, or "" if there is none.
func (s *standaloneCommand) target() string { return cmp.Or(s.source.Queue, s.source.RetryQueue) }

// unsendableError is the cause and the fix for a dead letter that cannot be sent, although others can.
type unsendableError struct{ error }

func (e unsendableError) Unwrap() error { return e.error }

func (s *standaloneCommand) resubmit(ctx context.Context, m delivery.Dead) error {
	sender, err := s.bus.Sender(s.target())
	if err == nil {
		err = sender.Resubmit(ctx, m)
	}
	rejected := fmt.Errorf("send to queue %q on %s: %w", s.target(), s.app.BrokerHost(), err)
	switch {
	case errors.Is(err, delivery.ErrTooLarge):
		return unsendableError{fmt.Errorf("with the properties of a replay, %w: raise the limit of queue %q (Premium tier), or do its work by hand and then run \"resolve ID --all\", or discard it if it has no claim", delivery.ErrTooLarge, s.target())}
	case errors.Is(err, delivery.ErrUndecodable):
		return unsendableError{fmt.Errorf("%w: correct its producer, send it again from there, and discard this dead letter", delivery.ErrUndecodable)}
	case errors.Is(err, delivery.ErrNotAllowed):
		return unsendableError{fmt.Errorf("%w: check that the queue requires sessions only if the message has one", rejected)}
	case command.NoResponse(err):
		return command.Unreachable(rejected, "check whether Service Bus is unreachable or the queue is full or disabled, then run the same command again")
	case errors.Is(err, message.ErrRefused):
		return command.Failed(rejected, "check your right to send to the queue")
	}
	return command.EndpointError(s.app.BrokerHost(), err)
}

func (s *standaloneCommand) discard() *cobra.Command {
	c := s.actionFlags(&cobra.Command{
		Use: "discard [ID...]", Short: "Delete dead letters; their claims stay unchanged",
		Long: `Permanently delete dead letters. Their claims stay unchanged.

The verdicts "outcome unknown", "handler changed" and "horizon expired" are skipped
unless you select them by ID, --verdict or --failure.`,
		Example: "  taskctl standalone discard --queue orders --all --verdict 'already done' --reason duplicates",
		RunE: func(c *cobra.Command, ids []string) error {
			if s.all {
				s.includes = func(v deadletter.Verdict) bool { return s.filter.Discards(v.NeedsCheck()) }
				s.whyExcluded = "a call may have succeeded: check the downstream, then resolve them, or select them by ID, --verdict or --failure"
			}
			return s.act(c.Context(), ids, "discarded", func(*messageRow) (func() error, error) { return nil, nil })
		},
	})
	c.Flags().BoolVar(&s.all, "all", false, "discard every dead letter that matches the filters; unknown outcomes need --verdict or --failure")
	return c
}

func (s *standaloneCommand) claim() *cobra.Command {
	var messageType string
	c := &cobra.Command{
		Use: "claim KEY", Short: "Show the claim of a message key", Args: cobra.ExactArgs(1),
		Example: "  taskctl standalone claim --queue orders 1042\n  taskctl standalone claim --queue orders --message-type OrderPlaced 1042",
		RunE: func(c *cobra.Command, args []string) error {
			if err := s.checkSource(); err != nil && s.consumer == "" {
				return err
			}
			db, err := s.app.OpenStore()
			if err != nil {
				return err
			}
			defer db.Close()
			consumer := cmp.Or(s.consumer, s.source.Consumer())
			stored, err := db.Claims().Record(standalone.ClaimID(consumer, messageType, args[0])).Read(c.Context())
			if errors.Is(err, message.ErrNotFound) && messageType != "" {
				// The TYPE column of list shows the handler, also for a message without a type.
				untyped, readErr := db.Claims().Record(standalone.ClaimID(consumer, "", args[0])).Read(c.Context())
				if readErr == nil && untyped.Claim.TaskType == messageType {
					fmt.Fprintf(s.app.Stderr, "warning: %q is this claim's handler; its message had no type, so omit --message-type\n", messageType)
					return s.app.showClaim(untyped)
				}
			}
			if errors.Is(err, message.ErrNotFound) {
				return command.Failed(fmt.Errorf("no claim exists for consumer %q, message type %q and key %q", consumer, messageType, args[0]), "copy the key from the KEY column of taskctl standalone list, and check --consumer and --message-type (the message's own type or the result of -type-from, not the worker's -type; omit it if the message has none, or ran under -type-from none); otherwise the message has not run, or its claim has expired")
			}
			if err != nil {
				return command.EndpointError(s.app.Endpoint, err)
			}
			return s.app.showClaim(stored)
		},
	}
	c.Flags().StringVar(&messageType, "message-type", "", "first type that the message itself lists, such as its Subject, or the result of the worker's -type-from; not the handler's name; omit it for -type-from none")
	return c
}
