// Package probe runs the six probes of local evidence run. They exercise the projector's production code
// against Service Bus and Cosmos DB, or the emulators, and record what they observe. Each line below ends with
// the numbers of its probes:
//
//	producer ──▶ topic ──▶ receiver ──▶ projector ──▶ receipt and item     (1, 2, 4)
//	producer ──▶ topic ──▶ a process that kills itself; the broker delivers again (3)
//	a record without its residual risk (5)
//	signed request ──▶ webhooks ──▶ receipt and resource                      (6)
//
// The probes use a dedicated topic, subscription and database, so they never touch application data. Each run
// removes what the previous run left behind.
//
// unguarded.go contains the faulty consumer, which writes an effect separately from its receipt. It exists
// only to demonstrate the resulting failure (NON_ATOMIC_DUPLICATE_RISK).
package probe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/evidence"
)

// Defaults for the entities and the database that are dedicated to the probes.
const (
	Topic        = "evidence"
	Subscription = "probes"
	Database     = "oneeffect-evidence"
	Lock         = 5 * time.Second // the subscription's lock duration: how long a killed process keeps its message
)

// Probes runs the experiments whose results package evidence records. Package drill sets its fields.
type Probes struct {
	Bus                 *servicebus.Client
	Topic, Subscription string
	Lock                time.Duration // the subscription's configured lock duration
	Inventory, Webhooks receipt.Store
	Unguarded           *Unguarded
	Timeout             time.Duration // timeout of one Cosmos DB operation
	Counters            *projector.Counters
	Log                 *slog.Logger

	// Attempt returns a command that calls Deliver with o in a child process, with this process's settings.
	Attempt func(ctx context.Context, o Order) *exec.Cmd

	token string // CorrelationID of this run's messages
}

// Result reports whether one probe could run.
type Result struct {
	Name string
	Err  error // why the probe could not run; nil if it ran, even with an unexpected result
}

// Run runs every probe and appends its records to record. If one probe cannot run, Run continues with the
// next.
func (p *Probes) Run(ctx context.Context, record *evidence.Run) []Result {
	p.token = rand.Text()
	cases := evidence.Cases()
	var plausible *evidence.Record
	steps := []struct {
		name string
		do   func(context.Context) ([]evidence.Record, error)
	}{
		{evidence.Baseline, func(ctx context.Context) ([]evidence.Record, error) { return p.baseline(ctx, cases[0]) }},
		{evidence.Redelivery, func(ctx context.Context) ([]evidence.Record, error) { return p.delivered(ctx, cases[1]) }},
		{evidence.CrashWindow, func(ctx context.Context) ([]evidence.Record, error) { return p.crashWindow(ctx, cases[2], cases[3]) }},
		{evidence.StaleLower, func(ctx context.Context) ([]evidence.Record, error) { return p.delivered(ctx, cases[4]) }},
		{evidence.NoRisk, func(context.Context) ([]evidence.Record, error) { return withoutRisk(cases[5], plausible) }},
		{evidence.Webhook, func(ctx context.Context) ([]evidence.Record, error) { return p.webhook(ctx, cases[6:9]) }},
	}
	var results []Result
	for _, s := range steps {
		records, err := s.do(ctx)
		for i := range records {
			if s.name == evidence.Baseline {
				plausible = &records[i]
			}
			err = errors.Join(err, record.Append(records[i]))
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", s.name, err)
		}
		results = append(results, Result{s.name, err})
	}
	return results
}

// baseline resets the SKU to its opening stock count, and delivers the first reservation.
func (p *Probes) baseline(ctx context.Context, c evidence.Case) ([]evidence.Record, error) {
	if err := p.open(ctx); err != nil {
		return nil, err
	}
	return p.delivered(ctx, c)
}

// delivered sends the case's event once, lets the projector handle it, and records the state before and
// after.
func (p *Probes) delivered(ctx context.Context, c evidence.Case) ([]evidence.Record, error) {
	f := found(c)
	id := c.Deliveries[0]
	err := inTurn(
		func() error { return p.look(ctx, f, p.Inventory, "before sending") },
		func() error { return p.send(ctx, f, id) },
		func() error { return p.project(ctx, f, id) },
		func() error { return p.look(ctx, f, p.Inventory, "after settlement") },
	)
	if err != nil {
		return nil, err
	}
	return []evidence.Record{f.record()}, nil
}

// inTurn runs the steps in order and returns the first error.
func inTurn(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// withoutRisk tests that an incomplete evidence record is detected. It uses a copy of the first probe's record, with
// the required field ResidualRisk removed.
func withoutRisk(c evidence.Case, plausible *evidence.Record) ([]evidence.Record, error) {
	if plausible == nil {
		return nil, errors.New("cannot test a record without its residual risk: the first probe produced no record")
	}
	subject := plausible.Fields
	subject.ResidualRisk = nil
	return subjectRecord(c, subject)
}

// open deletes the SKU's item and receipts, and then applies its opening stock count.
func (p *Probes) open(ctx context.Context) error {
	if err := p.Unguarded.clear(ctx, stockContainer, evidence.SKU, evidence.CountKey, evidence.EventKey, evidence.LateKey); err != nil {
		return fmt.Errorf("delete the data of an earlier run: %w", err)
	}
	count := inventory.StockCount{EventKey: evidence.CountKey, SKU: evidence.SKU, Version: evidence.OpenedAt, Stock: evidence.Opening}
	m, err := count.Message("opening", time.Now())
	if err != nil {
		return err
	}
	if err := p.publish(ctx, m); err != nil {
		return err
	}
	got, err := p.receive(ctx, "opening", p.projector)
	if err != nil {
		return err
	}
	if got.Reported != evidence.Applied {
		return fmt.Errorf("the initial stock count was not applied: its result is %q", got.Reported)
	}
	return nil
}
