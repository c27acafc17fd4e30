package library_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

// formatWorld has a message for every service, and one that each of them dead-letters without a write.
type formatWorld struct {
	*fixture.Fixture
	brood
}

func inFormatWorld(t *testing.T, test func(*testing.T, *formatWorld)) {
	t.Helper()
	t.Parallel()
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	o.ServiceBus.Namespace.Queues = append(o.ServiceBus.Namespace.Queues, broker.QueueConfig{Name: "in"})
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		bus := f.ServiceBusSDK("test")
		for _, entity := range []string{"in", message.TaskEvents, inventory.Topic} {
			sender, err := bus.NewSender(entity, nil)
			f.Must(err)
			for _, body := range []string{`"ship"`, `no JSON`} {
				f.Must(sender.SendMessage(t.Context(), &azservicebus.Message{MessageID: &body, SessionID: new("s"), Body: []byte(body)}, nil))
			}
		}
		test(t, &formatWorld{Fixture: f})
	})
}

func (w *formatWorld) newWorker() *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(w.Fixture, &at, "service")
	return oneeffect.NewWorker(oneeffect.Config{
		ID: "service", Logger: deps.Log, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Type: "t",
	})
}

func (w *formatWorld) handlingWorker() *oneeffect.Worker {
	worker := w.newWorker()
	oneeffect.Handle(worker, "t", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[string]) (string, error) { return w.act(t.Payload) })
	return worker
}

// received counts the deliveries of any entity.
func (w *formatWorld) received() (n int) {
	for _, e := range w.Hub.Events(0) {
		if e.Kind == "delivered" {
			n++
		}
	}
	return n
}

var formatServices = map[string]func(context.Context, *formatWorld) error{
	"worker": func(ctx context.Context, w *formatWorld) error { return w.handlingWorker().Run(ctx) },
	"projection": func(ctx context.Context, w *formatWorld) error {
		worker, same := w.newWorker(), func(s string) string { return s }
		totals := oneeffect.Projection[string]{Container: "totals", PartitionKeyPath: "/shop", CreateContainer: true, PartitionKey: same, EventKey: same, Type: "t"}
		oneeffect.Project(worker, totals, func(n int, _ string) (int, error) { return n + 1, nil })
		return worker.Run(ctx)
	},
	"orchestrator": func(ctx context.Context, w *formatWorld) error {
		cfg := orchestratorsvc.Defaults()
		deps := services.Connect(w.Fixture, &cfg.Settings, "service")
		service, err := orchestratorsvc.New(cfg, deps)
		w.Must(err)
		return service.Run(ctx)
	},
	"projector": func(ctx context.Context, w *formatWorld) error {
		cfg := projectorsvc.Defaults()
		deps := services.Connect(w.Fixture, &cfg.Settings, "service")
		service, err := projectorsvc.New(cfg, deps)
		w.Must(err)
		return service.Run(ctx)
	},
}

// A service exits on a database of another format, and has then received nothing (cosmos/K12). That also holds if Cosmos DB
// responds only long after the service's start.
func TestFormat_OtherVersionStopsEveryService(t *testing.T) {
	for name, run := range formatServices {
		for _, c := range []struct {
			version int
			outage  time.Duration
			fix     string
		}{{6, 0, "taskctl upgrade"}, {6, 10 * time.Minute, "taskctl upgrade"}, {8, 0, "newer release"}} {
			t.Run(fmt.Sprint(name, "/", c.version, "/", c.outage), func(t *testing.T) {
				inFormatWorld(t, func(t *testing.T, w *formatWorld) {
					w.SetFormat(c.version)
					if c.outage > 0 {
						down := w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: "service"}, Do: "drop"})
						time.AfterFunc(c.outage, func() { w.Disarm(down) })
					}
					runFor := func(d time.Duration) error {
						ctx, cancel := context.WithTimeout(t.Context(), d)
						defer cancel()
						return run(ctx, w)
					}
					if err := runFor(c.outage + time.Minute); err == nil || !prose.Names(err.Error(), c.fix) || w.received() > 0 {
						t.Fatalf("got %v after %d deliveries, want none and an error that names %q", err, w.received(), c.fix)
					}
					if c.version > message.Format {
						return
					}
					_, err := w.OpenCosmos("taskctl").Upgrade(t.Context())
					w.Must(errors.Join(err, runFor(time.Minute)))
					if w.received() != 2 || name == "worker" && w.called() != "ship" {
						t.Errorf("after the upgrade: %d deliveries, and the calls %q", w.received(), w.called())
					}
				})
			})
		}
	}
}

// A program that runs no worker is rejected too, with an error to retry.
func TestFormat_OtherVersionRejectsAStart(t *testing.T) {
	inFormatWorld(t, func(t *testing.T, w *formatWorld) {
		worker, start := w.handlingWorker(), oneeffect.Start{Type: "t", Key: "order-7", Payload: "pack"}
		stop := w.Go(w.handlingWorker().Run)
		time.Sleep(time.Minute)
		stop()
		w.SetFormat(6)
		from := w.Hub.Last()
		if _, err := worker.Start(t.Context(), start); err == nil || errors.Is(err, oneeffect.ErrStartRejected) || !prose.Names(err.Error(), "taskctl upgrade") {
			t.Errorf("got %v, want an error to retry that names the command", err)
		}
		for _, e := range w.Hub.Events(from) {
			if e.Kind == "enqueued" {
				t.Errorf("the message %s was sent", e.Key)
			}
		}
		_, err := w.OpenCosmos("taskctl").Upgrade(t.Context())
		w.Must(err)
		_, err = worker.Start(t.Context(), start)
		w.Must(err)
		w.Go(worker.Run)
		if time.Sleep(time.Minute); w.called() != "pack ship" {
			t.Errorf("got the calls %q after the upgrade", w.called())
		}
	})
}
