package identity

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

type order struct{ ID, Shop, Do string }

// shop runs workers and taskctl in virtual time, and records the effects of their handlers.
type shop struct {
	*fixture.Fixture
	t         *testing.T
	namespace string                  // of the processes that start from now on
	register  func(*oneeffect.Worker) // adds their handlers

	mu      sync.Mutex
	effects []string
}

func inShop(t *testing.T, test func(*shop)) {
	t.Helper()
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "orders-v2"}, {Name: "retry"}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, namespace: "bus.example"}
		s.register = s.handle("ship")
		test(s)
	})
}

// handle returns the registration of an at-most-once handler. It rejects an order whose Do is "reject".
func (s *shop) handle(name string) func(*oneeffect.Worker) {
	return func(w *oneeffect.Worker) {
		oneeffect.Handle(w, name, oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[order]) (int, error) {
			if t.Payload.Do == "reject" {
				return 0, oneeffect.Permanent(errors.New("rejected"))
			}
			return s.apply(t.Payload.ID)
		})
	}
}

func (s *shop) apply(effect string) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects = append(s.effects, effect)
	return 0, nil
}

func (s *shop) wantEffects(want string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(s.effects, " "); got != want {
		s.t.Fatalf("got the effects %q, want %q", got, want)
	}
}

type change = func(*oneeffect.Config)

func key(expression string) change   { return func(c *oneeffect.Config) { c.Key = expression } }
func typeFrom(from string) change    { return func(c *oneeffect.Config) { c.TypeFrom = from } }
func queue(name string) change       { return func(c *oneeffect.Config) { c.Queue = name } }
func consumer(name string) change    { return func(c *oneeffect.Config) { c.Consumer = name } }
func (s *shop) pass(d time.Duration) { time.Sleep(d); synctest.Wait() }

// bare returns a Worker without handlers.
func (s *shop) bare(changes ...change) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, "worker")
	cfg := oneeffect.Config{
		ID: "worker", Queue: "orders", Format: oneeffect.FormatJSON, Key: ".body.ID", Logger: s.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: embedded.ConnectionString(s.namespace), CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
	for _, apply := range changes {
		apply(&cfg)
	}
	return oneeffect.NewWorker(cfg)
}

// deploy runs a worker, which must not exit.
func (s *shop) deploy(changes ...change) (stop func()) {
	w := s.bare(changes...)
	s.register(w)
	stop = s.Go(w.Run)
	s.pass(5 * time.Second)
	return stop
}

// refused runs a worker that must exit, and returns its error, which must name what is wanted.
func (s *shop) refused(want string, changes ...change) string {
	s.t.Helper()
	w := s.bare(changes...)
	s.register(w)
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	err := w.Run(ctx)
	if err == nil || !prose.Names(err.Error(), want) {
		s.t.Fatalf("got %v, want an error with %q", err, want)
	}
	return err.Error()
}

// send sends an order to the handler "ship".
func (s *shop) send(queue string, o order) {
	client := s.ServiceBusSDK("shop")
	sender, err := client.NewSender(queue, nil)
	s.Must(err)
	body := `{"ID":"` + o.ID + `","Shop":"berlin","Do":"` + o.Do + `"}`
	s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{Subject: new("ship"), Body: []byte(body)}, nil))
	s.Must(client.Close(s.Context()))
	s.pass(5 * time.Second)
}

// shipped lets a worker ship order 1, and stops it.
func (s *shop) shipped(changes ...change) {
	stop := s.deploy(changes...)
	s.send("orders", order{ID: "1"})
	stop()
}

// delete removes an item of the claims container.
func (s *shop) delete(id string) {
	claims, err := s.CosmosSDK("test").NewContainer("oneeffect", "claims")
	s.Must(err)
	_, err = claims.DeleteItem(s.Context(), azcosmos.NewPartitionKeyString(id), id, nil)
	s.Must(err)
}

// run runs taskctl. No argument may contain a space.
func (s *shop) run(line string) (code int, output string) {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, "taskctl")
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + embedded.ConnectionString(s.namespace), "COSMOS_KEY=" + at.CosmosKey, "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at.Endpoint}
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.Trim(args[i], "'")
	}
	var out bytes.Buffer
	code = cli.RunWith(s.Context(), args, env, deps, &out, &out)
	return code, out.String()
}

// taskctl runs a command, whose output must name what is wanted.
func (s *shop) taskctl(line string, code int, want string) string {
	s.t.Helper()
	got, out := s.run(line)
	if got != code || !prose.Names(out, want) {
		s.t.Fatalf("%s: got exit %d and\n%s\nwant exit %d and %q", line, got, out, code, want)
	}
	return out
}

// follow runs the last command in a text that contains the flag.
func (s *shop) follow(text, flag string) string {
	s.t.Helper()
	var advised string
	for line := range strings.Lines(text) {
		if _, rest, found := strings.Cut(line, ": taskctl "); found && strings.Contains(rest, flag) {
			advised = rest
		}
	}
	if advised == "" {
		s.t.Fatalf("no command has %s:\n%s", flag, text)
	}
	return s.taskctl(advised, command.ExitOK, "")
}
