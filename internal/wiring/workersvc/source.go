package workersvc

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Exclusive keys and schedules need a source that can have children: an existing queue without sessions, or a
// subscription with a retry queue.

// restrictingOption names the first handler with such an option, and the option. It returns "" if there is none.
func restrictingOption(handlers map[string]*handler.Handler) string {
	for _, name := range slices.Sorted(maps.Keys(handlers)) {
		switch h := handlers[name]; {
		case h.Ordered:
			return fmt.Sprintf("handler %q is ordered (WithOrdered or limits.ordered)", name)
		case h.Exclusive != nil:
			return fmt.Sprintf("handler %q is exclusive (WithExclusive or limits.exclusive)", name)
		case h.Schedule != nil:
			return fmt.Sprintf("handler %q has a schedule (WithSchedule or schedule)", name)
		}
	}
	return ""
}

func refuseSource(option, causeAndFix string) error {
	return fmt.Errorf("%s, but %s, or remove the option", option, causeAndFix)
}

// checkSource returns an error if the configuration shows that the source does not suit the handlers.
func (c *Config) checkSource(handlers map[string]*handler.Handler, existingQueue bool) error {
	switch option := restrictingOption(handlers); {
	case option == "":
	case !existingQueue:
		return refuseSource(option, "the orchestrator's task queue does not support that: send the tasks to a queue of your own and set -format")
	case c.Topic != "" && c.RetryQueue == "":
		return refuseSource(option, "the subscription has no queue in which its tasks could wait: set -retry-queue")
	}
	return nil
}

// confirmSource waits until the source is known to suit the handlers, or ctx is cancelled. It locks no message.
func (s *Service) confirmSource(ctx context.Context) error {
	for option := restrictingOption(s.handlers); option != "" && ctx.Err() == nil; {
		sessions, err := s.requiresSessions(ctx)
		switch {
		case sessions:
			return refuseSource(option, s.cfg.source().Entity()+" requires sessions, in which its tasks could neither wait nor start: use a source without sessions")
		case err == nil || ctx.Err() != nil:
			return nil
		}
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "not receiving yet: cannot check that the source suits an exclusive or scheduled handler", slog.Any("err", err))
		_ = message.Pause(ctx, probeRetry) // the loop checks ctx
	}
	return nil
}
