package cli

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/standalone"
	"oneeffect/internal/telemetry"
)

// open connects an operator to the source that the flags name. The caller calls done.
func (s *standaloneCommand) open(ctx context.Context) (op *standalone.Operator, done func(), err error) {
	if err := s.checkSource(); err != nil {
		return nil, nil, err
	}
	db, err := s.app.OpenStore()
	if err != nil {
		return nil, nil, err
	}
	bus, err := s.app.OpenBus(telemetry.Providers{})
	if err != nil {
		db.Close()
		return nil, nil, err
	}
	op = &standalone.Operator{
		Source: s.source, Consumer: s.consumer, ErrorQueue: s.errorQueue, Name: s.app.ID, Announce: s.app.EventsTopic != "",
		Bus: bus, Claims: db.Claims(), Records: db.Finder(), Timeout: s.app.StoreLimit,
		Warn: func(text string) { fmt.Fprintln(s.app.Stderr, "warning: "+text) },
	}
	done = func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), servicebus.DefaultSettleTimeout)
		defer cancel()
		_ = bus.Close(ctx) // every operation has already been acknowledged
		db.Close()
	}
	if err := s.useRegistration(ctx, db, op); err != nil {
		done()
		return nil, nil, err
	}
	return op, done, nil
}

// useRegistration gives the operator the worker's flags that the command line omits.
func (s *standaloneCommand) useRegistration(ctx context.Context, db *cosmos.Database, op *standalone.Operator) (err error) {
	if op.Fleet, err = db.Fleet(ctx); command.NoResponse(err) {
		return command.EndpointError(s.app.Endpoint, err)
	} else if err != nil {
		fmt.Fprintf(s.app.Stderr, "warning: only the flags describe the worker, because its registration cannot be read: %v\n", err)
	}
	source := s.source.Entity()
	var consumerErr, retryErr error
	if op.Consumer == "" {
		op.Consumer, consumerErr = op.Fleet.Consumer(source)
	}
	if op.Bus != nil && !s.flags.Changed("retry-queue") { // an empty value wins too
		op.Source.RetryQueue, retryErr = op.Fleet.RetryQueue(source)
	}
	s.source, op.Announce = op.Source, op.Announce || op.Fleet.EventsTopic(source) != ""
	if err := errors.Join(consumerErr, retryErr); err != nil {
		return command.Usage(err, "taskctl workers lists them")
	}
	return nil
}

// explain adds the exit code and the next step to an operator's error. It returns nil for nil.
func (s *standaloneCommand) explain(err error) error {
	selection, isSelection := errors.AsType[standalone.SelectionError](err)
	queue, isQueue := errors.AsType[standalone.QueueError](err)
	_, isRemoval := errors.AsType[standalone.RemovalError](err)
	_, unread := errors.AsType[standalone.UnreadError](err)
	_, reused := errors.AsType[deadletter.ReusedError](err)
	switch {
	case reused:
		return command.Failed(err, "list the dead letters again, and check the downstream for the message that you then choose")
	case unread:
		return command.Usage(err, "taskctl workers shows which queues are read")
	case errors.Is(err, standalone.ErrNoTarget):
		return command.Usage(err, standalone.UseRetryQueue)
	case errors.Is(err, standalone.ErrBulkAssertion):
		return command.Usage(errors.New("--assert-not-applied cannot be combined with --all, or with filters alone"), "check each message in the downstream and pass its ID")
	case errors.Is(err, standalone.ErrBulkRepair):
		return command.Usage(errors.New("--payload applies to one dead letter"), "pass one value from the ID column of taskctl standalone list")
	case isSelection && selection.AnotherRun:
		return command.Failed(err, "check the downstream for the last run, and pass its ID from taskctl standalone list")
	case isSelection:
		return command.Failed(err, "taskctl standalone list shows the IDs; pass the same --from and --retry-queue. For an overdue claim, first "+resendAdvice)
	case isRemoval:
		next := `repeat a discard; otherwise wait until the tasks have finished, and discard what taskctl standalone list shows as "already done"`
		if why := servicebus.WhyUnavailable(err); why != "" {
			next = why + "; then " + next
		}
		return command.Failed(err, next)
	case errors.Is(err, context.Canceled):
		return command.Failed(err, "the rows above are done: run the command again for the others")
	case !isQueue:
		return command.EndpointError(s.app.Endpoint, err)
	case errors.Is(err, delivery.ErrForwarded):
		return command.Failed(err, "its dead letters are those of the destination: pass that as --queue")
	case errors.Is(err, delivery.ErrDeadLettersForwarded):
		return command.Failed(err, "pass the destination as --error-queue; for a topic, pass TOPIC/subscriptions/NAME")
	case !queue.Send && errors.Is(err, message.ErrNotFound):
		return s.missingEntity(queue.Entity)
	case queue.Send && command.NoResponse(err) && servicebus.WhyUnavailable(err) == "":
		return command.Unreachable(err, "check whether "+s.app.BrokerHost()+" is unreachable or the queue is full or disabled, then run the same command again")
	case queue.Send && errors.Is(err, message.ErrRefused):
		return command.Failed(err, "check your right to send to the queue on "+s.app.BrokerHost())
	}
	return command.EndpointError(s.app.BrokerHost(), err)
}

func (s *standaloneCommand) missingEntity(entity string) error {
	kind, flags := "subscription", "--topic and --subscription"
	switch entity {
	case s.source.Queue:
		kind, flags = "queue", "--queue"
	case s.source.RetryQueue:
		kind, flags = "queue", "--retry-queue"
	}
	return command.Failed(fmt.Errorf("read dead letters: %s %q does not exist on %s", kind, entity, s.app.BrokerHost()), "correct "+flags)
}
