package workersvc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

const (
	identityRetry = 5 * time.Second
	// siblingWait is how long a worker that would be refused waits for the other workers of its process to start.
	siblingWait = 3 * time.Second
)

// siblings has the workers that run in this process.
var siblings struct {
	sync.Mutex
	all []*Service
}

// addSibling lists the worker in siblings until remove is called.
func (s *Service) addSibling() (remove func()) {
	siblings.Lock()
	defer siblings.Unlock()
	siblings.all = append(siblings.all, s)
	return func() {
		siblings.Lock()
		defer siblings.Unlock()
		siblings.all = slices.DeleteFunc(siblings.all, func(other *Service) bool { return other == s })
	}
}

// hasSibling reports whether another worker of this process has the consumer, in the same database.
func (s *Service) hasSibling(ctx context.Context, consumer string) bool {
	for start := time.Now(); ; {
		siblings.Lock()
		found := slices.ContainsFunc(siblings.all, func(other *Service) bool {
			return other.cfg.Endpoint == s.cfg.Endpoint && other.cfg.Database == s.cfg.Database && other.setup().Consumer == consumer
		})
		siblings.Unlock()
		if found || time.Since(start) >= siblingWait || message.Pause(ctx, siblingWait/30) != nil {
			return found
		}
	}
}

// needsIdentity reports whether the worker must still compare itself with its consumer's identity.
func (s *Service) needsIdentity() bool {
	return s.consumer != nil && len(s.handlers) > 0 && s.joined.Load() == nil
}

// join compares the worker with its consumer's identity, unless it has done so. Until that has succeeded, the worker
// must not register, receive or start a task (registry/I1).
func (s *Service) join(ctx context.Context) error {
	if !s.needsIdentity() {
		return nil
	}
	since, err := s.cfg.taskSource(s.conns).Join(ctx, queues.Deployment{Setup: s.setup(), Endpoint: s.cfg.Endpoint, InProcess: s.hasSibling})
	if err != nil {
		return fmt.Errorf("start a worker of %s: %w", s.setup().Source(), err)
	}
	s.joined.Store(&since)
	return nil
}

// awaitIdentity repeats join while Cosmos DB fails. It returns nil if ctx is cancelled.
func (s *Service) awaitIdentity(ctx context.Context) error {
	for warned := false; ctx.Err() == nil; warned = true {
		err := s.join(ctx)
		if err == nil || errors.Is(err, queues.ErrIdentity) || errors.Is(err, message.ErrUpgradeRequired) {
			return err
		} else if err := s.conns.Cosmos.CheckAccount(); err != nil {
			return err
		}
		if !warned && ctx.Err() == nil {
			s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "not receiving yet: cannot read the consumer's identity", slog.Any("err", err))
		}
		_ = message.Pause(ctx, identityRetry) // the loop checks ctx
	}
	return nil
}

// checkCaller compares a process that runs no worker with its consumer's identity, once for each handler. The error is
// not final, so that a start in an outbox outlasts it.
func (t Tasks) checkCaller(ctx context.Context, source *queues.Source, handler string) error {
	if _, done := t.checked.Load(handler); done {
		return nil
	}
	setup := t.cfg.setup(nil, true)
	setup.Types = []string{handler}
	recorded, err := source.CheckCaller(ctx, queues.Deployment{Setup: setup, Endpoint: t.cfg.Endpoint})
	if errors.Is(err, queues.ErrIdentity) {
		return tasks.Later.Errorf("start a task of %s with this configuration: %w", setup.Source(), err)
	} else if err == nil && recorded {
		t.checked.Store(handler, nil)
	}
	return err
}
