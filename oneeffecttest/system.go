package oneeffecttest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/embedded/connect"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
)

// Options describe the system under test.
type Options struct {
	// Setup runs once, in the test's virtual time, before the first Register. Open a database's pool here, and close it
	// with t.Cleanup. In a crash test, the scenario's function does that for each run.
	Setup func(t *testing.T)
	// Register adds Go handlers and projections. It is called for every worker that starts, so it may run
	// several times. Workers restart when the test skips a long sleep, or when Send turns sessions on or off (see
	// RequiresSession).
	Register func(*oneeffect.Worker)
	// Config selects YAML handlers, the message format and other settings. Its connection
	// fields are replaced, and the entities and containers that it needs are created.
	// LockDuration sets the entities' lock duration; the default is 15 seconds.
	Config oneeffect.Config
	// Downstream receives every request of YAML handlers and of Worker.HTTPClient, whatever
	// its host. If it is nil in a test that runs in real time, the requests go to the network.
	Downstream http.Handler
	// Timeout limits each wait. The default is six virtual hours, or two real minutes. Virtual
	// time in which every task sleeps or waits for a signal does not count.
	Timeout time.Duration
	// RequiresSession states whether the worker's queue or subscription has sessions. By default
	// it has them as long as every message that the test has sent has a SessionID.
	RequiresSession *bool
	// SessionDestinations lists the queues and topics that reject a message without a SessionID. It applies to
	// messages from Workflow.Send, ProjectAndSend and a Producer.
	SessionDestinations []string
	// ServiceBusTier is "Standard", the default, or "Premium", as ONEEFFECT_SERVICEBUS_TIER is for a deployment.
	// A message may have 256 KiB on Standard and 1 MiB on Premium, including its properties.
	ServiceBusTier string
	// MaxMessage limits a submitted task, in bytes, as the orchestrator's -max-message does. The default is 240 KiB
	// on both tiers. It must be at least 8 KiB below the tier's limit.
	MaxMessage int
	// Schedules runs the handlers' schedules, which needs an existing queue. Virtual time starts at midnight UTC on
	// 1 January 2000; use [System.Advance] to reach their times. By default, schedules are ignored on every source.
	Schedules bool
}

const usePremium = `set ServiceBusTier to "Premium"`

func (o Options) checkTier() error {
	tier := embedded.Tier(o.ServiceBusTier)
	if err := tier.Check(); err != nil {
		return fmt.Errorf("invalid ServiceBusTier: %w", err)
	}
	if err := tier.CheckMaxMessage(o.MaxMessage, usePremium); err != nil {
		return fmt.Errorf("invalid MaxMessage %d: %w", o.MaxMessage, err)
	}
	return nil
}

// System is a worker under test, running on embedded emulators. Its methods fail the test on any error, so call
// them from the test's goroutine.
type System struct {
	t        *testing.T
	options  Options
	realTime bool
	brief    bool // a failure prints no logs, because an earlier case of the crash test has

	ctx      context.Context // cancelled at cleanup, or with the error of a service
	cancel   context.CancelCauseFunc
	services []service
	workers  []string

	types        atomic.Pointer[[]string] // the handlers' task types; nil until a worker has loaded them
	scenarioType string                   // the type that a crash test submits, if any
	started      Message                  // the message of that task, on an existing queue
	scheduled    *list[string]            // the types whose schedules the newest worker runs

	hub        *control.Hub
	emulators  *embedded.Emulators
	names      process.Names
	conns      process.Connections
	bus        *azservicebus.Client // nil while the system is suspended
	receivers  map[source]*azservicebus.Receiver
	entities   []entity                     // the worker's source, then the entities that follow it, such as a retry queue
	api        atomic.Pointer[http.Handler] // nil until the orchestrator is needed
	downstream *downstream
	documents  documents
	sql        sqlOutboxes
	outputs    list[string] // the queues that createOutput has created
	logs       logBuffer
	sent       int

	backlog        backlog
	earlierLetters []DeadLetter // the source's dead letters from before it was recreated to turn sessions on or off

	signals   []Signal  // a crash test's signals that are not sent yet
	recipient string    // the task that gets signals[0] when alarm is reached
	endless   bool      // System.await gave up after maxRounds rounds of a workflow, or as many scheduled tasks
	alarm     time.Time // when the next signal is due or Advance ends; skipping ahead in time stops there
	held      heldMessages
	paths     paths
	shadows   *shadows // nil except in the subtest workflow/captured_values
	purity    *purity  // checks that projections and key functions are deterministic; set only in a crash test's run without faults
}

// service is a running worker or orchestrator.
type service struct {
	cancel context.CancelFunc
	exited chan struct{}
}

const orchestratorID = "orchestrator"

// Run starts a system with one worker in virtual time, calls test, and stops the system.
// If the test fails, it prints the services' logs. The t that test receives does not allow
// t.Run or t.Parallel: call those outside.
func Run(t *testing.T, o Options, test func(*testing.T, *System)) {
	t.Helper()
	run(t, false, o, test)
}

// RunRealTime is [Run] for handlers that use real sockets.
func RunRealTime(t *testing.T, o Options, test func(*testing.T, *System)) {
	t.Helper()
	run(t, true, o, test)
}

func run(t *testing.T, realTime bool, o Options, test func(*testing.T, *System)) {
	t.Helper()
	leak := withClock(t, realTime, func(t *testing.T, hub *control.Hub) {
		if o.Setup != nil {
			o.Setup(t)
		}
		s := start(t, hub, realTime, o)
		defer s.stop()
		defer s.reportWorkflows()
		defer s.downstream.steps.warnings.log(t)
		s.startWorker()
		if s.onExistingQueue() {
			s.awaitRegistration()
		}
		test(t, s)
	})
	if leak != nil {
		t.Error("oneeffecttest:", leak)
	}
}

// start starts the emulators and connects to them.
func start(t *testing.T, hub *control.Hub, realTime bool, o Options) *System {
	t.Helper()
	cfg := &o.Config
	cfg.LockDuration = cmp.Or(cfg.LockDuration, constraints.ShortLock)
	if realTime {
		o.Timeout = cmp.Or(o.Timeout, 2*time.Minute)
	}
	o.Timeout = cmp.Or(o.Timeout, 6*time.Hour) // outlasts the default tries
	o.MaxMessage = cmp.Or(o.MaxMessage, orchestratorsvc.Defaults().MaxMessage)
	if err := o.checkTier(); err != nil {
		t.Fatal("oneeffecttest:", err)
	}
	s := &System{t: t, options: o, realTime: realTime, hub: hub, scheduled: &list[string]{}}
	s.ctx, s.cancel = context.WithCancelCause(t.Context())
	s.downstream = newDownstream(s.ctx, hub, o.Downstream, realTime)
	s.names = process.Names{Queue: cfg.Queue, EventsTopic: cfg.EventsTopic}
	s.names.Containers.Claims = cfg.ClaimsContainer
	s.documents.claimsContainer = s.names.Containers.WithDefaults().Claims

	var err error
	s.emulators, err = embedded.Start(hub, servicebus.Config{MessagingSKU: o.ServiceBusTier, Namespace: s.declareEntities()}, cosmos.Options{Committed: s.documents.committed})
	s.must(err)
	s.conns, err = connect.Setup(s.ctx, s.emulators, s.settings(), "test")
	s.must(err)
	if o.RequiresSession != nil && *o.RequiresSession {
		s.recreateSource(true)
	}
	s.connect()
	return s
}

func (s *System) connect() {
	s.t.Helper()
	s.receivers, s.bus = map[source]*azservicebus.Receiver{}, s.openServiceBus("test")
}

func (s *System) openServiceBus(id string) *azservicebus.Client {
	s.t.Helper()
	client, err := azservicebus.NewClientFromConnectionString(embedded.ConnectionString("bus.example"), &azservicebus.ClientOptions{
		ApplicationID: id,
		NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			return s.emulators.ServiceBus.Dial(ctx)
		},
	})
	s.must(err)
	return client
}

func closeServiceBus(client *azservicebus.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = client.Close(ctx) // may fail harmlessly if the broker has already closed an idle connection
}

func (s *System) settings() process.Settings {
	settings := process.Defaults("test")
	settings.Names, settings.Database = s.names, cmp.Or(s.options.Config.Database, settings.Database)
	return settings
}

// API returns the orchestrator's HTTP API, for example to cancel or replay an execution. The orchestrator starts on
// first use. It does not follow the change feed, which is needed to list executions.
//
// To use package client, connect it to this handler:
//
//	client.New("http://127.0.0.1", client.Options{Transport: HTTPClient(sys.API()).Transport})
func (s *System) API() http.Handler {
	s.t.Helper()
	if s.api.Load() == nil {
		s.entities = append(s.entities, entity{name: s.names.EventsTopicName(), subscription: s.names.EventsSubscriptionName()})
		s.runOrchestrator()
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.api.Load()).ServeHTTP(w, r) })
}

func (s *System) runOrchestrator() {
	s.t.Helper()
	cfg := orchestratorsvc.Defaults()
	cfg.Settings, cfg.NoList, cfg.MaxMessage = s.settings(), true, s.options.MaxMessage
	deps := connect.To(s.emulators, &cfg.Settings, orchestratorID)
	deps.Log = s.logger(cfg.ID)
	service, err := orchestratorsvc.New(cfg, deps)
	s.must(err)
	s.api.Store(new(service.Handler()))
	s.spawn(cfg.ID, service.Run)
}

// startWorker starts worker-1, then worker-2 and so on.
func (s *System) startWorker() {
	id := fmt.Sprint("worker-", len(s.workers)+1)
	s.workers = append(s.workers, id)
	s.runWorker(id)
}

// newWorker returns a worker that is connected to the emulators, and has no handlers yet.
func (s *System) newWorker(id string) (*oneeffect.Worker, process.Deps) {
	var at process.Settings
	deps := connect.To(s.emulators, &at, id)
	cfg := s.options.Config
	cfg.ID, cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey = id, at.ConnectionString, at.Endpoint, at.CosmosKey
	cfg.ServiceBusDialer, cfg.CosmosTransport, cfg.HTTPTransport = deps.Dial, deps.CosmosTransport, s.downstream.transport(id)
	cfg.Logger, cfg.ProbeAddress = cmp.Or(cfg.Logger, s.logger(id)), ""
	// A LockDuration of 0 makes the worker measure the queue's lock duration, as in production. A real-time test keeps
	// the configured value: it skips waits by moving the emulators' clock, which would distort that measurement.
	if !s.realTime {
		cfg.LockDuration = 0
	}
	if cfg.Topic == "" {
		cfg.Queue = s.names.QueueName()
	}
	if cfg.Credential == nil {
		cfg.Credential = credential{}
	}
	return oneeffect.NewWorker(cfg), deps
}

func (s *System) runWorker(id string) {
	w, deps := s.newWorker(id)
	if s.options.Register != nil {
		s.options.Register(w)
	}
	scheduled := &list[string]{}
	s.scheduled = scheduled
	s.spawn(id, func(ctx context.Context) error {
		return w.Run(workersvc.WithOverride(ctx, func(c *workersvc.Config) {
			c.OnHandlers, c.BeforeSend = s.recordTypes, s.createOutput
			c.ChangeDeps = func(d *process.Deps) { d.Management = deps.Management }
			c.Instrument = func(h *handler.Handler) {
				inGo := slices.ContainsFunc(c.Handlers, func(own *handler.Handler) bool { return own.Type == h.Type && own.IsPrevious == h.IsPrevious })
				s.downstream.steps.instrument(h, id, inGo)
				if !s.options.Schedules {
					h.Schedule = nil
				} else if h.Schedule != nil && !c.FinishOnly && !h.IsPrevious {
					scheduled.add(h.Type)
				}
			}
			for _, h := range c.Handlers {
				if h.Workflow != nil {
					h.Workflow = s.paths.record(s.shadows.attach(h.Workflow))
				}
			}
			for i := range c.Projections {
				c.Projections[i].CreateContainer = true
			}
			c.Middleware = markMiddleware(c.Middleware)
			s.purity.watch(c)
			s.sql.watch(c)
		}))
	})
}

// recordTypes stores the handlers' task types. If no handler has the type that a crash test submits, it stops that
// test, which would otherwise wait until its timeout.
func (s *System) recordTypes(types []string) {
	s.types.Store(&types)
	if err := s.checkType(s.scenarioType); s.scenarioType != "" && err != nil {
		s.cancel(fmt.Errorf("invalid Scenario.Type: %w", err))
	}
}

func (s *System) checkType(taskType string) error {
	types := s.types.Load()
	if types == nil || slices.Contains(*types, taskType) {
		return nil
	}
	return fmt.Errorf("no handler for %q; registered: %s", taskType, cmp.Or(strings.Join(*types, ", "), "none"))
}

func (s *System) spawn(id string, run func(context.Context) error) {
	ctx, cancel := context.WithCancel(s.ctx)
	exited := make(chan struct{})
	s.services = append(s.services, service{cancel, exited})
	go func() {
		defer close(exited)
		if err := run(ctx); err != nil && (ctx.Err() == nil || !s.hub.Isolated(id)) {
			s.cancel(fmt.Errorf("%s stopped: %w", id, err))
		}
	}()
}

// suspend stops everything that has a timer, so that virtual time passes at no cost.
func (s *System) suspend() {
	for _, p := range s.services {
		p.cancel()
	}
	for _, p := range s.services {
		<-p.exited
	}
	if s.bus != nil {
		closeServiceBus(s.bus)
	}
	s.services, s.bus = nil, nil
}

// resume starts again what suspend has stopped, except for a worker that has crashed.
func (s *System) resume() {
	s.t.Helper()
	s.connect()
	for _, id := range s.workers {
		if !s.hub.Isolated(id) {
			s.runWorker(id)
		}
	}
	if s.api.Load() != nil {
		s.runOrchestrator()
	}
}

func (s *System) logger(id string) *slog.Logger {
	return slog.New(slog.NewTextHandler(&s.logs, &slog.HandlerOptions{Level: slog.LevelWarn})).With("process", id)
}

func (s *System) stop() {
	s.t.Helper()
	if err := context.Cause(s.ctx); err != nil && !s.t.Failed() {
		s.t.Error("oneeffecttest:", err)
	}
	if logs := s.logs.String(); s.t.Failed() && logs != "" && !s.brief {
		s.t.Logf("warnings and errors of the services:\n%s", logs)
	}
	s.cancel(nil)
	s.hub.Close()
	for _, id := range s.workers {
		s.hub.Rejoin(id) // a crashed worker exits sooner if it can reach the emulators
	}
	s.suspend()
	s.shadows.close()
	s.downstream.close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = s.conns.Close(ctx, time.Minute)
	if err := s.emulators.Close(); err != nil {
		s.t.Error("oneeffecttest:", err)
	}
}

// must fails the test if err is not nil. If a service has stopped, it reports that service's error as the cause.
func (s *System) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal("oneeffecttest:", cmp.Or(context.Cause(s.ctx), err))
	}
}
