package cli

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

// slowShip is a handler whose calls take 40 seconds. The call for the order "busy" fails at once, and is retried an
// hour later.
type slowShip struct{}

func (h slowShip) handler() *handler.Handler {
	return &handler.Handler{
		Type: "ship", Retry: handler.RetryPolicy{Attempts: 5, BackoffMin: time.Hour, BackoffMax: time.Hour},
		Steps: []handler.Step{{Idempotent: true, KeyWindow: 48 * time.Hour, Timeout: 50 * time.Second, Route: handler.Route{Form: handler.Bare}, Call: h.call}},
	}
}

func (slowShip) call(ctx context.Context, c handler.Call) handler.Outcome {
	if bytes.Contains(c.Payload, []byte("busy")) || message.Pause(ctx, 40*time.Second) != nil {
		return handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}
	}
	return handler.Outcome{Kind: handler.Applied}
}

// stopping runs workers with the default settings, and taskctl workers wait, in virtual time.
type stopping struct {
	*fixture.Fixture
	t  *testing.T
	db *cosmos.Database
}

func withStopping(t *testing.T, test func(*testing.T, stopping)) {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	o.ServiceBus.Namespace.Queues = append(o.ServiceBus.Namespace.Queues, broker.QueueConfig{Name: "orders", LockDuration: 5 * time.Minute}, broker.QueueConfig{Name: "returns"})
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) { test(t, stopping{f, t, f.OpenCosmos("taskctl")}) })
}

// start starts a worker, and returns once that worker has started a call for each order.
func (s stopping) start(id, queue string, orders ...string) (stop func()) {
	_, stop = services.StartWorker(s.Fixture, id, func(c *workersvc.Config, _ *process.Deps) {
		c.Queue, c.Consumer, c.Format, c.Key, c.Type = queue, queue, "json", ".body.id", "ship"
		c.Handlers = []*handler.Handler{slowShip{}.handler()}
	})
	sender, err := s.ServiceBusSDK("shop").NewSender(queue, nil)
	s.Must(err)
	for _, order := range orders {
		s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{Body: fmt.Appendf(nil, `{"id":%q}`, order)}, nil))
	}
	time.Sleep(2 * time.Second)
	return stop
}

func (s stopping) run(ctx context.Context, source string, timeout time.Duration, output command.Format) result {
	var out, errOut bytes.Buffer
	a := &app{App: command.App{Stdout: &out, Stderr: &errOut, Output: output}}
	code := a.Exit(a.awaitStop(ctx, &stopCheck{db: s.db, source: source, storeTimeout: cosmos.DefaultTimeout}, timeout))
	return result{code, out.String(), errOut.String()}
}

// wantStopped requires "taskctl workers wait" to succeed within the given range of seconds, and to name each
// set of facts.
func (s stopping) wantStopped(source string, least, most float64, texts ...string) {
	s.t.Helper()
	start := time.Now()
	got := s.run(s.Context(), source, 10*time.Minute, command.Table)
	if took := time.Since(start).Seconds(); got.code != command.ExitOK || took < least || took > most {
		s.t.Errorf("%+v after %v s, want success after %v to %v s", got, took, least, most)
	}
	for _, text := range texts {
		if !prose.Names(got.errOut, text) {
			s.t.Errorf("%q is not in:\n%s", text, got.errOut)
		}
	}
}

func TestWorkersWait_CoversTheDrainAndTheStoreTimeout(t *testing.T) {
	withStopping(t, func(t *testing.T, s stopping) {
		s.Hub.Jump(time.Hour) // the local clocks differ from that of Cosmos DB
		go s.start("a", "orders", "1", "busy")()
		time.Sleep(time.Second)
		if fleet, err := s.db.Fleet(t.Context()); err != nil || fleet.Serves("orders", "ship") {
			t.Errorf("a draining worker serves: %v", err)
		}
		s.start("b", "orders")() // starting and stopping worker b must not hide that worker a is still draining
		s.wantStopped("orders", 35+10, 35+15, "a & orders & draining", "a & orders & writes")
		s.wantStopped("", 0, 0)
	})
}

func TestWorkersWait_CoversTheProjectorAndItsOwnStoreTimeout(t *testing.T) {
	withStopping(t, func(_ *testing.T, s stopping) {
		cfg := projectorsvc.Defaults()
		deps := services.Connect(s.Fixture, &cfg.Settings, "projector")
		cfg.StoreLimit = 20 * time.Second
		service, err := projectorsvc.New(cfg, deps)
		s.Must(err)
		time.AfterFunc(5*time.Second, s.Go(service.Run))
		time.Sleep(time.Second)
		s.wantStopped("", 4+20, 4+25, "projector & reservations/subscriptions/inventory & running")
	})
}

func TestWorkersWait_CoversTheLeaseOfAKilledWorker(t *testing.T) {
	for name, indexed := range map[string]bool{"indexed": true, "released index policy": false} {
		t.Run(name, func(t *testing.T) {
			withStopping(t, func(t *testing.T, s stopping) {
				if !indexed {
					claims, err := s.CosmosSDK("test").NewContainer("oneeffect", "claims")
					s.Must(err)
					read, err := claims.Read(t.Context(), nil)
					s.Must(err)
					read.ContainerProperties.IndexingPolicy.IncludedPaths = []azcosmos.IncludedPath{}
					_, err = claims.Replace(t.Context(), *read.ContainerProperties, nil)
					s.Must(err)
				}
				s.start("other", "returns")()
				stop := s.start("a", "orders", "1", "busy")
				s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: "a"}, Do: "drop"})
				go stop()
				s.wantStopped("returns", 8, 15)
				s.wantStopped("orders", 290, 315, "a & orders & running", "a & lease & claim")
			})
		})
	}
}

func TestWorkersWait_CoversAWorkerThatDoesNotRegister(t *testing.T) {
	withStopping(t, func(_ *testing.T, s stopping) {
		s.wantStopped("", 10, 12, "register")
		s.start("other", "returns")()
		time.Sleep(time.Minute)
		s.Arm(control.Rule{Match: control.Match{Client: "a", Key: "~workers"}, Do: "answer", Status: http.StatusForbidden})
		go s.start("a", "orders", "1")()
		s.wantStopped("", 38+10, 38+20, "a & lease & claim", "register")
	})
}

func TestWorkersWait_AllowsForTheDrainOfAWorkerThatRecordsNoExit(t *testing.T) {
	withStopping(t, func(t *testing.T, s stopping) {
		s.start("a", "orders")()
		old := s.OpenCosmos("old").Registrar(registry.Setup{Queue: "returns"}, "old", "v0")
		s.Must(old.Renew(t.Context()))
		s.wantStopped("orders", 8, 15, "a & orders")
		s.Must(old.Stop(t.Context()))
		s.wantStopped("orders", 0, 0)
		s.wantStopped("returns", 120+10, 165, "old & returns & draining & exit")
	})
}

func TestWorkersWait_TimesOutForAPausedWorker(t *testing.T) {
	withStopping(t, func(t *testing.T, s stopping) {
		s.start("a", "orders")
		s.Must(s.db.Types().SetPause(t.Context(), typestate.Pause{Type: "ship", Paused: true}))
		got := s.run(t.Context(), "orders", 3*time.Minute, command.JSON)
		var v stopResult
		if err := json.Unmarshal([]byte(got.out), &v); err != nil || v.Stopped || len(v.WaitingFor) != 1 || v.WaitingFor[0].State != registry.ActivityRunning {
			t.Errorf("%+v: %v", got, err)
		}
		if got.code != command.ExitFailed || got.lines("waiting & a & orders & running") != 1 || !got.names(stopProcedure+" & taskctl pause") {
			t.Errorf("%+v", got)
		}

		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		start := time.Now()
		if got := s.run(ctx, "", time.Hour, command.Table); got.code != command.ExitFailed || !strings.Contains(got.errOut, "interrupted") || time.Since(start) > time.Second {
			t.Errorf("after SIGTERM: %+v", got)
		}
	})
}

func TestWorkersWait_OutlastsAnOutageOfCosmosDB(t *testing.T) {
	withStopping(t, func(t *testing.T, s stopping) {
		go s.start("a", "orders", "1")()
		outage := control.Rule{Name: "outage", Match: control.Match{Client: "taskctl"}, Do: "answer", Status: http.StatusServiceUnavailable}
		time.AfterFunc(5*time.Second, func() { s.Arm(outage) })
		time.AfterFunc(time.Minute, func() { s.Disarm(outage.Name) })
		s.wantStopped("", 60, 75, "Cosmos DB")
		s.Arm(outage)
		if got := s.run(t.Context(), "", time.Hour, command.Table); got.code != command.ExitUnreachable {
			t.Errorf("%+v", got)
		}
	})
}

func TestWorkersWait_SelectsTheSourceByItsFlags(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	s.register("w1", registry.Setup{Topic: "Shop", Subscription: "shipping"})
	s.expect(t, "workers wait --queue typo", command.ExitUsage, `"typo"`, "shop/subscriptions/shipping")
	s.expect(t, "workers wait --topic shop", command.ExitUsage, "--queue & --topic & --subscription")
	s.expect(t, "workers wait --queue=", command.ExitUsage, "--queue & --topic & --subscription")
	s.expect(t, "workers wait --timeout 0s", command.ExitUsage, "--timeout")
	s.Hub.Jump(time.Hour)
	s.env = append(s.env, "ONEEFFECT_TASKCTL_QUEUE=ignored")
	s.expect(t, "workers wait", command.ExitOK, "stopped")
	s.expect(t, "workers wait --topic SHOP --subscription shipping -o json", command.ExitOK, `"stopped": true`, `"waitingFor": []`)
}
