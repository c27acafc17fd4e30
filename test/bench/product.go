package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/process"
	"oneeffect/internal/service/workersvc"
	"oneeffect/internal/servicebus"
	"oneeffect/internal/telemetry"
)

// handlers declares one handler of every kind, with the answers of the emulator's CRM and print shop.
const handlers = `
- type: ` + taskType + `
  request: { method: POST, url: "${CRM_URL}/customers", timeout: 20s }
  idempotency: { honoured: true, header: Idempotency-Key, form: bare, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
  result: /id
  retry: { attempts: 8, backoff: 2s..5m }
- type: ` + keylessType + `
  request: { url: "${CRM_URL}/letters", timeout: 20s }
  idempotency: { honoured: false }
- type: ` + stepsType + `
  steps:
    - name: invoice
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
    - name: address
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
    - name: contract
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
- type: ` + mixedType + `
  steps:
    - name: customer
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
    - name: letter
      request: { url: "${CRM_URL}/letters", timeout: 10s }
      idempotency: { honoured: false }
`

// product is the worker service, in this process.
type product struct {
	receiver servicebus.Receiver
	worker   servicebus.NewHandler
	settled  *tally
	release  func(context.Context) error
	traces   func(context.Context) error // ends the tracing
}

// newProduct creates a worker with default durations.
func newProduct(s *site, slots int, providers telemetry.Providers, log *slog.Logger) (*product, error) {
	p := &product{settled: &tally{}, traces: providers.Shutdown}
	providers.Metrics = provider{providers.Metrics, p.settled}
	cfg := workersvc.Defaults()
	cfg.Slots, cfg.HandlersYAML, cfg.Lock, cfg.PausePoll = slots, []byte(handlers), 5*time.Minute, 0
	deps := s.configure(&cfg.Settings, providers, log)
	service, err := workersvc.New(cfg, deps)
	if err != nil {
		return nil, err
	}
	p.receiver, p.worker, p.release = service.Receiver()
	return p, nil
}

// withWorker has something done at a site of its own, where a worker is connected whose telemetry is off.
func (b *bench) withWorker(ctx context.Context, name string, do func(*site, *product) error) (err error) {
	s, err := b.newSite(ctx, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	silent, err := noTelemetry(ctx)
	if err != nil {
		return err
	}
	p, err := newProduct(s, slots, silent, quiet())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close(ctx)) }()
	return do(s, p)
}

// run does n tasks and says how long the last settlement was in coming. The
// receiver has ended when it returns.
func (p *product) run(ctx context.Context, n int) (time.Duration, error) {
	return receiveUntil(ctx, func(ctx context.Context) error { return p.receiver.RunWith(ctx, p.newHandler) }, p.settled, n)
}

func (p *product) more() int { return p.settled.more() }

// receiveUntil runs a receiver until so many messages are settled.
func receiveUntil(ctx context.Context, receive func(context.Context) error, settled *tally, n int) (time.Duration, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	done := settled.expect(n)
	ended := make(chan error, 1)
	began := time.Now()
	go func() { ended <- receive(ctx) }() // received below
	select {
	case <-done:
	case <-ctx.Done():
	case err := <-ended:
		return 0, fmt.Errorf("the receiver ended before its work: %w", err)
	}
	took := time.Since(began)
	stop()
	return took, errors.Join(<-ended, settled.failure())
}

// newHandler returns the worker's handler, with a check that every task succeeds.
func (p *product) newHandler(ctx context.Context, lock time.Duration) servicebus.Handle {
	handle := p.worker(ctx, lock)
	return func(ctx context.Context, d delivery.Delivery) delivery.Settlement {
		s := handle(ctx, d)
		// A round can end with a backlog, and a stopping worker starts no call (worker/W6).
		if released := s.Action == delivery.ScheduleRetry && d.Stopping(); s.Action != delivery.Complete && !released {
			p.settled.fail(fmt.Errorf("task %s: %s %s %s", d.CorrelationID, s.Action, s.Reason, s.Description))
		}
		return s
	}
}

func (p *product) close(ctx context.Context) error {
	ctx, cancel := closing(ctx)
	defer cancel()
	return errors.Join(p.release(ctx), p.traces(ctx))
}

// quiet is the log of a worker with -log-level=warn, loud that of one with the default.
func quiet() *slog.Logger { return logger(slog.LevelWarn) }
func loud() *slog.Logger  { return logger(slog.LevelInfo) }

func logger(level slog.Level) *slog.Logger {
	return (&process.Settings{ID: "bench", LogLevel: level}).Logger(io.Discard)
}
