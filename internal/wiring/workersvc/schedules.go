package workersvc

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// schedules returns the schedules that the worker runs, by task type.
func (c *Config) schedules(handlers map[string]*handler.Handler) map[string]message.Schedule {
	all := map[string]message.Schedule{}
	for name, h := range handlers {
		if h.Schedule != nil && !c.FinishOnly {
			all[name] = *h.Schedule
		}
	}
	return all
}

// runSchedules starts the tasks of the handlers' schedules, until ctx is cancelled or stop is called.
func (s *Service) runSchedules(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	setup, db := s.setup(), s.conns.Cosmos
	for name, own := range setup.Schedules {
		runner := &schedule.Runner{
			Type: name, Own: schedule.Owner{Consumer: setup.Consumer, Schedule: own}, Store: db.Schedules(),
			Claims: &claim.Manager{Store: db.Claims(), Timeout: operatorTimeout}, Pauses: db.Types().Pauses, Start: s.startOccurrence,
			ClaimID: func(taskType, key string) string { return queues.OccurrenceID(setup, taskType, key) }, Schedules: setup.Schedules,
			Source: queues.AcceptFlags(s.cfg.source(), setup.Consumer), Log: s.deps.Log.With(slog.String("type", name)),
		}
		running.Go(func() { runner.Run(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// startOccurrence sets Again, because the schedule's item has decided that the time is to run.
func (s *Service) startOccurrence(ctx context.Context, taskType, key string, payload []byte) (string, error) {
	started, err := s.startTask(ctx, queues.StartRequest{Ref: tasks.Ref{Key: key}, Type: taskType, Payload: payload, Scheduled: true, Again: true})
	if tasks.IsFinal(err) {
		err = fmt.Errorf("%w: %w", schedule.ErrRejected, err)
	}
	return started.ClaimID, err
}
