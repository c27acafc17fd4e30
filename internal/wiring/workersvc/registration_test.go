package workersvc_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// shipping returns a non-idempotent handler of the type "ship", whose calls have the outcome o.
func shipping(o handler.Outcome) []*handler.Handler {
	call := func(context.Context, handler.Call) handler.Outcome { return o }
	return []*handler.Handler{{Type: "ship", Steps: []handler.Step{{Call: call}}}}
}

var shipped = handler.Outcome{Kind: handler.Applied}

func withOrders(t *testing.T, test func(*testing.T, *fixture.Fixture)) {
	o := fixture.Options{}
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "retry"}}
	fixture.Run(t, o, test)
}

func startShipping(f *fixture.Fixture, id string) (stop func()) {
	_, stop = services.StartWorker(f, id, func(c *workersvc.Config, _ *process.Deps) {
		c.Queue, c.RetryQueue, c.Format, c.Key, c.Type = "orders", "retry", "json", ".body.id", "ship"
		c.Handlers = shipping(shipped)
	})
	return stop
}

func sendOrders(f *fixture.Fixture, n int) {
	sender, err := f.ServiceBusSDK("shop").NewSender("orders", nil)
	f.Must(err)
	for i := range n {
		f.Must(sender.SendMessage(f.Context(), &azservicebus.Message{Body: fmt.Appendf(nil, `{"id":%d}`, i)}, nil))
	}
}

func report(f *fixture.Fixture, c process.Connections) registry.Report {
	r, err := registry.Monitor{Fleet: c.Cosmos.Fleet, Oldest: c.ServiceBus.Oldest}.Report(f.Context())
	f.Must(err)
	return r
}

func completed(f *fixture.Fixture) int {
	return len(slices.DeleteFunc(f.Hub.Events(0), func(e control.Event) bool { return e.Kind != "settled" || e.Disposition != "completed" }))
}

func TestRegistration_CostsOneWritePerWorkerPerMinuteAndNothingPerTask(t *testing.T) {
	const minutes = 5
	for _, c := range []struct{ workers, tasks int }{{1, 0}, {1, 100}, {10, 0}} {
		withOrders(t, func(t *testing.T, f *fixture.Fixture) {
			for i := range c.workers {
				startShipping(f, fmt.Sprint("worker-", i))
			}
			time.Sleep(30 * time.Second)
			from := f.Hub.Last()
			sendOrders(f, c.tasks)
			time.Sleep(minutes * time.Minute)
			operations, units := map[string]int{}, 0.0
			for _, e := range f.Hub.Events(from) {
				if e.Kind == "request" && e.Key == "~workers" {
					operations[e.Operation]++
					units += e.Charge
				}
			}
			if len(operations) != 1 || operations["patch"] != minutes*c.workers || completed(f) != c.tasks {
				t.Errorf("%+v: %v, %d tasks completed", c, operations, completed(f))
			}
			if listed := report(f, services.Open(f, "tool")).Workers; len(listed) != c.workers {
				t.Errorf("%+v: listed %+v", c, listed)
			}
			t.Logf("%+v: %.1f RU per worker per minute", c, units/float64(minutes*c.workers))
		})
	}
}

func TestRegistration_FollowsTheWorker(t *testing.T) {
	withOrders(t, func(t *testing.T, f *fixture.Fixture) {
		f.Hub.Jump(time.Hour) // the worker's clock differs from that of Cosmos DB
		tool, stop := services.Open(f, "tool"), startShipping(f, "a")
		expect := func(when, want string) {
			t.Helper()
			r := report(f, tool)
			var got []string
			for _, w := range r.Workers {
				got = append(got, w.ID, w.State)
			}
			for _, alarm := range r.Unserved {
				got = append(got, "unserved", alarm.Source)
			}
			if got := fmt.Sprint(append(got, r.Warnings...)); got != want {
				t.Errorf("%s: %s, want %s", when, got, want)
			}
		}
		time.Sleep(time.Second)
		expect("started", "[a live]")
		if got := fmt.Sprint(report(f, tool).Workers[0].Source, registry.Runs(report(f, tool).Workers[0])); got != "orders[ship]" {
			t.Error(got)
		}
		stop()
		expect("stopped", "[a stopped]")
		time.Sleep(10 * time.Minute)
		sendOrders(f, 1)
		expect("while an autoscaler reacts", "[a stopped]")
		time.Sleep(registry.Grace + 2*time.Second)
		expect("without a worker", "[a stopped unserved orders]")

		startShipping(f, "b")
		time.Sleep(time.Second)
		expect("replaced", "[b live]")
		rule := f.Arm(control.Rule{Match: control.Match{Client: "b", Key: "~workers"}, Do: "answer", Status: http.StatusForbidden})
		time.Sleep(registry.LiveFor + time.Second)
		expect("silent", "[b lost]")
		f.Disarm(rule)
		time.Sleep(registry.Interval)
		expect("back", "[b live]")
	})
}

func TestRegistration_FailureIsOneWarning(t *testing.T) {
	withOrders(t, func(t *testing.T, f *fixture.Fixture) {
		f.Arm(control.Rule{Match: control.Match{Key: "~workers"}, Do: "answer", Status: http.StatusForbidden})
		startShipping(f, "a")
		sendOrders(f, 3)
		time.Sleep(10 * time.Minute)
		if warnings := f.Log.Count("not registered"); warnings != 1 || completed(f) != 3 {
			t.Errorf("%d warnings, %d tasks completed", warnings, completed(f))
		}
	})
}

func TestRegistration_BreakerIsNotSharedWithAnotherNamespace(t *testing.T) {
	for consumer, want := range map[string]int{"orders": 1, "other": 0} {
		withOrders(t, func(t *testing.T, f *fixture.Fixture) {
			services.StartWorker(f, "b", func(c *workersvc.Config, _ *process.Deps) {
				c.ConnectionString = strings.Replace(c.ConnectionString, "bus.example", "other.example", 1)
				c.Queue, c.Format, c.Key, c.Type, c.Consumer = "orders", "json", ".body.id", "ship", consumer
				c.Handlers = shipping(handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Class: message.FailureTimeout}})
			})
			sendOrders(f, 3)
			time.Sleep(20 * time.Second)
			f.Must(f.OpenCosmos("operator").Finder().UpdateIdentity(f.Context(), "orders", "orders", func(id *registry.Identity, _ registry.Fleet) error {
				id.AddNamespace("bus.example") // as taskctl accept --same-namespace does
				return nil
			}))
			services.StartWorker(f, "a", func(c *workersvc.Config, d *process.Deps) {
				c.Queue, c.Format, c.Key, c.Handlers = "orders", "json", ".body.id", shipping(shipped)
				d.Log = slog.New(slog.NewTextHandler(f.Log, nil)) // "circuit breaker adopted" is logged below warning level
			})
			time.Sleep(20 * time.Second)
			states, err := services.Open(f, "tool").Cosmos.Types().States(f.Context())
			f.Must(err)
			if adopted, shown := f.Log.Count("circuit breaker adopted"), len(states.Breakers("ship")); adopted != want || shown != want {
				t.Errorf("consumer %s: %d breakers adopted and %d shown, want %d: %s", consumer, adopted, shown, want, f.Log)
			}
		})
	}
}
