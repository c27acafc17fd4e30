package projectorsvc

import (
	"context"
	"errors"
	"time"

	"oneeffect/internal/cosmos"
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

// recheckContainers repeats checkContainers until Cosmos DB has shown every container, because
// the projector may start first. An unusable container is an error.
func (s *Service) recheckContainers(ctx context.Context) error {
	for message.Pause(ctx, startupRetry) == nil {
		if err := s.checkContainers(ctx); err == nil || errors.Is(err, cosmos.ErrDiffers) {
			return err
		}
	}
	return nil
}
