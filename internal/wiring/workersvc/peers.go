package workersvc

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"oneeffect/internal/core/worker"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// peersRefresh is how long the other workers' registrations are cached.
const peersRefresh = 2 * time.Second

// peers knows the task types of the other workers of a source. It reads their registrations only
// while tasks arrive that this worker cannot run.
type peers struct {
	read   func(context.Context) (registry.Fleet, error)
	own    registry.Setup
	source string
	log    *slog.Logger

	lock    chan struct{} // guards the fields below; unlike with a mutex, waiting for it can be cancelled
	fleet   registry.Fleet
	askedAt time.Time // when the last read started
	readAt  time.Time // when the last read ended
	readErr error
}

func (s *Service) newPeers() *peers {
	return &peers{read: s.conns.Cosmos.Fleet, own: s.setup(), source: s.setup().Source(), log: s.deps.Log, lock: make(chan struct{}, 1)}
}

// count returns the number of live workers that handle taskType, and the number of all live workers. If Cosmos DB
// fails, it uses the registrations that it read last.
func (p *peers) count(ctx context.Context, taskType string) (having, live int) {
	fleet, _ := p.readSince(ctx, time.Time{})
	return fleet.CountLive(p.source, taskType), fleet.CountLive(p.source, "")
}

// lookUp is called for a task that this worker cannot run. It returns how many live workers of this source have a
// handler for taskType, and how many are live in total. It differs from count if no live worker has the handler: it
// then also counts a worker that had the handler and may be restarting. If no such worker can receive this one's
// retries, the error is worker.ErrOtherRetryQueue.
func (p *peers) lookUp(ctx context.Context, taskType string, since time.Time) (having, live int, err error) {
	fleet, err := p.readSince(ctx, since)
	having, live = p.countExpected(fleet, taskType)
	if receiving, _ := p.countExpected(fleet.Receiving(p.own), taskType); having > 0 && receiving == 0 {
		err = worker.ErrOtherRetryQueue
	}
	return having, live, err
}

func (p *peers) countExpected(fleet registry.Fleet, taskType string) (having, live int) {
	having, live = fleet.CountLive(p.source, taskType), fleet.CountLive(p.source, "")
	if having == 0 && fleet.Expects(p.own, taskType) {
		return 1, live + 1
	}
	return having, live
}

// readSince returns the registrations, as read at or after the given time. While Cosmos DB fails, it returns the last
// result and the error. It ignores message.ErrRefused, because a worker with only projections needs no access to the
// claims container, where the registrations are stored.
func (p *peers) readSince(ctx context.Context, since time.Time) (registry.Fleet, error) {
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return registry.Fleet{}, ctx.Err()
	}
	if time.Since(p.readAt) >= peersRefresh || p.askedAt.Before(since) && p.readErr == nil {
		p.askedAt = time.Now()
		fleet, err := p.read(ctx)
		if err == nil {
			p.fleet = fleet.Resume(p.source, p.fleet)
		} else {
			p.log.LogAttrs(ctx, slog.LevelDebug, "cannot read the other workers' task types", slog.Any("err", err))
		}
		if p.readAt, p.readErr = time.Now(), err; errors.Is(err, message.ErrRefused) {
			p.readErr = nil
		}
	}
	return p.fleet, p.readErr
}
