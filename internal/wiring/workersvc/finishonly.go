package workersvc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// probeRetry limits each attempt to confirm -finish-only or the source, and is the wait before the next.
const probeRetry = 10 * time.Second

var errFinishOnlySessions = errors.New("it requires sessions, so unfinished tasks wait on it and not in the retry queue: remove -finish-only, and stop the producer until they have finished")

func (c *Config) checkFinishOnly() error {
	if c.FinishOnly && c.RetryQueue == "" {
		return errors.New("-finish-only requires -retry-queue, or unfinished tasks wait among the new messages: first run the workers with only -retry-queue, until taskctl peek shows no copies on the source")
	}
	return nil
}

// confirmFinishOnly reports whether the worker may proceed. With -finish-only, it waits until the source is
// known to suit that flag. It precedes the registration, which redirects the messages of every tool.
func (s *Service) confirmFinishOnly(ctx context.Context) (proceed bool, err error) {
	if !s.cfg.FinishOnly {
		return true, nil
	}
	source := s.cfg.source().Entity()
	for ctx.Err() == nil {
		switch sessions, err := s.requiresSessions(ctx); {
		case sessions:
			return false, fmt.Errorf("finish the tasks of %s: %w", source, errFinishOnlySessions)
		case err == nil:
			s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "-finish-only is set, so new messages stay on the source", slog.String("entity", source),
				slog.String("remedy", "none during a rollback; otherwise remove -finish-only (ONEEFFECT_WORKER_FINISH_ONLY)"))
			return true, nil
		case ctx.Err() == nil:
			s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "not receiving yet: cannot check that -finish-only suits the source", slog.Any("err", err))
		}
		_ = message.Pause(ctx, probeRetry) // the loop checks ctx
	}
	return false, nil
}

// requiresSessions reports whether the source does. A peek locks nothing and needs no Manage right.
func (s *Service) requiresSessions(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probeRetry)
	defer cancel()
	_, err := s.conns.ServiceBus.PeekWaiting(ctx, s.cfg.source().Entity(), 0, func(delivery.Waiting) error { return nil })
	if errors.Is(err, servicebus.ErrPeekNeedsSession) {
		return true, nil
	}
	return false, err
}

// finishingQueue returns the retry queue if this worker or another of its source has -finish-only, and otherwise "".
func (s *Service) finishingQueue(ctx context.Context) (string, error) {
	if s.cfg.FinishOnly || s.cfg.RetryQueue == "" || s.cfg.Queue == "" { // no registration could change the target
		return s.cfg.RetryQueue, nil
	}
	fleet, err := s.peers.readSince(ctx, time.Time{})
	return fleet.FinishingQueue(s.cfg.Queue), err
}
