package library_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// office has workers and API servers on the queue "in". Its handlers are at most once, and record their calls.
type office struct {
	*fixture.Fixture
	t         *testing.T
	configure func(*oneeffect.Config) // applies to every Worker

	mu    sync.Mutex
	calls []string
}

func inOffice(t *testing.T, test func(*office)) {
	t.Helper()
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}, {Name: "retry"}, {Name: "ordered", RequiresSession: true}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) { test(&office{Fixture: f, t: t, configure: asDeployed}) })
}

// bare returns a Worker without handlers.
func (o *office) bare(id string, changes ...func(*oneeffect.Config)) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(o.Fixture, &at, id)
	cfg := oneeffect.Config{
		ID: id, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: o.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
	for _, change := range append([]func(*oneeffect.Config){o.configure}, changes...) {
		change(&cfg)
	}
	return oneeffect.NewWorker(cfg)
}

// allowUntyped lets the queue's workers get -type-from none, whatever tasks are open.
func (o *office) allowUntyped() {
	o.Deploying("in", "json", ".messageId", "")
	o.Deploying("in", "json", ".messageId", "none")
}

func (o *office) record(call string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.calls = append(o.calls, call)
}

// act records a call. It fails if the order is "refuse", and takes as long as a duration in it.
func (o *office) act(order string) (string, error) {
	o.record(order)
	if d, err := time.ParseDuration(order); err == nil {
		time.Sleep(d)
	}
	return order, map[string]error{"refuse": oneeffect.Permanent(errors.New("refused"))}[order]
}

// work runs a worker with the handlers "ship" and "approve", until stop is called.
func (o *office) work(id string, changes ...func(*oneeffect.Config)) (_ *oneeffect.Worker, stop func()) {
	w := o.bare(id, changes...)
	oneeffect.Handle(w, "ship", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[string]) (string, error) { return o.act(t.Payload) })
	oneeffect.HandleWorkflow(w, "approve", func(wf *oneeffect.Workflow[string]) (string, error) {
		return oneeffect.WaitForSignal[string](wf, "answer", time.Hour)
	})
	stop = o.Go(w.Run)
	o.pass(time.Second)
	return w, stop
}

// registered returns an API server of a queue whose worker has registered and stopped.
func (o *office) registered() *oneeffect.Worker {
	_, stop := o.work("first")
	stop()
	return o.bare("api")
}

func (o *office) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func shipment(key, order string) oneeffect.Start {
	return oneeffect.Start{Type: "ship", Key: key, Payload: order}
}

func (o *office) start(w *oneeffect.Worker, s oneeffect.Start) oneeffect.Ref {
	o.t.Helper()
	task, err := w.Start(o.Context(), s)
	if err != nil {
		o.t.Fatalf("start %+v: %v", s, err)
	}
	return task
}

// wait waits for a task, for at most ten minutes.
func (o *office) wait(w *oneeffect.Worker, task oneeffect.Ref) oneeffect.TaskInfo {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.Context(), 10*time.Minute)
	defer cancel()
	info, err := w.Wait(ctx, task)
	if err != nil {
		o.t.Fatalf("wait for %+v: got %+v, %v", task, info, err)
	}
	return info
}

func (o *office) produce(m *azservicebus.Message) {
	client := o.ServiceBusSDK("shop")
	sender, err := client.NewSender("in", nil)
	o.Must(err)
	o.Must(sender.SendMessage(o.Context(), m, nil))
	o.Must(client.Close(o.Context())) // its heartbeats would make a long wait slow
	time.Sleep(5 * time.Second)
}

// wantCalls checks the calls so far, in order.
func (o *office) wantCalls(want string) {
	o.t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if got := strings.Join(o.calls, " "); got != want {
		o.t.Fatalf("got the calls %q, want %q", got, want)
	}
}

// wantState checks a task's status, followed by its reason for waiting, if any.
func (o *office) wantState(w *oneeffect.Worker, task oneeffect.Ref, want string) {
	o.t.Helper()
	info, err := w.Get(o.Context(), task)
	got := string(info.Status)
	if info.Waiting != nil {
		got += " " + info.Waiting.Reason
	}
	if got != want || err != nil {
		o.t.Fatalf("task %+v: got %q, %v; want %q", task, got, err, want)
	}
}

func (o *office) countEvents(matches func(control.Event) bool) int {
	return len(slices.DeleteFunc(o.Hub.Events(0), func(e control.Event) bool { return !matches(e) }))
}

// startsSent counts the messages that Start has sent.
func (o *office) startsSent() int {
	return o.countEvents(func(e control.Event) bool { return e.Kind == "enqueued" && strings.HasPrefix(e.Key, "start/") })
}

func (o *office) deadLettered() int {
	return o.countEvents(func(e control.Event) bool { return e.Disposition == "dead-lettered" })
}

// loseMessage removes the oldest message of the queue.
func (o *office) loseMessage() {
	receiver, err := o.ServiceBusSDK("thief").NewReceiverForQueue("in", nil)
	o.Must(err)
	messages, err := receiver.ReceiveMessages(o.Context(), 1, nil)
	o.Must(err)
	o.Must(errors.Join(receiver.CompleteMessage(o.Context(), messages[0], nil), receiver.Close(o.Context())))
}

// deleteClaim does what the end of a claim's retention does.
func (o *office) deleteClaim(id string) {
	claims, err := o.CosmosSDK("test").NewContainer("oneeffect", "claims")
	o.Must(err)
	if _, err = claims.DeleteItem(o.Context(), azcosmos.NewPartitionKeyString(id), id, nil); err != nil {
		o.Must(fmt.Errorf("delete claim %s: %w", id, err))
	}
}
