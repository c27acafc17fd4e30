package aging

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const (
	backlogQueue = "orders"
	// The task type "limited" makes backlogLimit calls at once, each of backlogCall.
	backlogLimit = 4
	backlogCall  = 200 * time.Millisecond
)

// backlogSite is a queue on the Standard tier, whose workers have several task types and one downstream.
type backlogSite struct {
	*fixture.Fixture
	t        *testing.T
	producer *azservicebus.Client
	sender   *azservicebus.Sender

	down    atomic.Bool // the downstream responds with 503
	effects atomic.Int64

	seen  uint64 // the last event that total includes
	total backlogCounts

	observe func(control.Event) // if set, pass calls it with each event
}

type backlogCounts struct {
	deliveries, scheduled, claimWrites int
	units                              float64
}

func withBacklogSite(t *testing.T, work func(*backlogSite)) {
	entities := embedded.Entities{Lock: 5 * time.Minute}
	entities.AddQueue(backlogQueue, false)
	fixture.Run(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: entities.Config}, Standard: true}, func(t *testing.T, f *fixture.Fixture) {
		producer := f.ServiceBusSDK("producer")
		sender, err := producer.NewSender(backlogQueue, nil)
		f.Must(err)
		work(&backlogSite{Fixture: f, t: t, producer: producer, sender: sender})
	})
}

func (s *backlogSite) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if s.down.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	s.effects.Add(1)
	fmt.Fprint(w, "{}")
}

func (s *backlogSite) startWorker(id string) (stop func()) {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, id)
	w := oneeffect.NewWorker(oneeffect.Config{
		ID: id, Queue: backlogQueue, Format: oneeffect.FormatJSON, Key: ".messageId", TypeFrom: ".subject", Concurrency: 40, Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, HTTPTransport: inprocess.Transport(s),
	})
	type none = struct{}
	keyed := oneeffect.Idempotent(24 * time.Hour)
	charge := func(ctx context.Context, t oneeffect.Task[none]) (none, error) {
		return oneeffect.PostJSON[none](ctx, t, "http://payments.example/charges", t.Payload)
	}
	oneeffect.Handle(w, "task", keyed, charge)
	oneeffect.Handle(w, "limited", keyed, func(ctx context.Context, t oneeffect.Task[none]) (none, error) {
		time.Sleep(backlogCall)
		return charge(ctx, t)
	}, oneeffect.WithConcurrency(backlogLimit))
	oneeffect.HandleWorkflow(w, "workflow", func(wf *oneeffect.Workflow[none]) (none, error) {
		return oneeffect.RunStep(wf, "charge", keyed, charge)
	})
	oneeffect.HandleWorkflow(w, "sender", func(wf *oneeffect.Workflow[none]) (none, error) {
		return none{}, wf.Send("notify", "missing", &azservicebus.Message{})
	})
	oneeffect.HandleWorkflow(w, "daily", func(wf *oneeffect.Workflow[none]) (none, error) {
		wf.Sleep("day", 24*time.Hour)
		return none{}, wf.Continue(none{})
	})
	return s.Go(w.Run)
}

// send queues the tasks TYPE-0 to TYPE-(n-1), within the namespace's credits.
func (s *backlogSite) send(taskType string, n int) {
	for i := range n {
		s.Must(s.sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: new(fmt.Sprint(taskType, "-", i)), Subject: &taskType, Body: []byte("{}")}, nil))
		if i%50 == 49 {
			s.pass(200 * time.Millisecond)
		}
	}
}

// pass sleeps, and adds the events until then to s.total.
func (s *backlogSite) pass(d time.Duration) {
	for ; d > 0; d -= time.Second {
		time.Sleep(min(d, time.Second))
		for _, e := range s.Hub.Events(s.seen) {
			if s.seen++; e.Seq != s.seen {
				s.t.Fatal("the event log has overflowed")
			}
			if s.observe != nil {
				s.observe(e)
			}
			s.total.units += e.Charge
			switch {
			case e.Kind == "delivered":
				s.total.deliveries++
			case e.Kind == "scheduled":
				s.total.scheduled++
			case e.Kind == "request" && (e.Operation == "create" || e.Operation == "replace") && !strings.HasPrefix(e.Key, "~"):
				s.total.claimWrites++
			}
		}
	}
}

// until returns how long it takes, in whole seconds, until done returns true.
func (s *backlogSite) until(done func() bool) (took time.Duration) {
	for ; !done(); took += time.Second {
		if s.pass(time.Second); took > 3*time.Hour {
			s.t.Fatalf("not done after %v: %d effects, %+v", took, s.effects.Load(), s.total)
		}
	}
	return took
}

func (s *backlogSite) untilEffects(n int) time.Duration {
	return s.until(func() bool { return s.effects.Load() == int64(n) })
}

// hasTask reports whether a task has a claim, which is when taskctl get finds it.
func (s *backlogSite) hasTask(taskType, key string) bool {
	_, err := s.OpenCosmos("starter").Claims().Record(decoder.ClaimID(backlogQueue, taskType, key)).Read(s.Context())
	if !errors.Is(err, message.ErrNotFound) {
		s.Must(err)
	}
	return err == nil
}
