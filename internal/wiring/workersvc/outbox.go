package workersvc

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/fleet/registry"
)

// OutboxTable is the table in which package sqltx stores starts and signals.
const OutboxTable = "oneeffect_outbox"

// SQLOutbox is a user's database with an OutboxTable.
type SQLOutbox struct {
	// Run sends the rows until ctx is cancelled.
	Run func(ctx context.Context, w SQLWorker)
	// Receipts is how long the receipt of a step lasts.
	Receipts time.Duration
	// Backlog lets package oneeffecttest wait for the rows.
	Backlog func(context.Context) (SQLBacklog, error)
}

// SQLWorker is what an SQLOutbox gets from the worker that runs it.
type SQLWorker struct {
	Log   *slog.Logger
	Keep  time.Duration // the retention of claims
	Slots int
	// Report receives the age of the oldest row that is this worker's or is among the unsent ones.
	Report func(age time.Duration, unsent []registry.UnsentRows)
}

// SQLBacklog describes the rows that a worker will still try to send.
type SQLBacklog struct {
	Rows, Fresh int       // a fresh row has not failed
	Due         time.Time // when the first row may be tried
}

// OutboxHost adds an outbox to a Worker, and returns the Worker's configuration. The library's Worker embeds it. That
// lets package sqltx call AddOutbox, and adds nothing to the public API.
type OutboxHost func(SQLOutbox) Config

func (h OutboxHost) addOutbox(o SQLOutbox) Config { return h(o) }

// AddOutbox makes a Worker of the library run o. It returns the settings with which that Worker addresses tasks, or an
// error if it can address none.
func AddOutbox(worker interface{ addOutbox(SQLOutbox) Config }, o SQLOutbox) (registry.Setup, error) {
	cfg := worker.addOutbox(o)
	if !cfg.Enabled() {
		return registry.Setup{}, errors.New("this worker runs the orchestrator's tasks: use package client, or set Format to read an existing queue")
	}
	_ = cfg.Clean() // it trims the names; Run reports its error, which may be about an address that a row does not need
	return cfg.setup(nil, true), cfg.source().Validate()
}

// runSQLOutboxes runs the outboxes until stop is called. Call stop after the receivers have drained, so that the rows of
// the last tasks are sent too.
func (s *Service) runSQLOutboxes(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	var mu sync.Mutex
	ages := make([]time.Duration, len(s.cfg.SQLOutboxes)) // a worker's databases share one series
	unsent := make([][]registry.UnsentRows, len(ages))
	series := metric.WithAttributes(attribute.String("db.collection.name", OutboxTable), observe.KeySource.String(s.setup().Source()))
	for i, o := range s.cfg.SQLOutboxes {
		gauge, _ := outgoing.AgeGauge(s.deps.Telemetry.Metrics) // its name is valid
		running.Go(func() {
			o.Run(ctx, SQLWorker{Log: s.deps.Log, Keep: s.cfg.Derive(nil).Keep, Slots: s.cfg.Slots, Report: func(age time.Duration, rows []registry.UnsentRows) {
				mu.Lock()
				defer mu.Unlock()
				ages[i], unsent[i] = age, rows
				s.health.SetOutbox(slices.Max(ages), slices.Concat(unsent...))
				gauge.Record(ctx, slices.Max(ages).Seconds(), series)
			}})
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}
