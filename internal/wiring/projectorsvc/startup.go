package projectorsvc

import (
	"context"
	"errors"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/message"
)

const startupRetry = 10 * time.Second

// checkContainers reports containers that are missing, unreachable or unusable.
func (s *Service) checkContainers(ctx context.Context) (err error) {
	for _, store := range s.stores {
		err = errors.Join(err, store.CheckContainer(ctx, s.deps.Log))
	}
	return err
}

// recheckContainers repeats checkContainers until every container has been found, because the projector may start
// before they exist. It returns an error if a container is unusable.
func (s *Service) recheckContainers(ctx context.Context) error {
	for message.Pause(ctx, startupRetry) == nil {
		if err := s.checkContainers(ctx); err == nil || errors.Is(err, cosmos.ErrDiffers) {
			return err
		}
	}
	return nil
}
