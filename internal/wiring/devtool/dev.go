package devtool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/downstream"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/embedded/connect"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"
	"oneeffect/internal/wiring/workersvc"
)

const demoHandlers = `
- type: customer.create
  request: { url: "${CRM_URL}/customers" }
  idempotency: { honoured: true, inProgress: 409, replayedHeader: Idempotent-Replayed }
  result: /id
- type: letter.print
  request: { url: "${PRINT_URL}/letters" }
  idempotency: { honoured: false }
  result: /id
`

// devSystem is what "oneeffect dev" runs: the emulators and the built-in services, in one process.
type devSystem struct {
	devFlags
	builtIns
	env       process.Environment
	log       *slog.Logger
	config    servicebus.Config
	emulators *embedded.Emulators
	stop      context.CancelCauseFunc
	services  sync.WaitGroup
	ports     sync.WaitGroup
	types     []string // the task types that the built-in worker handles
}

// dev runs the system until ctx is cancelled or a part of it fails.
func (t Tool) dev(ctx context.Context, args []string) (err error) {
	flags, err := parseDev(args, t.Env, t.Stderr)
	if err != nil {
		return err
	}
	d := &devSystem{devFlags: flags, env: t.Env, log: slog.New(slog.NewTextHandler(t.Stderr, &slog.HandlerOptions{Level: flags.logLevel}))}
	if d.config, d.builtIns, err = flags.emulatorConfig(); err != nil {
		return err
	}
	for _, note := range d.notes {
		fmt.Fprintln(t.Stderr, "note:", note)
	}
	d.config.Log = d.log
	d.emulators, err = embedded.Start(control.New(), d.config, cosmos.Options{})
	if err != nil {
		return d.explainConflict(err)
	}
	demo := downstream.New(d.emulators.Hub)
	running, stop := context.WithCancelCause(ctx)
	d.stop = stop
	// The ports stay open while the services drain.
	listening, closePorts := context.WithCancel(context.WithoutCancel(ctx))
	defer func() {
		stop(nil)
		for _, armed := range d.emulators.Hub.Rules() { // an injected fault could keep the services from draining
			_ = d.emulators.Hub.Disarm(armed.Rule.Name) // fails only if the rule has just been removed
		}
		d.services.Wait()
		closePorts()
		d.emulators.Hub.Close() // ends the requests that wait for an event
		d.ports.Wait()
		err = errors.Join(err, d.emulators.Close(), demo.Close())
	}()

	if err := d.emulators.Cosmos.Declare(d.config.Databases); err != nil {
		return d.mentionData(fmt.Errorf("-config %s: %w", d.configFile, err))
	}
	if err := d.serveEmulators(listening, demo); err != nil {
		return err
	}
	if err := process.AwaitUpgrade(running, t.Stderr, d.url("cosmos"), cosmos.EmulatorKey, d.setup); err != nil {
		return err
	}
	for _, start := range []func(context.Context) error{d.startWorker, d.startOrchestrator, d.startProjector} {
		if err := start(running); err != nil {
			return err
		}
	}
	if err := d.printInstructions(t.Stdout); err != nil {
		return err
	}
	select {
	case <-d.emulators.ServiceBus.Failed():
		return d.emulators.ServiceBus.Err()
	case <-d.emulators.Cosmos.Failed():
		return d.emulators.Cosmos.Err()
	case <-running.Done():
	}
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(running)
}

func (d *devSystem) connect(s *process.Settings, id string) process.Deps {
	s.Names = d.names
	deps := connect.To(d.emulators, s, id)
	deps.Log = d.log.With("process", id)
	return deps
}

func (d *devSystem) setup(ctx context.Context) error {
	settings := process.Defaults("dev")
	settings.Names = d.names
	conns, err := connect.Setup(ctx, d.emulators, settings, "dev")
	if err != nil {
		return d.explainConflict(err)
	}
	return conns.Close(ctx, time.Second)
}

func (d *devSystem) startWorker(ctx context.Context) error {
	if d.noWorker {
		return nil
	}
	cfg := workersvc.Defaults()
	cfg.Lock = findQueue(d.config.Namespace, d.names.QueueName()).LockDuration
	cfg.OnHandlers = func(types []string) { d.types = types }
	if cfg.HandlersFile = d.handlers; d.handlers == "" {
		cfg.HandlersYAML = []byte(demoHandlers)
	}
	deps := d.connect(&cfg.Settings, "dev-worker")
	deps.Getenv = append(d.variables(), d.env...).Get
	service, err := workersvc.New(cfg, deps)
	if err != nil {
		return err
	}
	d.services.Go(func() { d.stop(service.Run(ctx)) })
	return nil
}

func (d *devSystem) startOrchestrator(ctx context.Context) error {
	cfg := orchestratorsvc.Defaults()
	cfg.Listen, cfg.MaxMessage = *d.addresses["api"], d.maxMessage
	deps := d.connect(&cfg.Settings, "dev-orchestrator")
	conns, err := cfg.Open(deps, nil)
	if err != nil {
		return err
	}
	d.services.Go(func() {
		<-ctx.Done()
		_ = conns.Close(ctx, cfg.SettleTimeout) // an error is harmless, because the emulators stop next
	})
	cfg.Queues = &consolesvc.Queues{
		Connections: conns, Given: userSources(d.config.Namespace, d.sources()), Samples: d.sources(), Registered: true,
		Name: "dev", StoreLimit: cfg.StoreLimit, ReplayDelay: cfg.ReplaySettle, Log: deps.Log,
	}
	service, err := orchestratorsvc.New(cfg, deps)
	if err != nil {
		return err
	}
	service.API.Workers.Oldest = conns.ServiceBus.Oldest
	address, err := service.Listen(ctx)
	if err != nil {
		return errors.Join(addressError(err, "api"), service.Close(ctx))
	}
	*d.addresses["api"] = address.String()
	d.services.Go(func() { d.stop(service.Run(ctx)) })
	return nil
}

func (d *devSystem) startProjector(ctx context.Context) (err error) {
	if d.noProjector {
		return nil
	}
	cfg := projectorsvc.Defaults()
	cfg.RetryQueue = inventory.RetryQueue
	if cfg.Secrets, err = projectorsvc.Secrets(d.env); err != nil {
		return err
	}
	listener, err := d.listen(ctx, "projector")
	if err != nil {
		return err
	}
	deps := d.connect(&cfg.Settings, "dev-projector")
	service, err := projectorsvc.New(cfg, deps)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	d.services.Go(func() { d.stop(service.Serve(ctx, listener)) })
	return nil
}

// variables returns the environment variables that connect a worker and taskctl to this system. The access keys
// in them are not secret: every emulator uses the same ones.
func (d *devSystem) variables() process.Environment {
	variables := process.Environment{
		"SERVICEBUS_CONNECTION_STRING=" + embedded.ConnectionString(*d.addresses["amqp"]),
		"COSMOS_KEY=" + cosmos.EmulatorKey,
		"ONEEFFECT_WORKER_COSMOS_ENDPOINT=" + d.url("cosmos"),
		"ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + d.url("cosmos"),
		"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=" + d.url("api"),
		"EMULATOR_CONTROL_URL=" + d.url("control"),
		"CRM_URL=" + d.url("downstream"),
		"PRINT_URL=" + d.url("downstream"),
	}
	if d.noProjector {
		return variables
	}
	return append(variables, "ONEEFFECT_TASKCTL_PROJECTOR_URL="+d.url("projector"))
}

func (d *devSystem) printInstructions(stdout io.Writer) error {
	exports := envScript(d.envFile, d.variables())
	if d.envFile != "" {
		if err := writeEnvFile(d.envFile, exports); err != nil {
			return err
		}
	}
	webhooks := d.url("projector") + "/webhooks/"
	if d.noProjector {
		webhooks = "off"
	}
	task, hint := d.sampleTask()
	fmt.Fprintf(stdout, `Dashboard and API  %[1]s
Demo downstream    %[2]s/ledger
Webhooks           %[3]s
Fault rules        %[7]s/control/rules

%[4]s
# Submit a task%[5]s
curl -H 'Content-Type: application/json' -d '%[6]s' %[1]s/v1/executions

ready
`, d.url("api"), d.url("downstream"), webhooks, exports, hint, task, d.url("control"))
	return nil
}

// sampleTask returns the body of the example request that dev prints, and a hint on how to adapt that body.
func (d *devSystem) sampleTask() (task, hint string) {
	const demo = `{"type":"customer.create","payload":{"name":"Ada"}}`
	switch {
	case d.noWorker:
		return demo, "; use a type and payload that your worker handles"
	case slices.Contains(d.types, "customer.create"):
		return demo, ""
	}
	return fmt.Sprintf(`{"type":%q,"payload":{}}`, d.types[0]), fmt.Sprintf("; fill in the payload (types in %s: %s)", d.handlers, strings.Join(d.types, ", "))
}
