package contract

import (
	"context"
	"encoding/json/v2"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const (
	moment      = 10 * time.Second // after which the workers have done all that they can
	replayDelay = 21 * time.Minute
)

// What the workflow does after it has reserved the order.
const (
	completes = "completes"
	waits     = "waits"       // for the signal "go"
	rejected  = "is rejected" // at its first step, so that it has no effect
	doubtful  = "is in doubt" // its charge has an unknown outcome
)

type order struct{ ID, Course string }

// world is one source with a worker.
type world struct {
	*fixture.Fixture
	tasks.Source
	t    *testing.T
	send func(order)

	mu      sync.Mutex
	fixed   bool
	charges map[string]int
}

// onBoth runs a test on an existing queue and on an orchestrator.
func onBoth(t *testing.T, test func(*world)) {
	t.Run("queue", func(t *testing.T) { onQueue(t, nil, test) })
	t.Run("orchestrator", func(t *testing.T) {
		fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t)}, func(t *testing.T, f *fixture.Fixture) {
			w := &world{Fixture: f, t: t}
			service, _ := services.StartOrchestrator(f, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
			transport := inprocess.Transport(service.Handler())
			f.OnClose(transport.Close)
			conn, err := apiclient.New("http://localhost", apiclient.Options{Transport: transport})
			f.Must(err)
			api, err := client.New("http://localhost", client.Options{Transport: transport})
			f.Must(err)
			w.Source, w.send = &executions.Source{Conn: conn}, func(o order) {
				_, err := client.Typed[order, string]("order").Submit(f.Context(), api, o.ID, o)
				f.Must(err)
			}
			w.startWorker(oneeffect.Config{}, nil)
			test(w)
		})
	})
}

// onQueue runs a test on the queue "orders", whose worker also has a handler for each of otherTypes.
func onQueue(t *testing.T, otherTypes []string, test func(*world)) {
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		w := &world{Fixture: f, t: t}
		w.startWorker(oneeffect.Config{Queue: "orders", Format: oneeffect.FormatJSON, Key: ".body.ID"}, otherTypes)
		sender, err := f.ServiceBusSDK("shop").NewSender("orders", nil)
		f.Must(err)
		w.send = func(o order) {
			body, err := json.Marshal(o)
			f.Must(err)
			f.Must(sender.SendMessage(f.Context(), &azservicebus.Message{Subject: new("order"), Body: body}, nil))
		}
		conns := services.Open(f, "operator")
		fleet, err := conns.Cosmos.Fleet(f.Context())
		f.Must(err)
		w.Source = &queues.Source{
			From: decoder.Source{Queue: "orders"}, Actor: "operator", Fleet: fleet, Timeout: time.Minute,
			Bus: conns.ServiceBus, Claims: conns.Cosmos.Claims(), Records: conns.Cosmos.Finder(),
		}
		test(w)
	})
}

func (w *world) startWorker(cfg oneeffect.Config, otherTypes []string) {
	var at process.Settings
	deps := services.Connect(w.Fixture, &at, "worker")
	cfg.ID, cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey = at.ID, at.ConnectionString, at.Endpoint, at.CosmosKey
	cfg.ServiceBusDialer, cfg.CosmosTransport, cfg.Logger = deps.Dial, deps.CosmosTransport, deps.Log
	worker := oneeffect.NewWorker(cfg)
	for _, name := range append(otherTypes, "order") {
		oneeffect.HandleWorkflow(worker, name, w.workflow)
	}
	w.charges = map[string]int{}
	w.Go(worker.Run)
	time.Sleep(moment)
}

func (w *world) workflow(wf *oneeffect.Workflow[order]) (string, error) {
	_, err := oneeffect.RunStep(wf, "reserve", oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[order]) (bool, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if t.Payload.Course == rejected && !w.fixed {
			return false, oneeffect.Permanent(errors.New("sold out"))
		}
		return true, nil
	})
	if err == nil && wf.Payload.Course == waits {
		_, err = oneeffect.WaitForSignal[struct{ Approved bool }](wf, "go", 24*time.Hour)
	}
	if err != nil {
		return "", err
	}
	_, err = oneeffect.RunStep(wf, "charge", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[order]) (struct{}, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if t.Payload.Course == doubtful && !w.fixed {
			return struct{}{}, http.ErrHandlerTimeout
		}
		w.charges[t.Payload.ID]++
		return struct{}{}, nil
	})
	return "done", err
}

// start runs an order whose key is its course, until it has ended or waits.
func (w *world) start(courses ...string) {
	for _, course := range courses {
		w.send(order{course, course})
	}
	time.Sleep(moment)
}

// fix ends the downstream's faults.
func (w *world) fix() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fixed = true
}

// ref names a task as a person does.
func ref(key string) tasks.Ref { return tasks.Ref{Key: key, Search: true} }

func on(key string) tasks.Action {
	return tasks.Action{Selection: tasks.Selection{Tasks: []tasks.Ref{ref(key)}}, Reason: "checked"}
}

// expect checks a task and its charges, once the workers have caught up.
func (w *world) expect(key string, status tasks.Status, effect string, charges int) tasks.Task {
	w.t.Helper()
	time.Sleep(moment)
	task, err := w.Find(w.Context(), ref(key), tasks.ForAdvice)
	w.Must(err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if task.Status != status || task.Effect != effect || w.charges[key] != charges {
		w.t.Fatalf("the order that %s is %s with the effect %q and %d charges, want %s, %q and %d", key, task.Status, task.Effect, w.charges[key], status, effect, charges)
	}
	return task
}

func (w *world) expectKind(err error, kind tasks.Kind) {
	w.t.Helper()
	if tasks.KindOf(err) != kind {
		w.t.Errorf("got %v of kind %d, want kind %d", err, tasks.KindOf(err), kind)
	}
}

// letters returns the keys of the dead letters.
func (w *world) letters(f deadletter.Filter) (keys []string) {
	time.Sleep(moment)
	for l, err := range tasks.AllLetters(w.Context(), w.Source, f, "") {
		w.Must(err)
		keys = append(keys, l.Key)
	}
	slices.Sort(keys)
	return keys
}

func (w *world) expectLetters(keys ...string) {
	w.t.Helper()
	if got := w.letters(deadletter.Filter{}); !slices.Equal(got, keys) {
		w.t.Errorf("the dead letters are %q, want %q", got, keys)
	}
}

func (w *world) replay(a tasks.Action, o deadletter.ReplayOptions) error {
	o.ReplayDelay = replayDelay
	_, err := tasks.One(a, func(a tasks.Action) (deadletter.Progress, error) { return w.Replay(w.Context(), a, o) })
	return err
}

func (w *world) discard(a tasks.Action) error {
	_, err := tasks.One(a, func(a tasks.Action) (deadletter.Progress, error) { return w.Discard(w.Context(), a) })
	return err
}

func (w *world) erase(key string, r tasks.EraseRequest) error {
	r.Reason = "requested"
	done, err := w.Erase(w.Context(), r, ref(key))
	return done.One(err)
}
