package cli

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/client"
	"oneeffect/emulator/control"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"
	"oneeffect/test/fixture/services"
)

func (s *system) register(id string, setup registry.Setup) {
	worker := s.OpenCosmos(id).Registrar(setup, id, "v1")
	worker.SetBuild(registry.Build{Revision: "0123456789abcdef", Library: "v0.4.1", MaxFormat: message.Format})
	s.Must(worker.Renew(s.Context()))
}

// expect runs a taskctl command line, and checks its exit code and that it names each set of facts.
// registerTaskWorker lets taskctl fall back to the orchestrator beside the workers of existing queues.
func (s *system) registerTaskWorker() {
	s.register("task-worker", registry.Setup{Service: registry.ServiceWorker, Queue: message.Tasks, Format: registry.FormatTask})
}

func (s *system) expect(t *testing.T, line string, code int, texts ...string) {
	t.Helper()
	got := taskctl(t, s.env, strings.Fields(line)...)
	for _, text := range texts {
		if got.code != code || !got.names(text) {
			t.Errorf("%s: %+v, want exit code %d and %q", line, got, code, text)
		}
	}
}

// await repeats a taskctl command line until it names the facts in want.
func (s *system) await(t *testing.T, line, want string) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		if got := taskctl(t, s.env, strings.Fields(line)...); got.names(want) {
			return
		} else if time.Since(start) > time.Minute {
			t.Fatalf("%s: %+v, want %q", line, got, want)
		}
	}
}

func TestWorkers_WithAndWithoutAnOrchestrator(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	s.expect(t, "workers", command.ExitOK, "worker & registered")
	s.register("w1", registry.Setup{
		Service: registry.ServiceWorker, Queue: "orders", RetryQueue: "later", EventsTopic: "done", Format: "json", Consumer: "shop", Key: ".body.id", KeyFunc: true, Type: "ship", TypeFrom: "none",
		Types: []string{"ship"}, Requires: map[string]int{"ship": registry.RequiresWorkflow}, Projections: []registry.Projection{{Type: "paid", Container: "balances"}},
	})
	orchestrator, _ := services.StartOrchestrator(s.Fixture, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
	url := s.ListenHTTP(orchestrator.API.Handler())
	var lists []string
	for _, got := range []result{
		taskctl(t, s.env, "workers", "-o", "json"),
		taskctl(t, s.env, "workers", "-o", "json", "--orchestrator-url", "http://"+unusedAddress(t)),
		taskctl(t, nil, "workers", "-o", "json", "--orchestrator-url", url),
	} {
		var listed client.Workers
		if err := json.Unmarshal([]byte(got.out), &listed, json.RejectUnknownMembers(true)); err != nil {
			t.Fatalf("%+v: %v", got, err)
		}
		if lists = append(lists, fmt.Sprintf("%+v", listed.Workers)); len(listed.Workers) != 1 || lists[len(lists)-1] != lists[0] {
			t.Errorf("the lists differ: %q", lists)
		} else if w := listed.Workers[0]; w.Version != "v1" || w.Revision != "0123456789abcdef" || w.LibraryVersion != "v0.4.1" || w.MaxFormatVersion != message.Format {
			t.Errorf("the versions are missing: %+v", w)
		}
	}
	s.expect(t, "workers", command.ExitOK, "w1 & live & v1 & 0123456789ab & .body.id & ship & balances")

	s.expect(t, "get --queue orders 1", command.ExitFailed, noClaim+` & "shop"`)
	s.register("w2", registry.Setup{Queue: "orders", Format: "json", Consumer: "other"})
	s.expect(t, "dead-letters list --queue orders", command.ExitUsage, `"shop" & w1`, `"other" & w2`, "--consumer")
	s.expect(t, "get --queue orders --consumer mine 1", command.ExitFailed, noClaim+` & "mine"`)
}

func TestWorkers_ShowsAStallAndItsCause(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	worker := s.OpenCosmos("w1").Registrar(registry.Setup{Queue: "orders", Format: "json"}, "w1", "v1")
	worker.SetStalled("no role")
	s.Must(worker.Renew(t.Context()))
	s.expect(t, "workers", command.ExitOK, "orders & w1 & stalled", "w1 & no role")
	got := taskctl(t, s.env, "workers", "-o", "json")
	var listed client.Workers
	if err := json.Unmarshal([]byte(got.out), &listed); err != nil || len(listed.Workers) != 1 || listed.Workers[0].Cause != "no role" {
		t.Errorf("%+v: %v", got, err)
	}
	if got := taskctl(t, s.env, "doctor", "--queue", "orders"); !got.names("w1 & stalled & no role") {
		t.Errorf("doctor: %+v", got)
	}
	s.Hub.Jump(10 * time.Second)
	s.register("w2", registry.Setup{Queue: "orders", Format: "json"})
	if got := taskctl(t, s.env, "doctor", "--queue", "orders"); !got.names("w1 & stalled & no role") {
		t.Errorf("doctor, with a healthy replica: %+v", got)
	}
}

func TestDoctor_WarnsOfEachStalledWorkerOfTheFullStack(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	tasks := registry.Setup{Service: registry.ServiceWorker, Queue: message.Tasks, Format: "task"}
	for id, setup := range map[string]registry.Setup{
		"w1": tasks, "p1": {Service: registry.ServiceProjector, Topic: inventory.Topic, Subscription: inventory.Subscription},
	} {
		worker := s.OpenCosmos(id).Registrar(setup, id, "v1")
		worker.SetStalled("no role")
		s.Must(worker.Renew(t.Context()))
	}
	s.register("healthy", tasks)
	got := taskctl(t, s.env, "doctor")
	if got.code != command.ExitOK || strings.Contains(got.out, "healthy") ||
		!got.names("w1 & stalled & no role") || !got.names("p1 & stalled & no role") {
		t.Errorf("%+v", got)
	}
}

func TestStandalone_AdviceForTheProjectorAppliesItsDeadLetters(t *testing.T) {
	if testing.Short() {
		t.Skip("waits in real time for the end of a dead-letter queue")
	}
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	await := func(kind, entity, key string) {
		t.Helper()
		_, err := s.Hub.WaitEvent(ctx, 0, func(e control.Event) bool {
			return (e.Kind == kind || e.Disposition == kind) && e.Entity == entity && strings.HasPrefix(e.Key, key)
		})
		s.Must(err)
	}
	start := func(retryQueue string) (stop func()) {
		cfg := projectorsvc.Defaults()
		deps := services.Connect(s.Fixture, &cfg.Settings, "projector")
		cfg.RetryQueue = retryQueue
		service, err := projectorsvc.New(cfg, deps)
		s.Must(err)
		return s.Go(service.Run)
	}
	conns := services.Open(s.Fixture, "warehouse")
	sender, err := conns.ServiceBus.Sender(inventory.Topic)
	s.Must(err)
	send := func(m message.Message, err error) {
		s.Must(err)
		s.Must(sender.Send(ctx, m))
	}
	const (
		subscription = inventory.Topic + "/subscriptions/" + inventory.Subscription
		replay       = "dead-letters replay --topic reservations --subscription inventory --all --reason counted"
	)
	s.expect(t, replay+" --retry-queue tasks --dry-run", command.ExitOK, `warning: & "tasks"`)

	// The test dead-letters the reservation itself, because a projector would first wait 10 seconds for the item's
	// stock count.
	send(inventory.Reservation{EventKey: "inventory:a:res:2", SKU: "a", ReservationID: "r", Version: 2, Quantity: 1}.Message("reservation", time.Now()))
	receiver, err := s.ServiceBusSDK("test").NewReceiverForSubscription(inventory.Topic, inventory.Subscription, nil)
	s.Must(err)
	received, err := receiver.ReceiveMessages(ctx, 1, nil)
	s.Must(err)
	s.Must(receiver.DeadLetterMessage(ctx, received[0], &azservicebus.DeadLetterOptions{Reason: new(message.UnknownItem)}))
	s.Must(receiver.Close(ctx))

	stop := start("")
	send(inventory.StockCount{EventKey: "inventory:a:count:1", SKU: "a", Version: 1, Stock: 9}.Message("count", time.Now()))
	await("completed", subscription, "count")
	s.expect(t, replay, command.ExitUsage, "-retry-queue QUEUE")
	s.expect(t, replay+" --retry-queue tasks", command.ExitUsage, subscription+` & projector & "tasks"`)
	stop()

	start(inventory.RetryQueue)
	send(inventory.StockCount{EventKey: "inventory:b:count:1", SKU: "b", Version: 1}.Message("started", time.Now()))
	await("completed", subscription, "started")
	s.expect(t, replay, command.ExitOK, "replayed")
	await("completed", inventory.RetryQueue, "")
	items, err := s.CosmosSDK("test").NewContainer("oneeffect", "inventory")
	s.Must(err)
	page, err := items.NewQueryItemsPager("SELECT * FROM c WHERE c.stock = 8", azcosmos.NewPartitionKeyString("a"), nil).NextPage(ctx)
	if err != nil || len(page.Items) != 1 {
		t.Errorf("the reservation was not applied: %v", err)
	}
}
