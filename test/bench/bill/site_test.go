package bill

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const (
	initQueue   = "customers"
	idempotent  = "customer.create"
	atMostOnce  = "letter.print"
	payload     = `{"name":"Ada"}`
	startupTime = 10*time.Minute + time.Second // after this time, an idle process does only periodic work
)

// site is the emulated Service Bus namespace and Cosmos DB account of one deployment.
type site struct {
	*fixture.Fixture
	t *testing.T
}

func withSite(t *testing.T, work func(site)) {
	t.Helper()
	o := fixture.Options{ServiceBus: fixture.Deployed(t), Standard: true}
	o.ServiceBus.Namespace.Queues = append(o.ServiceBus.Namespace.Queues, broker.QueueConfig{Name: initQueue})
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) { work(site{f, t}) })
}

// initSlots returns the concurrency limit that "oneeffect init" writes into a new project.
func initSlots(t *testing.T) int {
	t.Helper()
	text, err := os.ReadFile("../../../internal/wiring/devtool/template/worker.parameters.json.tmpl")
	found := regexp.MustCompile(`ONEEFFECT_REPLICA_SLOTS=(\d+)`).FindSubmatch(text)
	if found == nil {
		t.Fatalf("the template of init sets no slots: %v", err)
	}
	slots, _ := strconv.Atoi(string(found[1]))
	return slots
}

func (s site) startOrchestrator(id string) *orchestratorsvc.Service {
	service, _ := services.StartOrchestrator(s.Fixture, id, func(c *orchestratorsvc.Config, _ *process.Deps) { c.Lock = 5 * time.Minute })
	return service
}

func (s site) startProjector() *projectorsvc.Service {
	cfg := projectorsvc.Defaults()
	cfg.RetryQueue = "inventory-retry"
	service, err := projectorsvc.New(cfg, services.Connect(s.Fixture, &cfg.Settings, "projector"))
	s.Must(err)
	s.Go(service.Run)
	return service
}

// startInitWorker starts a worker as "oneeffect init" configures it. If slots is 0, the default concurrency
// applies.
func (s site) startInitWorker(id, taskType string, slots int) *oneeffect.Worker {
	return s.startWorker(oneeffect.Config{ID: id, Queue: initQueue, Format: oneeffect.FormatJSON, Key: ".messageId", Type: taskType, TypeFrom: "none", Concurrency: slots})
}

func (s site) newWorker(cfg oneeffect.Config) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, cfg.ID)
	cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey, cfg.Logger = at.ConnectionString, at.Endpoint, at.CosmosKey, deps.Log
	cfg.ServiceBusDialer, cfg.CosmosTransport, cfg.HTTPTransport = deps.Dial, deps.CosmosTransport, deps.HTTPTransport
	return oneeffect.NewWorker(cfg)
}

func (s site) startWorker(cfg oneeffect.Config) *oneeffect.Worker {
	w := s.newWorker(cfg)
	type customer struct {
		ID   string `json:"id,omitempty"`
		Name string `json:"name"`
	}
	post := func(url string) func(context.Context, oneeffect.Task[customer]) (string, error) {
		return func(ctx context.Context, t oneeffect.Task[customer]) (string, error) {
			created, err := oneeffect.PostJSON[customer](ctx, t, url, t.Payload)
			return created.ID, err
		}
	}
	if cfg.Type == atMostOnce {
		oneeffect.Handle(w, atMostOnce, oneeffect.AtMostOnce(), post("http://print.example/letters"))
	} else {
		oneeffect.Handle(w, idempotent, oneeffect.Idempotent(24*time.Hour), post("http://crm.example/customers"))
	}
	s.Go(w.Run)
	return w
}

// send sends n messages, one per interval, to the queue of the worker that startInitWorker starts.
func (s site) send(n int, interval time.Duration) {
	sender, err := s.ServiceBusSDK("producer").NewSender(initQueue, nil)
	s.Must(err)
	for i := range n {
		s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: new(fmt.Sprint("m", i)), Body: []byte(payload)}, nil))
		time.Sleep(interval)
	}
}

// usage counts request units of Cosmos DB, and throttling credits and settled messages of Service Bus.
type usage struct {
	units                  float64
	credits                int
	completed, deadLetters int
}

// meter runs the callback, and returns what Cosmos DB and Service Bus charged meanwhile.
func (s site) meter(work func()) (u usage) {
	s.t.Helper()
	before, credits := s.Hub.Last(), s.ServiceBus.CreditsSpent()
	work()
	events := s.Hub.Events(before)
	if len(events) > 0 && events[0].Seq != before+1 {
		s.t.Fatal("the event log has overflowed: measure less work")
	}
	for _, e := range events {
		u.units += e.Charge
		switch {
		case e.Kind != "settled":
		case e.Disposition == "completed":
			u.completed++
		case e.Disposition == "dead-lettered":
			u.deadLetters++
		}
	}
	u.credits = s.ServiceBus.CreditsSpent() - credits
	return u
}

// delay gives every operation of a service a latency.
func (s site) delay(match control.Match, latency time.Duration) {
	s.Arm(control.Rule{Match: match, Do: "delay", Delay: control.Duration(latency)})
}
