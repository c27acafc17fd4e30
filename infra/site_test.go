package infra_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"
	"oneeffect/outbox"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// slots is how many tasks the worker runs at once. One test makes the worker lose all its leases, to trigger the alert
// "fenced claims". That alert needs more than ten rejected writes.
const slots = 11

// reminderSleep is how long a workflow of the type remind sleeps.
const reminderSleep = 40 * time.Minute

// site is the test fixture: a worker on an existing queue, as oneeffect init creates it, and a fake Azure Monitor.
type site struct {
	*fixture.Fixture
	*monitor
	stopWorker func()
	sent       int
	orders     *azservicebus.Sender
}

func withSite(t *testing.T, test func(*site)) {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	o.ServiceBus.Namespace.Queues = append(o.ServiceBus.Namespace.Queues, broker.QueueConfig{Name: "orders"}, broker.QueueConfig{Name: "out"})
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		s := &site{Fixture: f, monitor: &monitor{t: t, f: f, queries: logAlerts(t)}}
		s.stopWorker = s.startWorker("worker")
		time.Sleep(time.Second)
		test(s)
	})
}

// workerConfig returns the configuration of a worker on the emulators. It polls for pauses rarely, because the polls
// of many virtual hours would dominate the tests' CPU time.
func (s *site) workerConfig(id string, flags ...string) oneeffect.Config {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, id)
	cfg, err := oneeffect.ConfigFromArgs(append(flags, "-id="+id, "-pause-poll=1m"))
	s.Must(err)
	cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey, cfg.Logger = at.ConnectionString, at.Endpoint, at.CosmosKey, s.logger(deps.Log)
	cfg.ServiceBusDialer, cfg.CosmosTransport, cfg.HTTPTransport = deps.Dial, deps.CosmosTransport, deps.HTTPTransport
	return cfg
}

func (s *site) startWorker(id string) (stop func()) {
	metrics, stopExports := s.provider("worker", id)
	cfg := s.workerConfig(id, "-queue=orders", "-events-topic=task-events", "-format=json", "-key=.messageId", "-slots="+strconv.Itoa(slots))
	cfg.MeterProvider = metrics
	w := oneeffect.NewWorker(cfg)
	post := func(url string) func(context.Context, oneeffect.Task[int]) (struct{}, error) {
		return func(ctx context.Context, t oneeffect.Task[int]) (struct{}, error) {
			return oneeffect.PostJSON[struct{}](ctx, t, url, map[string]int{"order": t.Payload})
		}
	}
	oneeffect.Handle(w, "ship", oneeffect.Idempotent(24*time.Hour), post("http://crm.example/customers"))
	oneeffect.Handle(w, "print", oneeffect.AtMostOnce(), post("http://print.example/letters"))
	oneeffect.Handle(w, "invoice", oneeffect.Idempotent(24*time.Hour), post("http://crm.example/customers"), oneeffect.WithAttempts(100), oneeffect.WithBackoff(time.Minute, time.Minute))
	oneeffect.HandleWorkflow(w, "remind", func(wf *oneeffect.Workflow[int]) (int, error) {
		wf.Sleep("wait", reminderSleep)
		return 0, nil
	})
	totals := oneeffect.Projection[int]{Type: "paid", Container: "totals", PartitionKeyPath: "/shop", CreateContainer: true, PartitionKey: func(int) string { return "shop" }}
	oneeffect.ProjectAndSend(w, totals, func(total, n int) (int, []oneeffect.Outgoing, error) {
		return total + n, []oneeffect.Outgoing{{Entity: "out", Message: &azservicebus.Message{}}}, nil
	})
	stopWorker := s.Go(w.Run)
	return func() {
		stopWorker()
		stopExports()
	}
}

// schedule replaces the worker with one whose only handler has a schedule.
func (s *site) schedule(expression string, missed oneeffect.Missed) {
	s.dropWorker()
	w := oneeffect.NewWorker(s.workerConfig("scheduler", "-queue=orders", "-format=json", "-key=.messageId"))
	bill := func(context.Context, oneeffect.Task[oneeffect.Occurrence]) (int, error) { return 0, nil }
	oneeffect.Handle(w, "bill", oneeffect.Idempotent(24*time.Hour), bill, oneeffect.WithSchedule(expression, "", missed))
	s.stopWorker = s.Go(w.Run)
	time.Sleep(time.Second)
}

// skipTimes leaves a daily schedule without a worker for longer than a time may be late.
func (s *site) skipTimes(missed oneeffect.Missed) {
	s.schedule("@daily", missed)
	s.stopWorker()
	time.Sleep(23 * 24 * time.Hour)
	s.schedule("@daily", missed)
}

// dropWorker stops the worker in a test of another process, so that only that process can cause an alert.
func (s *site) dropWorker() {
	s.stopWorker()
	delete(s.queries, "no heartbeat")
}

// startTaskWorker starts a worker for the orchestrator's tasks.
func (s *site) startTaskWorker() {
	w := oneeffect.NewWorker(s.workerConfig("tasks"))
	oneeffect.Handle(w, "ship", oneeffect.Idempotent(30*24*time.Hour), func(context.Context, oneeffect.Task[struct{}]) (int, error) { return 0, nil })
	s.Go(w.Run)
}

func (s *site) startOrchestrator() *orchestratorsvc.Service {
	s.dropWorker()
	service, _ := services.StartOrchestrator(s.Fixture, "orchestrator", func(_ *orchestratorsvc.Config, deps *process.Deps) {
		deps.Telemetry.Metrics, _ = s.provider("orchestrator", "orchestrator")
	})
	return service
}

// submit creates an execution.
func (s *site) submit(to *orchestratorsvc.Service) {
	request := httptest.NewRequestWithContext(s.Context(), http.MethodPost, "/v1/executions", strings.NewReader(`{"executionId":"1","type":"ship","payload":{}}`))
	request.Header.Set("Content-Type", "application/json")
	to.API.Handler().ServeHTTP(httptest.NewRecorder(), request)
}

// leaveTaskInOutbox starts an orchestrator, and submits a task while Service Bus rejects sends. The task stays in the
// outbox until the orchestrator's relay sends it.
func (s *site) leaveTaskInOutbox() {
	repair := s.deny(control.Match{Operation: "send", Entity: "tasks"})
	s.submit(s.startOrchestrator())
	time.Sleep(time.Second)
	repair()
}

// commitToOutbox starts package outbox with the client "shop", and commits a message.
func (s *site) commitToOutbox() {
	s.dropWorker()
	// Use a container that no other outbox relay reads, so that only this outbox can send the message.
	container, err := s.CosmosSDK("shop").NewContainer("oneeffect", "inventory")
	s.Must(err)
	metrics, _ := s.provider("shop", "shop")
	box := outbox.New(container, s.ServiceBusSDK("shop"), outbox.Options{MeterProvider: metrics, Logger: s.Log.Logger(0)})
	s.Go(box.Run)
	batch := box.NewBatch("shop")
	batch.Send("out", &azservicebus.Message{})
	s.Must(batch.Commit(s.Context()))
}

func (s *site) startProjector() {
	s.dropWorker()
	cfg := projectorsvc.Defaults()
	deps := services.Connect(s.Fixture, &cfg.Settings, "projector")
	deps.Telemetry.Metrics, _ = s.provider("projector", "projector")
	service, err := projectorsvc.New(cfg, deps)
	s.Must(err)
	s.Go(service.Run)
}

// stockCounter returns a function that sends the projector a StockCounted event, with version 1, for a SKU.
func (s *site) stockCounter() func(sku string) {
	sender, err := s.ServiceBusSDK("warehouse").NewSender("reservations", nil)
	s.Must(err)
	return func(sku string) {
		body := fmt.Appendf(nil, `{"specversion":"1.0","id":%[1]q,"source":"/warehouse","type":"StockCounted",
			"data":{"eventKey":"inventory:%[1]s:count:1","sku":%[1]q,"version":1,"stock":9}}`, sku)
		s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{Body: body}, nil))
	}
}

// send sends n messages of a type to the worker.
func (s *site) send(n int, subject string) {
	for range n {
		s.sent++
		s.resend(s.sent, subject)
	}
}

// resend sends the worker the message with the given number. Messages are numbered from 1.
func (s *site) resend(number int, subject string) {
	if s.orders == nil {
		var err error
		s.orders, err = s.ServiceBusSDK("shop").NewSender("orders", nil)
		s.Must(err)
	}
	s.Must(s.orders.SendMessage(s.Context(), &azservicebus.Message{MessageID: new(fmt.Sprint("order-", number)), Subject: &subject, Body: []byte(strconv.Itoa(number))}, nil))
}

// everyMinute repeats an action until the test ends.
func (s *site) everyMinute(action func()) {
	s.Go(func(ctx context.Context) error {
		for message.Pause(ctx, 59*time.Second) == nil { // 59 s, so that no action coincides with the end of the test
			action()
		}
		return nil
	})
}

// takeRetry cancels the queue's only scheduled retry message, as if another worker had received and completed it.
func (s *site) takeRetry() {
	bus := s.ServiceBusSDK("explorer")
	receiver, err := bus.NewReceiverForQueue("orders", nil)
	s.Must(err)
	retries, err := receiver.PeekMessages(s.Context(), 2, nil)
	if err != nil || len(retries) != 1 {
		s.t.Fatalf("%d retries: %v", len(retries), err)
	}
	sender, err := bus.NewSender("orders", nil)
	s.Must(err)
	s.Must(sender.CancelScheduledMessages(s.Context(), []int64{*retries[0].SequenceNumber}, nil))
}

// reject makes the matching HTTP requests fail with a status, until the returned function is called.
func (s *site) reject(status int, m control.Match) (repair func()) {
	rule := s.Arm(control.Rule{Match: m, Do: "answer", Status: status})
	return func() { s.Disarm(rule) }
}

// revokeCosmos removes a process's Cosmos DB role.
func (s *site) revokeCosmos(client string) (repair func()) {
	return s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Client: client})
}

// revokeWrites leaves a process only the right to read in Cosmos DB.
func (s *site) revokeWrites(client string) (repair func()) {
	var repairs []func()
	for _, operation := range []string{"create", "replace", "patch", "upsert", "delete", "batch"} {
		repairs = append(repairs, s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Operation: operation, Client: client}))
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// deny makes Service Bus reject the matching operations, until the returned function is called.
func (s *site) deny(m control.Match) (repair func()) {
	m.Service = "servicebus"
	rule := s.Arm(control.Rule{Match: m, Do: "answer", Condition: "amqp:unauthorized-access"})
	return func() { s.Disarm(rule) }
}

var downstream = control.Match{Service: "downstream"}
