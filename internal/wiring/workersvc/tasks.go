package workersvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
)

// operatorTimeout limits each Cosmos DB request of a signal or a cancel, unless -store-timeout is set.
const operatorTimeout = 10 * time.Second

func (c *Config) taskSource(conns process.Connections) *queues.Source {
	return &queues.Source{
		From: c.source(), Consumer: c.Consumer, Actor: c.ID, KeyFunc: c.KeyFunc,
		Bus: conns.ServiceBus, Claims: conns.Cosmos.Claims(), Records: conns.Cosmos.Finder(), Timeout: cmp.Or(c.StoreLimit, operatorTimeout),
	}
}

// Connect creates the clients of a process that runs no worker. It does no I/O.
func Connect(cfg Config, deps process.Deps) (*process.Connections, error) {
	err := cfg.checkForOperator()
	if err != nil {
		return nil, err
	}
	conns, err := cfg.Open(deps, nil)
	return &conns, err
}

// Disconnect closes the clients that Connect has created.
func Disconnect(ctx context.Context, conns *process.Connections) error {
	return conns.Close(ctx, operatorTimeout)
}

func (c *Config) checkForOperator() error {
	err := c.Clean()
	if err != nil {
		return err
	}
	c.StoreLimit = cmp.Or(c.StoreLimit, operatorTimeout)
	return errors.Join(c.Validate(), c.source().Validate())
}

// Tasks gives the library's Worker the queues.Source of its existing queue, whether that Worker runs or not.
type Tasks struct {
	cfg     *Config
	deps    process.Deps
	running *Service  // nil in a process that runs no worker
	checked *sync.Map // if running is nil: the handlers for which checkCaller has succeeded
}

// NewTasks returns the Tasks of a process that runs no worker. checked saves a read for each start, if every call
// with this configuration passes the same map.
func NewTasks(cfg Config, deps process.Deps, checked *sync.Map) Tasks {
	return Tasks{cfg: &cfg, deps: deps, checked: checked}
}

// Tasks returns the Tasks that use the connections and settings of a running worker.
func (s *Service) Tasks() Tasks { return Tasks{cfg: &s.cfg, deps: s.deps, running: s} }

// The verbs of Tasks.Use that need more or less than any other action.
const (
	Read   = "read" // must not connect to Service Bus
	Signal = "signal"
	Erase  = "erase"
)

// Use calls act with the source. verb names the action, also in errors.
func (t Tasks) Use(ctx context.Context, verb string, act func(*queues.Source) error) error {
	return t.withConnections(ctx, verb, func(conns process.Connections) error {
		source, err := t.source(ctx, conns, verb)
		if err != nil {
			return err
		}
		return act(source)
	})
}

// Await waits until a task has ended, and passes each new version of it to seen.
func (t Tasks) Await(ctx context.Context, ref tasks.Ref, seen func(tasks.Task)) error {
	return t.withConnections(ctx, Read, func(conns process.Connections) error {
		return queues.Poll(ctx, func() (done bool, _ error) { // an outage also fails the read of the registrations
			source, err := t.source(ctx, conns, Read)
			if err != nil {
				return false, err
			}
			return true, source.Await(ctx, ref, seen)
		})
	})
}

// Each visits the tasks that match the filter, until visit returns an error. It needs no registrations.
func (t Tasks) Each(ctx context.Context, f tasks.Filter, visit func(tasks.Task) error) error {
	return t.withConnections(ctx, Read, func(conns process.Connections) error {
		return t.cfg.taskSource(conns).EachTask(ctx, f, visit)
	})
}

// Start starts a task.
func (t Tasks) Start(ctx context.Context, r queues.StartRequest) (started queues.Started, err error) {
	if !t.cfg.Enabled() {
		return started, errOrchestrated("submit")
	} else if t.running != nil {
		return t.running.startTask(ctx, r)
	}
	if i := slices.IndexFunc(t.cfg.Handlers, func(h *handler.Handler) bool { return h.Type == r.Type }); i >= 0 {
		r.Labelling = worker.DeriveLabels(ctx, t.cfg.Handlers[i], r.Payload)
	}
	err = t.Use(ctx, "start", func(source *queues.Source) (err error) {
		if err = t.checkCaller(ctx, source, r.Type); err == nil {
			started, err = source.Start(ctx, r)
		}
		return err
	})
	return started, err
}

// startTask starts a task with what a running worker knows about its own handlers and its peers.
func (s *Service) startTask(ctx context.Context, r queues.StartRequest) (_ queues.Started, err error) {
	if err := s.join(ctx); err != nil {
		return queues.Started{}, err
	}
	source := s.cfg.taskSource(s.conns)
	source.Setup = new(s.setup())
	// The registrations show which handlers the other workers have, and whether one has -finish-only.
	if own := s.handlers[r.Type] != nil; !own || s.cfg.RetryQueue != "" {
		source.Fleet, err = s.peers.readSince(ctx, time.Time{})
		if registered, _ := source.WorkflowSetup(); err == nil && !own && !slices.Contains(registered.Types, r.Type) {
			source.Fleet, err = s.peers.readSince(ctx, time.Now()) // a cached list must not cause a rejection
		}
	}
	if err != nil {
		return queues.Started{}, err
	}
	r.Receiving, r.Labelling = true, worker.DeriveLabels(ctx, s.handlers[r.Type], r.Payload)
	return source.Start(ctx, r)
}

func errOrchestrated(verb string) error {
	return tasks.Refused.Errorf("this worker runs the orchestrator's tasks: %s them with package client, or set Format to read an existing queue", verb)
}

// withConnections runs one action. It opens connections for that action, unless a worker runs or Config.Connected is set.
func (t Tasks) withConnections(ctx context.Context, verb string, use func(process.Connections) error) error {
	if !t.cfg.Enabled() {
		return errOrchestrated(verb)
	}
	if t.running != nil {
		return use(t.running.conns)
	}
	err := t.cfg.checkForOperator()
	if err != nil {
		return err
	}
	conns := t.cfg.Connected
	if conns == nil {
		conns, err = Connect(*t.cfg, t.deps)
		if err != nil {
			return err
		}
		defer func() { _ = Disconnect(ctx, conns) }() // a failure to close does not affect the action's result
	}
	return use(*conns)
}

// source returns the source with the workers' settings. A running worker has those, and reads only what the action needs.
func (t Tasks) source(ctx context.Context, conns process.Connections, verb string) (source *queues.Source, err error) {
	if source = t.cfg.taskSource(conns); t.running == nil {
		return source, t.useRegistrations(ctx, conns, source, verb)
	}
	switch source.Setup = new(t.running.setup()); verb {
	case Read:
	case Signal:
		source.FinishingQueue, err = t.running.finishingQueue(ctx)
	case Erase:
		source.Fleet, err = conns.Cosmos.Fleet(ctx)
	default: // the registrations only help to identify dead letters that Service Bus has made
		source.Fleet, _ = conns.Cosmos.Fleet(ctx)
	}
	return source, err
}

// useRegistrations completes and checks the settings of a process that runs no worker, because that receives no
// messages that would reveal wrong ones.
func (t Tasks) useRegistrations(ctx context.Context, conns process.Connections, source *queues.Source, verb string) (err error) {
	c, handlers := t.cfg, map[string]*handler.Handler{}
	for _, h := range c.Handlers {
		if !h.IsPrevious {
			handlers[h.Type] = h
		}
	}
	if source.Fleet, err = conns.Cosmos.Fleet(ctx); err != nil {
		return err
	}
	setup := c.setup(handlers, true)
	source.Setup = &setup
	if registered, _ := source.WorkflowSetup(); len(registered.Types) > 0 {
		source.From.RetryQueue = cmp.Or(source.From.RetryQueue, registered.RetryQueue)
		setup.Type, setup.TypeFrom = cmp.Or(setup.Type, registered.Type), cmp.Or(setup.TypeFrom, registered.TypeFrom)
	} else if verb != Read {
		if err := probeSend(ctx, conns.ServiceBus, cmp.Or(c.Topic, c.Queue)); servicebus.Missing(err) {
			return fmt.Errorf("%s a task of %q: %w: use the workers' -queue or -topic", verb, cmp.Or(c.Topic, c.Queue), err)
		}
	}
	return nil
}

// probeSend opens a link to a queue or topic, and sends nothing.
func probeSend(ctx context.Context, bus *servicebus.Client, entity string) error {
	ctx, cancel := context.WithTimeout(ctx, sendCheckTimeout)
	defer cancel()
	link, err := bus.Link(entity)
	if err == nil {
		_, err = link.NewMessageBatch(ctx, nil)
	}
	return err
}
