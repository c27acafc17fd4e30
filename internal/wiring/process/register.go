package process

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

const (
	// registerTimeout limits how long registering delays a start or a shutdown.
	registerTimeout = 2 * time.Second
	// registerRetry is the first wait after a failed write. It doubles up to registry.Interval.
	registerRetry = 5 * time.Second
)

// KeepRegistered registers the process in Cosmos DB, and renews the registration in the background. If the process is
// stalled, each renewal includes the cause. A failed registration is only logged as a warning.
//
// Pass reachable=false if Cosmos DB could not be reached; otherwise the first write is tried before KeepRegistered
// returns. Once ctx is cancelled, the process is registered as draining. Call stop after the drain, to record the exit.
func (s *Settings) KeepRegistered(ctx context.Context, db *cosmos.Database, setup registry.Setup, health *Health, reachable bool, log *slog.Logger) (stop func()) {
	registrar, warned := db.Registrar(setup, s.ID, Version()), false
	registrar.SetBuild(CurrentBuild().Registered())
	retry, renewed := registerRetry, time.Now()
	renew := func(limit time.Duration) (next time.Duration) {
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err := registrar.Renew(limited)
		if err == nil {
			if time.Since(renewed) > registry.LiveFor {
				// Renewals had failed for so long that the registration lapsed, but Cosmos DB now accepts writes again.
				// The same outage may have made deliveries fail, so stop reporting the process as stalled because of
				// those failures.
				health.recovered()
			}
			warned, retry, renewed = false, registerRetry, time.Now()
			return registry.Interval
		}
		if !warned && ctx.Err() == nil {
			log.LogAttrs(ctx, slog.LevelWarn, "not registered: processing continues, but taskctl and the dashboard do not see this process", slog.Any("err", err))
		}
		warned, next, retry = true, retry, min(2*retry, registry.Interval)
		return next
	}
	ctx, cancel := context.WithCancel(ctx)
	wait := registerRetry
	if reachable {
		wait = renew(registerTimeout)
	}
	if health.CheckSend != nil {
		wait = 0 // the background loop below then runs CheckSend at once, without delaying startup
	}
	draining, drained := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	background.Go(func() {
		setOutbox := func(age time.Duration, unsent []registry.UnsentRows) {
			registrar.SetOutboxAge(age)
			registrar.SetUnsentRows(unsent)
		}
		for health.outbox.await(ctx, wait, setOutbox) == nil {
			if health.CheckSend != nil {
				registrar.SetSendCheck(health.CheckSend(ctx))
			}
			registrar.SetStalled(health.confirmedCause(ctx))
			wait = renew(registry.Interval)
		}
		for draining.Err() == nil {
			registerShutdown(ctx, registrar.Stop, log)
			_ = message.Pause(draining, registry.Interval) // the loop checks the context
		}
		registerShutdown(ctx, registrar.Exit, log)
	})
	return func() {
		drained()
		cancel()
		background.Wait()
	}
}

// registerShutdown records that the process is draining or has exited. It ignores the cancellation of ctx, because
// Cosmos DB could still apply a cancelled write later: "draining" could then overwrite "exited".
func registerShutdown(ctx context.Context, write func(context.Context) error, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), registerTimeout)
	defer cancel()
	if err := write(ctx); err != nil {
		log.LogAttrs(ctx, slog.LevelInfo, "shutdown not registered: this process may count as running until its registration is overdue", slog.Any("err", err))
	}
}
