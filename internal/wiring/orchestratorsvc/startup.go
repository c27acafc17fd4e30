package orchestratorsvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
)

const startupRetry = 5 * time.Second

// startupGrace is how long a new replica may take to attach to Service Bus before it lists itself as stalled.
const startupGrace = 10 * time.Second

// checkStartup verifies the containers and the queue, and repeats until both pass, because
// a service may start before its dependencies. What is missing goes to the log and to
// the readiness probe.
func (s *Service) checkStartup(ctx context.Context) error {
	for _, check := range []func(context.Context) (missing bool, err error){s.checkDatabase, s.checkQueue} {
		for {
			missing, err := check(ctx)
			if !missing {
				s.missing.Store(nil)
			} else if s.missing.Swap(&err) == nil {
				s.deps.Log.LogAttrs(ctx, slog.LevelError, "not ready", slog.Any("err", err))
			}
			if err == nil || message.Pause(ctx, startupRetry) != nil {
				break
			}
		}
	}
	return nil
}

func (s *Service) checkDatabase(ctx context.Context) (missing bool, err error) {
	db := s.conns.Cosmos
	name := cmp.Or(s.cfg.Containers.Claims, "claims")
	err = db.CheckFormat(ctx)
	if err == nil {
		name = cmp.Or(s.cfg.Containers.Executions, "executions")
		_, err = db.Executions().Load(ctx, "readyz")
	}
	switch {
	case errors.Is(err, cosmos.ErrNoContainer):
		return true, fmt.Errorf("container %s does not exist in Cosmos DB database %s: run taskctl setup, or correct the name", name, s.cfg.Database)
	case errors.Is(err, message.ErrNotFound):
		return false, nil
	}
	return false, err
}

func (s *Service) checkQueue(ctx context.Context) (missing bool, err error) {
	_, err = s.conns.ServiceBus.DeadLetters(s.cfg.QueueName()).Browse(ctx, 0, 1)
	if errors.Is(err, message.ErrNotFound) {
		return true, fmt.Errorf("queue %s does not exist in Service Bus: create it, or correct -queue", s.cfg.QueueName())
	}
	if errors.Is(err, delivery.ErrDeadLettersForwarded) { // only a warning, because tasks still run
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "dead letters cannot be listed or reconciled", slog.Any("err", err))
		return false, nil
	}
	return false, err
}

// checkAll checks the database, as the readiness probe does, and also checks the Service Bus receiver.
func (s *Service) checkAll(ctx context.Context) error {
	_, err := s.checkDatabase(ctx)
	if !s.cfg.NoEvents {
		err = errors.Join(err, s.receiver.Attachment.Check(ctx))
	}
	return errors.Join(err, s.missingResource())
}

// stalledRow returns a row for this orchestrator in the list of workers, but only if the orchestrator is stalled.
func (s *Service) stalledRow(ctx context.Context) []registry.WorkerRow {
	err := s.health.Check(ctx)
	if err == nil || time.Since(s.started) < startupGrace {
		return nil
	}
	setup := registry.Setup{Service: "orchestrator", Topic: s.receiver.Topic, Subscription: s.receiver.Subscription}
	self := registry.Worker{ID: s.cfg.ID, Version: process.Version(), Build: process.CurrentBuild().Registered(), StartedAt: s.started, LastSeen: time.Now().UTC()}
	row := self.Row(setup, registry.StateStalled)
	row.Cause = err.Error()
	return []registry.WorkerRow{row}
}

func (s *Service) missingResource() error {
	if err := s.missing.Load(); err != nil {
		return *err
	}
	return nil
}
