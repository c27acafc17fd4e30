package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/queue/decoder"
	"oneeffect/internal/service/telemetry"
	"oneeffect/internal/taskctl/command"
)

const (
	sourceHelp = `For an existing queue, add --queue, or --topic
and --subscription: taskctl then connects to Service Bus and Cosmos DB directly.
Otherwise it uses the orchestrator.`

	registrationTimeout = 3 * time.Second // limits an optional read of the workers' registrations
)

// target is the Service Bus entity that a command acts on: the orchestrator's task queue, or an existing queue or
// subscription.
type target struct {
	app        *app
	isExisting bool
	changed    func(flag string) bool
	source     decoder.Source
	consumer   string
	errorQueue string
	db         *cosmos.Database // set once the target is open
	fleet      registry.Fleet   // the registered workers; set once the target is open

	existingOnly, tasksOnly []string // the command's own flags that apply only to an existing queue, or only to the task queue

	printedRows bool // the command has reported some dead letters
	readsOnly   bool // the command only reads, so its errors need not add that nothing was changed
}

type runFunc func(c *cobra.Command, args []string) error

func (t *target) addFlags(c *cobra.Command) {
	flags := c.Flags()
	flags.StringVar(&t.app.Queue, "queue", t.app.Queue, "existing queue that the worker receives from")
	flags.StringVar(&t.source.Topic, "topic", "", "topic of the worker's subscription")
	flags.StringVar(&t.source.Subscription, "subscription", "", "subscription that the worker receives from")
	flags.StringVar(&t.consumer, "consumer", "", "the worker's -consumer (default: as registered)")
	flags.StringVar(&t.source.RetryQueue, "retry-queue", "", "the worker's -retry-queue, which receives the replays of a subscription or of workers with -finish-only (default: as registered)")
	flags.StringVar(&t.errorQueue, "error-queue", "", "queue that the source forwards its dead letters to, if you may not read that setting")
}

// run adds the flags that select a source, such as --queue, to the command. The command then calls onQueue for
// an existing queue or subscription, and onTasks for the orchestrator's task queue.
func (t *target) run(c *cobra.Command, onTasks, onQueue runFunc) *cobra.Command {
	t.addFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		t.changed = c.Flags().Changed
		existing, err := t.existing(c.Context())
		misplaced := onlyOn(c, existingQueues, append([]string{"consumer", "retry-queue", "error-queue"}, t.existingOnly...)...)
		if existing {
			misplaced = onlyOn(c, taskQueue, t.tasksOnly...)
		}
		switch {
		case err != nil || misplaced != nil:
			return cmp.Or(err, misplaced)
		case existing:
			t.isExisting = true
			return onQueue(c, args)
		}
		return t.app.nameSources(c.Context(), onTasks(c, args))
	}
	return c
}

// existing reports whether the command line names an existing queue or subscription. ONEEFFECT_TASKCTL_QUEUE does
// not count, because it may be set for other commands.
func (t *target) existing(ctx context.Context) (bool, error) {
	switch {
	case !t.changed("queue") && !t.changed("topic") && !t.changed("subscription"):
		return false, nil
	case !t.changed("queue"):
		t.app.Queue = ""
	}
	if err := t.checkSource(); err != nil || t.source.Queue == "" {
		return true, err
	}
	if registered := t.app.registrations(ctx).Current(t.source.Queue); len(registered) > 0 {
		return registered[0].Standalone(), nil
	}
	return !strings.EqualFold(t.source.Queue, message.Tasks), nil
}

// The kinds of queue to which a flag may be restricted, as the error of onlyOn names them.
const (
	existingQueues = "an existing queue"
	taskQueue      = "the orchestrator's task queue"
)

// onlyOn returns a usage error if any of the flags is set, because the command would ignore it. kind names the
// source to which the flags do apply: existingQueues or taskQueue.
func onlyOn(c *cobra.Command, kind string, flags ...string) error {
	if i := slices.IndexFunc(flags, c.Flags().Changed); i >= 0 {
		return command.Usage(fmt.Errorf("--%s applies only to %s", flags[i], kind), "omit it; --queue, or --topic and --subscription, select an existing queue")
	}
	return nil
}

// registrations returns the registered workers, or none if the database cannot be read within registrationTimeout.
func (a *app) registrations(ctx context.Context) (fleet registry.Fleet) {
	// The user has set the orchestrator's URL, but no Cosmos DB endpoint. The default endpoint is local, so its
	// database would belong to another deployment.
	if !a.storeGiven && a.OrchestratorURL != defaultOrchestratorURL {
		return fleet
	}
	db, err := a.OpenStore()
	if err != nil {
		return fleet
	}
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	fleet, _ = db.Fleet(ctx) // if Cosmos DB is failing, the command's own requests report that
	return fleet
}

// nameSources adds advice to err if the orchestrator did not respond. The advice lists the flags that select each
// existing queue with a registered worker. taskctl does not fall back to those queues by itself, because the operator's
// key may identify a different task there.
func (a *app) nameSources(ctx context.Context, err error) error {
	if !errors.Is(err, errNoOrchestrator) {
		return err
	}
	return a.withSources(ctx, err, "for an existing queue, add %s; for the orchestrator, %s")
}

// suggestSources adds advice to err if the orchestrator has no such task: the flags that select each existing queue
// with a registered worker.
func (a *app) suggestSources(ctx context.Context, err error) error {
	if !errors.Is(err, client.ErrNotFound) && !errors.Is(err, errNoSuchKey) {
		return err
	}
	return a.withSources(ctx, err, "for a task on an existing queue, add %s; %s")
}

// withSources formats the registered sources and the advice of err as its new advice, if it has both.
func (a *app) withSources(ctx context.Context, err error, format string) error {
	if e, ok := errors.AsType[*command.Error](err); ok {
		if choices := sourceChoices(a.registrations(ctx)); choices != "" {
			return &command.Error{Code: e.Code, Err: err, Next: fmt.Sprintf(format, choices, e.Next)}
		}
	}
	return err
}

// sourceChoices lists, for each existing queue or subscription with a registered worker, the command-line flags
// that select it. It returns "" if there is none.
func sourceChoices(fleet registry.Fleet) string {
	var choices []string
	for _, s := range fleet.Setups() {
		if s.Standalone() {
			choices = append(choices, plain(sourceOf(s).Flags()))
		}
	}
	return strings.Join(sortedSet(choices), ", or ")
}

func sortedSet(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

func sourceOf(s registry.Setup) decoder.Source {
	return decoder.Source{Queue: s.Queue, Topic: s.Topic, Subscription: s.Subscription}
}

func (t *target) claimSource() claimSource {
	s := claimSourceOf(t.db, t.source, t.fleet, t.flags())
	s.operator.ErrorQueue = t.errorQueue
	return s
}

// flags returns the flags with which another command selects the same source.
func (t *target) flags() string {
	source := t.source
	if source.Entity() == "" || !t.isExisting {
		return ""
	}
	if !t.changed("retry-queue") {
		source.RetryQueue = ""
	}
	flags := source.Flags()
	if t.consumer != "" {
		flags += " --consumer " + shellWord(t.consumer)
	}
	if t.errorQueue != "" {
		flags += " --error-queue " + t.errorQueue
	}
	return flags
}

// listCommand returns the command that lists the source's dead letters.
func (t *target) listCommand() string {
	return commandLine("dead-letters list", nil, t.flags())
}

func (t *target) showsIDs() string {
	return t.listCommand() + " shows the keys, and the IDs for --sequence"
}

func (t *target) checkSource() error {
	t.source.Queue = t.app.Queue
	if err := t.source.Validate(); err != nil {
		return command.Usage(errors.New(strings.ReplaceAll(" "+err.Error(), " -", " --")[1:]), passSource)
	}
	return nil
}

// open returns an operator.Operator that is connected to the source that the flags name. The caller must call
// done.
func (t *target) open(ctx context.Context) (op *operator.Operator, done func(), err error) {
	if err := t.checkSource(); err != nil {
		return nil, nil, err
	}
	db, err := t.app.OpenStore()
	if err != nil {
		return nil, nil, err
	}
	bus, err := t.app.OpenBus(telemetry.Providers{})
	if err != nil {
		return nil, nil, err
	}
	op = &operator.Operator{
		Source: t.source, Consumer: t.consumer, ErrorQueue: t.errorQueue, Name: t.app.ID, Announce: t.app.EventsTopic != "",
		Bus: bus, Claims: db.Claims(), Records: db.Finder(), Timeout: t.app.StoreLimit,
		Warn: func(text string) { fmt.Fprintln(t.app.Stderr, "warning: "+text) },
	}
	stopWatching := bus.WhenThrottled(func(error) {
		if t.app.progress().enabled {
			fmt.Fprintln(t.app.Stderr) // end the status line, if one is shown
		}
		fmt.Fprintln(t.app.Stderr, "warning: Service Bus is throttling requests: taskctl repeats each send for up to 4 minutes, and Ctrl-C stops it after the current attempt")
	})
	done = func() {
		stopWatching()
		command.CloseBus(ctx, bus)
	}
	if err := t.useRegistration(ctx, db, op); err != nil {
		done()
		return nil, nil, err
	}
	return op, done, nil
}

// openStore opens only Cosmos DB, and returns an operator.Operator that can read claims but no messages.
func (t *target) openStore(ctx context.Context) (*operator.Operator, error) {
	if err := t.checkSource(); err != nil && t.consumer == "" {
		return nil, err
	}
	db, err := t.app.OpenStore()
	if err != nil {
		return nil, err
	}
	op := &operator.Operator{Source: t.source, Consumer: t.consumer, Claims: db.Claims(), Records: db.Finder()}
	return op, t.useRegistration(ctx, db, op)
}

// useRegistration fills in the settings that the command line omits, such as the consumer and the retry queue,
// from the workers' registrations.
func (t *target) useRegistration(ctx context.Context, db *cosmos.Database, op *operator.Operator) (err error) {
	if op.Fleet, err = db.Fleet(ctx); command.NoResponse(err) {
		return command.EndpointError(t.app.Endpoint, err)
	} else if err != nil {
		fmt.Fprintf(t.app.Stderr, "warning: only the flags describe the worker, because its registration cannot be read: %v\n", err)
	}
	source := t.source.Entity()
	var consumerErr, retryErr error
	if op.Consumer == "" {
		op.Consumer, consumerErr = op.Fleet.Consumer(source)
	}
	if op.Bus != nil && !t.changed("retry-queue") { // even an empty --retry-queue overrides the registration
		op.Source.RetryQueue, retryErr = op.Fleet.RetryQueue(source)
	}
	t.db, t.source, t.fleet, op.Announce = db, op.Source, op.Fleet, op.Announce || op.Fleet.EventsTopic(source) != ""
	switch {
	case consumerErr != nil:
		return command.Usage(errors.Join(consumerErr, retryErr), "choose one with --consumer; taskctl workers lists them")
	case retryErr != nil:
		return command.Usage(retryErr, "choose one with --retry-queue; taskctl workers lists them")
	}
	return nil
}

// explain adds an exit code and advice to an error from an operator.Operator. It returns nil for nil.
func (t *target) explain(err error) error {
	selection, isSelection := errors.AsType[operator.SelectionError](err)
	queue, isQueue := errors.AsType[operator.QueueError](err)
	ambiguous, isAmbiguous := errors.AsType[operator.AmbiguousError](err)
	_, explained := errors.AsType[*command.Error](err)
	_, isRemoval := errors.AsType[operator.RemovalError](err)
	_, unread := errors.AsType[operator.UnreadError](err)
	_, reused := errors.AsType[deadletter.ReusedError](err)
	switch err = t.selectionError(err); {
	case explained:
		return err
	case reused:
		return command.Failed(err, reusedAdvice)
	case errors.Is(err, claim.ErrLabelsNotIndexed):
		return command.Failed(err, "until then, search with --since, --until, --status or --type; taskctl doctor checks the index")
	case unread:
		return command.Usage(err, "omit --retry-queue, or pass a queue that is read: taskctl workers shows them")
	case errors.Is(err, operator.ErrNoTarget):
		return command.Usage(err, operator.UseRetryQueue+", then repeat this command; pass --retry-queue only for an unregistered worker that already reads that queue")
	case errors.Is(err, operator.ErrBulkAssertion):
		return command.Usage(fmt.Errorf("--assert-not-applied with --all or filters: %w", err), "check each message in the downstream, and pass its ID as --sequence: see "+t.listCommand())
	case errors.Is(err, operator.ErrBulkRepair):
		return command.Usage(errors.New("--payload applies to one dead letter"), "pass one ID as --sequence: see "+t.listCommand())
	case ambiguous.Conflict:
		return command.Failed(err, "pass the one that you mean as --sequence ID; the later payload has the reason IdempotencyKeyReused in "+t.listCommand())
	case isAmbiguous:
		return command.Failed(err, "pass the one that you mean as --sequence ID, or all of a key as --key: see "+t.listCommand())
	case isSelection && selection.Run > 0:
		return command.Failed(err, "that run may have been replayed before: "+commandLine("get", []string{selection.ID}, t.flags())+" shows the last one")
	case isSelection:
		return command.Failed(err, t.showsIDs())
	case isRemoval:
		next := "repeat a discard; otherwise wait until the tasks have finished, and discard what " + t.listCommand() + ` shows as "already done"`
		if why := servicebus.WhyUnavailable(err); why != "" {
			next = why + "; then " + next
		}
		return command.Failed(err, next)
	case errors.Is(err, context.Canceled) && t.printedRows:
		return command.Failed(err, "the rows above are done: run the command again for the others")
	case !isQueue, errors.Is(err, context.Canceled):
		return command.EndpointError(t.app.Endpoint, err)
	case errors.Is(err, delivery.ErrForwarded):
		return command.Failed(err, "its dead letters are those of the destination: pass that as --queue")
	case errors.Is(err, delivery.ErrDeadLettersForwarded):
		return command.Failed(err, "pass the destination as --error-queue; for a topic, pass TOPIC/subscriptions/NAME")
	case !queue.Send && errors.Is(err, message.ErrNotFound):
		return t.missingEntity(queue.Entity)
	case queue.Send && command.NoResponse(err) && servicebus.WhyUnavailable(err) == "":
		return command.Unreachable(err, "check whether "+t.app.BrokerHost()+" is unreachable or the queue is full or disabled, then run the same command again")
	case queue.Send && errors.Is(err, message.ErrRefused):
		return command.Failed(err, "check your right to send to the queue on "+t.app.BrokerHost())
	}
	return command.EndpointError(t.app.BrokerHost(), err)
}

// selectionError adapts an error about the selected dead letters. For a read-only command, it omits the statement
// that nothing was changed.
func (t *target) selectionError(err error) error {
	if e, ok := errors.AsType[operator.Unselected](err); ok && t.readsOnly {
		return errors.New(e.Problem())
	}
	return err
}

func (t *target) missingEntity(entity string) error {
	kind, flags := "subscription", "--topic and --subscription"
	switch entity {
	case t.source.Queue:
		kind, flags = "queue", "--queue"
	case t.source.RetryQueue:
		kind, flags = "queue", "--retry-queue"
	}
	return command.Failed(fmt.Errorf("read dead letters: %s %q does not exist on %s", kind, entity, t.app.BrokerHost()), "correct "+flags)
}
