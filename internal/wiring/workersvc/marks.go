package workersvc

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
)

// checkMarks returns an error if the worker would overlook the keys that taskctl mark-done has recorded for it, and so
// repeat their effects. As elsewhere at startup, a failed request is only logged.
func (s *Service) checkMarks(ctx context.Context) error {
	if s.consumer == nil || len(s.handlers) == 0 {
		return nil
	}
	setup := s.setup()
	differences, err := s.conns.Cosmos.Finder().ConfirmMarkSettings(ctx, setup)
	if err != nil {
		s.deps.Log.LogAttrs(ctx, slog.LevelWarn, "settings not compared with those of taskctl mark-done", slog.Any("err", err))
	}
	if len(differences) == 0 {
		return nil
	}
	return fmt.Errorf("receive from %s: marked messages could run again, because taskctl mark-done ran with %s: give the worker the flags of mark-done. "+
		"If those were wrong, the marks are too: run taskctl peek with the worker's flags, and mark every key again under the type and spelling that it shows, passing '' for a flag or type that is absent",
		setup.Source(), strings.Join(differences, ", and with "))
}
