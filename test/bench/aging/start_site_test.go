package aging

import (
	"context"
	"slices"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
)

// startSite is a queue whose processes have the usual latencies.
type startSite struct{ *backlogSite }

func withStartSite(t *testing.T, work func(*startSite)) {
	withBacklogSite(t, func(site *backlogSite) {
		s := &startSite{site}
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(cosmosLatency)})
		for _, operation := range []string{"send", "schedule", "complete"} {
			s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: operation}, Do: "delay", Delay: control.Duration(busLatency)})
		}
		work(s)
	})
}

// newWorker returns a Worker without handlers. Its TypeFrom is that of a new project.
func (s *startSite) newWorker(id string, changes ...func(*oneeffect.Config)) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, id)
	cfg := oneeffect.Config{
		ID: id, Queue: backlogQueue, Format: oneeffect.FormatJSON, Key: ".messageId", TypeFrom: "none", Type: "job", Concurrency: 40, Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey, CosmosTransport: deps.CosmosTransport,
		ServiceBusDialer: deps.Dial,
	}
	for _, change := range changes {
		change(&cfg)
	}
	return oneeffect.NewWorker(cfg)
}

// runWorker starts a worker whose handler "job" calls work.
func (s *startSite) runWorker(id string, work func(due time.Time), opts ...oneeffect.Option) *oneeffect.Worker {
	w := s.newWorker(id)
	oneeffect.Handle(w, "job", oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (struct{}, error) {
		work(t.Payload.Due)
		s.effects.Add(1)
		return struct{}{}, nil
	}, opts...)
	s.Go(w.Run)
	return w
}

// connect returns the Worker of an API server.
func (s *startSite) connect(id string, changes ...func(*oneeffect.Config)) *oneeffect.Worker {
	w := s.newWorker(id, changes...)
	disconnect, err := w.Connect()
	s.Must(err)
	s.OnClose(func() { s.Must(disconnect(context.WithoutCancel(s.Context()))) })
	return w
}

func (s *startSite) startJob(w *oneeffect.Worker, key string) oneeffect.Ref {
	ref, err := w.Start(s.Context(), oneeffect.Start{Type: "job", Key: key, Payload: oneeffect.Occurrence{}})
	s.Must(err)
	return ref
}

// withCallers runs work on the Worker that has the handler, and in another site on that of an API server. The handler calls job.
func withCallers(t *testing.T, job func(time.Time), work func(s *startSite, id string, w *oneeffect.Worker)) {
	for _, id := range []string{"worker", "server"} {
		withStartSite(t, func(s *startSite) {
			w := s.runWorker("worker", job)
			if s.pass(5 * time.Second); id == "server" {
				w = s.connect(id)
			}
			work(s, id, w)
		})
	}
}

// requests counts what clients have asked of Cosmos DB and Service Bus.
type requests struct{ reads, writes, units, sends, connections float64 }

// meter returns the requests that complete during work, and whose events match.
func (s *startSite) meter(match func(control.Event) bool, work func()) (r requests) {
	before := s.Hub.Last()
	work()
	for i, e := range s.Hub.Events(before) {
		if i == 0 && e.Seq != before+1 {
			s.t.Fatal("the event log has overflowed")
		}
		if !match(e) {
			continue
		}
		switch r.units += e.Charge; {
		case e.Kind == "request" && slices.Contains([]string{"create", "replace", "upsert", "patch", "delete"}, e.Operation):
			r.writes++
		case e.Kind == "request": // including the batch that reads from the primary replica
			r.reads++
		case e.Kind == "enqueued":
			r.sends++
		case e.Kind == "connected":
			r.connections++
		}
	}
	return r
}
