package sim

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
)

// workerGrace is the workers' shutdown grace period. It is long enough for one call, but not for two.
const workerGrace = 65 * time.Second

// workerSetup is a worker's configuration, which each feature may change before the worker starts.
type workerSetup struct {
	slot     string
	config   oneeffect.Config
	types    map[string]*taskType      // a feature may remove or replace entries, but not change a taskType
	register []func(*oneeffect.Worker) // these functions register the Go handlers and middleware
	override []func(*workersvc.Config) // these functions change settings that the public API lacks
}

// startWorker starts a worker through the public API.
func (s *simulation) startWorker(r *running) {
	var at process.Settings
	deps, transport, clock := s.connect(&at, r.id), s.vendor.transport(r.id), s.clockOf(r.id)
	setup := &workerSetup{
		slot: r.slot, types: maps.Clone(s.plan.Types),
		config: oneeffect.Config{
			ID: r.id, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
			ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, HTTPTransport: transport, Logger: deps.Log,
			Concurrency: s.plan.Slots, ShutdownGrace: workerGrace,
		},
		override: []func(*workersvc.Config){func(c *workersvc.Config) {
			c.PausePoll, c.Clock = pausePoll, clock
		}},
	}
	for _, f := range s.features {
		if f.worker != nil {
			f.worker(s, setup)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(setup.types)) {
		for _, t := range setup.types[name].versions() {
			featureNamed(t.Form).form.declare(s, setup, name, t)
		}
	}
	s.h.lives[r.id] = &life{started: time.Now(), types: setup.types}
	worker := oneeffect.NewWorker(setup.config)
	for _, add := range setup.register {
		add(worker)
	}
	r.stop = s.run(publicWorker{worker, transport, setup.override}, nil)
}

// pausePoll is how often the workers poll for paused task types. With the shorter default of -pause-poll, that
// polling would be most of a simulation's cost.
const pausePoll = 20 * time.Second

type publicWorker struct {
	worker    *oneeffect.Worker
	transport *http.Transport
	override  []func(*workersvc.Config)
}

func (w publicWorker) Run(ctx context.Context) error {
	defer w.transport.CloseIdleConnections()
	return w.worker.Run(workersvc.WithOverride(ctx, func(c *workersvc.Config) {
		for _, change := range w.override {
			change(c)
		}
	}))
}
