package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/telemetry"
)

const (
	maxPeek       = 100_000
	shownExamples = 5 // of each combination of findings
	shownTypes    = 20
)

func (a *app) peek() *cobra.Command {
	var o decoder.Options
	t, limit, strict := &target{app: a}, 1000, true
	c := &cobra.Command{
		Use: "peek", Short: "Decode a queue's waiting messages as a worker would, without receiving them", Args: cobra.NoArgs,
		Long: `Decode the waiting messages of a queue or subscription as a worker with these flags
would. The command locks and writes nothing, and needs no Cosmos DB. It compares the
messages only with each other, and cannot read an entity that requires sessions.

The table has a few examples of each finding. JSON output has every message with one.`,
		Example: `  taskctl peek --queue orders --format json --key .body.orderId --type-from .body.type`,
		RunE: func(c *cobra.Command, _ []string) error {
			if limit < 1 || limit > maxPeek {
				return command.Usage(fmt.Errorf("--limit %d: must be 1 to %d", limit, maxPeek), "correct --limit")
			}
			if err := cmp.Or(t.requireSource(c), checkReading(o)); err != nil {
				return err
			}
			o.AllowNullKeyParts = !strict
			return t.peek(c.Context(), o, limit)
		},
	}
	t.addReadingFlags(c, &o)
	c.Flags().BoolVar(&strict, "strict-key", strict, "the worker's -strict-key: count a message as invalid if a part of its key is null or missing")
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of messages to read")
	return c
}

// addReadingFlags adds the worker's flags that name a source, and decide how its messages are read.
func (t *target) addReadingFlags(c *cobra.Command, o *decoder.Options) {
	flags := c.Flags()
	flags.StringVar(&t.app.Queue, "queue", t.app.Queue, "existing queue that the worker receives from")
	flags.StringVar(&t.source.Topic, "topic", "", "topic of the worker's subscription")
	flags.StringVar(&t.source.Subscription, "subscription", "", "subscription that the worker receives from")
	flags.StringVar(&o.Format, "format", "", "the worker's -format: json, raw, cloudevents, eventgrid, masstransit or nservicebus")
	flags.StringVar(&o.Key, "key", "", "the worker's -key, a jq expression; required for the formats json and raw")
	flags.StringVar(&o.TypeFrom, "type-from", "", "the worker's -type-from, if it has one: a jq expression, or none")
	flags.StringVar(&o.Type, "type", "", "the worker's -type, if it has one: the handler that runs every message")
}

// requireSource checks that the command line, and not a variable, names one queue or subscription.
func (t *target) requireSource(c *cobra.Command) error {
	if t.changed, t.isExisting = c.Flags().Changed, true; !t.changed("queue") {
		t.app.Queue = ""
	}
	return t.checkSource()
}

var workerFlag = regexp.MustCompile(`(^|\s)-(format|key|type-from)\b`)

// checkReading validates the flags of addReadingFlags as a worker does.
func checkReading(o decoder.Options) error {
	const fix = "pass the --format, --key and --type-from that the worker runs with"
	if !o.Enabled() {
		return command.Usage(errors.New("--format must name the format of an existing queue, such as json"), fix)
	}
	if _, err := queues.ReaderOfAnyType(o); err != nil {
		return command.Usage(errors.New(workerFlag.ReplaceAllString(err.Error(), "$1--$2")), fix)
	}
	return nil
}

func (t *target) peek(ctx context.Context, o decoder.Options, limit int) error {
	a, entity := t.app, t.source.Entity()
	census, err := queues.NewCensus(o)
	if err != nil {
		return err
	}
	bus, err := a.OpenBus(telemetry.Providers{})
	if err != nil {
		return err
	}
	defer command.CloseBus(ctx, bus)
	line, partitioned := a.progress(), false
	census.More, err = bus.PeekWaiting(ctx, entity, limit, func(p delivery.Waiting) error {
		line.update("%d messages", census.Messages)
		partitioned = partitioned || p.Sequence > servicebus.LastSequence
		return census.Add(ctx, p)
	})
	line.clear()
	switch {
	case errors.Is(err, servicebus.ErrPeekNeedsSession):
		return command.Failed(fmt.Errorf("peek %s: %w", entity, err), "send some of its messages to a queue without sessions, such as one of oneeffect dev, and peek there")
	case errors.Is(err, delivery.ErrForwarded):
		return command.Failed(err, "pass the queue to which it forwards as --queue")
	case errors.Is(err, message.ErrNotFound):
		return command.Failed(fmt.Errorf("peek: %q does not exist on %s", entity, a.BrokerHost()), "correct --queue, or --topic and --subscription")
	case decoder.FaultOnly(err) != nil:
		return command.Failed(err, "simplify --key and --type-from")
	case err != nil:
		return command.EndpointError(a.BrokerHost(), err)
	}
	err = a.printCensus(census)
	if partitioned {
		fmt.Fprintf(a.Stderr, "warning: %s is partitioned, so a peek may miss messages\n", entity)
	}
	if census.More {
		fmt.Fprintln(a.Stderr, "more messages wait: raise --limit")
	}
	return err
}

func (a *app) printCensus(c *queues.Census) error {
	var types []string
	for _, name := range slices.Sorted(maps.Keys(c.Types)) {
		types = append(types, fmt.Sprintf("%d %s", c.Types[name], cmp.Or(plain(name), "without a type")))
	}
	if len(types) > shownTypes {
		types = append(types[:shownTypes], fmt.Sprintf("and %d more: if a resend can have another type, change --type-from", len(types)-shownTypes))
	}
	count := func(name string, n int, meaning string) []string {
		if n == 0 {
			meaning = ""
		}
		return []string{name, strconv.Itoa(n) + detail(meaning)}
	}
	err := a.Print(c, nil, [][]string{
		count("messages", c.Messages, ""),
		{"types", cmp.Or(strings.Join(types, ", "), "-")},
		count("invalid", c.Invalid, "a worker would dead-letter them"),
		count("null keys", c.NullKeys, "a part of the key is null or missing, so different messages can be duplicates; a worker dead-letters them, unless it has -strict-key=false"),
		count("duplicates", c.Duplicates, "a worker would drop them"),
		count("conflicts", c.Conflicts, "a worker would dead-letter them; is the key specific enough?"),
		count("redelivered", c.Redelivered, "a consumer has had them, and may have applied them"),
		count("copies", c.Copies, "a worker's own messages, which another consumer would take for new ones"),
	})
	if err != nil || a.Output == command.JSON || c.Messages == 0 {
		return err
	}
	var rows [][]string
	shown := map[string]int{}
	for _, m := range c.Examples {
		findings := cmp.Or(strings.Join(m.Findings, ", "), "-")
		if shown[findings]++; shown[findings] <= shownExamples {
			rows = append(rows, []string{strconv.FormatInt(m.Sequence, 10), cmp.Or(plain(m.Key), "-"), cmp.Or(plain(m.MessageType), "-"), findings, plain(m.Detail)})
		}
	}
	a.Summarize("")
	err = a.Print(nil, []string{"SEQUENCE", "KEY", "TYPE", "FINDING", "DETAIL"}, rows)
	if hidden := len(c.Examples) - len(rows); hidden > 0 {
		fmt.Fprintf(a.Stderr, "%d more messages have a finding: -o json lists them all\n", hidden)
	}
	return err
}
