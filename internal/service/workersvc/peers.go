package workersvc

import (
	"context"
	"log/slog"
	"time"

	"oneeffect/internal/registry"
)

// peersRefresh is how long the registrations are cached.
const peersRefresh = 2 * time.Second

// peers knows the task types of the other workers of a source. It reads their registrations only
// while tasks arrive that this worker cannot run.
type peers struct {
	read   func(context.Context) (registry.Fleet, error)
	source string
	log    *slog.Logger

	lock   chan struct{} // has a value while the fields below are in use; a wait for it can be cancelled
	fleet  registry.Fleet
	readAt time.Time
}

func (s *Service) newPeers() *peers {
	return &peers{read: s.conns.Cosmos.Fleet, source: s.setup().Source(), log: s.deps.Log, lock: make(chan struct{}, 1)}
}

// count returns how many live workers have the type, and how many there are. If Cosmos DB fails, the last result applies.
func (p *peers) count(ctx context.Context, taskType string) (having, live int) {
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return 0, 0
	}
	if time.Since(p.readAt) >= peersRefresh {
		if fleet, err := p.read(ctx); err == nil {
			p.fleet = fleet
		} else {
			p.log.LogAttrs(ctx, slog.LevelDebug, "cannot read the other workers' task types", slog.Any("err", err))
		}
		p.readAt = time.Now()
	}
	return p.fleet.CountLive(p.source, taskType), p.fleet.CountLive(p.source, "")
}
