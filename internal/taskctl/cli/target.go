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

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/telemetry"
)

const (
	sourceHelp = `For an existing queue, add --queue, or --topic
and --subscription: taskctl then connects to Service Bus and Cosmos DB directly.
Otherwise it uses the orchestrator, unless a variable names the source.`

	registrationTimeout = 3 * time.Second // limits an optional read of the workers' registrations
)

// target is the source that a command acts on: the orchestrator, or an existing queue or subscription.
type target struct {
	app         *app
	isExisting  bool
	changed     func(flag string) bool
	source      decoder.Source
	consumer    string
	errorQueue  string
	messageType string
	queue       *queues.Source // set once an existing queue is open

	existingOnly, tasksOnly []string // the command's own flags that apply only to an existing queue, or only to the task queue
	readsClaims             bool     // the command can do without Service Bus
	everywhere              bool     // without a source, the command searches all of them, or fails
	wording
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

// run adds the flags that select a source, such as --queue, to a command that has one body for every source. It
// explains the body's error.
func (t *target) run(c *cobra.Command, body func(c *cobra.Command, args []string, source tasks.Source) error) *cobra.Command {
	return t.runEach(c, func(c *cobra.Command, args []string) error { return body(c, args, t.app.executions) },
		func(c *cobra.Command, args []string) error {
			source, err := t.open(c.Context())
			if err != nil {
				return err
			}
			return body(c, args, source)
		})
}

// runEach is like run, for a command whose output depends on the kind of source.
func (t *target) runEach(c *cobra.Command, onTasks, onQueue runFunc) *cobra.Command {
	t.addFlags(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if t.changed = c.Flags().Changed; len(args) > 0 {
			t.name = args[0]
		}
		if t.isExisting, err = t.existing(c.Context()); t.isExisting {
			if err = cmp.Or(err, onlyOn(c, taskQueue, t.tasksOnly...)); err == nil {
				err = t.explain(onQueue(c, args))
			}
			return err
		}
		if err = cmp.Or(err, onlyOn(c, existingQueues, append([]string{"consumer", "retry-queue", "error-queue"}, t.existingOnly...)...)); err != nil {
			return err
		} else if err := t.checkFallback(c.Context()); err != nil {
			return err
		}
		return t.app.nameSources(c.Context(), t.explain(onTasks(c, args)))
	}
	return c
}

// addMessageType adds the flag that completes the key of a task.
func (t *target) addMessageType(c *cobra.Command) {
	c.Flags().StringVar(&t.messageType, "message-type", "", "on an existing queue: the message's own type, such as its Subject, or the result of the worker's -type-from; not the handler's name (needed to select one of several types with the key)")
	t.existingOnly = append(t.existingOnly, "message-type")
}

// ref returns the task that an argument names. An empty --message-type means a message without a type.
func (t *target) ref(name string) tasks.Ref {
	return tasks.Ref{Key: name, MessageType: t.messageType, Untyped: t.messageType == "" && t.changed("message-type"), Search: true}
}

func (t *target) refs(names []string) (refs []tasks.Ref) {
	for _, name := range names {
		refs = append(refs, t.ref(name))
	}
	return refs
}

// existing reports whether the command's source is an existing queue or subscription.
func (t *target) existing(ctx context.Context) (bool, error) {
	switch {
	case !slices.ContainsFunc(sourceFlagNames, t.changed):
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

func sortedSet(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

func sourceOf(s registry.Setup) decoder.Source {
	return decoder.Source{Queue: s.Queue, Topic: s.Topic, Subscription: s.Subscription}
}

// flags returns the flags with which another command selects the same source.
func (t *target) flags() string {
	source := t.source
	if source.Entity() == "" {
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

// open connects to the existing queue. The workers' registrations supply the settings that the command line omits.
func (t *target) open(ctx context.Context) (*queues.Source, error) {
	if t.queue != nil {
		return t.queue, nil
	} else if err := t.checkSource(); err != nil && (t.consumer == "" || !t.readsClaims) {
		return nil, err
	}
	a := t.app
	db, err := a.OpenStore()
	if err == nil && !t.readsClaims {
		_, err = a.sharedBus()
	}
	if err != nil {
		return nil, err
	}
	fleet, err := db.Fleet(ctx)
	if command.NoResponse(err) {
		return nil, command.EndpointError(a.Endpoint, err)
	} else if err != nil {
		a.warn("only the flags describe the worker, because its registration cannot be read: " + err.Error())
	}
	consumer, consumerErr, retryErr := t.consumer, error(nil), error(nil)
	if consumer == "" {
		consumer, consumerErr = fleet.Consumer(t.source.Entity())
	}
	if !t.changed("retry-queue") { // even an empty --retry-queue overrides the registration
		t.source.RetryQueue, retryErr = fleet.RetryQueue(t.source.Entity())
	}
	switch {
	case consumerErr != nil:
		return nil, command.Usage(errors.Join(consumerErr, retryErr), "choose one with --consumer; taskctl workers lists them")
	case retryErr != nil && !t.readsClaims:
		return nil, command.Usage(retryErr, "choose one with --retry-queue; taskctl workers lists them")
	}
	t.queue = a.queueSource(db, fleet, t.source, consumer)
	if t.queue.ErrorQueue = t.errorQueue; !t.readsClaims {
		t.queue.Bus = a.bus
	}
	return t.queue, nil
}

// queueSource returns the source of an existing queue. It has no Bus if that may be of another deployment: Service Bus
// defaults to the local emulator.
func (a *app) queueSource(db *cosmos.Database, fleet registry.Fleet, from decoder.Source, consumer string) *queues.Source {
	source := &queues.Source{
		From: from, Consumer: consumer, Actor: a.ID, Fleet: fleet, Announce: a.EventsTopic != "" || fleet.EventsTopic(from.Entity()) != "",
		Claims: db.Claims(), Records: db.Finder(), Timeout: a.StoreLimit, ReplayDelay: defaultReplaySettle, Warn: func(text string) { a.warn(text) },
	}
	_, localStore := process.OnLoopback(a.Endpoint)
	_, localBus := process.OnLoopback(a.BrokerHost())
	if bus, err := a.sharedBus(); err == nil && from.Entity() != "" && (localStore || !localBus) {
		source.Bus = bus
	}
	return source
}

// registeredSource returns the source of a worker's registration.
func (a *app) registeredSource(db *cosmos.Database, fleet registry.Fleet, s registry.Setup) *queues.Source {
	from := sourceOf(s)
	from.RetryQueue, _ = fleet.RetryQueue(from.Entity()) // if the workers disagree, an advised command reports that
	return a.queueSource(db, fleet, from, s.Consumer)
}

// sharedBus returns the client of Service Bus that all of a command's sources use. It connects at its first use.
func (a *app) sharedBus() (_ *servicebus.Client, err error) {
	if a.bus != nil {
		return a.bus, nil
	} else if a.bus, err = a.OpenBus(telemetry.Providers{}); err != nil {
		return nil, err
	}
	a.stopWatching = a.bus.WhenThrottled(func(error) {
		if a.progress().enabled {
			fmt.Fprintln(a.Stderr) // end the status line, if one is shown
		}
		a.warn("Service Bus is throttling requests: taskctl repeats each send for up to 4 minutes, and Ctrl-C stops it after the current attempt")
	})
	return a.bus, nil
}

func (a *app) closeBus(ctx context.Context) {
	if a.bus != nil {
		a.stopWatching()
		command.CloseBus(ctx, a.bus)
	}
}
